/** Standbys that will not replay any further by themselves, and a primary whose WAL files have vanished. */
import { describe, expect, test } from "bun:test";
import { ReplayStallWatch } from "../../../../src/agent/replication/replay-stall-watch.ts";
import { describeVanishedWal } from "../../../../src/api/failover/describe-vanished-wal.ts";
import type { Position } from "../../../../src/base/lsn.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { withUnreplayedLossRecorded } from "../../../../src/cluster/failover/failover-history.ts";
import { dataRecordOf } from "../../../../src/cluster/failover/known-data.ts";
import type { ManagedSettings } from "../../../../src/cluster/managed-settings.ts";
import type { MemberStatus, PostgresStatus, StandbyStatus } from "../../../../src/cluster/observation.ts";
import type { ReplayObstacle } from "../../../../src/cluster/replication/replay-obstacle.ts";
import type { EpochState, TimelineLineage } from "../../../../src/cluster/safety/epoch-state.ts";
import { LEASED_SYNC_STANDBYS } from "../../../../src/cluster/safety/epoch-state.ts";
import type { Ancestor } from "../../../../src/cluster/safety/timelines.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { chooseSuccessor } from "../../../../src/decision/failover/choose-successor.ts";
import { divergedWalToSave } from "../../../../src/decision/failover/data-gate.ts";
import type { MemberView } from "../../../../src/decision/member-view.ts";
import { whyDamageNeedsClone } from "../../../../src/decision/replication/stuck-standby.ts";
import { realClock } from "../../../support/postgres/postgres-clock.ts";
import {
  clusterState,
  clusterView,
  epoch,
  id,
  lsn,
  member,
  memberView,
  NOW_MS,
  pledgedStandby,
  primary,
  promises,
  reign,
  type Seen,
  SYSTEM,
  standby,
  status,
  timeline,
} from "../../../support/situation.ts";

const DAMAGED = { walReceiver: null, receivedLsn: lsn(180), damagedAtLsn: lsn(100) } as const;
const DAMAGE = { kind: "damaged-wal", atLsn: lsn(100) } as const;
const SERVING: Seen = { postgres: primary(1, ["m2", "m3"]) };

/** The settings in force are always the wanted ones, unless `settingsHash` says otherwise. */
function viewOf(name: string, extra: Partial<MemberView>, others: Record<string, Seen> = {}): MemberView {
  const { state, observations } = clusterView(clusterState(), { m1: SERVING, ...others });
  const settings = { settingsHash: "same", hashSettings: () => "same" };
  const primary = observations.get(id("m1")) ?? null;
  return memberView({ state, selfId: id(name), ...settings, observations, primary, ...extra });
}

function say(view: MemberView): string {
  const { reason, actions } = decideMember(view);
  return actions.length === 0 ? reason : actions.map(({ kind }) => kind).join();
}

describe("a standby that enters an epoch", () => {
  const forkIn = (extra: Partial<EpochState>, walEpoch = 1) => {
    const state = clusterState({ reign: reign({ epoch: epoch(2), ...extra }) });
    const postgres = standby({
      timeline: timeline(1),
      receivedLsn: lsn(50),
      replayedLsn: lsn(50),
      walReceiver: null,
    });
    // The supervisor knows the epoch already, as it does after a start or a disconnection in that epoch.
    const own = promises({ newestEpoch: epoch(2), walEpoch: epoch(walEpoch), pledgedEpoch: epoch(1) });
    const [action] = decideMember(memberView({ state, postgres, promises: own })).actions;
    return action?.kind === "configure" ? action.fork : "no settings";
  };

  test("tells its supervisor where its timeline ends, before and after the promotion", () => {
    const fork = { timeline: timeline(1), lsn: lsn(50) };
    expect(forkIn({})).toEqual(fork);
    expect(forkIn({ lineage: null })).toEqual(fork);
  });

  test("does so only once", () => expect(forkIn({}, 2)).toBeUndefined());
});

describe.each(["lost-timeline", "torn-record"] as const)("a standby that is stuck (%s)", (kind) => {
  const stuck = (forMs: number, own: Partial<StandbyStatus> = {}) =>
    viewOf("m2", { obstacle: { kind, forMs }, postgres: standby({ walReceiver: null, ...own }) });

  test("is restarted once that has lasted", () => {
    expect(say(stuck(100))).toBe("connecting");
    expect(decideMember(stuck(1_000))).toMatchObject({
      reason: "restarting-stuck",
      actions: [{ kind: "stop" }],
    });
  });

  test("keeps a pause of its replay", () => expect(say(stuck(9_000, { isPaused: true }))).toBe("connecting"));

  test("is not restarted again and again", () => {
    const triedRemedy = { name: "a restart (restarting-stuck)", count: 2, agoMs: 0 };
    expect(say({ ...stuck(1_000), triedRemedy })).toBe("remedy-failed");
  });
});

