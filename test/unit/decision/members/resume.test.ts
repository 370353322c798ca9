/** A primary that has ended cleanly starts again as one, unless something speaks against it. */
import { describe, expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { ResumePermission } from "../../../../src/cluster/safety/epoch-state.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import { NEW_CLUSTER_SPEC } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  member,
  memberView,
  NOW_MS,
  pledgedStandby,
  primary,
  reign,
  type Seen,
  SYSTEM,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import { command } from "../../store/sample.ts";

const STOPPED = {
  kind: "stopped",
  systemIdentifier: SYSTEM,
  timeline: timeline(2),
  checkpointLsn: lsn(200),
  isClean: true,
} as const;
const FINAL = { ...STOPPED, isFinal: true };
const ALLOWED: ResumePermission = { fromLsn: lsn(200), bootId: "boot-m1", atMs: NOW_MS, isUsed: false };
const JUST_STARTED = { afterCleanStopMs: 100 };

const ended = (more: Partial<MemberStatus> = JUST_STARTED): Seen => ({
  postgres: FINAL,
  more: {
    reason: "ended-cleanly",
    reach: { timeline: timeline(2), lsn: lsn(8192), wholeLsn: lsn(320) },
    ...more,
  },
});
const at = (end: number, more: Partial<MemberStatus> = {}): Seen => ({ postgres: pledgedStandby(end), more });
const RECOVERING: Seen = { postgres: { kind: "starting", detail: "" } };
const ALL = { m1: ended(), m2: at(320), m3: at(100) };

function stateWith(resume?: ResumePermission, extra: Partial<ClusterState> = {}): ClusterState {
  const resumed = reign(resume === undefined ? {} : { resume });
  return clusterState({ spec: NEW_CLUSTER_SPEC, reign: resumed, ...extra });
}

function decide(state: ClusterState, seen: Record<string, Seen>, view: Partial<ClusterView> = {}): string {
  const decision = decideCluster(clusterView(state, seen, view));
  if (decision.kind !== "propose") return decision.reason;
  const { change } = decision;
  return change.kind === "fence" ? `fence: ${change.evidence?.at(-1)}` : change.kind;
}

describe("the leader", () => {
  test("allows it if no standby has more WAL, also while failover is paused", () => {
    expect(decide(stateWith(), ALL)).toBe("allow-resume");
    const pauses = [{ reason: "work", by: "anna", atMs: 0 }];
    expect(decide(stateWith(undefined, { pauses }), ALL)).toBe("allow-resume");
  });

  test("takes data for a snapshot if a standby or its files have one record more, or it has run since", () => {
    const beyond = `fence: ${wording("it-had-ended-cleanly-but", wording("has-wal-beyond-that-end", "m3", "0/140"))}`;
    expect(decide(stateWith(), { ...ALL, m3: at(328) })).toBe(beyond);
    const reach = { timeline: timeline(2), lsn: lsn(16_384), wholeLsn: lsn(8000) };
    expect(decide(stateWith(), { ...ALL, m3: { postgres: STOPPED, more: { reach } } })).toBe(beyond);
    for (const resume of [
      { ...ALLOWED, isUsed: true },
      { ...ALLOWED, fromLsn: lsn(900) },
    ]) {
      expect(decide(stateWith(resume), ALL)).toEndWith(wording("has-run-again-since"));
      for (const m1 of [ended(), ended({ downMs: 10 })])
        expect(decideCluster(clusterView(stateWith(resume), { m1, m2: at(320) }))).toMatchObject({
          change: { kind: "fence", reason: "primary-set-back" },
        });
    }
    expect(decide(stateWith({ ...ALLOWED, fromLsn: lsn(90), isUsed: true }), ALL)).toBe("allow-resume");
  });

  test("takes no end that pg_resetwal has made, unless there is no standby", () => {
    const reach = { timeline: timeline(2), lsn: lsn(8192), wholeLsn: lsn(320), isReset: true } as const;
    const m1 = ended({ ...JUST_STARTED, reach });
    expect(decide(stateWith(), { ...ALL, m1 })).toStartWith(
      `fence: ${wording("it-had-ended-cleanly-but", wording("its-wal-was-reset"))}`,
    );
    const alone = stateWith(undefined, { members: [member("m1")], reign: reign({ cohort: cohort(0) }) });
    expect(decide(alone, { m1 }, { selfId: id("m1") })).toBe("allow-resume");
  });

  test("waits a minute at most for a standby that recovers, and not for one that is off", () => {
    expect(decide(stateWith(), { ...ALL, m3: RECOVERING })).toBe("resume-comparing");
    const late = ended({ afterCleanStopMs: 60_000 });
    expect(decide(stateWith(), { ...ALL, m1: late, m3: RECOVERING })).toBe("allow-resume");
    expect(decide(stateWith(), { m1: ended(), m2: at(320) })).toBe("allow-resume");
  });

  test("allows the same end to another process only on the word of all standbys", () => {
    const state = stateWith({ ...ALLOWED, bootId: "earlier" });
    expect(decide(state, ALL)).toBe("allow-resume");
    expect(decide(state, { m1: ended(), m2: at(320) })).toBe("resume-comparing");
  });

  test("does not fail over on the word of a primary that may have run again, while absent standbys may have its commits", () => {
    const resume = { ...ALLOWED, bootId: "earlier" };
    const seen = { m1: ended({ afterCleanStopMs: 600_000 }), m2: at(320) };
    const cannotTell = wording("it-may-have-run-again", "m3");
    expect(decide(stateWith(resume), seen)).toBe("resume-comparing");
    expect(decide(stateWith(resume), { ...seen, m3: at(320) })).toBe("allow-resume");
    expect(decide(stateWith(resume), { ...seen, m3: RECOVERING })).toEndWith(cannotTell);
    for (const rule of [cohort(1, "m2"), cohort(2, "m2", "m3"), cohort(0), LEASED_SYNC_STANDBYS])
      expect(decide(stateWith(resume, { reign: reign({ cohort: rule, resume }) }), seen)).toEndWith(
        cannotTell,
      );
  });

  test("records a possible loss if an operator's failover goes on without those standbys", () => {
    const pledged = (end: number): Seen => ({ ...at(end), promises: { pledgedEpoch: epoch(1) } });
    const lossOf = (bootId: string, seen: Record<string, Seen>) => {
      const resume = { ...ALLOWED, endLsn: lsn(320), bootId };
      const fence = { kind: "fence", epoch: epoch(1), reason: "operator", preferredId: null } as const;
      const fenced = apply(stateWith(resume), command("a", fence)).state as ClusterState;
      const decision = decideCluster(clusterView(fenced, seen, { fenceSinceMs: NOW_MS - 600_000 }));
      if (decision.kind !== "propose" || decision.change.kind !== "appoint") throw new Error(decision.reason);
      return decision.change.loss;
    };
    const seen = { m1: pledged(320), m2: pledged(320) };
    expect(lossOf("earlier", seen)).toBe(
      "if the volume of m1 was restored from a snapshot, later commits are only on m3",
    );
    expect(lossOf("earlier", { ...seen, m3: pledged(320) })).toBeUndefined();
    expect(lossOf("earlier", { ...seen, m1: pledged(900) })).toBeUndefined();
    expect(lossOf("boot-m1", seen)).toBeUndefined();
  });

  test("records where the checkpoint ends, if the files show that", () => {
    const recorded = (m1: Seen) => {
      const state = stateWith();
      const decision = decideCluster(clusterView(state, { ...ALL, m1, m2: at(100) }));
      if (decision.kind !== "propose") throw new Error(decision.reason);
      return apply(state, command("a", decision.change)).state?.reign?.resume;
    };
    expect(recorded(ended())).toMatchObject({ fromLsn: 200, endLsn: 320 });
    const unread = ended({
      ...JUST_STARTED,
      reach: { timeline: timeline(2), lsn: lsn(8192), wholeLsn: lsn(90) },
    });
    const resume = recorded(unread);
    expect([resume?.fromLsn, resume?.endLsn]).toEqual([lsn(200), undefined]);
  });

  test.each<[string, Seen]>([
    ["it has crashed", { ...ended(), postgres: { ...STOPPED, isClean: false } }],
    ["it has pledged", { ...ended(), promises: { pledgedEpoch: epoch(1) } }],
    ["its data was restored", ended({ ...JUST_STARTED, isRestored: true })],
    ["it may commit alone after its start", ended({ ...JUST_STARTED, mayStartAlone: true })],
    ["its member reports no clean stop", ended({ reason: "waiting-for-primary" })],
    ["it was stopped beside its member, and a standby can take over", ended({ downMs: 10 })],
  ])("fences at once if %s", (_why, m1) => {
    expect(decide(stateWith(), { ...ALL, m1 })).toStartWith("fence");
  });

  test("gives up a start that does not come, unless nobody else could take over", () => {
    const [state, m1] = [stateWith({ ...ALLOWED, atMs: NOW_MS - 7_000 }), ended({ reason: "starting" })];
    expect(decide(stateWith(ALLOWED), { ...ALL, m1 })).toBe("primary-resuming");
    expect(decide(state, { ...ALL, m1 })).toStartWith("fence");
    expect(decide(state, { m1, m2: RECOVERING, m3: RECOVERING })).toBe("primary-resuming");
  });

  test("lets the only server finish its shutdown", () => {
    const state = stateWith(undefined, { members: [member("m1")], reign: reign({ cohort: cohort(0) }) });
    const ending = (downMs: number) => ({ m1: { ...RECOVERING, more: { downMs } } });
    expect(decide(state, ending(1_000), { selfId: id("m1") })).toBe("primary-shutting-down");
    expect(decide(state, ending(30_000), { selfId: id("m1") })).toStartWith("fence");
    const ofHost = {
      m1: { ...RECOVERING, more: { downMs: 300_000, ending: { step: "stopping" } } },
    } as const;
    expect(decide(state, ofHost, { selfId: id("m1") })).toBe("primary-shutting-down");
    expect(decide(stateWith(), { ...ALL, ...ending(1_000) })).toStartWith("fence");
  });

  test("neither starts nor replaces a primary whose host ends together with the others", () => {
    const ending = { ending: { step: "stopped" } } as const;
    const all = { m1: ended(ending), m2: at(320, ending), m3: { postgres: STOPPED } };
    expect(decide(stateWith(), all)).toBe("primary-ended");
    expect(decide(stateWith(), { ...all, m2: at(320) })).toStartWith("fence");
  });

  test("waits for ports that refuse as for silence, but only after a clean stop of all", () => {
    const since = (ms: number) => ({ leadingSinceMs: NOW_MS - ms, refusedAtMs: NOW_MS });
    const back = { m2: at(320, JUST_STARTED), m3: at(320, JUST_STARTED) };
    expect(decide(stateWith(), back, since(2_000))).toBe("primary-awaited");
    expect(decide(stateWith(), back, since(7_000))).toStartWith("fence");
    expect(decide(stateWith(), { ...back, m3: at(320) }, since(2_000))).toStartWith("fence");
    expect(decide(stateWith(), back, { leadingSinceMs: NOW_MS - 100 })).toBe("primary-silent");
    const down = { m2: { postgres: STOPPED }, m3: { postgres: STOPPED } };
    expect(decide(stateWith(), down, since(2_000))).toBe("primary-awaited");
  });

  test("records the start when it sees WAL beyond the end", () => {
    const running = (end: number) => ({ ...ALL, m1: { postgres: primary(1, [], { writtenLsn: lsn(end) }) } });
    expect(decide(stateWith(ALLOWED), running(320))).toBe("record-resumed");
    expect(decide(stateWith(ALLOWED), running(200))).not.toBe("record-resumed");
  });
});

describe("its member", () => {
  const plan = (state: ClusterState, extra: Partial<MemberView> = {}) => {
    const own = { selfId: id("m1"), bootId: "boot-m1", hasStandbySignal: false };
    const { reason, actions } = decideMember(memberView({ state, postgres: FINAL, ...own, ...extra }));
    return actions.length === 0 ? reason : actions.map(({ kind }) => kind).join();
  };

  test("starts nothing until this very process and end are allowed", () => {
    for (const other of [{ bootId: "earlier" }, { fromLsn: lsn(90) }, { isUsed: true }])
      expect(plan(stateWith({ ...ALLOWED, ...other }))).toBe("ended-cleanly");
    expect(plan(stateWith())).toBe("ended-cleanly");
    expect(plan(stateWith(ALLOWED))).toBe("configure,restart-in-place");
  });

  test("needs a lease where a promotion does, and pledges if the epoch ends", () => {
    const leased = stateWith(undefined, { reign: reign({ cohort: LEASED_SYNC_STANDBYS, resume: ALLOWED }) });
    expect(plan(leased)).toBe("waiting-for-lease");
    expect(plan(leased, { lease: { epoch: epoch(1), remainingMs: 900 } })).toBe("configure,restart-in-place");
    const fence = { reason: "operator", preferredId: null, fencedAtWallMs: 0 };
    expect(plan(stateWith(undefined, { reign: reign({ fence, resume: ALLOWED }) }))).toBe("pledge");
  });
});

test("the log allows no end from which the primary has run already", () => {
  const allow = (from: number): Change => ({
    kind: "allow-resume",
    epoch: epoch(1),
    fromLsn: lsn(from),
    bootId: "next",
  });
  const used = stateWith({ ...ALLOWED, isUsed: true });
  expect([100, 200, 300].map((from) => apply(used, command("a", allow(from))).outcome.ok)).toEqual([
    false,
    false,
    true,
  ]);
});

test("under a lease, a standby with less WAL than the primary's snapshot is not promoted by itself", () => {
  const fence = { reason: "primary-set-back", preferredId: null, fencedAtWallMs: 0 };
  const resume = { ...ALLOWED, isUsed: true };
  const state = stateWith(undefined, { reign: reign({ cohort: LEASED_SYNC_STANDBYS, fence, resume }) });
  const late = { leaseUntilMs: 0, fenceSinceMs: Number.NEGATIVE_INFINITY, primaryLsn: null };
  const pledged = (end: number) => ({ m2: { ...at(end), promises: { pledgedEpoch: epoch(1) } } });
  expect(decide(state, pledged(150), late)).toBe("successor-too-far-behind");
  expect(decide(state, pledged(320), late)).toBe("appoint");
});
