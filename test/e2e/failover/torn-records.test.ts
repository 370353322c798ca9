/** A failover ends wherever the WAL was cut, with the old host away and no client that writes. */

import { expect } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { processOf, tearAtSegmentEnd, tearInsideSegment } from "../../support/postgres/torn-records.ts";

async function bringUp(life: ClusterLife): Promise<void> {
  await life.bringUp();
  await life.sql(await life.primary(), "CREATE TABLE kept AS SELECT generate_series(1, 100) AS n");
}

const copiesOf = (life: ClusterLife) =>
  life.cluster.members.map((member) => life.countMemberEvents(member, "recloning"));

/** The new primary is writable, and each standby that runs has replayed its timeline and is called streaming. */
async function expectServing(life: ClusterLife, lost: LocalMember): Promise<LocalMember> {
  const successor = await life.successorOf(lost);
  const lsn = await life.sql(successor, "SELECT pg_current_wal_flush_lsn()");
  for (const standby of (await life.standbys()).filter((each) => each !== lost))
    await life.until(`${standby.name} replays the new timeline`, async () => {
      const { state } = (await life.now()).members.find(({ name }) => name === standby.name) ?? {};
      const hasReplayed = await life.sql(standby, `SELECT pg_last_wal_replay_lsn() >= '${lsn}'`);
      return state === "streaming" && hasReplayed === "t";
    });
  expect(await life.sql(successor, "SELECT count(*) FROM kept")).toBe("100");
  return successor;
}

async function rejoin(life: ClusterLife, member: LocalMember): Promise<void> {
  await life.cluster.start(member);
  await life.seen("all are synchronous standbys again", ({ members }) =>
    members.every(
      ({ role, state, isInCohort }) => role === "primary" || (state === "streaming" && isInCohort),
    ),
  );
}

/** No standby is restarted for it. */
async function expectUndisturbed(life: ClusterLife, tear: () => Promise<LocalMember>): Promise<void> {
  const standbys = await life.standbys();
  const postmasters = () => standbys.map((member) => life.cluster.postmasterPid(member));
  const before = postmasters();
  const lost = await tear();
  await expectServing(life, lost);
  expect(postmasters()).toEqual(before);
  await rejoin(life, lost);
}

describeLife(
  "a host dies inside a record",
  () => makeCluster(3),
  (part) => {
    part("at the end of the segment in which the record begins", async (life) => {
      await bringUp(life);
      await expectUndisturbed(life, () => tearAtSegmentEnd(life, 0));
    });

    part("at the end of a much later segment", (life) =>
      expectUndisturbed(life, () => tearAtSegmentEnd(life, 5)),
    );

    part("inside the next segment", (life) => expectUndisturbed(life, () => tearInsideSegment(life)));

    part("together with the hosts of both standbys, which come back alone", async (life) => {
      const standbys = await life.standbys();
      const lost = await tearAtSegmentEnd(life, 1, async () => {
        await Promise.all(standbys.map((member) => life.cluster.killEverything(member)));
      });
      await Promise.all(standbys.map((member) => life.cluster.start(member)));
      await expectServing(life, lost);
      await rejoin(life, lost);
      expect(copiesOf(life)).toEqual([0, 0, 0]);
    });

    part("no such failover has a loss in the history", async (life) => {
      const failovers = JSON.parse(await life.command("history", "list", "--output", "json"));
      expect(failovers.map(({ loss }: { loss: unknown }) => loss)).toEqual([null, null, null, null]);
    });
  },
);

describeLife(
  "a standby waits for WAL that no primary will send",
  () => makeCluster(3),
  (part) => {
    part("it is restarted if it aims at a timeline whose primary was lost", async (life) => {
      await bringUp(life);
      const first = await life.primary();
      const [second, lagging] = (await life.standbys()) as [LocalMember, LocalMember];
      const receiver = await processOf(life, lagging, "walreceiver");
      const replay = await processOf(life, lagging, "startup");
      for (const pid of [receiver, replay]) process.kill(pid, "SIGSTOP");
      for (let n = 0; n < 6; n += 1)
        await life.sql(first, "SELECT FROM pg_logical_emit_message(true, 'test', repeat('x', 16000000))");
      const senders = life.cluster.postmasterPid(second);
      const wal = join(lagging.dataDirectory, "pg_wal");
      const timeline = Number(await life.sql(first, "SELECT timeline_id FROM pg_control_checkpoint()")) + 1;
      const digits = timeline.toString(16).toUpperCase().padStart(8, "0");
      await life.cluster.killEverything(first);
      process.kill(receiver, "SIGCONT");
      await life.until(
        `${second.name} is promoted`,
        async () => (await life.sql(second, "SELECT pg_is_in_recovery()")) === "f",
      );
      process.kill(replay, "SIGCONT");
      // The history file comes before 90 MB of the old timeline, and the new primary dies in between.
      while (!existsSync(join(wal, `${digits}.history`))) await Bun.sleep(1);
      for (const pid of readFileSync(`/proc/${senders}/task/${senders}/children`, "utf8").trim().split(" "))
        if (existsSync(`/proc/${pid}`)) process.kill(Number(pid), "SIGSTOP");
      await life.cluster.killEverything(second);
      expect(readdirSync(wal).filter((name) => name.startsWith(`${digits}0`))).toEqual([]);
      await life.cluster.start(first);
      expect(await expectServing(life, second)).toBe(first);
      expect(life.countMemberEvents(lagging, "restarting-stuck")).toBeGreaterThan(0);
      expect(life.countMemberEvents(lagging, "rewinding")).toBe(0);
      expect(life.countMemberEvents(lagging, "recloning")).toBe(0);
    });
  },
);
