import { describe, expect, test } from "bun:test";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { type MaintenanceSpec, openWindowStart } from "../../../../src/cluster/members/window.ts";
import type { MemberStatus, SharedLimitValues } from "../../../../src/cluster/observation.ts";
import { STANDBY_LIMITS } from "../../../../src/cluster/parameters/parameter-rules.ts";
import type { ClusterState, Operation } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import {
  OBSTACLE_RECORD_INTERVAL_MS,
  PENDING_REPORT_WAIT_MS,
} from "../../../../src/decision/members/decide-window.ts";
import {
  clusterState,
  clusterView,
  cohort,
  id,
  member,
  primary,
  reign,
  standby,
} from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const START = Date.parse("2027-01-31T03:00:00Z");
const END = START + 2 * HOUR;
const NIGHTLY: MaintenanceSpec = { schedule: "0 3 * * *", durationMs: 2 * HOUR, restartPending: true };
const LIMITS = Object.fromEntries(
  STANDBY_LIMITS.map((name) => [name, { running: 9, wanted: 9 }]),
) as SharedLimitValues;

/** A healthy cluster in which a restart has been pending since an hour before the window. */
class Night {
  state: ClusterState;
  readonly restarted = new Set<string>();
  more: Record<string, Partial<MemberStatus>> = {};

  constructor(over: Partial<ClusterState> = {}, maintenance = NIGHTLY) {
    this.state = clusterState(over);
    this.set(maintenance, START - 2 * HOUR);
    this.iterate(START - HOUR);
  }

  set(maintenance: MaintenanceSpec | null, atMs: number): void {
    const { maintenance: _, ...others } = this.state.spec;
    const spec = maintenance === null ? others : { ...others, maintenance };
    this.commit({ kind: "change-spec", generation: this.state.generation, spec }, atMs);
  }

  commit(change: Change, atMs: number): string {
    const { state, outcome } = apply(this.state, { id: "c", atMs, by: "ann", change });
    this.state = state ?? this.state;
    return outcome.ok ? change.kind : outcome.code;
  }

  decide(nowWallMs: number) {
    const names = this.state.members.map(({ name }) => name);
    const streams = names.slice(1);
    const seen = names.map((name) => {
      const isNew = this.restarted.has(name);
      const pendingRestart = isNew ? [] : ["shared_buffers"];
      const more = { instance: `${name}-${isNew}`, limits: LIMITS, pendingRestart, ...this.more[name] };
      return [name, { postgres: name === "m1" ? primary(1, streams) : standby(), more }];
    });
    return decideCluster(clusterView(this.state, Object.fromEntries(seen), { nowWallMs }));
  }

  /** Commits what the leader decides. @returns its reason. */
  iterate(nowWallMs: number): string {
    const decision = this.decide(nowWallMs);
    if (decision.kind === "propose")
      expect(this.commit(decision.change, nowWallMs)).toBe(decision.change.kind);
    return decision.reason;
  }

  /** The next standby is restarted, and comes back. */
  restart(name: string, nowWallMs: number): void {
    expect(this.iterate(nowWallMs)).toBe("restart-member");
    this.restarted.add(name);
    expect(this.iterate(nowWallMs)).toBe("restart-member-back");
  }

  get pending() {
    return this.state.windows?.pending;
  }

  get lastLine() {
    return this.state.operations.at(-1)?.log.at(-1)?.message;
  }
}

function running(kind: Operation["kind"]): Partial<ClusterState> {
  const times = { startedAtMs: 0, finishedAtMs: null };
  return {
    operations: [
      { id: "op", kind, memberId: id("m3"), by: "ann", ...times, status: "running", phase: "", log: [] },
    ],
  };
}

