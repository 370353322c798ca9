/** What a leader holds back, and why, is explained with what only the leader has seen. */
import { expect, test } from "bun:test";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import { predictLoss } from "../../../src/decision/failover/prediction.ts";
import {
  clusterState,
  clusterView,
  id,
  lsn,
  NOW_MS,
  pledgedStandby,
  reign,
  SHORT_SPEC,
} from "../../support/situation.ts";

test("a primary that died before its host was lost: the commits that its standbys lack are still offered as a loss", () => {
  const fence = { reason: "postmaster-died", preferredId: null, fencedAtWallMs: NOW_MS } as const;
  const state = clusterState({
    spec: { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 50 } },
    reign: reign({ cohort: { standbyIds: [], k: 0, isLeased: true }, fence }),
  });
  const seen = { m2: { postgres: pledgedStandby(100) }, m3: { postgres: pledgedStandby(90) } };
  const { observations, voterIds } = clusterView(state, seen);
  const raft = { leaderId: id("m2"), voterIds } as Consensus["raft"];
  const times = { nowMs: NOW_MS, nowWallMs: NOW_MS };
  const snapshot = {
    selfId: id("m2"),
    selfStatus: null,
    state,
    raft,
    appliedIndex: 1,
    observations,
    ...times,
  };
  const ask = (seenLsn: number | null) =>
    predictLoss({ ...snapshot, seenLsn: seenLsn === null ? null : lsn(seenLsn) }, []);

  expect(ask(1_000)).toMatchObject({
    outcome: "held",
    reason: "successor-too-far-behind",
    offer: { memberId: id("m2") },
  });
  expect(ask(null).outcome).toBe("failover");
});
