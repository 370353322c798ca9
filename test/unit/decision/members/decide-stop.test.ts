import { describe, expect, test } from "bun:test";
import { err } from "../../../../src/base/result.ts";
import type { StoppedMember } from "../../../../src/cluster/member.ts";
import type { ClusterState, Operation } from "../../../../src/cluster/state.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  member,
  NOW_MS,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const NAMES = ["m1", "m2", "m3"] as const;

function operation(kind: Operation["kind"], name: string, over: Partial<Operation> = {}): Operation {
  return {
    id: "op1",
    kind,
    memberId: id(name),
    by: "ann",
    startedAtMs: NOW_MS,
    finishedAtMs: null,
    status: "running",
    phase: "stopping",
    log: [],
    ...over,
  };
}

interface Situation {
  readonly stopped?: string;
  readonly more?: Partial<StoppedMember>;
  readonly cohort?: readonly string[];
  readonly seen?: Readonly<Record<string, Seen>>;
  readonly operations?: readonly Operation[];
  readonly state?: Partial<ClusterState>;
  readonly view?: Partial<ClusterView>;
}

/** What the leader m2 decides while `stopped` is to stop. */
function say(situation: Situation): string {
  const { stopped = "", cohort: names = ["m2", "m3"], seen = {}, more = {}, view = {} } = situation;
  const state = clusterState({
    members: NAMES.map((name) =>
      member(name, name === stopped ? { stopped: { by: "ann", atMs: 0, ...more } } : {}),
    ),
    reign: reign({ cohort: cohort(1, ...names) }),
    operations: situation.operations ?? [operation("stop", stopped)],
    ...situation.state,
  });
  const all: Record<string, Seen> = {
    m1: { postgres: primary(1, names) },
    m2: { postgres: standby() },
    m3: { postgres: standby() },
    ...seen,
  };
  const decision = decideCluster(clusterView(state, all, view));
  if (decision.kind !== "propose") return `${decision.kind}: ${decision.reason}`;
  const { change } = decision;
  if (change.kind === "finish-operation") return `${change.status}: ${change.message}`;
  if (change.kind === "begin-switchover") return `switchover to m${Number(change.targetId.slice(-12))}`;
  return change.kind;
}

const DOWN: Seen = {
  postgres: {
    kind: "stopped",
    systemIdentifier: "7000000000000000001",
    timeline: 2 as never,
    checkpointLsn: 1 as never,
    isClean: true,
  },
  more: { reason: "stopped-by-operator" },
};

describe("a standby that is to stop", () => {
  test("leaves the cohort first, and the stop ends when its PostgreSQL has", () => {
    expect(say({ stopped: "m3" })).toBe("change-cohort");
    expect(say({ stopped: "m3", cohort: ["m2"] })).toBe("hold: steady");
    expect(say({ stopped: "m3", cohort: ["m2"], seen: { m3: DOWN } })).toBe(
      `succeeded: ${wording("decide-stop-postgresql-on-is-stopped", "m3")}`,
    );
  });

  test("stays in the cohort while too few others stream", () => {
    const seen = { m1: { postgres: primary(1, ["m3"]) }, m2: { postgres: standby({ walReceiver: null }) } };
    expect(say({ stopped: "m3", seen })).toBe("hold: removal-would-block");
  });

  test("is not waited for if it does not answer", () => {
    const seen = { m3: { ...DOWN, silentMs: 20_000 } };
    expect(say({ stopped: "m3", cohort: ["m2"], seen })).toStartWith(
      `succeeded: ${wording("does-not-answer-it-stops", "m3")}`,
    );
  });

  test("no longer leads the Raft group when its host is to be switched off", () => {
    const away = { stopped: "m2", more: { isHostAway: true as const }, cohort: ["m3"], seen: { m2: DOWN } };
    expect(say(away)).toBe("transfer-leadership: leader-in-maintenance");
    expect(say({ ...away, view: { selfId: id("m3") } })).toStartWith("succeeded: ");
    expect(say({ ...away, view: { selfId: id("m3") } })).toEqual(
      recorded("succeeded-postgresql-on-is-stopped"),
    );
  });
});

describe("a primary that is to stop", () => {
  const before = operation("switchover", "m2", { id: "op1-switchover-1", status: "failed" });

  test("hands over first, once", () => {
    expect(say({ stopped: "m1" })).toMatch(/^switchover to m[23]$/);
    const operations = [operation("stop", "m1"), before];
    expect(say({ stopped: "m1", operations })).toStartWith(
      `failed: ${wording("stays-primary", "m1", wording("switchover-did-not-succeed"))}`,
    );
  });

  test("stays primary if nobody can take over, after a moment", () => {
    const noFailover = { tags: { ...member("m2").tags, isNoFailover: true } };
    const members = [
      member("m1", { stopped: { by: "ann", atMs: 0 } }),
      member("m2", noFailover),
      member("m3", noFailover),
    ];
    expect(say({ stopped: "m1", state: { members } })).toBe("hold: stop-waiting");
    const late = [operation("stop", "m1", { startedAtMs: NOW_MS - 60_000 })];
    expect(say({ stopped: "m1", state: { members }, operations: late })).toStartWith(
      `failed: ${wording("stays-primary", "m1", `m2 ${wording("has-tag-no-failover")}`)}`,
    );
  });

  test("stays primary if its hook refuses", () => {
    const guarded = { guardsSwitchover: true, last: null };
    const seen = { m1: { postgres: primary(1, ["m2", "m3"]), more: { hooks: guarded } } };
    expect(say({ stopped: "m1", seen })).toBe("ask-hand-over: switchover-asking");
    const asked = { scheduleId: "op1-switchover-1", primaryId: id("m1"), targetId: id("m2") };
    const handOver = { question: asked, answer: err("a batch runs") };
    expect(say({ stopped: "m1", seen, view: { handOver } })).toContain("a batch runs");
  });
});

describe("a member that is started again", () => {
  const operations = [operation("start", "m3")];
  const late = [operation("start", "m3", { startedAtMs: NOW_MS - 600_000 })];
  const lost = { m1: { postgres: primary(1, ["m2"]) }, m3: { postgres: standby({ walReceiver: null }) } };

  test("is done when it streams", () => {
    expect(say({ operations })).toBe("succeeded: PostgreSQL on m3 is running");
    expect(say({ operations, seen: lost, cohort: ["m2"] })).toBe("hold: steady");
  });

  test("is not given up for the time that it has taken", () => {
    expect(say({ operations: late, seen: lost, cohort: ["m2"] })).toBe("hold: steady");
  });
});

describe("the claims of other operations", () => {
  const stop = operation("stop", "m1");

  test("keep the primary from handing over to a member that is being rebuilt", () => {
    const rebuilt = (name: string) => operation("reinitialize", name, { id: name, phase: "cloning" });
    const members = NAMES.map((name) => member(name, name === "m2" ? { data: "replace" } : {}));
    const situation = { state: { members } };
    expect(say({ ...situation, operations: [stop, rebuilt("m2")] })).toBe("switchover to m3");
  });

  test("make it wait, and propose nothing that would be refused", () => {
    const other = operation("stop", "m3", { id: "op2" });
    expect(say({ stopped: "m1", operations: [stop, other] })).toBe("hold: stop-waiting");
  });

  test("a member that became primary while it was to be rebuilt has no new copy", () => {
    expect(say({ operations: [operation("reinitialize", "m1")] })).toBe(
      `failed: ${wording("has-become-primary-before", "m1")}`,
    );
  });
});
