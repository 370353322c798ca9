import { expect, test } from "bun:test";
import { DEFAULT_QUORUM } from "../../../../src/cluster/spec/spec.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  member,
  pledgedStandby,
  reign,
  SHORT_SPEC,
  timeline,
} from "../../../support/situation.ts";

test("a target that was not synchronous and is passed over counts as one standby of the successor", () => {
  const fence = { reason: "operator", preferredId: id("m4"), fencedAtWallMs: 0 };
  const fenced = reign({ cohort: cohort(2, "m2", "m3"), fence });
  const state = clusterState({
    spec: { ...SHORT_SPEC, durability: { ...DEFAULT_QUORUM, synchronousStandbys: 2 } },
    members: ["m1", "m2", "m3", "m4"].map((name) => member(name)),
    reign: fenced,
    acceptedLoss: {
      epoch: epoch(1),
      memberId: id("m2"),
      position: { timeline: timeline(2), lsn: lsn(100) },
      expiresAtMs: 1e9,
      by: "ann",
    },
  });
  const pledged = { postgres: pledgedStandby(), promises: { pledgedEpoch: epoch(1) } };
  const succession = chooseSuccessor(clusterView(state, { m2: pledged, m4: pledged }), fenced);
  expect(succession).toMatchObject({ memberId: id("m2"), cohort: cohort(2, "m4") });
});
