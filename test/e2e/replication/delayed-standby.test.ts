/** Somebody drops a table. A standby that replays late still has it, through a failover, too. */
import { expect } from "bun:test";
import { chownSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { logsOf } from "../../../src/demo/failure-logs.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

describeLife(
  "a delayed standby",
  () => makeCluster(3),
  (part) => {
    let late: LocalMember;

    const untilItSays = (life: ClusterLife, text: string) =>
      life.seen(text, ({ members }) =>
        members.some(({ name, detail }) => name === late.name && detail === text),
      );
    const untilItHas = (life: ClusterLife, table: string) =>
      life.until(
        `it has ${table}`,
        async () => (await life.sql(late, `select to_regclass('${table}')`)) === table,
      );
    const rebuilds = (life: ClusterLife) =>
      life.countEvents(late, "supervisor.clone.started") +
      life.countEvents(late, "supervisor.rewind.started");

    part("needs the archive, and is no standby that a commit waits for", async (life) => {
      await life.bringUp();
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is a standby");
      late = standby;
      const early = await life.ask(late, "topology", "set", "--apply-delay", `${late.name}=1h`);
      expect(early.stderr).toContain(wording("set-archive-command-and-restore"));

      const archive = join(life.cluster.root, "archive");
      mkdirSync(archive);
      const { uid, gid } = postgresUser();
      chownSync(archive, uid, gid);
      const commands = [`archive_command=cp %p ${archive}/%f`, `restore_command=cp ${archive}/%f %p`];
      await life.command("config", "set", "archive_mode=on", ...commands, "--restart");
      await life.untilWhole();
      await life.startWriting();
      // The last restart may have made it primary.
      late = (await life.standbys())[0] ?? late;
      await life.command("topology", "set", "--apply-delay", `${late.name}=1h`);
      const { members } = await untilItSays(life, "1h late");
      expect(members.find(({ name }) => name === late.name)).toMatchObject({ isInCohort: false });
      await life.untilWritesGoOn();
    });

    part("is named by a withdrawal, and a rule shuts a role out there at once", async (life) => {
      expect((await life.ask(late, "role", "set", "bob", "--login")).stderr).not.toContain(late.name);
      const { exitCode, stderr } = await life.ask(late, "role", "set", "bob", "--no-login");
      expect([exitCode, stderr]).toEqual([0, expect.stringContaining(`work on ${late.name}`)]);
      const advice = /'guacamole (hba add [^']+)'/.exec(stderr)?.[1] ?? "";
      await life.command(...advice.replace("ROLE", "bob").split(" "));
      const rejecting = "select count(*) from pg_hba_file_rules where user_name = '{+bob}'";
      expect(await life.sql(late, rejecting)).toBe("1");
      expect(await life.sql(await life.primary(), rejecting)).toBe("0");
    });

    part("refuses a moment that it has passed, and stays where it is if it could not tell", async (life) => {
      const before = rebuilds(life);
      const passed = ["member", "replay", late.name, "--until", "2020-01-01 00:00"];
      expect((await life.ask(late, ...passed)).stderr).toContain(wording("already-and-cannot-go-back"));
      // A clean stop records how far the replay has come.
      await life.command("member", "stop", late.name);
      expect((await life.ask(late, ...passed)).stderr).toBe("");
      await life.cluster.killEverything(late);
      await life.cluster.start(late);
      await life.command("member", "start", late.name);
      await untilItSays(life, wording("it-is-past-chosen-moment"));
      await life.command("member", "replay", late.name, "--continue");
      await untilItSays(life, "1h late");
      expect(rebuilds(life)).toBe(before);
    });

    part("follows a failover, although the archive has WAL that the new primary never got", async (life) => {
      const before = rebuilds(life);
      const primary = await life.primary();
      const other = (await life.standbys()).find(({ name }) => name !== late.name);
      if (other === undefined) throw new Error("there is another standby");
      await life.sql(primary, "create table load (number int)");
      life.cluster.freezeEverything(other);
      const file = await life.sql(
        primary,
        `set synchronous_commit = local;
         insert into load select generate_series(1, 500000);
         select pg_walfile_name(pg_switch_wal() - 1)`,
      );
      const wal = file.split("\n").at(-1) ?? "";
      await life.until("it is archived", async () => existsSync(join(life.cluster.root, "archive", wal)));
      await life.cluster.killEverything(primary);
      await life.cluster.killEverything(other);
      await life.cluster.start(other);
      await life.seen("the other one is primary", ({ reign }) => reign?.primary === other.name);
      await life.cluster.start(primary);
      await life.untilWritesGoOn();

      // Now all of the old timeline is due, also after a restart of the host.
      await life.command("topology", "set", "--apply-delay", `${late.name}=1s`);
      await life.cluster.killEverything(late);
      await life.cluster.start(late);
      await untilItSays(life, wording("stays-where-it-is-until"));
      await life.sql(other, "create table after_failover ()");
      await life.sql(other, "select pg_switch_wal()");
      await untilItHas(life, "after_failover");
      expect(rebuilds(life)).toBe(before);
      await life.command("topology", "set", "--apply-delay", `${late.name}=1h`);
      await untilItSays(life, "1h late");
    });

    part("learns of a timeline that began while its member was away", async (life) => {
      const former = await life.primary();
      await life.sql(former, "create table waited_at ()");
      await life.sql(former, "select pg_switch_wal()");
      const waits = "select count(*) from pg_stat_activity where wait_event = 'RecoveryApplyDelay'";
      await life.until("it waits at a commit", async () => (await life.sql(late, waits)) === "1");
      await life.cluster.killMemberProcess(late);
      expect((await life.ask(former, "switchover")).stderr).not.toContain("error");
      const primary = await life.successorOf(former);
      const wal = await life.sql(primary, "select pg_walfile_name(pg_switch_wal() - 1)");
      await life.cluster.start(late);
      const known = `select count(*) from pg_ls_waldir() where name = '${wal.slice(0, 8)}.history'`;
      await life.until("it knows the timeline", async () => (await life.sql(late, known)) === "1");
      await untilItSays(life, "1h late");
    });

    let duringDrop = "";

    part("shows a dropped table, also after a restart and a failover", async (life) => {
      const primary = await life.primary();
      const now = "select clock_timestamp() at time zone 'UTC'";
      await life.sql(primary, "create table orders as select generate_series(1, 1000) as number");
      await life.sql(primary, "select pg_sleep(0.01)");
      const moment = await life.sql(primary, now);
      await life.sql(primary, "select pg_sleep(0.01)");
      const dropped = await life.sql(primary, `drop table orders; select pg_sleep(0.01); ${now}`);
      duringDrop = dropped.split("\n").at(-1) ?? "";
      await life.sql(primary, "select pg_switch_wal()");
      expect(await life.sql(late, "select to_regclass('orders')")).toBe("");
      await life.command("member", "replay", late.name, "--until", moment);
      await untilItSays(life, wording("stays-at-chosen-moment"));
      expect(await life.sql(late, "select count(*) from orders")).toBe("1000");

      await life.cluster.killEverything(late);
      await life.cluster.start(late);
      await untilItHas(life, "orders");
      await life.cluster.killEverything(primary);
      // No commit waits for the delayed one, so writes go on when the host is back.
      await life.seen("another one is primary", ({ reign }) => reign?.primary !== primary.name);
      await life.cluster.start(primary);
      expect((await life.successorOf(primary)).name).not.toBe(late.name);
      await life.untilWritesGoOn();
      expect(await life.sql(late, "select count(*) from orders")).toBe("1000");
    });

    part("is not promoted by pg_wal_replay_resume()", async (life) => {
      const before = rebuilds(life);
      await untilItSays(life, wording("stays-at-chosen-moment"));
      const ask = "select pg_postmaster_start_time()";
      const started = await life.sql(late, ask);
      await life.sql(late, "select pg_wal_replay_resume()");
      await life.until("it was started again", async () => (await life.sql(late, ask)) > started);
      await untilItHas(life, "orders");
      expect(await life.sql(late, "select pg_is_in_recovery(), count(*) from orders")).toBe("t|1000");
      expect(
        logsOf(late)
          .map((path) => readFileSync(path, "utf8"))
          .join(""),
      ).toContain(wording("is-not-promoted"));
      expect(rebuilds(life)).toBe(before);
    });

    part("still shows the table at a moment within its DROP", async (life) => {
      await life.sql(await life.primary(), "select pg_switch_wal()");
      await life.command("member", "replay", late.name, "--until", duringDrop);
      const stop = "select current_setting('guacamole.replay_stop', true), pg_is_wal_replay_paused()";
      const isThere = new RegExp(`^(at|short),${Date.parse(`${duringDrop}Z`)},\\d+\\|t$`);
      await life.until("it has moved on", async () => isThere.test(await life.sql(late, stop)));
      expect(await life.sql(late, "select count(*) from orders")).toBe("1000");
    });

    part("follows the primary again when its delay ends", async (life) => {
      await life.command("member", "replay", late.name, "--continue");
      await untilItSays(life, "1h late");
      await life.command("topology", "set", "--apply-delay", `${late.name}=0`);
      await life.untilWhole();
      expect(await life.sql(late, "select to_regclass('orders')")).toBe("");
      await life.expectNothingLost();
    });
  },
);
