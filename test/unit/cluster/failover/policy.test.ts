import { describe, expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import {
  type ClusterSpec,
  DEFAULT_FAILOVER,
  failoverOf,
  isAsyncDurability,
} from "../../../../src/cluster/spec/spec.ts";
import { type ClusterState, leaseMsOf, longestLeaseMs } from "../../../../src/cluster/state.ts";
import { commandOf, stateAfter } from "../../../support/applied-commands.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  LAN_SPEC,
  lsn,
  reign,
  SHORT_SPEC,
  timeline,
} from "../../../support/situation.ts";

const command = (change: Change, by = "leader", atMs?: number) => commandOf(change, by, atMs);
const accepted = (state: ClusterState, change: Change, by?: string, atMs?: number) =>
  stateAfter(state, command(change, by, atMs));

function refusal(state: ClusterState, change: Change, by = "leader", atMs = 1_000): string {
  const applied = apply(state, command(change, by, atMs));
  if (!applied.outcome.ok) expect(applied.state).toBe(state);
  return applied.outcome.ok ? "accepted" : applied.outcome.code;
}

const STATE = clusterState();
const ASYNC: ClusterSpec = { ...SHORT_SPEC, durability: { mode: "async", maxLagBytes: 1_000 } };

test("an appointment keeps the released order of the epoch's fields, which the state's hash depends on", () => {
  const position = { timeline: timeline(2), lsn: lsn(100) };
  const fence = { reason: "operator", preferredId: null, fencedAtWallMs: 0 };
  const carried = {
    tookOverAt: { ...position, epoch: epoch(1) },
    takenTimeline: timeline(4),
    doubtedLsn: lsn(90),
  };
  const fenced = clusterState({ reign: reign({ fence, ...carried }) });
  const appointment = {
    memberId: id("m2"),
    previousEpoch: epoch(1),
    cohort: cohort(1, "m3"),
    position,
    timelines: [],
  };
  const next = accepted(fenced, { kind: "appoint", ...appointment, reason: "operator", passedOver: [] });
  expect(Object.keys(next.reign ?? {}).join(" ")).toBe(
    "epoch primaryId appointedAt appointedAtWallMs reason cohort pendingCohort inheritedRules tookOverAt takenTimeline doubtedLsn timelines lineage fence",
  );
});

describe("settings", () => {
  test("have a new generation after each change, which must name the previous one", () => {
    const { generation } = STATE;
    const changed = accepted(STATE, { kind: "change-spec", generation, spec: ASYNC });
    expect(changed.generation).toBe((generation + 1) as typeof generation);
    expect(isAsyncDurability(changed.spec)).toBe(true);
    expect(refusal(changed, { kind: "change-spec", generation, spec: SHORT_SPEC })).toBe("stale-generation");
  });

  test("have defaults, and a lease that outlasts a stalled disk, or with `lan` four heartbeat timeouts", () => {
    expect(failoverOf(SHORT_SPEC)).toEqual(DEFAULT_FAILOVER);
    expect(leaseMsOf(STATE)).toBe(6_000);
    expect(leaseMsOf({ ...STATE, spec: LAN_SPEC })).toBe(4_000);
  });

  test("with shorter leases do not shorten an existing one", () => {
    const withLease = (leaseMs: number): ClusterSpec => ({
      ...ASYNC,
      timing: { ...ASYNC.timing, leaseMs },
    });
    const changed = (state: ClusterState, leaseMs: number): ClusterState =>
      accepted(state, { kind: "change-spec", generation: state.generation, spec: withLease(leaseMs) });
    const long = changed(STATE, 20_000);
    expect(longestLeaseMs(long)).toBe(20_000);
    const short = changed(long, 3_000);
    expect(longestLeaseMs(short)).toBe(20_000);
    expect(longestLeaseMs(changed(short, 2_500))).toBe(20_000);
  });
});

describe("pauses", () => {
  test("last until every reason is withdrawn", () => {
    const one = accepted(STATE, { kind: "pause", reason: "upgrade" }, "ann");
    const two = accepted(one, { kind: "pause", reason: "storage" }, "bob");
    expect(refusal(two, { kind: "pause", reason: "storage" })).toBe("paused-already");
    const left = accepted(two, { kind: "resume", reason: "upgrade" });
    expect(left.pauses?.map(({ reason, by }) => `${reason} ${by}`)).toEqual(["storage bob"]);
    expect(refusal(left, { kind: "resume", reason: "upgrade" })).toBe("not-paused");
    expect(accepted(two, { kind: "resume", reason: null }).pauses).toEqual([]);
  });
});

