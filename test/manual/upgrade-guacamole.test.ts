/**
 * "Upgrade guacamole" of docs/guide/upgrades.md: up from the previous release, back, and up again, with the program alone under the unit of
 * docs/reference/systemd-and-containers.md. That release has adopted Debian's cluster.
 */
import { expect } from "bun:test";
import { testedRelease } from "../support/releases/installed-binary.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import { LAST_RELEASE } from "../support/releases/releases.ts";
import { testedBinary } from "../support/tested-binary.ts";
import { createDebiansCluster, ETC, formCluster, startApplication } from "./runner/former-servers.ts";
import { expectSound, runsPostgres, startTimes, threeOf } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/upgrades.md");
const takeovers = new Page("docs/guide/migrating.md");

/** Step 2. No PostgreSQL restarts, and the running program is the new file. */
async function replaceBinary(story: ManualHosts, binary: string): Promise<void> {
  const started = await startTimes(story);
  for (const host of story.hosts) {
    await host.succeed("mv", host.receive(binary), "/root/guacamole.new");
    await host.succeed("mv", "/root/guacamole.new", "/root/guacamole");
    await page.run("replace-binary", host);
    await story.until(`${host.name} is back`, async () =>
      new RegExp(`^${host.name} +\\w+ +(streaming|running) `, "m").test(
        (await host.run("guacamole", "status")).stdout,
      ),
    );
    await succeed(host, "cmp guacamole /proc/$(systemctl show --property=MainPID --value guacamole)/exe");
  }
  expect(await expectSound(story)).toBe(story.host("m1"));
  expect(await startTimes(story)).toEqual(started);
}

describeManual(import.meta.path, { data: "/var/lib/postgresql/15/main" }, (part) => {
  let spec = "";

  part(`release ${LAST_RELEASE.version} has taken Debian's cluster over`, async (story) => {
    const { m1 } = threeOf(story);
    await story.boot();
    await createDebiansCluster(m1, ["work_mem = 7MB"]);
    await m1.succeed("pg_ctlcluster", "15", "main", "start");
    await startApplication(story, m1);
    const unit = new Page("docs/reference/systemd-and-containers.md").text("unit");
    for (const host of story.hosts) {
      const fill = { m1: host.name, "10.0.0.1": host.address };
      new Page("docs/guide/quick-start.md").configure("host-file", host, { fill });
      takeovers.configure("data-dir", host);
      await host.succeed("install", host.receive(releasedBinary(LAST_RELEASE)), "/usr/local/bin/guacamole");
      host.write("/etc/systemd/system/guacamole.service", unit);
      await host.succeed("systemctl", "enable", "--now", "guacamole");
    }
    await formCluster(story);
    await succeed(m1, "guacamole adopt m1 --yes");
    await story.untilWhole();
    await expectSound(story);
    spec = await m1.succeed("guacamole", "spec", "export");
    expect(spec).toContain("work_mem: 7MB");
  });

  part("it is upgraded, and goes back", async (story) => {
    const { m1 } = threeOf(story);
    await replaceBinary(story, testedBinary());
    expect(
      (await page.inline("guacamole upgrade show", m1)).split(await testedRelease()).length,
    ).toBeGreaterThan(3);
    expect(await m1.succeed("guacamole", "spec", "export")).toBe(spec);
    await replaceBinary(story, releasedBinary(LAST_RELEASE));
    expect(await m1.succeed("guacamole", "spec", "export")).toBe(spec);
  });

  part("it is upgraded again", async (story) => {
    const { m1 } = threeOf(story);
    await replaceBinary(story, testedBinary());
    expect(await m1.succeed("guacamole", "spec", "export")).toBe(spec);
    expect(await m1.succeed("cat", `${ETC}/start.conf`)).toMatch(/^disabled$/m);
  });

  part(
    "after 'upgrade finish' the old release does not start, and neither does the former service",
    async (story) => {
      const { m1 } = threeOf(story);
      await page.inline("guacamole upgrade finish", m1, { answers: { "[y/N]": "y" } });
      await succeed(m1, "guacamole switchover m2 && systemctl disable guacamole");
      await m1.reboot();
      expect(await runsPostgres(m1)).toBe(false);
      await m1.succeed("install", m1.receive(releasedBinary(LAST_RELEASE)), "/usr/local/bin/old");
      expect(await m1.run("runuser", "-u", "postgres", "--", "old", "run")).toMatchObject({
        stderr: expect.stringContaining("newer"),
      });
      await m1.succeed("systemctl", "start", "guacamole");
      expect(await expectSound(story)).toBe(story.host("m2"));
    },
  );
});
