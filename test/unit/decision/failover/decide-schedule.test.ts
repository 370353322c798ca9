import { describe, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import type { Member } from "../../../../src/cluster/member.ts";
import type { ClusterState, ScheduledSwitchover } from "../../../../src/cluster/state.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import {
  OBSTACLE_WAIT_MS,
  SWITCHOVER_OVERDUE_MS_MAX,
} from "../../../../src/decision/failover/decide-schedule.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  lsn,
  member,
  NOW_MS,
  primary,
  reign,
  type Seen,
  standby,
} from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const TAGS = { failoverPriority: 0, isNoFailover: false };
const HEALTHY: Readonly<Record<string, Seen>> = {
  m1: { postgres: primary(1, ["m2", "m3"]) },
  m2: { postgres: standby() },
  m3: { postgres: standby() },
};

function scheduled(over: Partial<ScheduledSwitchover> = {}): ScheduledSwitchover {
  return { id: "s1", primaryId: id("m1"), targetId: id("m3"), dueAtMs: NOW_MS, by: "ann", atMs: 0, ...over };
}

interface Situation {
  readonly lateMs?: number;
  readonly to?: string | null;
  readonly seen?: Readonly<Record<string, Seen>>;
  readonly state?: Partial<ClusterState>;
  readonly view?: Partial<ClusterView>;
}

/** `begin m3`, `give up: why`, `ask m3`, or the reason of a hold. */
function say({ lateMs = 0, to = "m3", seen = HEALTHY, state = {}, view = {} }: Situation = {}): string {
  const targetId = to === null ? null : id(to);
  const scheduledSwitchover = scheduled({ targetId, dueAtMs: NOW_MS - lateMs });
  const agreed = clusterState({ scheduledSwitchover, ...state });
  const decision = decideCluster(clusterView(agreed, { ...HEALTHY, ...seen }, view));
  const name = (memberId: string) => `m${Number(memberId.slice(-12))}`;
  if (decision.kind === "ask-hand-over") return `ask ${name(decision.question.targetId)}`;
  if (decision.kind !== "propose") return decision.reason;
  const { change } = decision;
  if (change.kind === "begin-switchover") return `begin ${name(change.targetId)} ${change.scheduleId}`;
  return change.kind === "cancel-switchover" ? `give up: ${change.reason}` : change.kind;
}

describe("a scheduled switchover", () => {
  test("starts when the leader's wall clock has reached its time", () => {
    expect(say({ lateMs: -1 })).toBe("steady");
    expect(say()).toBe("begin m3 s1");
    expect(say({ lateMs: 30_000 })).toBe("begin m3 s1");
  });

  test("without a target goes to the best standby: by priority, then by WAL", () => {
    expect(say({ to: null, seen: { m2: { postgres: standby({ receivedLsn: lsn(99) }) } } })).toBe(
      "begin m3 s1",
    );
    const members: Member[] = [
      member("m1"),
      member("m2", { tags: { ...TAGS, failoverPriority: 5 } }),
      member("m3"),
    ];
    expect(say({ to: null, state: { members } })).toBe("begin m2 s1");
  });

  test("also starts under a lease, where no standby acknowledges", () => {
    const leased = { ...cohort(0), isLeased: true };
    const seen = {
      m1: { postgres: primary(0, ["m2", "m3"], { synchronous: { names: "", sinceLsn: lsn(90) } }) },
    };
    const view = { leaseUntilMs: NOW_MS + 1_000 };
    const state = {
      reign: reign({ cohort: leased }),
      spec: { ...clusterState().spec, durability: { mode: "async", maxLagBytes: 1_000 } as const },
    };
    expect(say({ seen, state, view })).toBe("begin m3 s1");
  });
});

