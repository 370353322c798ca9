/** What operators do with a cluster that follows. m1 is its head. */

import { describe, expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import type { SharedLimitValues, StandbyStatus } from "../../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import type { SourceStatus, StandbyClusterState } from "../../../../src/cluster/site/standby-cluster.ts";
import { type ClusterState, memberName } from "../../../../src/cluster/state.ts";
import { decideJob } from "../../../../src/decision/backup/decide-job.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { mayCloneSiteUpstream } from "../../../../src/decision/site/follow-source.ts";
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
  primary,
  type Seen,
  SHORT_SPEC,
  SYSTEM,
  standby,
  status,
  timeline,
} from "../../../support/situation.ts";

type Servers = Readonly<Record<string, Seen>>;

const ADDRESS = "elsewhere:5432";
const history = {
  timeline: timeline(2),
  ancestors: [{ timeline: timeline(1), endLsn: lsn(50) }],
  mark: "mark",
};
const FOLLOWING: StandbyClusterState = {
  epoch: epoch(1),
  sinceMs: 0,
  source: { hosts: [ADDRESS], user: "follower", password: null, tls: "disable" },
  headId: id("m1"),
  address: ADDRESS,
  history,
  timelines: [],
  endedEpoch: epoch(0),
  ending: null,
};
const STATE = clusterState({ reign: null, following: FOLLOWING });
const AWAY: SourceStatus = { epoch: epoch(1), primary: null, hosts: [], lookedAtMs: NOW_MS };
const FOUND: SourceStatus = {
  ...AWAY,
  primary: {
    ...history,
    address: ADDRESS,
    systemIdentifier: SYSTEM,
    lsn: lsn(100),
    walFromLsn: null,
    hasCheckpointed: true,
  },
};
const limits = Object.fromEntries(
  STANDBY_LIMITS.map((name) => [name, { running: 10, wanted: 10 }]),
) as SharedLimitValues;
const running = (instance: string, postgres = standby(), source = FOUND): Seen => ({
  postgres,
  more: { limits, instance, source },
});
const HEALTHY: Servers = { m1: running("old"), m2: running("old"), m3: running("old") };
const CUT = standby({ walReceiver: null });

const outcomeOf = (state: ClusterState, change: Change) =>
  apply(state, { id: "c", atMs: NOW_MS, by: "ann", change });

function accepted(state: ClusterState, change: Change): ClusterState {
  const result = outcomeOf(state, change);
  if (!result.outcome.ok || result.state === null) throw new Error(JSON.stringify(result.outcome));
  return result.state;
}

function proposal(state: ClusterState, seen: Servers): Change | null {
  const decision = decideCluster(clusterView(state, seen));
  return decision.kind === "propose" ? decision.change : null;
}

describe("a rolling restart", () => {
  const planned = accepted(STATE, {
    kind: "plan-restart",
    operationId: "r",
    strategy: "auto",
    isPendingOnly: false,
    mayStall: false,
    timeoutMs: 60_000,
    targets: STATE.members.map((each) => ({ memberId: each.id, instance: "old" })),
  });

  /** Each member comes back at once. @returns their names in order, and the end. */
  function play(server: (instance: string) => Seen): readonly string[] {
    let [state, seen] = [planned, { m1: server("old"), m2: server("old"), m3: server("old") }];
    const steps: string[] = [];
    for (let change = proposal(state, seen); change !== null; change = proposal(state, seen)) {
      if (change.kind === "begin-restart-step") {
        steps.push(memberName(state, change.memberId));
        seen = { ...seen, [memberName(state, change.memberId)]: server("new") };
      }
      if (change.kind === "finish-operation") steps.push(change.status);
      state = accepted(state, change);
    }
    return steps;
  }

  test("takes the head last, also while the source is away or replay is paused", () => {
    const order = ["m2", "m3", "m1", "succeeded"];
    expect(play((instance) => running(instance))).toEqual(order);
    expect(play((instance) => running(instance, CUT, AWAY))).toEqual(order);
    expect(play((instance) => running(instance, standby({ isPaused: true, receivedLsn: lsn(1e9) })))).toEqual(
      order,
    );
  });

  test("waits until the member streams again", () => {
    const step = {
      operationId: "r",
      memberId: id("m2"),
      instance: "old",
      method: "standby",
      epoch: epoch(1),
    } as const;
    const state = accepted(planned, { kind: "begin-restart-step", ...step });
    expect(proposal(state, { ...HEALTHY, m2: running("new", CUT) })).toBeNull();
    expect(proposal(state, { ...HEALTHY, m2: running("new") })?.kind).toBe("end-restart-step");
  });
});

const about = (name: string) => ({ memberId: id(name), operationId: `op-${name}` });

