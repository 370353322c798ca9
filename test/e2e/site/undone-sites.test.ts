/** Major upgrades of two linked sites that are refused, undone, rolled back, or given up while the second site copies. */
import { expect } from "bun:test";
import { describeStory } from "../../support/cluster-story.ts";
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
import { regex, wording } from "../../support/wording/wording.ts";

describeStory("an upgrade of two sites that does not go through", sitesOf(2), (part) => {
  let library = "";

  part("is refused if a host of the second site cannot run the new major", async (sites) => {
    const { first, second } = sites;
    await link(sites);
    // It is built for the old major.
    library = await second.sql(
      second.anyMember,
      "select 'shared_preload_libraries=' || setting || '/pg_stat_statements' from pg_config where name = 'PKGLIBDIR'",
    );
    await second.command("config", "set", library);
    expect((await first.run(...UPGRADE)).stderr).toMatch(
      regex`${wording("check-linked-site-on", "m1")}.*${wording("would-not-start")}.*pg_stat_statements`,
    );
    await second.command("config", "reset", "shared_preload_libraries");
  });

  part("leaves the link streaming after an undo and after a rollback, without a copy", async (sites) => {
    const { first, second } = sites;
    const before = second.dataIds;
    const { id } = JSON.parse(await first.command(...UPGRADE, "--no-wait", "--output", "json"));
    await first.until(
      "pg_upgrade runs",
      async () => (await first.client.get("/v1/postgres/major")).upgrade?.phase === "upgrading",
    );
    await first.run("operation", "cancel", id);
    await sites.untilSettled();
    await write(first, "insert into t values ('b')");
    await untilEachHas(second, FROM, "a,b");

    // So that commits can do without the standby.
    await first.command("topology", "set", "--durability", "async", "--yes");
    await first.command(...UPGRADE);
    await write(first, "insert into t values ('lost')");
    await untilSays(second, wording("as-way-back"));
    await first.command("postgres", "rollback", "--accept-loss", "--yes");
    await write(first, "insert into t values ('c')");
    await untilEachHas(second, FROM, "a,b,c");
    await sites.untilSettled();
    expect(second.dataIds).toEqual(before);
  });

  part(
    "copies nothing that would not start, and can be promoted in the middle of the copy",
    async (sites) => {
      const { first, second } = sites;
      await second.command("topology", "set", "--clone-rate-max", "100kB", "--yes");
      await first.command(...UPGRADE);
      await second.command("config", "set", library);
      await first.command("postgres", "finish", "--yes");
      await untilSays(second, wording("would-not-start"));
      await untilEachHas(second, FROM, "a,b,c");
      await second.command("config", "reset", "shared_preload_libraries");
      await untilSays(second, wording("copies-it"));
      await promote(second);
      await write(second, "insert into t values ('d')");
      await untilEachHas(second, FROM, "a,b,c,d");
      await untilSays(first, wording("is-only-here"));
    },
  );
});

describeStory(
  "the upgraded site is lost while the only member of the second copies it",
  sitesOf(1),
  (part) => {
    part("that member is promoted with its old data, without waiting for the copy to fail", async (sites) => {
      const { first, second } = sites;
      await link(sites);
      await second.command("topology", "set", "--clone-rate-max", "100kB", "--yes");
      await first.command(...UPGRADE, "--way-back", "0s");
      await untilSays(second, wording("copies-it"));
      sites.cutApart();
      await untilSays(second, wording("reaches-no-primary"));
      await untilSays(second, wording("its-own-data-on", "m1"));
      expect((await second.run("site", "promote")).stderr).not.toContain(wording("those-before"));
      await promote(second);
      await write(second, "insert into t values ('b')");
      await untilEachHas(second, FROM, "a,b");
      sites.network.mend();
      await untilSays(first, wording("is-only-here"));
    });
  },
);
