import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { err, ok } from "../../../../src/base/result.ts";
import type { UnloggedTables } from "../../../../src/cluster/failover/impact-facts.ts";
import type { PlannedRestart, RestartStep } from "../../../../src/cluster/members/restart.ts";
import type { SharedLimitValues } from "../../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import type { ClusterView } from "../../../../src/decision/cluster-view.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { IMPACT_AGE_MS_MAX } from "../../../../src/decision/failover/impact-checks.ts";
import {
  IN_PLACE_RESTART_MS_MAX,
  LASTING_PROBLEM_MS_MIN,
} from "../../../../src/decision/members/decide-restart.ts";
import { plannedChangeOf } from "../../../../src/decision/members/requested-change.ts";
import {
  clusterState,
  clusterView,
  cohort,
  epoch,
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
const OPERATION = {
  id: "op1",
  kind: "restart",
  memberId: id("m1"),
  by: "ann",
  startedAtMs: 0,
  finishedAtMs: null,
  status: "running",
  phase: "planned",
  log: [],
} as const;

function limits(running: number, wanted: number): SharedLimitValues {
  const others = STANDBY_LIMITS.map((name) => [name, { running: 10, wanted: 10 }]);
  return { ...Object.fromEntries(others), max_connections: { running, wanted } };
}

interface Server {
  /** `old`: the one that ran when it was asked for. */
  readonly instance?: "old" | "new" | null;
  readonly running?: number;
  readonly wanted?: number;
  readonly pending?: readonly string[];
  readonly seen?: Partial<Seen>;
}

function seenOf(
  name: string,
  { instance = "old", running = 100, wanted = 100, pending, seen = {} }: Server,
): Seen {
  const waiting = pending ?? (running === wanted ? [] : ["max_connections"]);
  return {
    postgres: name === "m1" ? primary(1, ["m2", "m3"]) : standby(),
    ...seen,
    more: {
      ...(instance === null ? {} : { instance: `${instance}-${name}`, limits: limits(running, wanted) }),
      ...(waiting.length === 0 ? {} : { pendingRestart: waiting }),
      ...seen.more,
    },
  };
}

interface Situation {
  readonly servers?: Readonly<Record<string, Server>>;
  readonly restart?: Partial<PlannedRestart>;
  readonly state?: Partial<ClusterState>;
  readonly view?: Partial<ClusterView>;
}

function restartOf(over: Partial<PlannedRestart> = {}): PlannedRestart {
  return {
    operationId: "op1",
    strategy: "auto",
    isPendingOnly: false,
    mayStall: false,
    timeoutMs: 60_000,
    targets: NAMES.map((name) => ({ memberId: id(name), instance: `old-${name}`, restarts: 0 })),
    step: null,
    ...over,
  };
}

function viewOf({ servers = {}, restart = {}, state = {}, view = {} }: Situation): ClusterView {
  const agreed = clusterState({
    restart: restartOf(restart),
    operations: [OPERATION],
    ...state,
  });
  const seen = Object.fromEntries(NAMES.map((name) => [name, seenOf(name, servers[name] ?? {})]));
  return clusterView(agreed, seen, { ...looked(NO_TABLES), ...view });
}

const NO_TABLES = { count: 0, filled: 0, first: [], unreadDatabases: 0 };

function looked(unlogged: UnloggedTables | null, atMs = NOW_MS, key = "restart op1 1"): Partial<ClusterView> {
  return { priceLooks: [{ key, atMs, facts: { unlogged, users: {} } }] };
}

/** `m2 standby`, `switchover m2`, `back m2`, `succeeded: …`, `failed: …`, or the reason of a hold. */
function say(situation: Situation): string {
  const decision = decideCluster(viewOf(situation));
  if (decision.kind === "ask-hand-over") return "ask";
  if (decision.kind !== "propose") return decision.reason;
  const { change } = decision;
  const name = (memberId: string) => `m${Number(memberId.slice(-12))}`;
  switch (change.kind) {
    case "begin-restart-step":
      return `${name(change.memberId)} ${change.method}`;
    case "end-restart-step":
      return `back ${name(change.memberId)}: ${change.message}`;
    case "begin-switchover":
      return `switchover ${name(change.targetId)}`;
    case "finish-operation":
      return `${change.status}: ${change.message}`;
    case "progress-operation":
      return `${change.phase}: ${change.message}`;
    default:
      return change.kind;
  }
}

const NEW: Server = { instance: "new" };

function step(name: string, method: RestartStep["method"] = "standby"): RestartStep {
  return { memberId: id(name), instance: `old-${name}`, method, epoch: epoch(1) };
}

describe("a planned restart", () => {
  test("takes the standbys one after another, then the primary after a switchover", () => {
    expect(say({})).toBe("m2 standby");
    expect(say({ servers: { m2: NEW } })).toBe("m3 standby");
    expect(say({ servers: { m2: NEW, m3: NEW } })).toMatch(/^switchover m[23]$/);
    expect(say({ servers: { m1: NEW, m2: NEW, m3: NEW } })).toBe(
      `succeeded: ${wording("postgresql-has-been-restarted-on", "m1, m2, m3")}`,
    );
  });

  test("takes the most likely successor last", () => {
    const members = [
      member("m1"),
      member("m2", { tags: { ...member("m2").tags, failoverPriority: 9 } }),
      member("m3"),
    ];
    expect(say({ state: { members } })).toBe("m3 standby");
  });

  test("includes only the named members, and with pending-only only those with a pending restart", () => {
    const targets = [{ memberId: id("m3"), instance: "old-m3", restarts: 0 }];
    expect(say({ restart: { targets } })).toBe("m3 standby");
    expect(say({ restart: { targets }, servers: { m3: NEW } })).toBe(
      `succeeded: ${wording("postgresql-has-been-restarted-on", "m3")}`,
    );
    expect(say({ restart: { isPendingOnly: true } })).toBe(
      `succeeded: ${wording("postgresql-has-been-restarted-on", wording("no-member"))}`,
    );
    const waits: Server = { pending: ["shared_buffers"] };
    expect(say({ restart: { isPendingOnly: true }, servers: { m3: waits } })).toBe("m3 standby");
  });

  test("with pending-only, fails at its end if it has left out a server that refuses sessions", () => {
    const refusal = { cause: "full", why: "too many clients", forMs: 5_000 } as const;
    const calm = { connectionFailingMs: null, writeFailingMs: null, postmasterStoppedMs: null, detail: null };
    const m1: Server = { seen: { more: { checks: { ...calm, refusal } } } };
    const restart = { isPendingOnly: true };
    expect(say({ restart, servers: { m1, m3: { pending: ["shared_buffers"] } } })).toBe("m3 standby");
    expect(say({ restart, servers: { m1, m3: NEW } })).toMatch(/^failed: .*'guacamole member restart m1'/);
    expect(say({ restart, servers: { m1: { ...m1, ...NEW }, m3: NEW } })).toStartWith("succeeded");
  });

  test("of a raised limit: standbys first, and the primary only once none has less than it would have", () => {
    const grows: Server = { running: 100, wanted: 200 };
    const done: Server = { instance: "new", running: 200, wanted: 200 };
    expect(say({ servers: { m1: grows, m2: grows, m3: grows } })).toBe("m2 standby");
    expect(say({ servers: { m1: grows, m2: done, m3: grows } })).toBe("m3 standby");
    expect(say({ servers: { m1: grows, m2: done, m3: done } })).toMatch(/^switchover/);
    const targets = [{ memberId: id("m1"), instance: "old-m1", restarts: 0 }];
    expect(say({ restart: { targets }, servers: { m1: grows, m2: done, m3: grows } })).toContain(
      `failed: ${wording("runs-with-and-would-start", "m3", "max_connections", "100", "m1", "200")}`,
    );
  });

  test("of a lowered limit: the primary first, in place, and then the standbys", () => {
    const shrinks: Server = { running: 200, wanted: 100 };
    expect(say({ servers: { m1: shrinks, m2: shrinks, m3: shrinks } })).toBe("m1 in-place");
    expect(say({ servers: { m1: NEW, m2: shrinks, m3: shrinks } })).toBe("m2 standby");
    // Without the primary it is raised again at each start: it is done once, and no second time.
    const targets = [{ memberId: id("m2"), instance: "old-m2", restarts: 1 }];
    const again: Server = { ...shrinks, instance: "new" };
    const servers = { m1: { running: 200 }, m2: again };
    expect(say({ restart: { targets }, servers })).toMatch(
      /^succeeded: .* m2 \(max_connections\).*config set/,
    );
    expect(say({ restart: { targets, isPendingOnly: true }, servers })).toContain(
      `failed: ${wording("restarts-are-done-but-these", "m2 (max_connections)")}`,
    );
  });

  test("of one raised and one lowered limit: standbys, the primary in place, and standbys once more", () => {
    const mixed = (instance: "old" | "new", senders: number, connections: number): Server => ({
      instance,
      pending: ["max_connections", "max_wal_senders"],
      seen: {
        more: {
          limits: {
            ...limits(connections, 200),
            max_wal_senders: { running: senders, wanted: 5 },
          },
        },
      },
    });
    const old = mixed("old", 10, 100);
    const raised = { ...mixed("new", 10, 200), pending: ["max_wal_senders"] };
    const restarts = (count: number) =>
      NAMES.map((name) => ({ memberId: id(name), instance: `old-${name}`, restarts: count }));
    expect(say({ servers: { m1: old, m2: old, m3: old } })).toBe("m2 standby");
    expect(say({ servers: { m1: old, m2: raised, m3: raised }, restart: { targets: restarts(1) } })).toBe(
      "m1 in-place",
    );
    const done = { ...mixed("new", 5, 200), pending: [] };
    expect(say({ servers: { m1: done, m2: raised, m3: raised }, restart: { targets: restarts(1) } })).toBe(
      "m2 standby",
    );
  });

  test("uses the requested strategy for the primary, and fails if nobody can take over", () => {
    const servers = { m2: NEW, m3: NEW };
    expect(say({ servers, restart: { strategy: "in-place" } })).toBe("m1 in-place");
    const members = NAMES.map((name) => member(name, { tags: { ...member(name).tags, isNoFailover: true } }));
    expect(say({ servers, state: { members } })).toBe("m1 in-place");
    expect(say({ servers, state: { members }, restart: { strategy: "switchover" } })).toContain(
      `failed: ${wording("no-standby-can-take-over", `m2 ${wording("has-tag-no-failover")}`)}`,
    );
  });

  describe("looks up the price of a switchover", () => {
    const servers = { m2: NEW, m3: NEW };
    const carts = { count: 1, filled: 1, first: ["shop.public.carts"], unreadDatabases: 0 };
    const slots = [{ name: "warehouse", database: "sales", isKept: false, isLost: false, isActive: true }];
    const withSlot = { ...servers, m1: { seen: { more: { logical: { slots, membersWithSlot: [] } } } } };

    test("for itself, and lately", () => {
      expect(say({ servers, view: { priceLooks: [] } })).toBe("restart-pricing");
      expect(say({ servers, view: looked(NO_TABLES, NOW_MS - IMPACT_AGE_MS_MAX) })).toBe("restart-pricing");
      expect(say({ servers, view: looked(NO_TABLES, NOW_MS, "history 1") })).toBe("restart-pricing");
    });

    test.each<[string, Situation]>([
      ["shop.public.carts", { servers, view: looked(carts) }],
      ["warehouse", { servers: withSlot }],
      [wording("empties-unlogged-tables"), { servers, view: looked(null) }],
      [wording("not-searched"), { servers, view: looked({ ...NO_TABLES, unreadDatabases: 1 }) }],
    ])("and stays in place, after it has said why: %s", (word, situation) => {
      const decision = decideCluster(viewOf(situation));
      const isTold = decision.kind === "propose" && decision.change.kind === "progress-operation";
      const message = isTold ? decision.change.message : "";
      expect(message).toContain(word);
      const operations = [{ ...OPERATION, log: [{ atMs: 0, message }] }];
      expect(say({ ...situation, state: { operations } })).toBe("m1 in-place");
    });

    test("and hands over as its price has said, where an old minor version rules a restart in place out", () => {
      const situation = {
        servers: { ...servers, m1: { seen: { more: { mayStartAlone: true } } } },
        view: looked(carts),
      } as const;
      expect(say(situation)).toStartWith("switchover");
      const planned = plannedChangeOf(
        viewOf(situation),
        { change: "restart" },
        { unlogged: carts, users: {} },
      );
      expect(planned.kind).toBe("switchover");
    });

    test("and its price counts on standbys that come back", () => {
      const away = { seen: { postgres: standby({ walReceiver: null }) } };
      const view = viewOf({ servers: { m2: away, m3: away } });
      expect(plannedChangeOf(view, { change: "restart" }, { unlogged: carts, users: {} }).kind).toBe(
        "in-place",
      );
    });

    test("and hands over if the tables are empty, or a person has asked for that", () => {
      expect(say({ servers, view: looked({ ...carts, filled: 0 }) })).toStartWith("switchover");
      const restart = { strategy: "switchover" } as const;
      expect(say({ servers: withSlot, restart, view: looked(carts) })).toStartWith("switchover");
    });
  });

  test("fails if its switchover failed", () => {
    const failed = {
      ...OPERATION,
      id: "op1-switchover-1",
      kind: "switchover",
      status: "failed",
      log: [{ atMs: 0, message: "m2 is away" }],
    } as const;
    expect(say({ servers: { m2: NEW, m3: NEW }, state: { operations: [OPERATION, failed] } })).toStartWith(
      "failed: ",
    );
    expect(say({ servers: { m2: NEW, m3: NEW }, state: { operations: [OPERATION, failed] } })).toEqual(
      recorded("failed-switchover-did-not-succeed"),
    );
  });

  test("runs the hook before-switchover, and fails if the hook refuses", () => {
    const guarded: Server = { seen: { more: { hooks: { guardsSwitchover: true, last: null } } } };
    const servers = { m1: guarded, m2: NEW, m3: NEW };
    expect(say({ servers })).toBe("ask");
    const question = { scheduleId: "op1-switchover-1", primaryId: id("m1"), targetId: id("m2") };
    const answered = (answer: NonNullable<ClusterView["handOver"]>["answer"]) =>
      say({ servers, view: { handOver: { question, answer } } });
    expect(answered(null)).toBe("switchover-asking");
    expect(answered(ok(null))).toBe("switchover m2");
    expect(answered(err("the batch run is not over"))).toStartWith("failed: ");
    expect(answered(err("the batch run is not over"))).toEqual(recorded("failed-hook-before-switchover"));
  });

  test("stops no standby that commits need, unless that is allowed", () => {
    const two = { reign: reign({ cohort: cohort(2, "m2", "m3") }) };
    const spec = clusterState().spec;
    const durability = { mode: "quorum", synchronousStandbys: 2, onQuorumLoss: "block" } as const;
    const state = { ...two, spec: { ...spec, durability } };
    const servers = { m1: { seen: { postgres: primary(2, ["m2", "m3"]) } } };
    expect(say({ state, servers })).toContain(
      `failed: ${wording("commit-needs-standbys-and-without", "2", "m2", "1")}`,
    );
    expect(say({ state, servers, restart: { mayStall: true } })).toBe("m2 standby");
  });

  test("waits while the cluster is unhealthy, and says so once", () => {
    const lagging: Server = { seen: { postgres: standby({ walReceiver: null }) } };
    expect(say({ servers: { m3: lagging } })).toStartWith("waiting: ");
    expect(say({ servers: { m3: lagging } })).toEqual(recorded("waiting-waiting-until-cluster"));
    const operations = [{ ...OPERATION, phase: "waiting" }];
    expect(say({ servers: { m3: lagging }, state: { operations } })).toBe("restart-waiting");
    expect(say({ servers: { m3: { instance: null } }, state: { operations } })).toBe("restart-waiting");
    expect(say({ state: { reign: reign({ pendingCohort: cohort(1, "m2") }) } })).not.toContain("standby");
  });

  test("can be paused and cancelled", () => {
    expect(say({ restart: { isPaused: true } })).toBe("steady");
    expect(say({ restart: { cancelledBy: "bob" } })).toBe(
      `failed: ${wording("decide-restart-cancelled-restart", "bob")}`,
    );
    const back = say({ restart: { isPaused: true, step: step("m2") }, servers: { m2: NEW } });
    expect(back).toBe(`back m2: ${wording("is-back", "m2")}`);
  });

  test("does not wait for a silent member once it is cancelled", () => {
    const restart = { cancelledBy: "bob", step: step("m3") };
    const state = { reign: reign({ cohort: cohort(1, "m2") }) };
    expect(say({ restart })).toBe("restart-under-way");
    expect(say({ restart, state, servers: { m3: { seen: { silentMs: 60_000 } } } })).toBe(
      `failed: ${wording("cancelled-restart-and-does", "bob", "m3")}`,
    );
  });
});

describe("a restart that has waited for a while", () => {
  const waited = (passedMs: number, situation: Situation) => {
    const waitsSeen = new Map([
      ["op1", { stage: "", copiedBytes: null, replayedLsn: null, setbacks: 0, sinceMs: NOW_MS - passedMs }],
    ]);
    const state = { operations: [{ ...OPERATION, phase: "waiting" }], ...situation.state };
    return say({ ...situation, state, view: { waitsSeen } });
  };
  const only = (name: string) => ({
    targets: [{ memberId: id(name), instance: `old-${name}`, restarts: 0 }],
  });
  const cut: Server = { seen: { postgres: standby({ walReceiver: null }) } };
  const mute: Server = { seen: { postgres: { kind: "unresponsive", detail: "" } } };

  test("takes a sick standby first, also while commits wait", () => {
    expect(waited(LASTING_PROBLEM_MS_MIN - 1, { servers: { m3: cut } })).toBe("restart-waiting");
    expect(waited(LASTING_PROBLEM_MS_MIN, { servers: { m3: cut } })).toBe("m3 standby");
    const m1: Server = { seen: { postgres: primary(1, ["m2", "m3"], { standbys: [] }) } };
    expect(waited(LASTING_PROBLEM_MS_MIN, { servers: { m1, m2: cut, m3: cut }, restart: only("m3") })).toBe(
      "m3 standby",
    );
  });

  test("does not take one that commits need, or that a failover may", () => {
    const m1: Server = {
      seen: { postgres: primary(1, ["m2", "m3"], { standbys: primary(1, ["m3"]).standbys }) },
    };
    expect(
      waited(LASTING_PROBLEM_MS_MIN, { servers: { m1, m2: cut, m3: mute }, restart: only("m3") }),
    ).not.toBe("m3 standby");
    expect(waited(LASTING_PROBLEM_MS_MIN, { servers: { m1: mute, m3: cut }, restart: only("m3") })).not.toBe(
      "m3 standby",
    );
  });

  test("takes a paused standby for sick only if it is named alone", () => {
    const m3: Server = { seen: { postgres: standby({ walReceiver: null, isPaused: true }) } };
    expect(waited(LASTING_PROBLEM_MS_MIN, { servers: { m3 } })).toBe("restart-waiting");
    expect(waited(LASTING_PROBLEM_MS_MIN, { servers: { m3 }, restart: only("m3") })).toBe("m3 standby");
  });

  test("takes a sick primary", () => {
    const restart = { ...only("m1"), strategy: "in-place" } as const;
    expect(waited(LASTING_PROBLEM_MS_MIN, { servers: { m1: mute }, restart })).toBe("m1 in-place");
    expect(waited(LASTING_PROBLEM_MS_MIN, { servers: { m1: mute }, restart: only("m1") })).toMatch(
      /^switchover/,
    );
  });

  test("is complete beside another member that is sick", () => {
    expect(waited(0, { servers: { m2: NEW, m3: cut }, restart: only("m2") })).toStartWith("succeeded");
  });

  test("fails at its timeout, with what it waited for", () => {
    const situation = { servers: { m3: cut }, restart: only("m2") };
    expect(waited(59_999, situation)).toBe("restart-waiting");
    expect(waited(60_000, situation)).toStartWith(
      `failed: ${wording("cluster-did-not-become-healthy", "60", `m3 ${wording("decide-restart-does-not-stream")}`)}`,
    );
  });
});

test("nobody is restarted for a value that prepared transactions keep out", () => {
  const kept = { ...limits(100, 100), max_prepared_transactions: { running: 5, wanted: 0, inUse: 1 } };
  const server: Server = { pending: ["max_prepared_transactions"], seen: { more: { limits: kept } } };
  const servers = { m1: server, m2: server, m3: server };
  expect(say({ servers, restart: { isPendingOnly: true } })).toStartWith(
    `failed: ${wording("cannot-be-while", "max_prepared_transactions", "0", wording("transaction-is-prepared"))}`,
  );
});

describe("the restart of one member", () => {
  const during = (
    name: string,
    server: Server,
    view: Partial<ClusterView> = {},
    method?: RestartStep["method"],
  ) => say({ restart: { step: step(name, method) }, servers: { [name]: server }, view });
  const seen = (sinceMs: number, downSinceMs: number | null) => ({
    restartSeen: {
      step: "s",
      sinceMs: NOW_MS - sinceMs,
      downSinceMs: downSinceMs === null ? null : NOW_MS - downSinceMs,
    },
  });

  test("is complete when another instance streams, has caught up, is in the cohort, and has reported its limits", () => {
    expect(during("m2", {})).toBe("restart-under-way");
    expect(during("m2", NEW)).toBe(`back m2: ${wording("is-back", "m2")}`);
    expect(during("m2", { ...NEW, seen: { postgres: standby({ walReceiver: null }) } })).toBe(
      "restart-under-way",
    );
    const unasked = { instance: null, seen: { more: { instance: "new-m2" } } };
    expect(during("m2", unasked)).toBe("restart-under-way");
    expect(
      say({
        restart: { step: step("m2") },
        servers: {
          m1: { seen: { postgres: primary(1, ["m3"]) } },
          m2: { ...NEW, seen: { postgres: standby() } },
        },
        state: { reign: reign({ cohort: cohort(1, "m3") }) },
      }),
    ).toBe("restart-under-way");
  });

  test("fails the operation if the member is not back in time, with its report", () => {
    const down: Server = {
      instance: null,
      seen: { postgres: { kind: "starting", detail: "" }, more: { detail: "start: no" } },
    };
    expect(during("m2", down, seen(59_000, 1))).toBe("restart-under-way");
    const said = during("m2", down, seen(60_000, 1));
    expect(said).toStartWith("failed: ");
    expect(said).toContain("start: no");
    expect(said).toEqual(recorded("not-back-in-time"));
  });

  test("fails at once if PostgreSQL does not start with the configured parameters, even if it runs with others", () => {
    const startProblem = 'PostgreSQL ended before it had looked at its data: group "x" does not exist';
    const restart = { step: step("m2") };
    for (const instance of ["new", null] as const) {
      const m2: Server = { instance, seen: { more: { startProblem } } };
      expect(say({ servers: { m2 }, restart })).toStartWith(
        `failed: ${wording("does-not-start-with-configured", "m2", startProblem)}`,
      );
    }
    const m1: Server = { instance: "new", seen: { more: { startProblem } } };
    const inPlace = { step: step("m1", "in-place") };
    expect(say({ servers: { m1 }, restart: inPlace })).toStartWith(
      `failed: ${wording("does-not-start", "m1")}`,
    );
    const alone: Server = { ...m1, seen: { ...m1.seen, postgres: primary(1, []) } };
    expect(say({ servers: { m1: alone }, restart: inPlace })).not.toStartWith("failed");
    // Of the start before: it is the very server that is to end.
    expect(say({ servers: { m2: { seen: { more: { startProblem } } } }, restart })).toBe("restart-under-way");
  });

  test("in place is waited for while the supervisor works on it, with a limit", () => {
    const work = { kind: "start", phase: "restarting in place", doneBytes: null, totalBytes: null } as const;
    const stopped = {
      kind: "stopped",
      systemIdentifier: "7000000000000000001",
      timeline: 2,
      checkpointLsn: 0,
      isClean: true,
    } as unknown as Seen["postgres"];
    const down = (more: object): Server => ({ instance: null, seen: { postgres: stopped, more } });
    expect(during("m1", down({ work }), seen(1_000, 500), "in-place")).toBe("primary-started-again");
    expect(during("m1", down({ work }), seen(90_000, IN_PLACE_RESTART_MS_MAX), "in-place")).toStartWith(
      `failed: ${wording("does-not-come-back", "m1")}`,
    );
    expect(during("m1", down({ work: null }), seen(1_000, 500), "in-place")).toStartWith(
      `failed: ${wording("does-not-come-back", "m1")}`,
    );
    // Then the ordinary rules decide.
    expect(say({ restart: { step: null, isPaused: true }, servers: { m1: down({}) } })).toBe("fence");
  });

  test("keeps the cohort unchanged while the standbys of a restarted primary reconnect", () => {
    const up: Server = { ...NEW, seen: { postgres: primary(1, ["m2", "m3"], { standbys: [] }) } };
    const degrade = { mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" } as const;
    const state = { spec: { ...clusterState().spec, durability: degrade } };
    const restart = { step: step("m1", "in-place") };
    expect(say({ restart, state, servers: { m1: up }, view: seen(1_000, 500) })).toBe(
      "primary-started-again",
    );
    expect(say({ restart, state, servers: { m1: up }, view: seen(60_000, IN_PLACE_RESTART_MS_MAX) })).toBe(
      "change-cohort",
    );
  });

  test("ends at once if the supervisor refuses it, and the primary continues", () => {
    const refused: Server = {
      seen: { more: { reason: "restarting", detail: "restart-in-place: upgrade it" } },
    };
    expect(during("m1", refused, seen(5_000, null), "in-place")).toStartWith(
      `failed: ${wording("does-not-come-back-members", "m1", "restart-in-place: upgrade it")}`,
    );
  });

  test("ends if the primary changed meanwhile", () => {
    const state = { reign: reign({ epoch: epoch(2) }) };
    const servers = Object.fromEntries(
      NAMES.map((name) => [name, { ...NEW, seen: { promises: { walEpoch: epoch(2) } } }]),
    );
    expect(say({ restart: { step: step("m1", "in-place") }, state, servers })).toContain(
      wording("primary-changed"),
    );
  });
});

test("in no situation is a member stopped while another standby is away, or while the primary does not accept writes", async () => {
  const server = fc.record({
    instance: fc.constantFrom("old", "new", null),
    running: fc.constantFrom(100, 200),
    wanted: fc.constantFrom(100, 200),
    isStreaming: fc.boolean(),
    isHeard: fc.boolean(),
  });
  const strategy = fc.constantFrom("auto", "in-place", "switchover");
  await fc.assert(
    fc.property(
      fc.record({ m1: server, m2: server, m3: server }),
      strategy,
      fc.boolean(),
      (all, how, mayStall) => {
        const streaming = (["m2", "m3"] as const).filter((name) => all[name].isStreaming);
        const servers = Object.fromEntries(
          NAMES.map((name) => {
            const { instance, running, wanted, isStreaming, isHeard } = all[name];
            const postgres =
              name === "m1"
                ? primary(1, ["m2", "m3"], {
                    standbys: primary(1, streaming).standbys,
                  })
                : standby(isStreaming ? {} : { walReceiver: null });
            return [
              name,
              { instance, running, wanted, seen: { postgres, silentMs: isHeard ? 10 : 2_000 } } as Server,
            ];
          }),
        );
        // Whoever leads hears itself: it is none of the three.
        const said = say({ servers, restart: { strategy: how, mayStall }, view: { selfId: id("m9") } });
        const takesOut = /^m\d (standby|in-place)$|^switchover/.test(said);
        const isWhole =
          streaming.length === 2 && NAMES.every((name) => all[name].isHeard && all[name].instance !== null);
        if (takesOut) expect(isWhole).toBe(true);
        // No primary comes up with more than a standby has.
        if (/in-place|switchover/.test(said)) {
          const { wanted } = all.m1;
          const next = said.startsWith("switchover") ? all[said.slice(-2) as "m2"].running : wanted;
          if (said.endsWith("in-place"))
            for (const name of ["m2", "m3"] as const) expect(all[name].running).toBeGreaterThanOrEqual(next);
        }
      },
    ),
    { numRuns: 2_000 },
  );
});