describe("a standby that has confirmed WAL which it cannot replay", () => {
  const damaged = (name: string, forMs: number, others: Record<string, Seen> = {}) =>
    viewOf(name, { obstacle: { ...DAMAGE, forMs }, postgres: standby(DAMAGED) }, others);
  const other = (more: Partial<MemberStatus>): Seen => ({ postgres: standby(DAMAGED), more });

  test("first gets the time to restore it from the archive, although the primary lacks that WAL", () => {
    const walReach = { untilLsn: lsn(0), primaryFromLsn: lsn(200), epoch: epoch(1) };
    expect(say({ ...damaged("m2", 500), walReach })).toBe("wal-damaged");
  });

  test("is disconnected, and then cloned", () => {
    const [action] = decideMember({ ...damaged("m2", 3_000), settingsHash: "following" }).actions;
    expect(action).toMatchObject({ kind: "configure", settings: { upstream: null } });
    expect(say(damaged("m2", 3_000))).toBe("clone");
  });

  test("is not cloned before the primary is repaired", () => {
    const m1 = { ...SERVING, more: { reason: "wal-vanished" } };
    expect(say(damaged("m2", 3_000, { m1 }))).toBe("waiting-for-primary");
  });

  test("keeps its data while its replay is paused", () => {
    const postgres = standby({ ...DAMAGED, isPaused: true });
    expect(say({ ...damaged("m2", 3_000), postgres })).toBe("wal-damaged");
  });

  test("is only restarted if the primary's timeline forks before the damage", () => {
    const planAt = (atLsn: number) => {
      const postgres = standby({ ...DAMAGED, timeline: timeline(1), replayedLsn: lsn(atLsn) });
      return say(viewOf("m2", { postgres, obstacle: { ...DAMAGE, atLsn: lsn(atLsn), forMs: 3_000 } }));
    };
    expect([planAt(50), planAt(40)]).toEqual(["stop", "clone"]);
  });

  test("gets no connection after a restart, until it has replayed what it confirmed", () => {
    const upstreamAfter = (postgres: PostgresStatus, confirmedTimeline = 2) => {
      const confirmedWal = { timeline: timeline(confirmedTimeline), lsn: lsn(180) };
      const hashSettings = ({ upstream }: ManagedSettings) => (upstream === null ? "same" : "other");
      const [action] = decideMember(viewOf("m2", { postgres, confirmedWal, hashSettings })).actions;
      return action?.kind === "configure" && action.settings.upstream !== null;
    };
    const at = (position: number) =>
      standby({ walReceiver: null, receivedLsn: lsn(position), replayedLsn: lsn(position) });
    const stopped = { kind: "stopped", systemIdentifier: SYSTEM } as PostgresStatus;
    expect([upstreamAfter(stopped), upstreamAfter(at(100))]).toEqual([false, false]);
    expect([upstreamAfter(stopped, 1), upstreamAfter(at(180))]).toEqual([true, true]);
  });

  test("waits for an earlier member, and for any clone", () => {
    const work = { kind: "clone", phase: "copying", doneBytes: null, totalBytes: null } as const;
    expect(say(damaged("m3", 3_000, { m2: other({ reason: "wal-damaged" }) }))).toBe("wal-damaged");
    expect(say(damaged("m2", 3_000, { m3: other({ reason: "wal-damaged" }) }))).toBe("clone");
    expect(say(damaged("m2", 3_000, { m3: other({ work }) }))).toBe("wal-damaged");
  });

  test("does not wait for one that cannot be cloned, or is away", () => {
    expect(say(damaged("m3", 3_000, { m2: other({ reason: "disk-full" }) }))).toBe("clone");
    const paused = { postgres: standby({ ...DAMAGED, isPaused: true }), more: { reason: "wal-damaged" } };
    expect(say(damaged("m3", 3_000, { m2: paused }))).toBe("clone");
    const away = { ...other({ reason: "wal-damaged" }), isConnected: false };
    expect(say(damaged("m3", 3_000, { m2: away }))).toBe("clone");
  });

  test("goes before a member that acknowledges no commits", () => {
    const members = [
      member("m1"),
      member("m2", { tags: { ...member("m2").tags, isNoSync: true } }),
      member("m3"),
    ];
    const state = clusterState({ members });
    const waiting = other({ reason: "wal-damaged" });
    expect(say({ ...damaged("m3", 3_000, { m2: waiting }), state })).toBe("clone");
    expect(say({ ...damaged("m2", 3_000, { m3: waiting }), state })).toBe("wal-damaged");
  });

  test("is cloned, too, if it cannot open after a restart", () => {
    const starting = (confirmedLsn: number, startingMs: number) => {
      const recovery = {
        consistentAt: { timeline: timeline(2), lsn: lsn(100) },
        newestTimeline: timeline(2),
      };
      const postgres = { kind: "starting", detail: "", recovery, isWaitingForWal: true } as const;
      const confirmedWal = { timeline: timeline(2), lsn: lsn(confirmedLsn) };
      return say(viewOf("m2", { postgres, confirmedWal, startingMs }));
    };
    expect([starting(180, 60_000), starting(180, 1_000), starting(90, 60_000)]).toEqual([
      "clone",
      "starting",
      "starting",
    ]);
  });

  test("is no reason to replace the primary, nor its successor while that runs", () => {
    const decide = (own: Partial<StandbyStatus>, more: Partial<MemberStatus> = {}) => {
      const postgres = primary(1, ["m2", "m3"], { standbys: [], commitWaitMs: 60_000 });
      const seen = { postgres: standby({ walReceiver: null, ...own }) };
      const decision = decideCluster(
        clusterView(clusterState(), { m1: { postgres, more }, m2: seen, m3: seen }),
      );
      return decision.kind === "propose" && decision.change.kind === "fence";
    };
    const checks = {
      connectionFailingMs: 60_000,
      writeFailingMs: null,
      postmasterStoppedMs: null,
      detail: null,
    };
    expect([decide({}), decide(DAMAGED), decide(DAMAGED, { checks })]).toEqual([true, false, false]);
  });
});

