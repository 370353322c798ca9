/** docs/guide/backups.md and docs/reference/archive-and-restore.md with guacamole's own backups, from the quick start's cluster. The table lies in a tablespace. */
import { expect } from "bun:test";
import { readdirSync, rmdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { wording } from "../support/wording/wording.ts";
import { BACKUP, MOMENT, newestBackup, page, restoreByHand, setUpBackups } from "./runner/backup-steps.ts";
import { archiveNow, ExampleTable, makeM1Primary, TABLESPACE, writersOf } from "./runner/example-data.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { succeed } from "./runner/page.ts";

const customersOf = (story: ManualHosts) => new ExampleTable(story, "orders", "customers");

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  part("the first backup is whole, and is called restorable", async (story) => {
    const m1 = story.host("m1");
    await story.startCluster();
    await customersOf(story).create();
    await customersOf(story).moveToTablespace();
    await customersOf(story).fillTo(100);

    await setUpBackups(story);

    const fill = { DIRECTORY: `/backup/base/${await newestBackup(story)}` };
    expect(await page.inline("/usr/lib/postgresql/15/bin/pg_verifybackup", m1, { fill })).toContain(
      "successfully verified",
    );
    await archiveNow(story);
    await story.until("the list says what can be restored", async () =>
      (await page.inline("guacamole backup list", m1)).includes(
        wording("render-status-restorable-from-verified-up-to"),
      ),
    );
  });

  part("the cluster goes back to a moment, and the data from before is removed", async (story) => {
    await makeM1Primary(story);
    await customersOf(story).fillTo(300);
    const moment = await customersOf(story).drop();
    await page.run("restore", story.host("m1"), { fill: { [MOMENT]: moment } });
    await story.untilWhole();
    await customersOf(story).untilRows(300);
    expect(await writersOf(story)).toEqual(["m3"]);

    await archiveNow(story);
    const { archive } = await story.seen("what follows the restore is checked", (seen) =>
      Boolean(
        seen.archive?.restorable && seen.archive.restorableNote.includes(wording("history-was-replaced")),
      ),
    );
    expect(Date.parse(archive?.restorable?.from ?? "")).toBeGreaterThan(Date.parse(`${moment}Z`));

    const kept = () => story.host("m3").succeed("ls", "/var/lib/postgresql");
    expect(await kept()).toContain("orders.before-restore");
    await page.run("forget", story.host("m1"));
    expect(await kept()).not.toContain("orders.before-restore");
  });

  part("a cluster that has lost all its data comes back with all that was archived", async (story) => {
    await customersOf(story).fillTo(400);
    await archiveNow(story);
    await Promise.all(story.hosts.map((host) => host.cutPower()));
    for (const { root } of story.hosts)
      for (const disk of [join(root, story.dataDirectory), join(root, TABLESPACE)])
        for (const name of readdirSync(disk)) rmSync(join(disk, name), { recursive: true });
    // Missing or empty.
    rmdirSync(join(story.host("m2").root, story.dataDirectory));
    await Promise.all(story.hosts.map((host) => host.boot()));
    await story.seen("all miss their data", ({ members }) =>
      members.every(({ reason }) => reason === "data-directory-missing"),
    );
    for (const option of ["--member m2", "--accept-shorter"]) {
      const { exitCode, output } = await page.start("all-lost", story.host("m1"), { fill: { [option]: "" } })
        .ended;
      expect({ exitCode, output }).toEqual({
        exitCode: 3,
        output: expect.stringContaining(option.replace(" m2", "")),
      });
    }
    expect(await page.run("all-lost", story.host("m1"))).toContain(wording("data-may-be-missing"));
    await story.untilWhole();
    await customersOf(story).untilRows(400);
    expect(await writersOf(story)).toEqual(["m2"]);
  });

  const putBackupOnM1 = async (story: ManualHosts) => {
    const [m1, fill] = [story.host("m1"), { [BACKUP]: await newestBackup(story) }];
    return restoreByHand(story, m1, () => page.run("put-in-place", m1, { user: "postgres", fill }));
  };

  part("a backup that is restored by hand is kept, until an operator gives it up", async (story) => {
    const m1 = story.host("m1");
    expect(await putBackupOnM1(story)).toContain("guacamole member reinit m1");
    await customersOf(story).untilRows(100, [m1]);
    await succeed(m1, "guacamole member reinit m1");
    await story.untilWhole();
    await customersOf(story).untilRows(400);
    await succeed(m1, `rm -r ${story.dataDirectory}.old`);
  });

  part("or makes it the cluster's", async (story) => {
    await makeM1Primary(story);
    await putBackupOnM1(story);
    await page.inline("guacamole restore adopt m1", story.host("m1"));
    await story.untilWhole();
    await customersOf(story).untilRows(100);
    expect(await writersOf(story)).toEqual(["m1"]);
    await customersOf(story).fillTo(101);
    await customersOf(story).untilRows(101);
    await archiveNow(story);
  });
});
