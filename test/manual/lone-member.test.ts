/** docs/reference/archive-and-restore.md in a cluster of one member, with `async` durability: its primary can hand over to nobody. */
import { expect } from "bun:test";
import { BACKUP, newestBackup, page, restoreByHand, setUpBackups } from "./runner/backup-steps.ts";
import { archiveNow, ExampleTable, isUp } from "./runner/example-data.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";

const customersOf = (story: ManualHosts) => new ExampleTable(story, "orders", "customers");

describeManual(import.meta.path, { members: 1, shared: ["/backup"] }, (part) => {
  part("no backup is put in the place of a server that has started again", async (story) => {
    const m1 = story.host("m1");
    await story.startCluster();
    await m1.succeed("guacamole", "topology", "set", "--durability", "async", "--yes");
    await customersOf(story).create();
    await customersOf(story).fillTo(100);
    await setUpBackups(story);
    await customersOf(story).drop();

    await m1.succeed("systemctl", "stop", "guacamole");
    await story.untilWhole();
    const fill = { [BACKUP]: await newestBackup(story) };
    const { output } = await page.start("put-in-place", m1, { user: "postgres", fill }).ended;
    expect(output).toContain("server is running");
    expect(await m1.succeed("ls", "/var/lib/postgresql")).not.toContain("orders.old");
    expect(await customersOf(story).rowsOn(m1)).toBeNull();
    await m1.succeed("systemctl", "start", "guacamole");
  });

  part("without its lease it stays stopped, and the backup becomes the cluster's", async (story) => {
    const m1 = story.host("m1");
    const releases = () =>
      m1.run("grep", "-c", "lease.released", `${story.dataDirectory}.guacamole/supervisor.log`);
    const before = await releases();
    await page.run("no-lease", m1);
    await story.until("the lease is given up", async () => (await releases()).stdout !== before.stdout);
    const fill = { [BACKUP]: await newestBackup(story) };
    await restoreByHand(story, m1, async () => {
      await page.run("put-in-place", m1, { user: "postgres", fill });
      expect(await isUp(m1)).toBe(false);
      expect(await story.seenBy(m1)).toBeNull();
    });
    await page.inline("guacamole restore adopt m1", m1);
    await story.untilWhole();
    await story.untilNoWarning();
    expect(await customersOf(story).rowsOn(m1)).toBe(100);
    await customersOf(story).fillTo(101);
    await archiveNow(story);
  });
});