describe("a failover with such a standby", () => {
  const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
  const pledged = (postgres: StandbyStatus): Seen => ({ postgres, promises: { pledgedEpoch: epoch(1) } });
  const succession = (seen: Record<string, StandbyStatus>, ended = reign({ fence }), extra = {}) => {
    const all = Object.fromEntries(Object.entries(seen).map(([name, each]) => [name, pledged(each)]));
    const view = clusterView(clusterState({ reign: ended }), all, {
      fenceSinceMs: NOW_MS - 120_000,
      ...extra,
    });
    return chooseSuccessor(view, ended);
  };

  test("waits if nobody has what it confirmed, and offers the loss at what can be replayed", () => {
    expect(succession({ m2: standby(DAMAGED), m3: pledgedStandby(90) })).toMatchObject({
      kind: "damaged",
      byId: id("m2"),
      offer: { memberId: id("m2"), position: { lsn: 100 } },
    });
  });

  test("loses nothing if another standby has it, or the old primary", () => {
    const [m2, whole] = [standby(DAMAGED), pledgedStandby(180)];
    expect(succession({ m2, m3: whole })).toMatchObject({ kind: "chosen", memberId: id("m3"), loss: null });
    expect(succession({ m1: whole, m2, m3: m2 })).toMatchObject({ memberId: id("m1"), loss: null });
  });

  test("takes the old primary if it has got beyond the damage, although a standby has more of its torn last record", () => {
    const torn = standby({ ...DAMAGED, receivedLsn: lsn(8_192) });
    const kindOf = (end: number) => succession({ m1: pledgedStandby(end), m2: torn, m3: torn }).kind;
    expect([8_000, 100].map(kindOf)).toEqual(["chosen", "damaged"]);
  });

  test("waits for the successor's proof that it can replay its WAL, and for nobody else's", () => {
    const unproven = (end: number) => pledgedStandby(end, { replayedLsn: lsn(100), isReplayUnproven: true });
    expect(succession({ m2: unproven(180), m3: pledgedStandby(170) })).toEqual({
      kind: "replaying",
      memberId: id("m2"),
    });
    expect(succession({ m2: unproven(170), m3: pledgedStandby(180) })).toMatchObject({
      kind: "chosen",
      memberId: id("m3"),
    });
    const leased = reign({ fence, cohort: LEASED_SYNC_STANDBYS });
    expect(succession({ m2: unproven(180) }, leased).kind).toBe("chosen");
  });

  test("leaves the old primary out after such a wait, for as long as the standbys prove a choice", () => {
    const [m1, m2, m3] = [pledgedStandby(200), pledgedStandby(180), pledgedStandby(170)];
    const afterWait = (seen: Record<string, StandbyStatus>) =>
      succession(seen, undefined, { wasReplayAwaited: true });
    expect(succession({ m1, m2, m3 })).toMatchObject({ kind: "chosen", memberId: id("m1") });
    expect(afterWait({ m1, m2, m3 })).toMatchObject({ kind: "chosen", memberId: id("m2") });
    expect(afterWait({ m1, m2: standby(DAMAGED), m3 })).toMatchObject({ kind: "chosen", memberId: id("m1") });
  });

  test("does not wait for a gap in the old primary's own tail, if the standbys prove a choice", () => {
    const [m1, m2, m3] = [
      standby({ ...DAMAGED, damagedAtLsn: lsn(175) }),
      pledgedStandby(170),
      pledgedStandby(160),
    ];
    expect(succession({ m1, m2, m3 })).toMatchObject({ kind: "chosen", memberId: id("m2") });
    expect(succession({ m1, m2 })).toMatchObject({ kind: "damaged", byId: id("m1") });
  });

  test("counts the old primary after such a wait under a lease, where only it shows that nothing is lost", () => {
    const leased = reign({
      fence: { ...fence, reason: "switchover", preferredId: id("m2") },
      cohort: LEASED_SYNC_STANDBYS,
    });
    const m2 = pledgedStandby(180, { replayedLsn: lsn(100), isReplayUnproven: true });
    expect(succession({ m1: pledgedStandby(180), m2 }, leased, { wasReplayAwaited: true }).kind).toBe(
      "replaying",
    );
  });

  test("is followed by a clone of a standby that has a gap before the switch point, and WAL beyond it", () => {
    const reasonWith = (damagedAt: number, confirmed: number, state = clusterState()) => {
      const position = { timeline: timeline(1), receivedLsn: lsn(confirmed), replayedLsn: lsn(10) };
      const postgres = standby({ ...position, walReceiver: null, damagedAtLsn: lsn(damagedAt) });
      const confirmedWal = { timeline: timeline(1), lsn: lsn(confirmed) };
      return whyDamageNeedsClone(viewOf("m2", { state, postgres, confirmedWal }), reign(), postgres) !== null;
    };
    // Timeline 1 ends at 50.
    expect([reasonWith(20, 60), reasonWith(20, 50), reasonWith(50, 60)]).toEqual([true, false, false]);
    const ofStandbyCluster = { ...clusterState(), following: {} } as MemberView["state"];
    expect(reasonWith(20, 60, ofStandbyCluster)).toBe(true);
  });

  test("is followed by a clone of such a standby that cannot open, wherever it would be consistent", () => {
    const planOf = (consistentAt: Position, ancestors: readonly Ancestor[]) => {
      const last = ancestors.at(-1) as Ancestor;
      const recovery = { consistentAt, newestTimeline: last.timeline };
      const postgres = { kind: "starting", detail: "", recovery, isWaitingForWal: true } as const;
      const lineage = {
        ...(reign().lineage as TimelineLineage),
        timeline: timeline(last.timeline + 1),
        ancestors,
      };
      const confirmedWal = { timeline: last.timeline, lsn: lsn(last.endLsn + 10) };
      const state = clusterState({ reign: reign({ lineage }) });
      const m1 = {
        ...SERVING,
        postgres: { ...SERVING.postgres, checkpointTimeline: lineage.timeline },
      } as Seen;
      return say(viewOf("m2", { state, postgres, confirmedWal }, { m1 }));
    };
    const first = { timeline: timeline(1), endLsn: lsn(50) };
    const second = { timeline: timeline(2), endLsn: lsn(90) };
    expect(planOf({ timeline: timeline(1), lsn: lsn(50) }, [first])).toBe("clone");
    expect(planOf({ timeline: timeline(1), lsn: lsn(40) }, [first, second])).toBe("clone");
  });

  test("has the WAL beyond its gap saved by that clone, unless the data is gone", () => {
    const state = clusterState({ reign: reign({ cohort: LEASED_SYNC_STANDBYS }) });
    const forkOf = (own: Partial<MemberView>) =>
      divergedWalToSave(
        viewOf("m2", { state, confirmedWal: { timeline: timeline(1), lsn: lsn(120) }, ...own }),
        state.reign as EpochState,
      );
    const recovery = { consistentAt: { timeline: timeline(1), lsn: lsn(40) }, newestTimeline: timeline(2) };
    const reach = { timeline: timeline(2), lsn: lsn(120) } as NonNullable<MemberView["reach"]>;
    expect(forkOf({ postgres: { kind: "starting", detail: "", recovery }, reach })).toEqual({
      timeline: timeline(1),
      lsn: lsn(50),
    });
    expect(forkOf({ postgres: { kind: "starting", detail: "", recovery } })).toMatchObject({ lsn: lsn(50) });
    const pastSwitch = { ...recovery, consistentAt: { timeline: timeline(1), lsn: lsn(100) } };
    const starting = { kind: "starting", detail: "", recovery: pastSwitch } as const;
    expect(forkOf({ postgres: starting, reach, confirmedWal: null })).toMatchObject({ lsn: lsn(50) });
    const beforeSwitch = { kind: "starting", detail: "", recovery } as const;
    expect(forkOf({ postgres: beforeSwitch, reach, confirmedWal: null })).toMatchObject({ lsn: lsn(50) });
    const stopped = {
      kind: "stopped",
      systemIdentifier: SYSTEM,
      timeline: timeline(1),
      checkpointLsn: lsn(30),
      isClean: false,
    } as const;
    expect(forkOf({ postgres: stopped, reach })).toMatchObject({ lsn: lsn(50) });
    expect(forkOf({ postgres: stopped, reach, confirmedWal: null })).toMatchObject({ lsn: lsn(50) });
    expect(forkOf({ postgres: stopped, reach: { ...reach, lsn: lsn(50) }, confirmedWal: null })).toBeNull();
    expect(forkOf({ postgres: { ...stopped, timeline: timeline(2) }, reach })).toBeNull();
    expect(forkOf({ postgres: stopped, needsClone: "a rewind was interrupted" })).toBeNull();
    expect(forkOf({ postgres: standby() })).toBeNull();
    expect(forkOf({ postgres: { kind: "absent" }, needsClone: "a clone was interrupted" })).toBeNull();
  });

  test("has its WAL saved from the first of two switches that it missed", () => {
    const ancestors = [
      { timeline: timeline(1), endLsn: lsn(50) },
      { timeline: timeline(2), endLsn: lsn(90) },
    ];
    const lineage = { ...(reign().lineage as TimelineLineage), timeline: timeline(3), ancestors };
    const state = clusterState({ reign: reign({ cohort: LEASED_SYNC_STANDBYS, lineage }) });
    const recovery = { consistentAt: { timeline: timeline(1), lsn: lsn(60) }, newestTimeline: timeline(2) };
    const reach = { timeline: timeline(2), lsn: lsn(120) };
    const view = viewOf("m2", { state, postgres: { kind: "starting", detail: "", recovery }, reach });
    expect(divergedWalToSave(view, state.reign as EpochState)).toEqual({
      timeline: timeline(1),
      lsn: lsn(50),
    });
  });

  test("ends a pause only on the standby whose proof the leader waits for", () => {
    const state = clusterState({ reign: reign({ fence }) });
    const postgres = pledgedStandby(180, { replayedLsn: lsn(100), isPaused: true, isReplayUnproven: true });
    const planIfAwaited = (name: string) => {
      const leading = { heldMs: 0, reason: "successor-checking-wal", text: "", awaitedId: id(name) };
      const own = { state, postgres, promises: promises({ pledgedEpoch: epoch(1) }) };
      return say(viewOf("m2", own, { m3: { postgres, more: { leading } } }));
    };
    expect(["m2", "m3"].map(planIfAwaited)).toEqual(["free-replay", "pledged"]);
  });

  test("sends no promote signal to a successor whose WAL was damaged after its appointment", () => {
    const appointedAt = { timeline: standby().timeline, lsn: lsn(180) };
    const state = clusterState({
      reign: reign({ epoch: epoch(2), primaryId: id("m2"), lineage: null, appointedAt }),
    });
    const planOf = (postgres: StandbyStatus) =>
      say(viewOf("m2", { state, postgres, promises: promises({ pledgedEpoch: epoch(1) }) }));
    expect([pledgedStandby(180), standby(DAMAGED)].map(planOf)).toEqual(["reload,promote", "wal-damaged"]);
  });

  test("takes only a member that has replayed the WAL in doubt", () => {
    const doubting = reign({ fence, doubtedLsn: lsn(150) });
    const at = (received: number, replayed: number) => ({
      ...pledgedStandby(received),
      replayedLsn: lsn(replayed),
    });
    const kindOf = (m2: StandbyStatus) => succession({ m2, m3: m2 }, doubting).kind;
    expect([at(180, 150), at(180, 140), at(140, 140)].map(kindOf)).toEqual(["chosen", "checking", "damaged"]);
  });

  test("takes no pledge for evidence whose standby has not replayed the WAL in doubt", () => {
    const doubting = reign({ fence, doubtedLsn: lsn(150) });
    const standbys = { m2: pledgedStandby(160), m3: pledgedStandby(90) };
    expect(succession(standbys, doubting)).toMatchObject({ kind: "damaged", byId: id("m3") });
    const refetched = [{ damagedAtLsn: lsn(100) }, {}].map((own) =>
      pledgedStandby(155, { replayedLsn: lsn(100), ...own }),
    );
    expect(refetched.map((m3) => succession({ ...standbys, m3 }, doubting).kind)).toEqual([
      "damaged",
      "checking",
    ]);
    expect(succession({ ...standbys, m1: pledgedStandby(180) }, doubting)).toMatchObject({
      memberId: id("m1"),
    });
  });

  test("waits for the replay of that WAL under a lease, too, but not for WAL that nobody has", () => {
    const doubting = reign({ fence, cohort: LEASED_SYNC_STANDBYS, doubtedLsn: lsn(150) });
    const kindOf = (end: number) =>
      succession({ m2: pledgedStandby(end, { replayedLsn: lsn(100) }) }, doubting).kind;
    expect([180, 140].map(kindOf)).toEqual(["checking", "chosen"]);
  });

  test("ends a pause before that WAL only if nobody else was appointed", () => {
    const state = clusterState({ reign: reign({ fence, doubtedLsn: lsn(150) }) });
    const postgres = pledgedStandby(180, { replayedLsn: lsn(100), isPaused: true });
    const own = promises({ pledgedEpoch: epoch(1) });
    const planAt = (fenceKnownMs: number) =>
      say(viewOf("m2", { state, postgres, promises: own, fenceKnownMs }));
    expect([500, 5_000].map(planAt)).toEqual(["pledged", "free-replay"]);
  });

  test("goes on under a lease, with a loss", () => {
    const chosen = succession({ m2: standby(DAMAGED) }, reign({ fence, cohort: LEASED_SYNC_STANDBYS }));
    expect(chosen).toMatchObject({
      permit: { pledge: { position: { lsn: 100 } } },
      loss: expect.any(String),
    });
  });

  test("has a possible loss if some commits waited for no standby", () => {
    const postgres = primary(1, ["m2", "m3"], { unguarded: ["role etl"] });
    const primariesSeen = [{ epoch: epoch(1), status: status("m1", { postgres }) }];
    const chosen = succession({ m2: pledgedStandby(), m3: pledgedStandby() }, undefined, { primariesSeen });
    expect(chosen).toMatchObject({ kind: "chosen", loss: expect.stringContaining("role etl") });
    const seen = { m1: pledgedStandby(200), m2: pledgedStandby(180), m3: pledgedStandby(170) };
    const afterWait = succession(seen, undefined, { primariesSeen, wasReplayAwaited: true });
    expect(afterWait).toMatchObject({ kind: "chosen", memberId: id("m2") });
  });
});

