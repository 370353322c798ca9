/** The leader's removals, with the real log and hosts in memory. */

import { expect, test } from "bun:test";
import { RetentionLoop } from "../../../src/agent/backup/retention-loop.ts";
import { LoopDriver } from "../../../src/agent/side-loops.ts";
import { requireGranted } from "../../../src/api/http/problem.ts";
import { err, ok } from "../../../src/base/result.ts";
import { apply } from "../../../src/cluster/apply.ts";
import { isBackupOfCluster } from "../../../src/cluster/backup/backup.ts";
import type { Retention } from "../../../src/cluster/backup/backups-spec.ts";
import type { HostStorage, RemovalStep } from "../../../src/cluster/backup/expiry.ts";
import type { Change, ClusterEvent, Command } from "../../../src/cluster/command.ts";
import type { Consensus } from "../../../src/cluster/consensus.ts";
import type { CallHost } from "../../../src/cluster/host-calls.ts";
import { refuseIfBackupIsBeingRemoved } from "../../../src/decision/backup/choose-copy.ts";
import {
  backupAt,
  checkedOf,
  DAY,
  HOUR,
  MINUTE,
  stateWith,
  storageOf,
  walAt,
} from "../../support/backup/kept-backups.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { id, status } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";

const QUIET = { error: () => {}, warn: () => {}, info: () => {}, debug: () => {} };
const RESTORE: Change = {
  kind: "begin-host-operation",
  operationId: "op",
  operationKind: "restore",
  memberId: id("m2"),
  detail: "",
  attempt: "1",
};

