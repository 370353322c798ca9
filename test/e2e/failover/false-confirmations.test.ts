/** Failures during a long checkpoint, for which a stopped checkpointer stands in. No commit is acknowledged that no standby has (F28, F29). */

import { expect } from "bun:test";
import { rmSync } from "node:fs";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { leaveOpen } from "../../support/open-transaction.ts";
import { processOf } from "../../support/postgres/torn-records.ts";

const threeMembers = () => makeCluster(3);
const TAIL = "SET synchronous_commit = local; INSERT INTO kept SELECT -generate_series(1, 5000)";

const untilTrue = (life: ClusterLife, member: LocalMember, query: string) =>
  life.until(query, async () => (await life.sql(member, query)) === "t");

const untilRule = (life: ClusterLife, ...standbys: readonly LocalMember[]) =>
  life.seen("the rule is settled", ({ reign }) => {
    const names = standbys.map(({ name }) => name).sort();
    return (
      reign?.pendingCohort === null &&
      reign.cohort.k === 1 &&
      `${reign.cohort.standbys.toSorted()}` === `${names}`
    );
  });

async function bringUp(life: ClusterLife): Promise<[LocalMember, LocalMember, LocalMember]> {
  await life.bringUp();
  const [primary, standbys] = [await life.primary(), (await life.standbys()) as [LocalMember, LocalMember]];
  await life.sql(primary, "CREATE TABLE kept (n int); CREATE TABLE reported (n int)");
  for (const standby of standbys) await untilTrue(life, standby, "SELECT count(*) = 0 FROM reported");
  await untilRule(life, ...standbys);
  return [primary, ...standbys];
}

/** @returns the process id of the stopped checkpointer. */
async function stopCheckpointer(life: ClusterLife, member: LocalMember): Promise<number> {
  const pid = await processOf(life, member, "checkpointer");
  process.kill(pid, "SIGSTOP");
  return pid;
}

/** The primary writes WAL that this standby does not get. Its member is killed first, or it would change the rule. */
async function writeTailWithout(
  life: ClusterLife,
  primary: LocalMember,
  { name }: LocalMember,
): Promise<void> {
  const sender = `SELECT pid FROM pg_stat_replication WHERE application_name LIKE '%${name}'`;
  await life.cluster.killMemberProcess(primary);
  process.kill(Number(await life.sql(primary, sender)), "SIGSTOP");
  await life.sql(primary, TAIL);
}

