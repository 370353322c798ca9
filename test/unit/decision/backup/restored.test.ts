/** A standby whose data was restored to an earlier time: nobody takes it for the newest, and it reigns only if a person says so. */
import { describe, expect, test } from "bun:test";
import type { ManualRestore } from "../../../../src/cluster/backup/restore.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { relateToHistory } from "../../../../src/decision/safety/lineage.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
  id,
  lsn,
  memberView,
  NOW_MS,
  observation,
  pledgedStandby,
  primary,
  promises,
  reign,
  type Seen,
  SYSTEM,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const PLEDGED = { pledgedEpoch: epoch(1) };
const fenced = reign({ fence: { reason: "loss-accepted", preferredId: id("m3"), fencedAtWallMs: 0 } });
/** Its timeline is newer than all others, and its data older. */
const RESTORED: Seen = {
  postgres: pledgedStandby(60, { timeline: timeline(9) }),
  promises: { ...PLEDGED, timelines: [{ timeline: timeline(9), epoch: epoch(0) }] },
  more: { isRestored: true },
};
const FULL: Seen = { postgres: pledgedStandby(100), promises: PLEDGED };
const ACCEPTED: ClusterState["acceptedLoss"] = {
  epoch: epoch(1),
  memberId: id("m3"),
  position: { timeline: timeline(9), lsn: lsn(60) },
  expiresAtMs: NOW_MS + 1_000,
  by: "admin",
};

function succession(seen: Readonly<Record<string, Seen>>, acceptedLoss: ClusterState["acceptedLoss"]) {
  const state = clusterState({ reign: fenced, ...(acceptedLoss == null ? {} : { acceptedLoss }) });
  const view = clusterView(state, seen, { nowWallMs: NOW_MS, fenceSinceMs: NOW_MS - 10_000 });
  return chooseSuccessor(view, fenced);
}

describe("restored data", () => {
  test("follows a reign that a person ended for it, before all members with more", () => {
    expect(succession({ m1: FULL, m2: FULL, m3: RESTORED }, ACCEPTED)).toMatchObject({
      kind: "chosen",
      memberId: id("m3"),
      loss: wording("data-was-restored-to-earlier"),
      cohort: { k: 1, standbyIds: [] },
    });
  });

  test("counts as written in the epoch that begins with it, so that two restored backups are never taken for one", () => {
    const next = succession({ m1: FULL, m2: FULL, m3: RESTORED }, ACCEPTED);
    if (next.kind !== "chosen") throw new Error(next.kind);
    expect(next.timelines).toEqual([{ timeline: timeline(9), epoch: epoch(2) }]);
    const { timelines } = next;
    const lineage = { timeline: timeline(10), ancestors: [{ timeline: timeline(9), endLsn: lsn(60) }] };
    const ofOther = { timelines: [{ timeline: timeline(9), epoch: epoch(3) }], walEpoch: epoch(3) };
    const own = { timeline: timeline(9), replayedLsn: lsn(50), promises: ofOther };
    expect(relateToHistory(own, reign({ epoch: epoch(4), timelines, lineage })).kind).toBe("alien");
  });

  test("does not follow where nobody said so, or the time for it is over", () => {
    for (const acceptedLoss of [null, { ...ACCEPTED, expiresAtMs: NOW_MS - 1 }])
      expect(succession({ m1: FULL, m2: FULL, m3: RESTORED }, acceptedLoss)).toMatchObject({
        kind: "chosen",
        memberId: expect.not.stringMatching(id("m3")),
        loss: null,
      });
  });

  test("is no witness of what was acknowledged: the commits of a lost primary may be on it alone", () => {
    expect(succession({ m2: FULL, m3: RESTORED }, null)).toMatchObject({
      kind: "waiting",
      missing: [id("m1"), id("m3")],
    });
    expect(succession({ m2: FULL, m3: FULL }, null)).toMatchObject({ kind: "chosen" });
  });

  test("waits on its member, and is not cloned over", () => {
    const view = viewOfM3(clusterState());
    expect(decideMember(view)).toMatchObject({ reason: "restored", actions: [] });
    // The cluster went on with another primary.
    const next = viewOfM3(clusterState({ reign: reign({ epoch: epoch(2) }) }));
    expect(decideMember(next).reason).toBe("recloning");
  });
});

const FOUND: ManualRestore = { foundBy: "it lacks WAL", phase: "in-place", reached: null, problem: null };
const m3 = { id: id("m3"), name: "m3" };

