/** What must hold on two linked sites once the writes have moved: commits, logical slots, and restores. */
import { expect } from "bun:test";
import { appendFileSync, chmodSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { makeOwned } from "../../support/backup/backup-tools.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

const ROWS = "select string_agg(v, ',' order by v) from t";
const LOGICAL_SLOTS =
  "select count(*) from pg_replication_slots where slot_type = 'logical' and not temporary";

const write = async (site: Site, text: string) => site.sql(await site.primary(), text);
const archiveOf = (site: Site) => join(site.cluster.root, "wal");

async function untilSlotsOnEach(site: Site, count: number): Promise<void> {
  for (const member of site.cluster.members)
    await site.until(
      `${member.name} has ${count} logical slots`,
      async () => (await site.sql(member, LOGICAL_SLOTS)) === String(count),
    );
}

async function writeAndArchive(site: Site, value: string): Promise<void> {
  await write(site, `insert into t values ('${value}')`);
  // A backup may have just ended the segment. Then the switch returns the start of an empty one, which is not archived.
  const wal = await write(site, "select pg_walfile_name(pg_switch_wal() - 1)");
  await site.until(`${wal} is archived`, async () => existsSync(join(archiveOf(site), wal)));
}

function untilOutdated(site: Site, isOutdated: boolean) {
  return site.seen(
    `its backups are ${isOutdated ? "" : "not "}outdated`,
    ({ warnings }) => warnings.some(({ code }) => code === "backup-outdated") === isOutdated,
  );
}

describeStory(
  "an async second site",
  () => new TwoSites(3),
  (part) => {
    part("promotes no standby that lacks what the first site had acknowledged", async (sites) => {
      const { first, second, network } = sites;
      appendFileSync(second.cluster.member("m3").configPath, "\n[tags]\nwitness = true\n");
      await sites.bringUp();
      await write(first, "create table t (v text)");
      await second.command(...(await sites.invitation()));
      await second.command("topology", "set", "--durability", "async", "--yes");
      const head = await second.memberAs("source");
      const laggard = second.cluster.member(head.name === "m1" ? "m2" : "m1");
      const receiver = Number(await second.sql(laggard, "select pid from pg_stat_wal_receiver"));
      expect(receiver).toBeGreaterThan(1);
      process.kill(receiver, "SIGSTOP");
      await write(first, "insert into t values ('acknowledged')");
      await first.command("site", "handover");
      for (const lost of network.hosts.filter((host) => host === head.host))
        for (const host of network.hosts) if (host !== lost) network.cutBothWays(lost, host);
      try {
        process.kill(receiver, "SIGKILL");
      } catch {
        // Its server has been stopped meanwhile.
      }
      await second.until("the failover waits for a person", async () => {
        const { stdout } = await second.ask(laggard, "status");
        return stdout.includes("--accept-loss");
      });
      expect(await second.sql(laggard, "select pg_is_in_recovery(), count(*) from t")).toBe("t|0");
      network.mend();
      await second.seen("it accepts writes", ({ isWritable }) => isWritable);
      expect(await write(second, ROWS)).toBe("acknowledged");
    });
  },
);

describeStory(
  "a site that writes again",
  () => new TwoSites(2),
  (part) => {
    part("is told beforehand what the other site lacks", async (sites) => {
      const { first, second } = sites;
      for (const { cluster } of sites.sites) {
        const key = `backup-dir = "${makeOwned(join(cluster.root, "backups"))}"\n`;
        for (const { configPath } of cluster.members)
          writeFileSync(
            configPath,
            readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${key}`),
          );
      }
      for (const site of sites.sites) makeOwned(archiveOf(site));
      const archiving = (site: Site) => {
        const [own, other] = [site, sites.otherThan(site)].map(archiveOf);
        return [
          "archive_mode=on",
          `archive_command=test ! -f ${own}/%f && cp %p ${own}/%f`,
          `restore_command=cp ${own}/%f %p || cp ${other}/%f %p`,
        ];
      };
      await sites.bringUp();
      await first.command("config", "set", "wal_level=logical", ...archiving(first));
      await first.command("restart", "--allow-stall");
      await first.untilWhole();
      await write(first, "create table t (v text)");
      await second.command(...(await sites.invitation()));
      await sites.untilSettled();
      const check = await first.client.get("/v1/site/handover");
      expect(check.objections.join()).toContain(wording("wal-level-logical"));
      expect(check.notices.join()).toContain(
        wording("writer-checks-of", wording("archive-as-subject"), "west", wording("would-not-do")),
      );
      await second.command("config", "set", "wal_level=logical", ...archiving(second), "--restart");
      await sites.until("nothing is lacking", async () => {
        const { objections, notices } = await first.client.get("/v1/site/handover");
        return objections.length + notices.length === 0;
      });
    });

    part("has no logical slot of its earlier reign", async (sites) => {
      const { first, second } = sites;
      await write(first, "select pg_create_logical_replication_slot('cdc', 'test_decoding')");
      await first.command("site", "handover", "--yes");
      await untilSlotsOnEach(first, 0);
      await sites.untilSettled();
      await second.command("site", "handover");
      expect(await sites.untilSettled()).toBe(first);
      for (const member of first.cluster.members) expect(await first.sql(member, LOGICAL_SLOTS)).toBe("0");
    });

    part("restores nothing that it has given up, unless its timeline is named", async (sites) => {
      const { first, second } = sites;
      await untilOutdated(first, false);
      await writeAndArchive(first, "1 shared");
      await first.command("backup", "create");
      await sites.until("the other site has the row", async () => {
        return (await second.sql(await second.memberAs("source"), ROWS)) === "1 shared";
      });
      sites.cutApart();
      // One timeline has the number of the other site's, and one that of this site's next.
      for (const value of ["2 given up", "3 given up"]) {
        await first.command("switchover");
        await first.untilWhole();
        await writeAndArchive(first, value);
      }
      const givenUp = Number.parseInt(
        await write(first, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)"),
        16,
      );
      const moment = await write(first, "select now()");
      await writeAndArchive(first, "4 given up");
      const { token } = JSON.parse(await second.command("site", "promote", "--dry-run", "--output", "json"));
      await second.command("site", "promote", "--accept-loss", token);
      await second.untilWhole();
      await writeAndArchive(second, "2 kept");
      sites.network.mend();
      expect(await sites.untilSettled()).toBe(second);
      // The backup that follows the promotion fails, so the site has only its earlier ones.
      const backups = join(first.cluster.root, "backups");
      chmodSync(backups, 0o500);
      await second.command("site", "handover");
      expect(await sites.untilSettled()).toBe(first);
      await writeAndArchive(first, "3 kept");
      await untilOutdated(first, true);

      const { members } = await first.now();
      expect(members.map(({ timeline }) => timeline)).toEqual([givenUp + 1, givenUp + 1]);
      expect(await first.command("backup", "list")).toContain(wording("no-moment-is-known"));
      expect((await first.run("restore", "begin", "--to", moment)).stderr).toContain(`--timeline ${givenUp}`);
      expect((await first.run("restore", "begin", "--latest")).stderr).toContain(
        wording("could-replay-what-it-gave"),
      );

      chmodSync(backups, 0o700);
      await untilOutdated(first, false);
      await writeAndArchive(first, "4 kept");
      await first.command("restore", "begin", "--latest");
      await sites.untilSettled();
      expect(await write(first, ROWS)).toBe("1 shared,2 kept,3 kept,4 kept");
      await first.command("restore", "begin", "--to", moment, "--timeline", String(givenUp));
      await first.untilWhole();
      expect(await write(first, ROWS)).toBe("1 shared,2 given up,3 given up");
    });
  },
);
