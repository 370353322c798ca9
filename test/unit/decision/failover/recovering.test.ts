/** A failover that could end waits for members that may have more, and are on their way. */
import { describe, expect, test } from "bun:test";
import { DEFAULT_TAGS } from "../../../../src/cluster/member.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { DEFAULT_FAILOVER } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState, FailoverRecord, Operation } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { explainLoss } from "../../../../src/decision/failover/explain.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  lsn,
  member,
  NOW_MS,
  pledgedStandby,
  primary,
  reign,
  type Seen,
  SHORT_SPEC,
  SYSTEM,
  timeline,
} from "../../../support/situation.ts";

const PLEDGE = { pledgedEpoch: epoch(1) };
const pledged = (at: number): Seen => ({ postgres: pledgedStandby(at), promises: PLEDGE });
const STARTING: Seen = { postgres: { kind: "starting", detail: "" }, promises: PLEDGE };
const REPLAYING: Seen = { postgres: pledgedStandby(55, { isReplayingOwnWal: true }), promises: PLEDGE };
const STOPPED: Seen = {
  postgres: {
    kind: "stopped",
    systemIdentifier: SYSTEM,
    timeline: timeline(2),
    checkpointLsn: lsn(200),
    isClean: true,
    isFinal: true,
  },
  promises: PLEDGE,
};
const SOON_MS = 5_000;
const LATE_MS = 10_000;

function decide(state: ClusterState, seen: Readonly<Record<string, Seen>>, afterMs = LATE_MS): string {
  const decision = decideCluster(clusterView(state, seen, { fenceSinceMs: NOW_MS - afterMs }));
  if (decision.kind === "hold") return decision.reason;
  if (decision.kind !== "propose" || decision.change.kind !== "appoint") return decision.kind;
  const { memberId, loss } = decision.change;
  return `appoint ${state.members.find((each) => each.id === memberId)?.name}${loss ? " with a loss" : ""}`;
}

describe("an old primary that is back before its standbys", () => {
  const fence = { reason: "postmaster-died", preferredId: null, fencedAtWallMs: 0 };
  const state = clusterState({ reign: reign({ fence }) });

  test("is not taken at its word while one that may have acknowledged more still recovers", () => {
    expect(decide(state, { m1: pledged(60), m2: STARTING, m3: REPLAYING })).toBe("standbys-recovering");
    expect(decide(state, { m1: pledged(60), m2: pledged(60), m3: STARTING })).toBe("standbys-recovering");
    expect(decide(state, { m1: pledged(60), m2: pledged(60), m3: pledged(100) })).toBe("appoint m3");
  });

  test("does not wait for a silent standby, nor for long for one that does not start", () => {
    const others = { m1: pledged(60), m2: pledged(60) };
    expect(decide(state, { ...others, m3: { ...STARTING, silentMs: 5_000 } })).toBe("appoint m1");
    expect(decide(state, { ...others, m3: STOPPED }, SOON_MS)).toBe("standbys-recovering");
    expect(decide(state, { ...others, m3: STOPPED })).toBe("appoint m1");
  });

  test("waits for a minute at most, since a standby may need a primary to finish its recovery", () => {
    const seen = { m1: pledged(60), m2: pledged(60), m3: STARTING };
    expect(decide(state, seen, 59_999)).toBe("standbys-recovering");
    expect(decide(state, seen, 60_000)).toBe("appoint m1");
  });
});

describe("a switchover with async durability", () => {
  const spec = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 1_000 } } as const;
  const fence = { reason: "switchover", preferredId: id("m2"), fencedAtWallMs: 0 };
  const state = clusterState({ spec, reign: reign({ cohort: LEASED_SYNC_STANDBYS, fence }) });
  const behind = { m2: pledged(100), m3: pledged(100) };

  test("goes to a target that has the old primary's last record", () => {
    expect(decide(state, { m1: STOPPED, ...behind, m2: pledged(201) }, 0)).toBe("appoint m2");
    expect(decide(state, { m1: pledged(220), ...behind, m2: pledged(220) })).toBe("appoint m2");
    expect(decide(state, { m1: pledged(90), ...behind })).toBe("appoint m2 with a loss");
  });

  test("waits for the old primary otherwise, and is undone, also if that has the tag no-failover", () => {
    expect(decide(state, { m1: STOPPED, ...behind }, SOON_MS)).toBe("switchover-undoing");
    expect(decide(state, { m1: STARTING, ...behind })).toBe("switchover-undoing");
    expect(decide(state, { m1: pledged(220), ...behind })).toBe("appoint m1");
    const members = [
      member("m1", { tags: { ...DEFAULT_TAGS, isNoFailover: true } }),
      member("m2"),
      member("m3"),
    ];
    expect(decide({ ...state, members }, { m1: pledged(220), ...behind })).toBe("appoint m1");
  });

  test("waits for it, too, if only a standby that may not be promoted has that record, or crashes are not waited for", () => {
    const tags = { ...DEFAULT_TAGS, isNoFailover: true };
    const members = [member("m1"), member("m2"), member("m3", { tags })];
    expect(decide({ ...state, members }, { m1: STOPPED, ...behind, m3: pledged(201) })).toBe(
      "switchover-undoing",
    );
    const impatient = { ...spec, failover: { ...DEFAULT_FAILOVER, restartMsMax: 0 } };
    expect(decide({ ...state, spec: impatient }, { m1: STOPPED, ...behind })).toBe("switchover-undoing");
  });

  test("goes on without an old primary that never finishes, if an operator accepts the loss that is offered", () => {
    const seen = { m1: STARTING, ...behind };
    expect(decide(state, seen, 3_600_000)).toBe("switchover-undoing");
    const { offer } = explainLoss(clusterView(state, seen), new Set(), id("m2"));
    if (offer === null) throw new Error("no loss is offered");
    const acceptedLoss = { ...offer, epoch: epoch(1), expiresAtMs: NOW_MS + 1, by: "ann" };
    expect(decide({ ...state, acceptedLoss }, seen)).toBe("appoint m2 with a loss");
  });

  test("becomes a failover if the old primary is lost meanwhile, and then its operation fails", () => {
    expect(
      decide(state, { m1: { ...STOPPED, silentMs: 5_000, postgres: STARTING.postgres }, ...behind }),
    ).toBe("appoint m2 with a loss");
    const operations = [{ id: "op", kind: "switchover", status: "running", memberId: id("m1") } as Operation];
    const endOf = (loss: string | null) => {
      const failovers = [{ nextEpoch: epoch(1), from: "m3", loss, phases: [] } as unknown as FailoverRecord];
      const after = clusterState({ operations, failovers });
      return decideCluster(clusterView(after, { m1: { postgres: primary(1, ["m2", "m3"]) }, ...behind }));
    };
    expect(endOf(null)).toMatchObject({ change: { kind: "finish-operation", status: "succeeded" } });
    expect(endOf("16 bytes are lost")).toMatchObject({
      change: { status: "failed", message: expect.stringContaining("16 bytes are lost") },
    });
  });
});
