/** Remedies on real members that are sick, and commits beside a standby whose replay stands still. */

import { expect } from "bun:test";
import { mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { wording } from "../../support/wording/wording.ts";

/** Its server runs on, but its member can reach it no more. */
async function takeSocket(life: ClusterLife, member: LocalMember): Promise<void> {
  const elsewhere = join(member.socketDirectory, "gone");
  const socket = `.s.PGSQL.${member.postgresPort}`;
  mkdirSync(elsewhere, { recursive: true });
  renameSync(join(member.socketDirectory, socket), join(elsewhere, socket));
  const local = "backend_type = 'client backend' AND client_addr IS NULL AND pid <> pg_backend_pid()";
  const end = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ${local}`;
  await life.sql({ ...member, socketDirectory: elsewhere }, end);
  await life.seen(`${member.name} is sick`, ({ members }) =>
    members.some(
      ({ name, state }) => name === member.name && (state === "starting" || state === "unresponsive"),
    ),
  );
}

async function processOf(life: ClusterLife, member: LocalMember, type: string): Promise<number> {
  let pid = 0;
  await life.until(`${member.name} has a ${type}`, async () => {
    pid = Number(await life.sql(member, `SELECT pid FROM pg_stat_activity WHERE backend_type = '${type}'`));
    return pid > 0;
  });
  return pid;
}

async function roles(life: ClusterLife): Promise<readonly [LocalMember, LocalMember, LocalMember]> {
  await life.untilWhole();
  const [one, other] = await life.standbys();
  if (one === undefined || other === undefined) throw new Error("there are no two standbys");
  return [await life.primary(), one, other];
}

async function succeeds(life: ClusterLife, through: LocalMember, ...args: readonly string[]): Promise<void> {
  const { exitCode, stderr } = await life.ask(through, ...args);
  expect({ args, exitCode, stderr }).toMatchObject({ args, exitCode: 0 });
}

function untilTold(life: ClusterLife, through: LocalMember, sentence: string): Promise<void> {
  return life.until(`an event says: ${sentence}`, async () =>
    (await life.ask(through, "events")).stdout.includes(sentence),
  );
}

async function shown(life: ClusterLife, name: string): Promise<readonly string[]> {
  return Promise.all(life.cluster.members.map((member) => life.sql(member, `SHOW ${name}`)));
}

/** The primary's host dies, and `successor` takes over with one standby. */
async function failOver(life: ClusterLife, primary: LocalMember, successor: LocalMember): Promise<void> {
  await life.command("member", "set", successor.name, "--failover-priority", "9");
  await life.cluster.killEverything(primary);
  await life.successorOf(primary);
  await life.untilWritesGoOn();
  await life.command("member", "set", successor.name, "--failover-priority", "1");
  await life.cluster.start(primary);
}

describeLife(
  "remedies for sick members, and for replay that is held up",
  () => makeCluster(3),
  (part) => {
    part(
      "restart and rebuild a standby that its member cannot reach, and that feeds the other",
      async (life) => {
        await life.bringUp("remedies");
        await life.startWritingSlowly();
        await life.command("pause", "--reason", "nothing heals by itself");
        const [primary, sick, follower] = await roles(life);
        await life.command("topology", "set", "--upstream", `${follower.name}=${sick.name}`);
        for (const remedy of ["restart", "reinit"]) {
          await life.seen(
            "commits wait for it alone",
            ({ reign }) => reign?.pendingCohort === null && reign.cohort.standbys.join() === sick.name,
          );
          const before = life.cluster.postmasterPid(sick);
          await takeSocket(life, sick);
          await succeeds(life, primary, "member", remedy, sick.name, "--yes");
          expect(life.cluster.postmasterPid(sick)).not.toBe(before);
          expect(await life.sql(sick, "SELECT pg_is_in_recovery()")).toBe("t");
        }
        await succeeds(life, primary, "restart", sick.name, follower.name);
        await life.command("topology", "set", "--upstream", `${follower.name}=primary`);
        await life.expectNothingLost();
      },
    );

    part("restart a primary that takes no session of its member, and switch over from one", async (life) => {
      const [primary, target] = await roles(life);
      const { reign } = await life.now();
      await takeSocket(life, primary);
      await succeeds(life, target, "member", "restart", primary.name);
      await life.untilWhole();
      expect((await life.now()).reign?.epoch).toBe(reign?.epoch ?? -1);
      await takeSocket(life, primary);
      await succeeds(life, target, "switchover", target.name);
      await life.untilWhole();
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });

    part("cancel a switchover whose checkpoint hangs", async (life) => {
      const [primary, target] = await roles(life);
      const pid = await processOf(life, primary, "checkpointer");
      const before = life.cluster.postmasterPid(primary);
      process.kill(pid, "SIGSTOP");
      const begun = await life.command("switchover", target.name, "--no-wait", "--output", "json");
      await life.command("operation", "cancel", (JSON.parse(begun) as OperationDocument).id);
      process.kill(pid, "SIGCONT");
      await life.sql(primary, "CHECKPOINT");
      await life.untilWritesGoOn();
      expect(life.cluster.postmasterPid(primary)).toBe(before);
      await life.command("resume");
    });

    part("a restart fails, or is refused, if a value cannot come into force", async (life) => {
      await life.command("config", "set", "max_prepared_transactions=5", "--restart");
      const [primary] = await roles(life);
      await life.sql(primary, "BEGIN; CREATE TABLE kept (); PREPARE TRANSACTION 'kept'");
      const refused = await life.ask(primary, "config", "set", "max_prepared_transactions=0", "--restart");
      expect(refused.stderr).toContain(wording("validate-parameters-nothing-was-changed"));
      const reset = await life.ask(primary, "config", "reset", "max_prepared_transactions");
      expect(reset.exitCode).toBe(0);
      const pending = await life.ask(primary, "restart", "--pending-only");
      expect(pending.stderr).toContain(wording("transaction-is-prepared"));
      expect(pending.exitCode).toBe(3);
      const all = await life.ask(primary, "restart");
      expect(all.stderr).toContain(wording("not-in-force"));
      expect(all.exitCode).toBe(5);
      await life.sql(await life.primary(), "COMMIT PREPARED 'kept'");
      await life.command("config", "set", "max_prepared_transactions=0", "--restart");
      expect(await shown(life, "max_prepared_transactions")).toEqual(["0", "0", "0"]);
    });

    part("one restart raises a shared limit and lowers another", async (life) => {
      const said = await life.command(
        "config",
        "set",
        "max_connections=90",
        "max_worker_processes=12",
        "--restart",
      );
      expect(said).not.toContain(wording("pending-restart"));
      expect(said).not.toContain(wording("render-parameters-pending-restart"));
      expect(await shown(life, "max_connections")).toEqual(["90", "90", "90"]);
      expect(await shown(life, "max_worker_processes")).toEqual(["12", "12", "12"]);
      await life.expectNothingLost();
    });

    part("a pause stays while no commit needs the standby, and is ended after a failover", async (life) => {
      const [primary, successor, paused] = await roles(life);
      await life.sql(paused, "SELECT pg_wal_replay_pause()");
      await life.command("member", "set", paused.name, "--failover", "no");
      process.kill(await processOf(life, paused, "walreceiver"), "SIGTERM");
      await life.seen("it is not said to receive WAL", ({ warnings }) =>
        warnings.some(
          ({ code, text }) => code === "replay-paused" && text.includes(wording("receives-no-wal")),
        ),
      );
      await life.untilWritesGoOn();
      expect(await life.sql(paused, "SELECT pg_is_wal_replay_paused()")).toBe("t");
      await life.sql(paused, "SELECT pg_wal_replay_resume()");
      await life.untilWhole();
      await life.sql(paused, "SELECT pg_wal_replay_pause()");
      await life.untilWritesGoOn();
      await failOver(life, primary, successor);
      await untilTold(
        life,
        successor,
        wording("commits-waited-for-replay", paused.name, wording("guacamole-ended-its-pause")),
      );
      await life.command("member", "set", paused.name, "--failover", "yes");
      await life.expectNothingLost();
    });

    for (const [what, reading, writing] of [
      ["a lock", "SELECT count(*) FROM report", "TRUNCATE report"],
      ["a snapshot", "SELECT 1", "DELETE FROM report"],
      ["a buffer pin", "DECLARE page CURSOR FOR SELECT * FROM report; FETCH page", "SELECT"],
    ] as const)
      part(`a report that holds ${what} is ended when its standby is the only one`, async (life) => {
        const [primary, other, reporting] = await roles(life);
        await life.command("config", "set", "max_standby_streaming_delay=-1", "hot_standby_feedback=off");
        const anew = "DROP TABLE IF EXISTS report; CREATE TABLE report AS SELECT generate_series(1, 50) AS x";
        await life.sql(primary, anew);
        // What is rolled back is removed without regard to any snapshot.
        await life.sql(primary, "BEGIN; INSERT INTO report VALUES (0); ROLLBACK");
        const lsn = await life.sql(primary, "SELECT pg_logical_emit_message(true, 'test', '')");
        const holds = async (condition: string) => (await life.sql(reporting, `SELECT ${condition}`)) === "t";
        const waits = (event: string) => holds(`EXISTS (SELECT FROM pg_stat_activity WHERE ${event})`);
        await life.until("it has the table", () => holds(`pg_last_wal_replay_lsn() >= '${lsn}'`));
        const report = life.sql(
          reporting,
          `BEGIN ISOLATION LEVEL REPEATABLE READ; ${reading}; SELECT pg_sleep('infinity')`,
        );
        await life.until("the report runs", () => waits("wait_event = 'PgSleep'"));
        await life.sql(primary, writing);
        await life.sql(primary, "VACUUM report");
        await life.until("replay waits", () =>
          waits("backend_type = 'startup' AND wait_event_type IN ('Lock', 'BufferPin', 'IPC')"),
        );
        await life.command("member", "stop", other.name);
        await life.command("member", "restart", primary.name);
        expect(await report).toContain("terminating connection");
        await life.untilWritesGoOn();
        await untilTold(
          life,
          primary,
          wording("commits-waited-for-replay", reporting.name, wording("guacamole-ended")),
        );
        await life.command("member", "start", other.name);
        await life.expectNothingLost();
      });

    part("PostgreSQL's own pause over a limit that is too low is ended, too", async (life) => {
      const [primary, other, low] = await roles(life);
      await life.command("config", "set", "max_connections=130");
      await life.seen("a restart is pending", ({ members }) =>
        members.every((each) => each.pendingRestart.length > 0),
      );
      await life.command("member", "restart", other.name);
      await life.command("member", "set", low.name, "--failover", "no");
      await failOver(life, primary, other);
      // Otherwise it would be restarted as soon as the old primary can acknowledge commits.
      await life.command("pause", "--reason", "it stays paused until commits need it");
      await life.untilWhole();
      // It may have connected before it met the new limit.
      await life.until(
        "it is paused, or has the limit",
        async () =>
          (await life.sql(
            low,
            "SELECT pg_is_wal_replay_paused() OR current_setting('max_connections') = '130'",
          )) === "t",
      );
      await life.cluster.killEverything(primary);
      process.kill(await processOf(life, low, "walreceiver"), "SIGTERM");
      await life.until(
        "it has the limit",
        async () => (await life.sql(low, "SHOW max_connections")) === "130",
      );
      await life.untilWritesGoOn();
      await life.expectNothingLost();
    });
  },
);