test("the doubt is recorded once, and outlasts an appointment unless that leaves its WAL behind", () => {
  const applied = (state: ClusterState, change: Change) =>
    apply(state, { id: crypto.randomUUID(), atMs: 0, by: "leader", change }).state ?? expect.unreachable();
  const fence = { reason: "member-lost", preferredId: null, fencedAtWallMs: 0 };
  const doubt = (at: number) => ({ kind: "doubt-wal", epoch: epoch(1), lsn: lsn(at) }) as const;
  const doubting = [150, 120].map(doubt).reduce(applied, clusterState({ reign: reign({ fence }) }));
  expect(doubting.reign?.doubtedLsn).toBe(lsn(150));
  const doubtAfter = (at: number) => {
    const { cohort, timelines } = reign();
    const position = { timeline: timeline(2), lsn: lsn(at) };
    const appointment = { memberId: id("m2"), previousEpoch: epoch(1), cohort, position, timelines };
    const next = applied(doubting, {
      kind: "appoint",
      ...appointment,
      reason: "member-lost",
      passedOver: [],
    }).reign;
    return [next?.primaryId, next?.doubtedLsn];
  };
  expect([180, 100].map(doubtAfter)).toEqual([
    [id("m2"), lsn(150)],
    [id("m2"), undefined],
  ]);
});