describe("a maintenance window", () => {
  test("begins a pending restart from its start up to its end, as its author", () => {
    expect([START - 1, START, END - 1].map((nowMs) => new Night().iterate(nowMs))).toEqual([
      "steady",
      "window-open",
      "window-open",
    ]);
    const night = new Night();
    night.iterate(START);
    expect(night.state.restart).toMatchObject({ isPendingOnly: true, mayStall: false, strategy: "auto" });
    expect(night.state.operations).toMatchObject([{ kind: "restart", by: "maintenance window" }]);
  });

  test("lowers no limit that one member's file has raised, but one that all want lower", () => {
    const nightWith = (wantedOfM2: number) => {
      const night = new Night();
      for (const [name, wanted] of Object.entries({ m1: 100, m2: wantedOfM2, m3: 100 }))
        night.more[name] = { limits: { ...LIMITS, max_connections: { running: 300, wanted } } };
      return night;
    };
    const night = nightWith(300);
    expect(night.iterate(START)).toBe("window-waiting");
    expect(night.pending?.waited?.why).toContain("m1 would lower max_connections from 300 to 100");
    expect(nightWith(100).iterate(START)).toBe("window-open");
  });

  test("does nothing without its switch, or without a pending restart", () => {
    expect(new Night({}, { ...NIGHTLY, restartPending: false }).iterate(START)).toBe("steady");
    const night = new Night();
    for (const name of ["m1", "m2", "m3"]) night.restarted.add(name);
    expect([START, START, END].map((nowMs) => night.iterate(nowMs))).toEqual([
      "window-needless",
      "steady",
      "steady",
    ]);
  });

  test("waits for a risk of the primary or of its successor, before the restart and during it", () => {
    const lacking = (...hosts: string[]) => ({
      obstacles: { names: hosts.map((host) => ({ host, why: "no" })) },
    });
    for (const more of [{ m2: lacking("m1") }, { m1: lacking("m2", "m3") }]) {
      const night = new Night();
      night.more = more;
      expect(night.iterate(START)).toBe("window-waiting");
      const why = night.pending?.waited?.why ?? "a reason";
      night.more = {};
      expect(night.iterate(START + 1)).toBe("window-open");
      night.restart("m2", START + 2);
      night.restart("m3", START + 3);
      night.more = more;
      night.iterate(START + 4);
      expect([night.state.switchover, night.lastLine]).toEqual([null, expect.stringContaining(why)]);
    }
  });

  test("does not wait for the risk of a successor while only standbys restart", () => {
    const night = new Night();
    night.restarted.add("m1");
    night.more = { m1: { obstacles: { names: ["m2", "m3"].map((host) => ({ host, why: "no" })) } } };
    expect(night.iterate(START)).toBe("window-open");
  });

  test("gives the other members time to report theirs", () => {
    const night = new Night();
    night.commit({ kind: "note-window", generation: night.state.generation, pending: null }, START);
    const turns = [0, PENDING_REPORT_WAIT_MS - 1, PENDING_REPORT_WAIT_MS].map((laterMs) =>
      night.iterate(START + laterMs),
    );
    expect(turns).toEqual(["window-awaited", "steady", "window-open"]);
  });

  test("begins one restart at most: not for a second leader, not after a cancel, not when the clock goes back", () => {
    const night = new Night();
    const decision = night.decide(START);
    if (decision.kind !== "propose") throw new Error(decision.reason);
    night.iterate(START);
    const operationId = night.state.restart?.operationId ?? "";
    night.commit({ kind: "steer-restart", operationId, wish: "cancel" }, START + 1);
    expect(night.commit(decision.change, START + 2)).toBe("time-passed");
    expect([START + HOUR, START - DAY, END].map((nowMs) => night.iterate(nowMs))).toEqual([
      "steady",
      "steady",
      "window-missed",
    ]);
    expect(night.pending?.missed?.why).toEndWith(
      wording("its-restart-operation-did", `: ${wording("operator-cancelled-it")}`),
    );
    expect([START + HOUR, START + DAY].map((nowMs) => night.iterate(nowMs))).toEqual([
      "steady",
      "window-open",
    ]);
  });

  test("that was missed is noted once, and not made up", () => {
    const night = new Night();
    expect([END, END + 1].map((nowMs) => night.iterate(nowMs + 3 * DAY))).toEqual([
      "window-missed",
      "steady",
    ]);
    expect(night.pending?.missed).toEqual({
      startMs: START + 3 * DAY,
      why: expect.stringContaining(wording("no-raft-leader")),
    });
  });

  test("that is open when it is set is neither used nor missed", () => {
    const night = new Night();
    night.set({ ...NIGHTLY, timeZone: "Europe/London" }, START + 1);
    const turns = [START + 2, START + HOUR, END, START + DAY].map((nowMs) => night.iterate(nowMs));
    expect(turns).toEqual(["window-awaited", "steady", "steady", "window-open"]);
  });

  test("stays usable when another section changes", () => {
    const night = new Night();
    night.set({ ...NIGHTLY }, START + 1);
    expect(night.iterate(START + 2)).toBe("window-open");
  });

  const stopped = member("m3", { stopped: { by: "ann", atMs: 0 } });
  const alone = reign({ cohort: cohort(1, "m2") });
  test.each<[string, Partial<ClusterState>, Partial<MemberStatus>?]>([
    [
      wording("unattended-automatic-failover-is-paused"),
      { pauses: [{ reason: "work", by: "ann", atMs: 0 }] },
    ],
    [wording("operation-is-running", "backup"), running("backup")],
    [wording("operation-is-running", "restore"), running("restore")],
    [wording("operator-has-stopped", "m3"), { members: [member("m1"), member("m2"), stopped], reign: alone }],
    [wording("commit-needs-and-without-left"), { members: [member("m1"), member("m2")], reign: alone }],
    [
      wording("is-being-cloned", "m3"),
      {},
      { work: { kind: "clone", phase: "", doneBytes: 0, totalBytes: 1 } },
    ],
    [wording("unattended-does-not-start-with-configured", "m3"), {}, { startProblem: "no memory" }],
  ])("waits, and has the reason afterwards: %s", (why, state, m3 = {}) => {
    const night = new Night(state);
    night.more = { m3 };
    const turns = [START, START + OBSTACLE_RECORD_INTERVAL_MS, END].map((nowMs) => night.iterate(nowMs));
    expect(turns).toEqual(["window-waiting", "steady", "window-missed"]);
    expect(night.pending?.missed?.why).toContain(why);
    expect(night.state.restart ?? null).toBeNull();
  });

  test("begins when the obstacle is gone, and holds the next member while there is another", () => {
    const night = new Night();
    night.commit({ kind: "pause", reason: "work" }, START);
    night.iterate(START);
    night.commit({ kind: "resume", reason: null }, START);
    expect(night.iterate(START + 1)).toBe("window-open");
    night.restart("m2", START + 2);
    night.commit({ kind: "pause", reason: "work" }, START + 3);
    expect([4, 5].map((laterMs) => night.iterate(START + laterMs))).toEqual([
      "operation-progress",
      "restart-waiting",
    ]);
    expect(night.iterate(END)).toBe("restart-ended");
    expect(night.lastLine).toEqual(recorded("maintenance-window-ended-before-turn"));
  });

  test("lets the member in progress come back after its end, and leaves the switchover to the next", () => {
    const night = new Night();
    night.iterate(START);
    night.restart("m2", START);
    expect(night.iterate(END - 1)).toBe("restart-member");
    expect(night.iterate(END)).toBe("restart-under-way");
    night.restarted.add("m3");
    const turns = [1, 2, 3, 4].map((laterMs) => night.iterate(END + laterMs));
    expect(turns).toEqual(["restart-member-back", "restart-ended", "window-missed", "steady"]);
    expect(night.pending?.missed?.why).toEndWith(wording("maintenance-window-ended-before-turn", "m1"));
    expect([0, 1].map((laterMs) => night.iterate(START + DAY + laterMs))).toEqual([
      "window-open",
      "restart-pricing",
    ]);
  });

  test.each([null, { ...NIGHTLY, restartPending: false }])(
    "ends its restart when it becomes %j",
    (changed) => {
      const night = new Night();
      night.iterate(START);
      night.set(changed, START + 1);
      expect(night.iterate(START + 2)).toBe("restart-ended");
    },
  );

  test.each(["2027-03-28", "2027-10-31"])("opens once, for its duration, when clocks change on %s", (day) => {
    const spec = { ...NIGHTLY, schedule: "30 2 * * *", durationMs: HOUR / 3, timeZone: "Europe/Berlin" };
    const fromMs = Date.parse(`${day}T00:00:00Z`) - 2 * HOUR;
    const minutes = Array.from({ length: 8 * 60 }, (_, minute) =>
      openWindowStart(spec, fromMs + minute * 60_000),
    );
    const open = minutes.filter((startMs) => startMs !== null);
    expect([open.length, new Set(open).size]).toEqual([20, 1]);
  });
});