test("members stop whatever the quorum is, the head hands its stream on, and the last one stays", () => {
  const stopped = accepted(STATE, { kind: "stop-member", ...about("m1") });
  expect(proposal(stopped, HEALTHY)).toMatchObject({ kind: "move-head", memberId: id("m2") });
  const alone = accepted(stopped, { kind: "stop-member", ...about("m3") });
  for (const kind of ["stop-member", "remove-member"] as const)
    expect(outcomeOf(alone, { kind, ...about("m2") }).outcome).toMatchObject({ code: "last-head" });
});

test("the leader leaves a host under maintenance", () => {
  const away = accepted(STATE, { kind: "stop-member", ...about("m2"), isHostAway: true });
  expect(decideCluster(clusterView(away, HEALTHY))).toMatchObject({
    kind: "transfer-leadership",
    to: id("m1"),
  });
});

test("a start ends when the member streams", () => {
  const stopped = accepted(STATE, { kind: "stop-member", ...about("m3") });
  const started = accepted(stopped, { kind: "start-member", memberId: id("m3"), operationId: "start" });
  expect(proposal(started, { ...HEALTHY, m3: running("new", CUT) })).toBeNull();
  expect(proposal(started, HEALTHY)).toMatchObject({ operationId: "start", status: "succeeded" });
});

test("a head that is removed is not forgotten before another one streams from the source", () => {
  const leaving = accepted(STATE, { kind: "remove-member", ...about("m1") });
  const forget: Change = { kind: "forget-member", memberId: id("m1") };
  expect(outcomeOf(leaving, forget).outcome).toMatchObject({ code: "member-needed" });
  const moved = accepted(leaving, { kind: "move-head", epoch: epoch(1), memberId: id("m2") });
  expect(outcomeOf(moved, forget).outcome.ok).toBe(true);
});

test("a head that is cloned anew copies the source only if no other member can be the head", () => {
  const state = accepted(STATE, { kind: "reinitialize-member", ...about("m1") });
  const mayCopy = (given: ClusterState) =>
    mayCloneSiteUpstream(
      memberView({ state: given, selfId: id("m1"), observations: clusterView(given, HEALTHY).observations }),
    );
  expect([mayCopy(state), proposal(state, HEALTHY)?.kind]).toEqual([false, "move-head"]);
  expect(mayCopy({ ...state, members: [member("m1", { data: "replace" })] })).toBe(true);
});

test("nor while nobody streams, since the others would then give up their data", () => {
  const state = accepted(STATE, { kind: "reinitialize-member", ...about("m1") });
  const observations = new Map(
    [...clusterView(state, HEALTHY).observations].map(([memberId, seen]) => {
      const postgres = { ...seen.status.postgres, walReceiver: null } as StandbyStatus;
      return [memberId, { ...seen, status: { ...seen.status, postgres } }];
    }),
  );
  expect(mayCloneSiteUpstream(memberView({ state, selfId: id("m1"), observations }))).toBe(false);
});

test("rules that need a primary refuse with the code `following`", () => {
  const change: Change = { kind: "begin-switchover", targetId: id("m2"), operationId: "s", epoch: epoch(1) };
  expect(outcomeOf(STATE, change).outcome).toMatchObject({ code: "following" });
  expect(outcomeOf({ ...STATE, following: null }, change).outcome).toMatchObject({ code: "not-initialized" });
});

test("scheduled backups rest, and a full one is due after the promotion", () => {
  const spec = { ...SHORT_SPEC, backups: { schedule: { full: "0 3 * * *" } } };
  const position = { timeline: timeline(2), lsn: lsn(100) };
  const scheduled = accepted(STATE, { kind: "change-spec", generation: STATE.generation, spec });
  const job = (state: ClusterState, seen: Seen) =>
    decideJob({ state, statuses: [status("m1", seen)], lastingGap: null, nowWallMs: NOW_MS }, "backup");
  expect(job(scheduled, running("old")).kind).toBe("hold");
  const changes: readonly Change[] = [
    {
      kind: "begin-promotion",
      operationId: "p",
      epoch: epoch(1),
      position: { ...position, epoch: epoch(1) },
      loss: null,
    },
    {
      kind: "appoint",
      memberId: id("m1"),
      previousEpoch: epoch(1),
      cohort: cohort(1, "m2"),
      position,
      timelines: [],
      reason: "site-promoted",
      passedOver: [],
    },
    { kind: "record-lineage", epoch: epoch(2), timeline: timeline(3), ancestors: [], sinceFenceMs: null },
  ];
  expect(job(changes.reduce(accepted, scheduled), { postgres: primary(1, ["m2"]) })).toMatchObject({
    kind: "begin",
    run: { cause: "promotion", type: "full" },
  });
});