/** The diverged standby waits for its rewind without an upstream, so a commit waits until the checkpoint has ended. */
async function expectCommitToWait(
  life: ClusterLife,
  primary: LocalMember,
  diverged: LocalMember,
  pid: number,
) {
  const committed = life.sql(primary, "INSERT INTO kept VALUES (1) RETURNING n");
  const isWaiting = ({ members }: ClusterDocument) =>
    members.some(({ name, reason }) => name === diverged.name && reason === "waiting-for-primary");
  await untilTrue(life, diverged, "SELECT count(*) = 5000 FROM kept");
  const { isWritable, reign } = await life.seen("the diverged standby waits for its rewind", isWaiting);
  expect([isWritable, await life.sql(diverged, "SHOW primary_conninfo")]).toEqual([false, ""]);
  await untilTrue(life, primary, "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
  process.kill(pid, "SIGCONT");
  expect(await committed).toBe("1");
  await untilTrue(life, diverged, "SELECT array_agg(n) = '{1}' FROM kept");
  expect((await life.now()).reign?.epoch).toBe(reign?.epoch);
  // The one clone is that of the cluster's initialization.
  expect(life.countEvents(diverged, "supervisor.clone.started")).toBeLessThanOrEqual(1);
}

/** The primary and `near` are in one zone, so only `far` is synchronous. `near` has more WAL when the primary's host dies. */
async function loseHostBesideStandby(
  life: ClusterLife,
  primary: LocalMember,
  near: LocalMember,
  far: LocalMember,
) {
  for (const member of [primary, near, far])
    await life.command("member", "set", member.name, "--zone", member === far ? "b" : "a");
  await life.command("topology", "set", "--across-zones", "yes", "--yes");
  await untilRule(life, far);
  await leaveOpen(life, near, "LOCK TABLE reported IN ACCESS SHARE MODE");
  await life.sql(primary, "SELECT pg_switch_wal(); TRUNCATE reported");
  await writeTailWithout(life, primary, far);
  await untilTrue(
    life,
    primary,
    "SELECT bool_or(flush_lsn >= pg_current_wal_insert_lsn()) FROM pg_stat_replication",
  );
  await life.cluster.killEverything(primary);
}

describeLife(
  "a successor crashes before its first checkpoint, with WAL that no standby has",
  threeMembers,
  (part) => {
    part("it confirms nothing for the next primary until it is rewound", async (life) => {
      const [first, ...standbys] = await bringUp(life);
      const checkpointers = await Promise.all(standbys.map((each) => stopCheckpointer(life, each)));
      await life.cluster.killEverything(first);
      const second = await life.successorOf(first);
      const thirdAt = standbys[0] === second ? 1 : 0;
      const third = standbys[thirdAt];
      await life.seen("writes go on", ({ isWritable }) => isWritable);
      await life.sql(second, "SELECT pg_switch_wal(); INSERT INTO reported VALUES (1)");
      await writeTailWithout(life, second, third);
      await untilTrue(life, second, "SELECT pg_current_wal_flush_lsn() = pg_current_wal_insert_lsn()");
      await life.cluster.killEverything(second);
      // The first primary returns without its data, so that it votes but confirms nothing.
      rmSync(first.dataDirectory, { recursive: true });
      await life.cluster.start(first);
      await untilTrue(life, third, "SELECT NOT pg_is_in_recovery()");
      await life.cluster.start(second);
      await expectCommitToWait(life, third, second, checkpointers[thirdAt] ?? expect.unreachable());
    });
  },
);

describeLife(
  "across zones, the primary's neighbour has more WAL than the synchronous standby",
  threeMembers,
  (part) => {
    part("it is promoted, and commits go on without a checkpoint", async (life) => {
      const [primary, near, far] = await bringUp(life);
      for (const standby of [near, far]) await stopCheckpointer(life, standby);
      await loseHostBesideStandby(life, primary, near, far);
      expect(await life.successorOf(primary)).toBe(near);
      await life.sql(near, "INSERT INTO kept VALUES (1)");
      await untilTrue(life, far, "SELECT count(*) = 5001 FROM kept");
    });
  },
);

describeLife(
  "that neighbour may not become the primary, and a query holds up its replay",
  threeMembers,
  (part) => {
    part("it confirms nothing until it is rewound", async (life) => {
      const [primary, near, far] = await bringUp(life);
      await life.command("member", "set", near.name, "--failover", "no");
      const checkpointer = await stopCheckpointer(life, far);
      await loseHostBesideStandby(life, primary, near, far);
      await untilTrue(life, far, "SELECT NOT pg_is_in_recovery()");
      await expectCommitToWait(life, far, near, checkpointer);
    });
  },
);

describeLife(
  "replication becomes synchronous while the primary's checkpointer is busy",
  threeMembers,
  (part) => {
    part(
      "a member that restarts asks for a checkpoint again, and the rule stays pending until then",
      async (life) => {
        const [primary, ...standbys] = await bringUp(life);
        await life.command("topology", "set", "--durability", "async", "--yes");
        await untilTrue(life, primary, "SELECT current_setting('synchronous_standby_names') = ''");
        await life.sql(primary, "CHECKPOINT");
        const checkpointer = await stopCheckpointer(life, primary);
        const changed = life.ask(standbys[0], "topology", "set", "--durability", "quorum", "--yes");
        const requests = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'";
        await untilTrue(life, primary, `SELECT EXISTS (${requests})`);
        // The first request's session ends by itself, a moment after its member has died.
        const first = await life.sql(primary, requests);
        await life.cluster.killMemberProcess(primary);
        await life.cluster.start(primary);
        await untilTrue(life, primary, `SELECT EXISTS (${requests} AND pid <> ${first})`);
        expect((await life.now()).reign).toMatchObject({ cohort: { k: 0 }, pendingCohort: { k: 1 } });
        process.kill(checkpointer, "SIGCONT");
        await untilRule(life, ...standbys);
        await changed;
      },
    );
  },
);

describeLife(
  "replication becomes synchronous while the standbys' checkpointers are busy",
  threeMembers,
  (part) => {
    part(
      "the successor is promoted only after a checkpoint, and its first commit waits for a standby",
      async (life) => {
        const [primary, ...standbys] = await bringUp(life);
        await life.command("topology", "set", "--durability", "async", "--yes");
        for (const standby of standbys) {
          await untilTrue(life, standby, "SELECT current_setting('synchronous_standby_names') = ''");
          await life.sql(standby, "CHECKPOINT");
        }
        const checkpointers = await Promise.all(standbys.map((each) => stopCheckpointer(life, each)));
        await life.command("topology", "set", "--durability", "quorum", "--yes");
        await untilRule(life, ...standbys);
        const requests = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'CheckpointStart'";
        for (const standby of standbys) await untilTrue(life, standby, `SELECT EXISTS (${requests})`);
        const earlier = await Promise.all(standbys.map((each) => life.sql(each, requests)));
        await life.cluster.killEverything(primary);
        const { reign } = await life.seen(
          "a successor is appointed",
          (seen) => seen.reign?.primary !== primary.name,
        );
        const at = standbys[0].name === reign?.primary ? 0 : 1;
        const [successor, other] = [standbys[at], standbys[at === 0 ? 1 : 0]];
        await untilTrue(life, successor, `SELECT EXISTS (${requests} AND pid <> ${earlier[at]})`);
        expect(await life.sql(successor, "SELECT pg_is_in_recovery()")).toBe("t");
        await untilTrue(life, successor, "SELECT count(*) = 1 FROM pg_stat_replication");
        const sender = await processOf(life, successor, "walsender");
        process.kill(sender, "SIGSTOP");
        for (const pid of checkpointers) process.kill(pid, "SIGCONT");
        const isPromoted = "SELECT NOT pg_is_in_recovery()";
        await untilTrue(life, successor, isPromoted);
        const committed = life.sql(successor, "INSERT INTO kept VALUES (1) RETURNING n");
        await untilTrue(
          life,
          successor,
          "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE 'INSERT%'",
        );
        process.kill(sender, "SIGCONT");
        expect(await committed).toBe("1");
        await untilTrue(life, other, "SELECT count(*) = 1 FROM kept");
      },
    );
  },
);
