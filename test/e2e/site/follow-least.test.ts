/** A source that gives the least: a login that may only replicate, no TLS, no archive, and no configuration in its data, as on Debian. */
import { expect } from "bun:test";
import { readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { stateDirectoryOf } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { besideOf, FollowingLife } from "../../support/site/following-life.ts";

const CLONES = "supervisor.clone.started";
const RULES = ["host all,replication postgres all trust", "host replication guacamole_replicator all trust"];

function start({ plain }: FollowingLife, server: LocalMember): void {
  const { dataDirectory, postgresPort } = server;
  const beside = besideOf(server);
  const files = `-c config_file=${beside}/postgresql.conf -c hba_file=${dataDirectory}/pg_hba.conf -c ident_file=${dataDirectory}/pg_ident.conf`;
  const options = `-h 127.0.0.1 -p ${postgresPort} -k ${beside} ${files}`;
  plain.run("pg_ctl", "-D", dataDirectory, "-w", "-l", join(beside, "plain.log"), "-o", options, "start");
}

describeStory(
  "a cluster follows with a login that may only replicate",
  () => new FollowingLife(),
  (part) => {
    part("it follows, although another host of the source is frozen", async (life) => {
      const { plain, one, two } = life;
      plain.initdb(one);
      renameSync(join(one.dataDirectory, "postgresql.conf"), join(besideOf(one), "postgresql.conf"));
      start(life, one);
      life.setRules(one, RULES);
      plain.sql(one, "CREATE ROLE guacamole_replicator LOGIN REPLICATION");
      plain.copy(one, two);
      plain.write(two, "../postgresql.conf", "wal_keep_size = 0");
      start(life, two);
      await life.form();
      life.source.cluster.freezeEverything(two);
      await life.succeed("init", "--follow", `${life.hosts} sslmode=disable`);
      await life.untilFollows(one, "first");
      life.source.cluster.thawEverything(two);
      await life.until(
        "the source's standby has caught up",
        async () => plain.sql(two, "SELECT to_regclass('notes') IS NOT NULL") === "t",
      );
    });

    part("members that are ahead after a failover keep their fork, and copy anew", async (life) => {
      const { plain, one, two } = life;
      plain.stop(two);
      await life.untilFollows(one, "lost");
      await life.source.cluster.killEverything(one);
      start(life, two);
      plain.sql(two, "SELECT pg_promote()");
      await life.untilFollows(two, "after the failover");
      expect(life.counts(CLONES)).toEqual([2, 2, 2]);
      for (const member of life.cluster.members) {
        expect(await life.hasNote(member, "lost")).toBe(false);
        expect(readdirSync(join(stateDirectoryOf(member), "forked"))).toHaveLength(1);
      }
    });

    part("after a long cut it says what it cannot see, and goes on once it can", async (life) => {
      const { two } = life;
      await life.cutOff(two);
      await life.untilWalIsRemoved(two);
      life.setRules(two, RULES);
      await life.seen("it names the grant", ({ site }) => site?.problem?.includes("pg_ls_waldir()") === true);
      expect(life.counts(CLONES)).toEqual([2, 2, 2]);
      life.plain.sql(two, "GRANT EXECUTE ON FUNCTION pg_ls_waldir() TO guacamole_replicator");
      life.setRules(two, [...RULES, "host postgres guacamole_replicator all trust"]);
      await life.untilFollows(two, "after the cut");
      expect(life.counts(CLONES)).toEqual([3, 3, 3]);
    });
  },
);