test("a promotion that ends before the doubted WAL ends the doubt", () => {
  const state = clusterState({ reign: reign({ lineage: null, doubtedLsn: lsn(150) }) });
  const doubtAfter = (fork: number) => {
    const ancestors = [{ timeline: timeline(1), endLsn: lsn(fork) }];
    const change = { kind: "record-lineage", epoch: epoch(1), timeline: timeline(2), ancestors } as const;
    return apply(state, { id: "command", atMs: 0, by: "leader", change }).state?.reign?.doubtedLsn;
  };
  expect([180, 100].map(doubtAfter)).toEqual([lsn(150), undefined]);
});

test("what a standby has received is noted only once it has replayed the doubted WAL", () => {
  const notedAt = (replayed: number) => {
    const postgres = standby({ receivedLsn: lsn(200), replayedLsn: lsn(replayed) });
    const view = clusterView(clusterState({ reign: reign({ doubtedLsn: lsn(150) }) }), {});
    return dataRecordOf(view, status("m2", { postgres, promises: { dataId: "data" } }))?.position.lsn;
  };
  expect([100, 150].map(notedAt)).toEqual([undefined, lsn(200)]);
});

test("a promotion that ends before the position of its appointment is a possible loss", () => {
  const lossAfter = (beganAt: number, appointedAt: number) => {
    const record = { number: 1, nextEpoch: epoch(1), to: "m1", loss: null } as FailoverRecord;
    const appointed = reign({ appointedAt: { timeline: timeline(1), lsn: lsn(appointedAt) } });
    const lineage = { timeline: timeline(2), ancestors: [{ timeline: timeline(1), endLsn: lsn(beganAt) }] };
    const state = clusterState({ failovers: [record] });
    return withUnreplayedLossRecorded(state, appointed, lineage).failovers?.[0]?.loss;
  };
  expect(lossAfter(40, 80)).toContain("0/28");
  expect([lossAfter(80, 80), lossAfter(40, 8_192)]).toEqual([null, null]);
});

