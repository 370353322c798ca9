import { expect, test } from "bun:test";
import type { RaftStatus } from "../../../../src/cluster/consensus.ts";
import { PrimaryLsnHistory } from "../../../../src/cluster/monitoring/wal-times.ts";
import type { StandbyConnection, StandbyStatus } from "../../../../src/cluster/observation.ts";
import { lagOf } from "../../../../src/decision/cluster-snapshot.ts";
import { clusterState, clusterView, id, lsn, primary, standby } from "../../../support/situation.ts";

const walTimes = new PrimaryLsnHistory();
walTimes.record(lsn(1_000), clusterView(clusterState(), {}).nowMs - 5_000);

/** The standby was at 100 when it looked, and the primary at 1,000, half a second ago. */
function lag(ageMs: number, told: Partial<StandbyConnection> = {}, own: Partial<StandbyStatus> = {}) {
  const sender = {
    pid: 1,
    name: "guacamole:m2",
    state: "streaming",
    syncState: "quorum",
    flushedLsn: lsn(990),
    replayedLsn: lsn(900),
    ...told,
  };
  const view = clusterView(clusterState(), {
    m1: { postgres: primary(1, ["m2"], { writtenLsn: lsn(1_000), standbys: [sender] }), silentMs: 500 },
    m2: { postgres: standby(own), silentMs: ageMs },
  });
  const snapshot = { ...view, selfStatus: null, raft: {} as RaftStatus, appliedIndex: 1, walTimes };
  return lagOf(snapshot, view.observations.get(id("m2"))?.status ?? null);
}

const BY_ITS_OWN_LOOK = { receivedBytes: 900, replayedBytes: 900 };

test("WAL that was written between a standby's look and the primary's is no lag", () => {
  expect(lag(1_200)).toMatchObject({ receivedBytes: 10, replayedBytes: 100 });
});

test("a standby's later look counts: it may have started again, and replay earlier WAL", () => {
  expect(lag(100)).toMatchObject(BY_ITS_OWN_LOOK);
});

test("the primary's word counts only for a stream that is surely this standby's", () => {
  expect(lag(1_200, { name: "m3" })).toMatchObject(BY_ITS_OWN_LOOK);
  expect(lag(1_200, { rivals: ["10.0.0.9 replicator"] })).toMatchObject(BY_ITS_OWN_LOOK);
  expect(lag(1_200, {}, { walReceiver: null })).toMatchObject(BY_ITS_OWN_LOOK);
});

test("the lag in time ends at the standby's last report, and is 0 for one that has replayed everything", () => {
  expect(lag(1_200)?.replayedMs).toBe(3_800);
  expect(lag(1_200, { replayedLsn: lsn(1_000) })?.replayedMs).toBe(0);
});
