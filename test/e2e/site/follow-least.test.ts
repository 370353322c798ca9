/** A source that gives the least: a login that has lost its grants, no TLS, no archive, and no configuration in its data, as on Debian. */
import { expect } from "bun:test";
import { randomUUID } from "node:crypto";
import { chmodSync, existsSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { stateDirectoryOf } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { besideOf, FollowingLife } from "../../support/site/following-life.ts";
import { wording } from "../../support/wording/wording.ts";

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
    part("it begins only with the grants, and goes on without; another host is frozen", async (life) => {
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
      const follow = ["init", "--follow", `${life.hosts} sslmode=disable`];
      const refusal = (await life.run(...follow)).stderr.replace(/\s+/g, " ");
      const [grant = "no GRANT"] = /GRANT EXECUTE [^;]+/.exec(refusal) ?? [];
      plain.sql(one, grant);
      life.setRules(one, [...RULES, "host postgres guacamole_replicator all trust"]);
      await life.succeed(...follow);
      await life.untilFollows(one, "granted");
      const isWarned = ({ warnings }: ClusterDocument) =>
        warnings.some(({ code, hint }) => code === "source-uncompared" && hint.includes(grant));
      expect(isWarned(await life.now())).toBe(false);
      plain.sql(one, grant.replace("GRANT", "REVOKE").replace(" TO ", " FROM "));
      await life.seen("it warns", isWarned);
      life.setRules(one, RULES);
      expect(await life.succeed("site", "set", `${life.hosts} sslmode=disable`)).toContain(
        wording("this-site-follows"),
      );
      await life.untilFollows(one, "first");
      await life.seen("it still warns", isWarned);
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

    part(
      "after a long cut it says what it cannot see, and copies anew only at a person's word",
      async (life) => {
        const { two } = life;
        await life.cutOff(two);
        await life.untilWalIsRemoved(two);
        life.setRules(two, RULES);
        await life.seen(
          "it names the grant",
          ({ site }) => site?.problem?.includes("pg_ls_waldir()") === true,
        );
        expect(life.counts(CLONES)).toEqual([2, 2, 2]);
        life.plain.sql(two, "GRANT EXECUTE ON FUNCTION pg_ls_waldir() TO guacamole_replicator");
        life.setRules(two, [...RULES, "host postgres guacamole_replicator all trust"]);
        await life.seen(
          "it keeps its data",
          ({ site }) => site?.problem?.includes(wording("give-this-site-data-up")) === true,
        );
        expect(life.counts(CLONES)).toEqual([2, 2, 2]);
        await life.succeed("site", "set", "--anew", "--yes");
        await life.untilFollows(two, "after the cut");
        expect(life.counts(CLONES)).toEqual([3, 3, 3]);
        const forks = JSON.parse(await life.succeed("member", "forks", "m1", "--output", "json"));
        expect(JSON.stringify(forks)).toContain(wording("removed-before-it-could"));
        expect(JSON.stringify(forks)).toContain('"kind":"commit"');
      },
    );

    part("data whose fork cannot be kept from its beginning waits for a person", async (life) => {
      const { plain, one, two } = life;
      // The source has no slot for this site, so the copy's checkpoint could remove WAL that is not sent yet.
      plain.sql(two, "ALTER SYSTEM SET wal_keep_size = '128MB'", "SELECT pg_reload_conf()");
      rmSync(one.dataDirectory, { recursive: true });
      plain.copy(two, one);
      const needed = plain.sql(two, "SELECT pg_walfile_name(pg_current_wal_insert_lsn())");
      await life.succeed("topology", "set", "--member-slots", "no");
      await life.succeed("config", "set", "wal_keep_size=0");
      await life.until("the members have removed the WAL after the copy", async () => {
        plain.sql(two, "INSERT INTO notes VALUES ('filler')", "SELECT pg_switch_wal()", "CHECKPOINT");
        await life.untilFollows(two, `beyond ${randomUUID()}`);
        for (const member of life.cluster.members) await life.sql(member, "CHECKPOINT");
        return life.cluster.members.every(
          ({ dataDirectory }) => !existsSync(join(dataDirectory, "pg_wal", needed)),
        );
      });
      await life.untilFollows(two, "only here");
      await life.source.cluster.killEverything(two);
      start(life, one);
      plain.sql(one, "SELECT pg_promote()");
      await life.seen(
        "it keeps its data",
        ({ site }) => site?.problem?.includes(wording("to-keep-as-fork")) === true,
      );
      for (const member of life.cluster.members) expect(await life.hasNote(member, "only here")).toBe(true);
      expect(life.counts(CLONES)).toEqual([3, 3, 3]);
      await life.succeed("site", "set", "--anew", "--yes");
      await life.untilFollows(one, "anew");
    });

    part("status names the directory that a new tablespace of the source needs here", async (life) => {
      const { plain, one } = life;
      const directory = join(besideOf(one), "space");
      await life.cutOff(one);
      plain.shell(`mkdir ${directory}`, "", 0);
      plain.sql(one, `CREATE TABLESPACE space LOCATION '${directory}'`);
      chmodSync(directory, 0o500);
      life.setRules(one, RULES.slice(0, 1));
      const refused = await life.run("site", "set", `${life.hosts} user=postgres sslmode=disable`);
      expect(refused.stderr.replace(/\s+/g, " ")).toContain(wording("which-this-host-cannot-write"));
      chmodSync(directory, 0o700);
      plain.sql(one, "DROP TABLESPACE space");
      rmSync(directory, { recursive: true });
      life.setRules(one, RULES);
      await life.seen("it names it", ({ site }) => site?.problem?.includes(directory) === true);
      plain.shell(`mkdir ${directory}`, "", 0);
      await life.untilFollows(one, "with the directory");
    });

    part(
      "a source that was seen to run after its clean stop is not left without a question",
      async (life) => {
        const { plain, one } = life;
        const plan = () => life.succeed("site", "promote", "--dry-run");
        plain.stop(one);
        await life.until("nothing would be lost", async () =>
          (await plan()).includes(wording("has-all-that-source")),
        );
        writeFileSync(join(one.dataDirectory, "pg_hba.conf"), `${RULES[0]}\n`);
        start(life, one);
        plain.sql(one, "INSERT INTO notes VALUES ('unseen')");
        await life.seen("it is refused", ({ site }) => site?.problem?.includes("pg_hba.conf") === true);
        await life.source.cluster.killEverything(one);
        expect(await plan()).toContain(wording("was-seen-running-after"));
        expect((await life.run("site", "promote", "--yes")).exitCode).not.toBe(0);
      },
    );
  },
);