describe("a primary whose files have vanished", () => {
  const actionsOf = (extra: Partial<MemberView>) =>
    decideMember(viewOf("m1", { postgres: SERVING.postgres, hasStandbySignal: false, ...extra })).actions;

  test("writes a checkpoint in a new segment, also before a switchover stops it", () => {
    const switchover = { epoch: epoch(1), targetId: id("m2"), operationId: "op" };
    for (const state of [clusterState(), clusterState({ switchover })])
      expect(actionsOf({ vanishedWal: "segments", state })).toEqual([
        { kind: "checkpoint", isInNewSegment: true },
      ]);
  });

  test("has its doubt recorded once, and after a fence, too", () => {
    const changeOf = (extra: Partial<EpochState>) => {
      const m1 = { postgres: primary(1, ["m2", "m3"], { doubtedLsn: lsn(70) }) };
      const decision = decideCluster(clusterView(clusterState({ reign: reign(extra) }), { m1 }));
      return decision.kind === "propose" && decision.change.kind === "doubt-wal";
    };
    const fence = { reason: "operator", preferredId: null, fencedAtWallMs: 0 };
    expect([changeOf({}), changeOf({ fence, doubtedLsn: lsn(20) })]).toEqual([true, true]);
    expect(changeOf({ doubtedLsn: lsn(70) })).toBe(false);
  });

  test("has a warning until that is done, with the cause of a failure", () => {
    const warningsOf = (more: Partial<MemberStatus>) =>
      describeVanishedWal(clusterView(clusterState(), { m1: { ...SERVING, more } }) as never);
    expect(warningsOf({ reason: "serving" })).toEqual([]);
    expect(warningsOf({ reason: "wal-vanished", detail: "no checkpoint" })).toMatchObject([
      { code: "wal-vanished", member: "m1", text: expect.stringContaining("no checkpoint") },
    ]);
  });

  test("gets its history from the cluster state", () => {
    expect(actionsOf({ vanishedWal: "history" })).toMatchObject([
      { kind: "write-history", ...reign().lineage },
    ]);
  });
});

