/** A cluster follows two plain servers through their failover, a long cut and a loss of WAL, and then leaves them. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { logsOf } from "../../../src/demo/failure-logs.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { stateDirectoryOf } from "../../support/cluster-life.ts";
import { describeStory } from "../../support/cluster-story.ts";
import { CompanyCa } from "../../support/identity/company-ca.ts";
import { besideOf, FollowingLife, SOURCE_PASSWORD } from "../../support/site/following-life.ts";
import { regex, verbatim, wording } from "../../support/wording/wording.ts";

const CLONES = "supervisor.clone.started";
const REWINDS = "supervisor.rewind.started";
const RULES = [
  "local all all trust",
  "host all,replication postgres all trust",
  "hostssl all,replication all all scram-sha-256",
];

const archiveOf = ({ one }: FollowingLife) => join(besideOf(one), "archive");
const conninfoOf = (life: FollowingLife) =>
  `${life.hosts} user=follower sslmode=verify-ca sslrootcert=${join(life.source.cluster.root, "ca", "root.crt")}`;
const follow = (life: FollowingLife, ...more: readonly string[]) =>
  life.run("init", "--follow", conninfoOf(life), "--password-file", life.passwordFile, ...more);

function makeSource(life: FollowingLife): void {
  const { plain, one, two } = life;
  const { certificateFile, keyFile } = new CompanyCa(join(life.source.cluster.root, "ca")).issue("source");
  plain.initdb(one);
  plain.write(one, "server.crt", readFileSync(certificateFile, "utf8"));
  plain.write(one, "server.key", readFileSync(keyFile, "utf8"));
  plain.shell(`chmod 600 ${one.dataDirectory}/server.key; mkdir ${archiveOf(life)}`, "", 0);
  // A file that exists only beside the source's data: a copy that kept this line would not start.
  plain.write(one, "../only-there.conf", "work_mem = '7MB'");
  plain.write(two, "../only-there.conf", "work_mem = '7MB'");
  plain.write(
    one,
    "postgresql.conf",
    "include = '../only-there.conf'",
    "ssl = on",
    "wal_log_hints = on",
    "wal_keep_size = 128MB",
    "max_connections = 150",
    "timezone = 'Europe/Amsterdam'",
    "archive_mode = on",
  );
  plain.start(one);
  plain.sql(
    one,
    `ALTER SYSTEM SET archive_command = 'cp %p ${archiveOf(life)}/%f'`,
    `CREATE ROLE follower LOGIN REPLICATION PASSWORD '${SOURCE_PASSWORD}'`,
  );
  life.setRules(one, RULES);
  plain.copy(one, two);
  plain.start(two);
}

/** The files beside a member's data, and its logs, that have the source's password. */
function filesWithPassword(member: LocalMember): readonly string[] {
  const directory = stateDirectoryOf(member);
  const files = readdirSync(directory)
    .filter((name) => !name.startsWith("source-"))
    .map((name) => join(directory, name));
  return [...new Set([...files, ...logsOf(member)])]
    .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile() === true)
    .filter((file) => readFileSync(file, "latin1").includes("source-only"));
}