describe("data that somebody restored by hand", () => {
  const found = { foundRestore: FOUND };
  const replaced = clusterState({
    members: clusterState().members.map((each) => (each.id === m3.id ? { ...each, data: "replace" } : each)),
  });

  test("is replaced by no later epoch, but by an operator", () => {
    const later = clusterState({ reign: reign({ epoch: epoch(2) }) });
    for (const state of [clusterState(), later])
      expect(decideMember({ ...viewOfM3(state), ...found })).toMatchObject({
        reason: "restored",
        actions: [],
      });
    expect(decideMember({ ...viewOfM3(replaced), ...found })).toMatchObject({
      reason: "recloning",
      detail: wording("operator-requested-new-clone"),
    });
  });

  test("is started without anybody to follow, and is kept if it does not start", () => {
    const stopped = {
      kind: "stopped",
      systemIdentifier: SYSTEM,
      timeline: timeline(9),
      checkpointLsn: lsn(60),
      isClean: true,
    } as const;
    const plan = decideMember({
      ...viewOfM3(clusterState()),
      ...found,
      postgres: stopped,
      failedStarts: 20,
      isDamaged: true,
    });
    expect(plan).toMatchObject({
      reason: "starting",
      actions: [{ kind: "configure", settings: { upstream: null } }, { kind: "start" }],
    });
  });

  test("is promoted only in an epoch that began with it", () => {
    const own = reign({ epoch: epoch(2), primaryId: m3.id, lineage: null });
    const ofOthers = { ...own, timelines: [{ timeline: timeline(1), epoch: epoch(1) }] };
    const foundIn = (state: ClusterState, pledgedEpoch = epoch(1)) =>
      decideMember({
        ...viewOfM3(state),
        ...found,
        promises: promises({ ...RESTORED.promises, pledgedEpoch }),
      }).reason;
    expect(foundIn(clusterState({ reign: ofOthers }))).toBe("pledging");
    expect(foundIn(clusterState({ reign: ofOthers }), epoch(2))).toBe("restored");
    const adopted = {
      ...own,
      appointedAt: { timeline: timeline(9), lsn: lsn(60) },
      timelines: [{ timeline: timeline(9), epoch: epoch(2) }],
    };
    expect(foundIn(clusterState({ reign: adopted }))).toBe("promoting");
  });

  test("is followed by nobody without a clone: another host can have the same backup, recovered on its own", () => {
    const timelines = [{ timeline: timeline(9), epoch: epoch(2) }];
    const next = reign({ epoch: epoch(2), timelines, appointedAt: { timeline: timeline(9), lsn: lsn(60) } });
    const own = promises({ ...RESTORED.promises, walEpoch: epoch(1), pledgedEpoch: epoch(1) });
    const view = { ...unrestored(clusterState({ reign: next })), promises: own };
    expect(decideMember(view)).toMatchObject({
      reason: "recloning",
      detail: wording("its-data-has-another-history", "1"),
    });
  });

  test("leaves the member without data while it is recovered beside its place", () => {
    const postgres = { kind: "absent" } as const;
    const recovering = { ...found, postgres };
    expect(decideMember({ ...unrestored(clusterState()), ...recovering }).reason).toBe("restored");
    expect(decideMember({ ...unrestored(replaced), ...recovering }).reason).toBe("cloning");
  });

  test("of the old primary can be accepted, though it ends before its appointment", () => {
    const ofPrimary = { ...fenced, primaryId: m3.id, appointedAt: { timeline: timeline(9), lsn: lsn(80) } };
    const state = clusterState({ reign: ofPrimary, acceptedLoss: ACCEPTED });
    const view = clusterView(state, { m2: FULL, m3: RESTORED }, { nowWallMs: NOW_MS });
    expect(chooseSuccessor(view, ofPrimary)).toMatchObject({ kind: "chosen", memberId: m3.id });
  });

  test("of a stopped old primary does not show where its WAL ended", () => {
    const postgres = {
      kind: "stopped",
      systemIdentifier: SYSTEM,
      timeline: timeline(2),
      checkpointLsn: lsn(60),
      isClean: true,
      isFinal: true,
    } as const;
    const ofPrimary = { ...fenced, primaryId: m3.id, cohort: cohort(1, "m1", "m2") };
    const seen = (isRestored: boolean) => ({
      m2: FULL,
      m3: { postgres, promises: PLEDGED, ...(isRestored ? { more: { isRestored } } : {}) } as Seen,
    });
    const state = clusterState({ reign: ofPrimary });
    const chosen = (isRestored: boolean) =>
      chooseSuccessor(clusterView(state, seen(isRestored), { nowWallMs: NOW_MS }), ofPrimary).kind;
    expect(chosen(false)).toBe("chosen");
    expect(chosen(true)).toBe("waiting");
  });
});

/** m3, whose data is restored, and m1 is primary. */
function viewOfM3(state: ClusterState): MemberView {
  return { ...unrestored(state), isRestored: true };
}

function unrestored(state: ClusterState): MemberView {
  const { epoch: walEpoch = epoch(1) } = state.reign ?? {};
  const seen = observation("m1", { postgres: primary(1, ["m2"]), promises: { walEpoch } });
  return memberView({
    state,
    selfId: m3.id,
    postgres: RESTORED.postgres,
    promises: promises(RESTORED.promises),
    reignKnownMs: 60_000,
    hashSettings: () => "",
    observations: new Map([[id("m1"), seen]]),
    primary: seen,
  });
}