describe("the watch", () => {
  function watching(answer: ReplayObstacle | null | undefined) {
    const seen = { nowMs: 0, readings: 0, answer };
    const watch = new ReplayStallWatch({ ...realClock, nowMs: () => seen.nowMs });
    const note = (atMs: number, own: Partial<StandbyStatus>, isPledged = false) => {
      seen.nowMs = atMs;
      return watch.note(standby(own), "server", isPledged, async () => {
        seen.readings += 1;
        return seen.answer;
      });
    };
    return { seen, note };
  }

  test("reads no file of a standby that is idle or replays", async () => {
    const { seen, note } = watching(DAMAGE);
    for (const second of [0, 1, 2]) await note(second * 1_000, {});
    for (const second of [3, 4, 5]) await note(second * 1_000, { replayedLsn: lsn(second) });
    expect(seen.readings).toBe(0);
  });

  test("keeps an obstacle while the supervisor is silent, and drops it when replay moves", async () => {
    const { seen, note } = watching(DAMAGE);
    expect(await note(0, DAMAGED)).toBeNull();
    expect(await note(500, DAMAGED)).toEqual({ ...DAMAGE, forMs: 0 });
    seen.answer = undefined;
    expect(await note(2_000, DAMAGED)).toEqual({ ...DAMAGE, forMs: 1_500 });
    expect(await note(2_100, { ...DAMAGED, replayedLsn: lsn(120) })).toBeNull();
  });

  test("reads the files of a pledged standby at once, and once", async () => {
    const { seen, note } = watching(DAMAGE);
    for (const atMs of [0, 4, 5_000]) expect((await note(atMs, DAMAGED, true))?.kind).toBe("damaged-wal");
    expect(seen.readings).toBe(1);
  });
});