describeStory(
  "a cluster follows plain servers",
  () => new FollowingLife(),
  (part) => {
    part("what cannot be followed is refused, with the statements that mend it", async (life) => {
      makeSource(life);
      await life.form();
      const wrong = await life.run("init", "--follow", `${conninfoOf(life)} password=wrong`);
      expect(wrong.stderr).toContain("password authentication failed");
      const { stderr, exitCode } = await follow(life, "--slot", "second_site");
      expect(exitCode).not.toBe(0);
      const statements = stderr.replace(/\s+/g, " ").match(/(?:CREATE ROLE|GRANT|SELECT) [^;]+;/g) ?? [];
      expect(statements).toHaveLength(3);
      expect(life.counts(CLONES)).toEqual([0, 0, 0]);
      life.plain.sql(life.one, ...statements);
    });

    part("it follows and serves reads, under its own settings", async (life) => {
      const { exitCode, stdout, stderr } = await follow(life, "--slot", "second_site");
      expect(exitCode).toBe(0);
      expect(stdout + stderr).toContain(wording("are-not-copied"));
      await life.untilFollows(life.one, "first");
      const senders =
        "SELECT count(*), min(application_name) FROM pg_stat_replication WHERE usename = 'follower'";
      expect(life.plain.sql(life.one, senders)).toMatch(/^1\|guacamole-site:/);
      expect(life.plain.sql(life.one, "SELECT active FROM pg_replication_slots")).toBe("t");
      const head = await life.head();
      for (const member of life.cluster.members) {
        const shown = ["max_connections", "timezone", "archive_mode", "work_mem"].map(
          (name) => `current_setting('${name}')`,
        );
        const idle = "SELECT reset_val FROM pg_settings WHERE name = 'tcp_keepalives_idle'";
        expect(await life.sql(member, idle)).toBe("10");
        expect(await life.sql(member, `SELECT ${shown.join()}`)).toBe("150|Europe/Amsterdam|off|4MB");
        expect(await life.sql(member, "CREATE TABLE refused ()")).toContain("read-only");
        const files = filesWithPassword(member);
        expect(files).toEqual(member === head ? [expect.stringMatching(/upstream-\d+\.pass$/)] : []);
        for (const file of files) expect(statSync(file).mode & 0o777).toBe(0o600);
      }
    });

    part("another member streams from the source when the head is killed", async (life) => {
      const head = await life.head();
      await life.cluster.killEverything(head);
      await life.untilFollows(life.one, "without the head");
      await life.cluster.start(head);
      await life.untilFollows(life.one, "with it again");
      expect(life.counts(CLONES)).toEqual([1, 1, 1]);
    });

    part(
      "after a failover of the source that loses what this side has, members rewind and keep the fork",
      async (life) => {
        const { plain, one, two } = life;
        plain.stop(two);
        await life.untilFollows(one, "lost");
        await life.source.cluster.killEverything(one);
        plain.start(two);
        plain.sql(two, "SELECT pg_promote()");
        // The new primary has no slot.
        await life.untilFollows(two, "after the failover");
        for (const member of life.cluster.members) {
          expect(await life.hasNote(member, "lost")).toBe(false);
          expect(await life.sql(member, "SHOW archive_mode")).toBe("off");
          expect(readdirSync(join(stateDirectoryOf(member), "forked"))).toHaveLength(1);
        }
        expect(life.counts(REWINDS)).toEqual([1, 1, 1]);
        expect(life.counts(CLONES)).toEqual([1, 1, 1]);
      },
    );

    part("other data, and a limit that is too low here, are refused as a new source", async (life) => {
      const { plain, one } = life;
      rmSync(one.dataDirectory, { recursive: true });
      plain.initdb(one);
      plain.write(one, "postgresql.conf", "max_worker_processes = 12");
      plain.start(one);
      await life.succeed("config", "set", "max_worker_processes=8");
      const other = `host=127.0.0.1 port=${one.postgresPort} user=postgres sslmode=disable`;
      const { stderr } = await life.run("site", "set", other);
      expect(stderr).toContain(wording("has-system-identifier"));
      expect(stderr).toContain(verbatim("'guacamole config set max_worker_processes=12'"));
      plain.stop(one);
      await life.untilFollows(life.two, "as before");
    });

    part("after a long cut the WAL comes from the source's archive", async (life) => {
      const { plain, two } = life;
      await life.succeed("config", "set", `restore_command=cp ${archiveOf(life)}/%f %p`);
      plain.sql(two, "ALTER SYSTEM SET wal_keep_size = 0");
      await life.cutOff(two);
      await life.untilWalIsRemoved(two);
      life.setRules(two, RULES);
      await life.untilFollows(two, "after the cut");
      expect(life.counts("supervisor.wal.fetched").filter((count) => count > 0)).toHaveLength(1);
      expect(life.counts(CLONES)).toEqual([1, 1, 1]);
    });

    part("a limit that the source raises is raised here", async (life) => {
      const { plain, two } = life;
      plain.sql(two, "ALTER SYSTEM SET max_connections = 160", "ALTER SYSTEM SET wal_keep_size = '128MB'");
      plain.stop(two);
      plain.start(two);
      await life.untilFollows(two, "with more connections");
      expect(life.counts(CLONES)).toEqual([1, 1, 1]);
    });

    part(
      "a source that was set back is not followed, and nothing is destroyed until a person says so",
      async (life) => {
        const { plain, two } = life;
        const snapshot = join(besideOf(two), "snapshot");
        plain.stop(two);
        plain.shell(`cp -a ${two.dataDirectory} ${snapshot}`, "", 0);
        plain.start(two);
        plain.sql(two, "INSERT INTO notes SELECT 'filler' FROM generate_series(1, 200000)");
        await life.untilFollows(two, "after the snapshot");
        plain.stop(two);
        rmSync(two.dataDirectory, { recursive: true });
        renameSync(snapshot, two.dataDirectory);
        plain.start(two);
        const setBack = regex`${wording("it-was-set-back")}|${wording("has-other-wal-before")}`;
        await life.seen("it has halted", ({ site }) => setBack.test(site?.problem ?? ""));
        for (const member of life.cluster.members) {
          await life.until(
            `${member.name} receives nothing`,
            async () => (await life.sql(member, "SHOW primary_conninfo")) === "",
          );
          expect(await life.hasNote(member, "after the snapshot")).toBe(true);
          expect(filesWithPassword(member)).toEqual([]);
        }
        expect([life.counts(CLONES), life.counts(REWINDS)]).toEqual([
          [1, 1, 1],
          [1, 1, 1],
        ]);
        plain.sql(two, "SELECT pg_create_physical_replication_slot('second_site', true)");
        await life.succeed("site", "set", "--anew", "--yes");
        await life.untilFollows(two, "anew");
        expect(life.counts(CLONES)).toEqual([2, 2, 2]);
      },
    );

    part("the same if it has written other WAL beyond this site's during a cut", async (life) => {
      const { plain, two } = life;
      const snapshot = join(besideOf(two), "snapshot");
      plain.stop(two);
      plain.shell(`cp -a ${two.dataDirectory} ${snapshot}`, "", 0);
      plain.start(two);
      plain.sql(two, "INSERT INTO notes SELECT 'filler' FROM generate_series(1, 1000)");
      await life.untilFollows(two, "before the cut");
      plain.stop(two);
      rmSync(two.dataDirectory, { recursive: true });
      renameSync(snapshot, two.dataDirectory);
      writeFileSync(join(two.dataDirectory, "pg_hba.conf"), `${RULES.slice(0, 2).join("\n")}\n`);
      plain.start(two);
      const filler = "INSERT INTO notes SELECT 'another filler' FROM generate_series(1, 1000)";
      plain.sql(two, filler, "SELECT pg_switch_wal()", filler);
      life.setRules(two, RULES);
      await life.seen(
        "it says what it sees",
        ({ site }) => site?.problem?.includes(wording("has-other-wal")) === true,
      );
      for (const member of life.cluster.members)
        expect(await life.hasNote(member, "before the cut")).toBe(true);
      expect(life.counts(CLONES)).toEqual([2, 2, 2]);
      await life.succeed("site", "set", "--anew", "--yes");
      await life.untilFollows(two, "anew again");
    });

    part("the same if both of its lives have a shutdown checkpoint at the same place", async (life) => {
      const { plain, two } = life;
      const snapshot = join(besideOf(two), "snapshot");
      const checkpoint = () => plain.sql(two, "SELECT checkpoint_lsn FROM pg_control_checkpoint()");
      const shutOut = () =>
        writeFileSync(join(two.dataDirectory, "pg_hba.conf"), `${RULES.slice(0, 2).join("\n")}\n`);
      plain.stop(two);
      plain.shell(`cp -a ${two.dataDirectory} ${snapshot}`, "", 0);
      plain.start(two);
      await life.untilFollows(two, "first life");
      plain.stop(two);
      shutOut();
      plain.start(two);
      const first = checkpoint();
      plain.stop(two);
      rmSync(two.dataDirectory, { recursive: true });
      renameSync(snapshot, two.dataDirectory);
      shutOut();
      plain.start(two);
      plain.sql(two, "INSERT INTO notes VALUES ('second life')");
      plain.stop(two);
      plain.start(two);
      expect(checkpoint()).toBe(first);
      plain.sql(two, "INSERT INTO notes VALUES ('later')");
      life.setRules(two, RULES);
      await life.seen(
        "it has halted",
        ({ site }) => site?.problem?.includes(wording("has-other-wal")) === true,
      );
      for (const member of life.cluster.members) {
        expect(await life.hasNote(member, "first life")).toBe(true);
        expect(await life.hasNote(member, "later")).toBe(false);
      }
      await life.succeed("site", "set", "--anew", "--yes");
      await life.untilFollows(two, "in its second life");
    });

    part("it leaves a source that was stopped cleanly, and loses nothing", async (life) => {
      const { plain, two } = life;
      await life.startWritingTo(two, besideOf(two));
      const early = await life.run("site", "promote", "--yes");
      expect(early.exitCode).not.toBe(0);
      expect(early.stderr).toMatch(
        regex`${wording("accepts-writes")}|${wording("plan-promotion-accepts-writes")}`,
      );
      plain.stop(two);
      const archived = readdirSync(archiveOf(life));
      expect(await life.succeed("site", "promote", "--yes")).toContain(
        wording("is-checkpoint-of-clean-shutdown", ""),
      );
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
      expect(life.cluster.members.flatMap(filesWithPassword)).toEqual([]);
      expect(readdirSync(archiveOf(life))).toEqual(archived);
    });

    part("then it fails over like any cluster", async (life) => {
      const primary = await life.primary();
      await life.cluster.killEverything(primary);
      await life.successorOf(primary);
      await life.untilWritesGoOn();
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.expectNothingLost();
      expect(life.counts(CLONES)).toEqual([4, 4, 4]);
    });
  },
);
