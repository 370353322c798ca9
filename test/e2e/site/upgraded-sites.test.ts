/** Two linked sites go through a major upgrade: to its end, and back by the second site. */
import { expect } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { makeOwned } from "../../support/backup/backup-tools.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { NEWEST } from "../../support/major-upgrade/upgraded-life.ts";
import {
  FROM,
  link,
  promote,
  sitesOf,
  UPGRADE,
  untilEachHas,
  untilSays,
  write,
} from "../../support/site/sites-across-majors.ts";
import type { Site } from "../../support/site/two-sites.ts";
import { wording } from "../../support/wording/wording.ts";

const archiveOf = (site: Site) => join(site.cluster.root, "wal");

describeStory("a major upgrade of two sites", sitesOf(2), (part) => {
  part("is checked on the hosts of both, and begins only on the one that writes", async (sites) => {
    const { first, second } = sites;
    await link(sites);
    await second.command("backup", "set", "--archive-dir", makeOwned(archiveOf(second)), "--yes");
    expect((await second.run(...UPGRADE)).stderr).toContain(wording("this-site-follows-and-upgrade", "east"));
    await second.command("config", "set", "shared_preload_libraries=pg_stat_statements");
    const checked = await first.run(...UPGRADE, "--dry-run");
    expect(checked).toMatchObject({ exitCode: 0 });
    expect(checked.stdout + checked.stderr).toContain(wording("site-have-postgresql", "west", NEWEST.major));
    expect(checked.stderr).toContain(wording("no-current-second-site-until", "west"));
  });

  part("leaves the second site as the way back, with every earlier commit", async (sites) => {
    const { first, second } = sites;
    const before = second.dataIds;
    await write(first, "insert into t values ('b')");
    await first.command(...UPGRADE);
    await write(first, "insert into t values ('c')");
    for (const site of sites.sites) {
      const seen = await untilSays(site, wording("with-every-commit-from-before"));
      expect(seen.site?.isStreaming).toBe(false);
      const { stdout } = await site.run("status");
      expect(stdout).not.toMatch(/--anew|unlink|reinit|site promote/);
    }
    await untilEachHas(second, FROM, "a,b");
    expect((await first.run("site", "handover", "--yes")).stderr).toContain(
      wording("site-keeps-postgresql-as-way"),
    );
    expect((await second.run("site", "set", "--anew", "--yes")).stderr).toContain(
      wording("standby-is-kept-stopped"),
    );
    expect(second.dataIds).toEqual(before);
  });

  part("has it copy anew at the finish, once from afar, and take over", async (sites) => {
    const { first, second } = sites;
    await first.command("postgres", "finish", "--yes");
    await untilEachHas(second, NEWEST.major, "a,b,c");
    await sites.untilSettled();
    const clones = second.cluster.members.map((each) => second.countEvents(each, "supervisor.clone.started"));
    expect(clones).toEqual([2, 2]);
    await first.command("site", "handover", "--yes");
    await write(second, "insert into t values ('d')");
    await untilEachHas(first, NEWEST.major, "a,b,c,d");
    const wal = await second.sql(await second.primary(), "select pg_walfile_name(pg_switch_wal() - 1)");
    await second.until("the new major has an archive of its own", async () =>
      existsSync(join(archiveOf(second), `major-${NEWEST.major}`, wal)),
    );
  });
});

describeStory("the way back by the second site", sitesOf(1), (part) => {
  part("tells what is lost, and the upgraded site stops and keeps its data", async (sites) => {
    const { first, second } = sites;
    await link(sites);
    await first.command(...UPGRADE);
    await write(first, "insert into t values ('lost')");
    await untilSays(second, wording("as-way-back"));
    await promote(second);
    await write(second, "insert into t values ('b')");
    await untilSays(first, wording("is-only-here"));
    await untilEachHas(first, NEWEST.major, "a,lost");
    expect(await first.sql(first.anyMember, "select pg_is_in_recovery()")).toBe("t");
    await untilSays(second, wording("keeps-its-data-of-postgresql", NEWEST.major));
  });

  part("has that site follow the old major at a person's word", async (sites) => {
    await sites.first.command("site", "set", "--anew", "--yes");
    await untilEachHas(sites.first, FROM, "a,b");
    await sites.untilSettled();
  });

  part(
    "goes on without a site that is cut off only if that is named, which copies when it is back",
    async (sites) => {
      const { first, second } = sites;
      sites.cutApart();
      expect((await second.run(...UPGRADE)).stderr).toContain("--clone east");
      await second.command(...UPGRADE, "--clone", "east", "--way-back", "0s");
      await write(second, "insert into t values ('c')");
      sites.network.mend();
      await untilEachHas(first, NEWEST.major, "a,b,c");
      await sites.untilSettled();
    },
  );
});