test("a standby that the primary has taken to a later timeline is not rewound before its member learns of that", () => {
  const later = { timeline: timeline(3) };
  expect(say(viewOf("m2", { postgres: standby(later) }))).toBe("waiting-for-lineage");
  expect(say(viewOf("m2", { postgres: standby({ ...later, walReceiver: null }), dialled: null }))).toContain(
    "rewind",
  );
});

describe("a standby whose programs were replaced", () => {
  const IDLE = { walReceiver: null, receivedLsn: lsn(100), replayedLsn: lsn(100), unfedMs: 9_000 } as const;
  const receiverProblem = { error: null, needsRestart: true, instance: "old" };
  const decide = (over: Partial<StandbyStatus>, extra: Partial<MemberView> = {}) =>
    say(
      viewOf("m2", { postgres: standby({ ...IDLE, ...over }), receiverProblem, instance: "old", ...extra }),
    );

  test("is restarted if it only lacks a WAL receiver, and only once", () => {
    expect(decide({})).toBe("stop");
    expect(decide({}, { instance: "new" })).toBe("connecting");
    expect(decide({}, { receiverProblem: { ...receiverProblem, needsRestart: false } })).toBe("connecting");
  });

  test.each<Partial<StandbyStatus>>([
    { walReceiver: { upstream: "", status: "starting" } },
    { replayedLsn: lsn(50) },
    { isPaused: true },
    { isHeldUp: true },
  ])("is left alone with %j", (over) => {
    expect(decide(over)).not.toBe("stop");
  });

  test("is restarted before it is consistent too, but only while it waits for WAL", () => {
    const recovery = { consistentAt: { timeline: timeline(2), lsn: lsn(100) }, newestTimeline: timeline(2) };
    const decideStarting = (isWaitingForWal: boolean, instance: string) => {
      const postgres = {
        kind: "starting",
        detail: "",
        recovery,
        ...(isWaitingForWal && { isWaitingForWal }),
      } as const;
      return say(viewOf("m2", { postgres, receiverProblem, instance }));
    };
    expect(decideStarting(true, "old")).toBe("stop");
    expect(decideStarting(true, "new")).toBe("starting");
    expect(decideStarting(false, "old")).toBe("starting");
  });

  test("is restarted as a clone that has yet to reach the end of its backup", () => {
    const postgres = { kind: "starting", detail: "", isWaitingForWal: true } as const;
    const decideClone = (instance: string) => say(viewOf("m2", { postgres, receiverProblem, instance }));
    expect([decideClone("old"), decideClone("new")]).toEqual(["stop", "starting"]);
  });

  test("does not get the primary replaced", () => {
    const stalled = { postgres: { ...primary(1, ["m2", "m3"]), standbys: [], commitWaitMs: 20_000 } };
    const reasonWith = (needsRestart: boolean) => {
      const seen = {
        postgres: standby(IDLE),
        more: { obstacles: { receiver: { ...receiverProblem, needsRestart } } },
      };
      return decideCluster(clusterView(clusterState(), { m1: stalled, m2: seen, m3: seen })).reason;
    };
    expect(reasonWith(false)).toBe("commits-stalled");
    expect(reasonWith(true)).not.toBe("commits-stalled");
  });
});