describe("an accepted loss", () => {
  const shown = { timeline: timeline(2), lsn: lsn(80) };
  const taking: Change = {
    kind: "accept-loss",
    epoch: epoch(1),
    memberId: id("m2"),
    position: shown,
    expiresAtMs: 5_000,
  };

  test("ends the epoch, and is valid for one member with at least the shown position", () => {
    const taken = accepted(STATE, taking, "ann");
    expect(taken.reign?.fence).toMatchObject({ reason: "loss-accepted", preferredId: id("m2") });
    expect(taken.failovers?.[0]).toMatchObject({ kind: "manual", by: "ann", from: "m1", to: null });
    expect(taken.acceptedLoss).toMatchObject({
      epoch: 1,
      memberId: id("m2"),
      position: shown,
      expiresAtMs: 5_000,
    });
  });

  test("is refused if it is late, for another epoch, or for the primary itself", () => {
    expect(refusal(STATE, taking, "ann", 5_001)).toBe("stale-loss");
    expect(refusal(STATE, { ...taking, epoch: epoch(7) }, "ann")).toBe("stale-epoch");
    expect(refusal(STATE, { ...taking, memberId: id("m1") }, "ann")).toBe("member-unsuitable");
  });

  test("may name the primary of a fenced epoch", () => {
    const [fenced, ofPrimary] = [accepted(STATE, taking, "ann"), { ...taking, memberId: id("m1") }];
    expect(accepted(fenced, ofPrimary).acceptedLoss?.memberId).toBe(id("m1"));
    expect(refusal(STATE, ofPrimary)).toBe("member-unsuitable");
  });

  test("is used up by the appointment", () => {
    const taken = accepted(STATE, taking, "ann");
    const appointed = accepted(taken, {
      kind: "appoint",
      memberId: id("m2"),
      previousEpoch: epoch(1),
      cohort: cohort(1, "m3"),
      position: shown,
      timelines: [],
      reason: "loss-accepted",
      passedOver: [{ memberId: id("m3"), reason: "silent" }],
      sinceFenceMs: 70,
      loss: "m3 may hold more",
    });
    expect(appointed.acceptedLoss).toBeNull();
    expect(appointed.failovers?.[0]).toMatchObject({
      to: "m2",
      loss: "m3 may hold more",
      nextEpoch: 2,
      phases: [{ phase: "revoked", afterMs: 70 }],
      passedOver: [{ member: "m3", reason: "silent" }],
    });
  });
});

describe("the history of failovers", () => {
  test("records each phase once, and only for the present epoch", () => {
    const fence: Change = {
      kind: "fence",
      epoch: epoch(1),
      reason: "postmaster-died",
      preferredId: null,
      evidence: ["m1's supervisor saw the postmaster end"],
      detectionMs: 12,
    };
    const fenced = accepted(STATE, fence, "leader", 10_000);
    const appointed = accepted(fenced, {
      kind: "appoint",
      memberId: id("m2"),
      previousEpoch: epoch(1),
      cohort: cohort(1, "m3"),
      position: { timeline: timeline(2), lsn: lsn(100) },
      timelines: [],
      reason: "postmaster-died",
      passedOver: [],
      sinceFenceMs: 20,
    });
    const promoted = accepted(appointed, {
      kind: "record-lineage",
      epoch: epoch(2),
      timeline: timeline(3),
      ancestors: [],
      sinceFenceMs: 60,
    });
    const told = accepted(promoted, {
      kind: "record-phase",
      epoch: epoch(2),
      phase: "writable",
      sinceFenceMs: 90,
    });
    const again = accepted(told, {
      kind: "record-phase",
      epoch: epoch(2),
      phase: "writable",
      sinceFenceMs: 900,
    });
    expect(again.failovers).toHaveLength(1);
    expect(again.failovers?.[0]).toMatchObject({
      number: 1,
      kind: "automatic",
      reason: "postmaster-died",
      detectionMs: 12,
      phases: [
        { phase: "revoked", afterMs: 20 },
        { phase: "promoted", afterMs: 60 },
        { phase: "writable", afterMs: 90 },
      ],
    });
    const stale: Change = { kind: "record-phase", epoch: epoch(1), phase: "rejoined", sinceFenceMs: 1 };
    expect(refusal(again, stale)).toBe("stale-epoch");
  });
});