class World implements AsyncDisposable {
  readonly clock = new CountingClock(3 * DAY + HOUR);
  state = stateWith({ windowMs: DAY });
  backups = [1, 2, 3].map((day) => backupAt(day * DAY));
  walFrom = walAt(0);
  removesWal = true;
  work: HostStorage["work"] = null;
  /** Stands in for a step. Undefined: it is taken. */
  instead: (step: RemovalStep) => unknown = () => undefined;
  before: (change: Change) => void = () => {};
  surveys = 0;
  walFilesSeen = 0;
  readonly events: ClusterEvent[] = [];
  readonly raft = { role: "leader", isReady: true };
  readonly observations = new Map();
  readonly #listeners = new Set<() => void>();
  readonly loop = new RetentionLoop({
    selfId: id("m1"),
    consensus: this as unknown as Consensus,
    ask: (async (member: string, { method }: { method: string }, request: { step: RemovalStep }) =>
      method === "storage"
        ? this.#describe(member)
        : (this.instead(request.step) ?? this.#take(request.step))) as unknown as CallHost,
    status: () => {
      const check = { checked: checkedOf(this.state, this.clock.wallMs()) };
      return { ...status("m1", { postgres: { kind: "absent" } }), archive: { check } } as never;
    },
    newId: () => crypto.randomUUID(),
    clock: this.clock,
    log: QUIET,
  });
  readonly #driver = new LoopDriver(this.loop, { clock: this.clock, log: QUIET });

  onChange(listener: () => void) {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async propose({ change }: Command) {
    this.before(change);
    return { kind: "applied", outcome: this.commit(change) };
  }

  commit(change: Change) {
    const { state, events, outcome } = apply(this.state, {
      id: "",
      atMs: this.clock.wallMs(),
      by: "leader",
      change,
    });
    this.state = state ?? this.state;
    this.events.push(...events);
    for (const listener of this.#listeners) listener();
    return outcome;
  }

  retain(retention: Retention): void {
    const { spec, generation } = this.state;
    expect(
      this.commit({ kind: "change-spec", spec: { ...spec, backups: { retention } }, generation }).ok,
    ).toBe(true);
  }

  get names(): string {
    return this.backups.map(({ name }) => name).join();
  }

  get recorded() {
    return this.events
      .filter(({ name }) => name === "backup.expired")
      .map(({ fields }) => [fields["backups"], fields["walBefore"]]);
  }

  get codes() {
    return this.loop.status?.map(({ code }) => code) ?? [];
  }

  async run(durationMs = MINUTE): Promise<void> {
    if (this.#listeners.size === 0) this.#driver.start(this);
    await this.clock.pass(durationMs);
  }

  #describe(member: string) {
    this.surveys += Number(member === id("m1"));
    const storage = storageOf(this.backups, this.clock.wallMs());
    const { work, walFilesSeen, removesWal } = this;
    return ok({ ...storage, work, walFilesSeen, store: { ...storage.store, removesWal } });
  }

  #take(step: RemovalStep) {
    if (step.kind === "remove-backups") {
      this.backups = this.backups.filter(({ name }) => !step.names.includes(name));
      return ok({});
    }
    if (step.kind === "remove-wal") this.walFrom = step.cut.before;
    return ok({ hasOldWal: this.walFrom < step.cut.before });
  }

  async [Symbol.asyncDispose]() {
    await this.#driver.stop();
    this.clock[Symbol.dispose]();
  }
}

test("backups and WAL go as the window moves, and little is done in between", async () => {
  await using world = new World();
  await world.run();
  expect(world.recorded).toEqual([["day-1", walAt(2 * DAY - MINUTE)]]);
  world.surveys = 0;
  await world.run(22 * HOUR);
  expect([world.names, world.surveys]).toEqual(["day-2,day-3", 88]);
  await world.run(HOUR);
  expect([world.names, world.walFrom, world.codes]).toEqual(["day-3", walAt(3 * DAY - MINUTE), []]);
});

test("a restore that is committed just before the removal keeps it from beginning, until it has ended", async () => {
  await using world = new World();
  world.before = () => {
    world.before = () => {};
    world.commit(RESTORE);
  };
  await world.run(5 * HOUR);
  expect([world.names, world.state.expiry, world.codes]).toEqual(["day-1,day-2,day-3", undefined, []]);
  await world.run(2 * HOUR);
  expect(world.loop.status).toMatchObject([
    { code: "expiry-held", why: wording("decide-retention-runs-on", "restore", "m2") },
  ]);
  world.commit({ kind: "finish-operation", operationId: "op", status: "succeeded", message: "" });
  await world.run(2_000);
  expect([world.names, world.codes]).toEqual(["day-2,day-3", []]);
});

test("a clone that begins as the removal does is seen before any file goes", async () => {
  await using world = new World();
  world.before = () => {
    world.work = "clone";
  };
  await world.run();
  expect([world.names, world.walFrom, world.recorded, world.state.expiry?.backups]).toEqual([
    "day-1,day-2,day-3",
    walAt(0),
    [],
    null,
  ]);
});

test("during a removal nobody chooses its backups, and a restore that has chosen one is refused", async () => {
  await using world = new World();
  world.state = { ...world.state, expiry: { id: "e", backups: ["day-1"] } };
  expect(world.backups.map((each) => isBackupOfCluster(world.state, each))).toEqual([false, true, true]);
  const from = (value: string) => () =>
    requireGranted(refuseIfBackupIsBeingRemoved(world.state, { kind: "directory", value }));
  expect(from("/backup/day-1/")).toThrow(wording("is-being-removed", "day-1"));
  expect(from("pgbackrest --set=day-1 restore")).toThrow(wording("is-being-removed", "day-1"));
  expect(from("/backup/day-10")).not.toThrow();
});

test("the next leader records what an interrupted removal has taken, and does the rest", async () => {
  await using world = new World();
  world.state = {
    ...world.state,
    expiry: { id: "e", backups: ["day-0", "day-1"], walBefore: walAt(2 * DAY - MINUTE) },
  };
  await world.run();
  expect(world.recorded).toEqual([
    ["day-0", null],
    ["day-1", walAt(2 * DAY - MINUTE)],
  ]);
});

test.each([
  ["says that it has failed", err("Read-only file system"), "Read-only file system"],
  ["says nothing, and removes nothing", ok({}), wording("still-listed")],
])("a step that %s is a warning, keeps the WAL, and is not recorded as a removal", async (_, answer, why) => {
  await using world = new World();
  world.instead = ({ kind }) => (kind === "remove-backups" ? answer : undefined);
  await world.run();
  expect([world.recorded, world.walFrom]).toEqual([[], walAt(0)]);
  expect(world.loop.status).toMatchObject([{ code: "expiry-failed", why: expect.stringContaining(why) }]);
  world.instead = () => undefined;
  await world.run();
  expect([world.names, world.codes]).toEqual(["day-2,day-3", []]);
});

test.each([
  ["is awaited while it makes progress", 1, 19 + 3, 0],
  ["is given up when it stands still", 0, 2 * 3, 1],
])("the search for old WAL on three hosts %s", async (_, filesPerCall, expectedCalls, failureCount) => {
  await using world = new World();
  world.retain({ fullBackups: 3 });
  world.walFrom = walAt(DAY);
  world.walFilesSeen = 1;
  let calls = 0;
  world.instead = () => {
    calls += 1;
    world.walFilesSeen += filesPerCall;
    return calls < 20 ? err("no answer") : undefined;
  };
  await world.loop.iterate();
  expect([calls, world.codes.length]).toEqual([expectedCalls, failureCount]);
});

test("without wal-dir backups go, and the WAL that stays is a warning", async () => {
  await using world = new World();
  world.removesWal = false;
  await world.run();
  expect([world.recorded, world.codes]).toEqual([[["day-1", null]], ["wal-dir-unset"]]);
});

function shortened(): World {
  const world = new World();
  world.state = stateWith({ fullBackups: 3 });
  world.retain({ fullBackups: 1 });
  return world;
}

test("a shorter retention is a warning first, and removes after a day", async () => {
  await using world = shortened();
  await world.run(23 * HOUR);
  expect([world.names, world.codes]).toEqual(["day-1,day-2,day-3", ["expiry-held"]]);
  await world.run(2 * HOUR);
  expect([world.names, world.codes]).toEqual(["day-3", []]);
});

test("a request ends that day also if its removal has to wait, and a dry run does not", async () => {
  await using world = shortened();
  const staying = async (tried?: Retention) =>
    (await world.loop.report(true, tried)).backups.filter(({ stays }) => stays !== null).length;
  expect([await staying({ fullBackups: 1 }), await staying()]).toEqual([1, 3]);
  world.work = "clone";
  await world.loop.report(false);
  world.work = null;
  await world.run();
  expect(world.names).toBe("day-3");
});

test("a longer retention begins no such day", async () => {
  await using world = new World();
  world.state = stateWith({ fullBackups: 1 });
  world.retain({ fullBackups: 2, windowMs: DAY });
  expect(world.state.retentionShortenedAtMs).toBeUndefined();
  world.retain({ fullBackups: 9 });
  expect(world.state.retentionShortenedAtMs).toBe(world.clock.wallMs());
});