describe("it is cancelled at once", () => {
  test("if no leader could start it in time", () => {
    expect(say({ lateMs: SWITCHOVER_OVERDUE_MS_MAX + 1 })).toStartWith("give up: ");
    expect(say({ lateMs: SWITCHOVER_OVERDUE_MS_MAX + 1 })).toEqual(recorded("give-up-it-is-late"));
  });

  test("if another member is primary by then", () => {
    const moved = { reign: reign({ primaryId: id("m2"), cohort: cohort(1, "m1", "m3") }) };
    const seen = {
      m1: { postgres: standby({ walReceiver: { upstream: "m2:5432", status: "streaming" } }) },
      m2: { postgres: primary(1, ["m1", "m3"]) },
    };
    expect(say({ state: moved, seen })).toStartWith("give up: ");
    expect(say({ state: moved, seen })).toEqual(recorded("give-up-is-now-primary"));
  });

  test("during a pause", () => {
    const pauses = [{ reason: "storage", by: "ann", atMs: 0 }];
    expect(say({ state: { pauses } })).toStartWith("give up: ");
    expect(say({ state: { pauses } })).toEqual(recorded("give-up-automatic-failover"));
  });

  test.each([
    [`m3 ${wording("has-tag-no-failover")}`, member("m3", { tags: { ...TAGS, isNoFailover: true } })],
    [`m3 ${wording("has-no-postgresql")}`, member("m3", { kind: "witness" })],
  ])("if the cluster state forbids it: %s", (why, m3) => {
    const members = [member("m1"), member("m2"), m3];
    // Under a rule that does not name it, nothing about it has to be changed first.
    const state = { members, reign: reign({ cohort: cohort(1, "m2") }) };
    const seen = { m1: { postgres: primary(1, ["m2"]) }, m3: { postgres: { kind: "witness" } as const } };
    expect(say({ state, seen })).toBe(`give up: ${why}`);
  });
});

describe("it waits a moment, and no longer", () => {
  const lost = { m3: { postgres: standby({ walReceiver: null }) } };
  const long = { lateMs: OBSTACLE_WAIT_MS };

  test("for a target that does not stream", () => {
    expect(say({ seen: lost })).toBe("switchover-due");
    expect(say({ seen: lost, ...long })).toStartWith("give up: ");
    expect(say({ seen: lost, ...long })).toEqual(recorded("give-up-does-not-stream"));
  });

  test("also if the leader has just been elected and has hardly heard anybody", () => {
    const view = { leadingSinceMs: NOW_MS - 100 };
    expect(say({ seen: lost, view, ...long })).toBe("switchover-due");
    expect(say({ seen: lost, view, lateMs: SWITCHOVER_OVERDUE_MS_MAX + 1 })).toStartWith(
      `give up: ${wording("it-is-late-no-leader", "300")}`,
    );
  });

  test("while the cluster waits for something else", () => {
    const seen = { m1: { postgres: primary(1, ["m2", "m3"]), silentMs: 30_000 } };
    expect(say({ seen })).toBe("primary-silent-but-streaming");
    expect(say({ seen, ...long })).toStartWith(`give up: ${wording("guacamole-does-not-answer")}`);
  });
});

describe("the hook before-switchover decides", () => {
  const seen = {
    m1: {
      postgres: primary(1, ["m2", "m3"]),
      more: { hooks: { guardsSwitchover: true, last: null } },
    },
  };
  const question = { scheduleId: "s1", primaryId: id("m1"), targetId: id("m3") };
  const answered = (answer: NonNullable<ClusterView["handOver"]>["answer"]) =>
    say({ seen, view: { handOver: { question, answer } } });

  test("it runs first, and nothing starts before it has answered", () => {
    expect(say({ seen })).toBe("ask m3");
    expect(answered(null)).toBe("switchover-asking");
    expect(answered(ok(null))).toBe("begin m3 s1");
    expect(answered(err("a batch runs"))).toStartWith("give up: ");
    expect(answered(err("a batch runs"))).toEqual(recorded("give-up-hook-before-switchover"));
  });

  test("an answer to another question does not count", () => {
    const other = { question: { ...question, scheduleId: "s0" }, answer: ok(null) };
    expect(say({ seen, view: { handOver: other } })).toBe("ask m3");
  });

  test("without a named target, the one that the hook was asked about stays the target", () => {
    const view = { handOver: { question: { ...question, targetId: id("m2") }, answer: ok(null) } };
    const behind = { m2: { postgres: standby({ receivedLsn: lsn(99) }) } };
    expect(say({ to: null, seen: { ...seen, ...behind }, view })).toBe("begin m2 s1");
  });
});
