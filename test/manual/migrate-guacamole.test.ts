/** "Stop and migrate" of docs/upgrade-notes.md, with the Debian package, for an asynchronous cluster under a writer. */
import { expect } from "bun:test";
import { makeReleasedPackage } from "../support/hosts/debian-packages.ts";
import { RELEASE_0_8_0 } from "../support/releases/releases.ts";
import { formCluster, startApplication } from "./runner/former-servers.ts";
import { expectSound, runsPostgres, threeOf } from "./runner/looks.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/upgrade-notes.md");

describeManual(import.meta.path, {}, (part) => {
  part(`an asynchronous cluster of ${RELEASE_0_8_0.version} refuses the new package`, async (story) => {
    const { m1 } = threeOf(story);
    const released = makeReleasedPackage(story.directory, RELEASE_0_8_0);
    await story.boot();
    for (const host of story.hosts) {
      const fill = { m1: host.name, "10.0.0.1": host.address };
      new Page("docs/guide/quick-start.md").configure("host-file", host, { fill });
      await host.succeed("dpkg", "--install", host.receive(released.file));
    }
    await formCluster(story);
    await succeed(m1, "guacamole init && guacamole topology set --durability async --yes");
    await story.sql(m1, "CREATE UNLOGGED TABLE cache AS SELECT generate_series(1, 100)");
    await startApplication(story, m1);
    await expectSound(story);

    const refused = await m1.run("dpkg", "--install", m1.receive((await story.package).file));
    expect(refused).toMatchObject({ exitCode: 1, stderr: expect.stringContaining("upgrade migrate") });
    expect(await m1.succeed("guacamole", "version")).toContain(RELEASE_0_8_0.version);
    expect(await expectSound(story)).toBe(m1);
  });

  part("it is stopped and migrated, and keeps its primary and its unlogged rows", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await page.run("prepare", m1);
    await story.until("commits wait for a standby", async () => {
      return (
        (await story.sql(m1, "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'")) === "2"
      );
    });
    await page.run("stop-member", [m3, m2, m1]);
    await page.run("stop-postgres", [m1, m2, m3]);
    await story.installGuacamole();
    for (const host of story.hosts) {
      expect(await runsPostgres(host)).toBe(false);
      expect((await host.run("systemctl", "is-active", "guacamole")).stdout).toBe("inactive\n");
    }
    await page.run("migrate", story.hosts);
    await page.run("start", [m1, m2, m3]);
    await story.untilWritesGoOn();
    await page.inline("guacamole resume", m1);
    expect(await expectSound(story)).toBe(m1);
    expect(await story.sql(m1, "SELECT count(*) FROM cache")).toBe("100");
    await succeed(m1, "guacamole topology set --durability async --yes");
  });
});
