/**
 * Poolers on every host, with clients. The simulation holds each step to F1 to F10, and `model-pooler.ts` to two more promises: without
 * faults no client gets an error, and no pause outlasts its bound.
 */
import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { memberName } from "../../../src/cluster/state.ts";
import type { Host } from "./host.ts";
import type { PoolerSabotage } from "./sabotage.ts";
import { Simulation } from "./simulation.ts";

const STEPS_MAX = 30_000;
const STEPS_WITH_FAULTS = 1_800;
const seeds = (count: number) => Array.from({ length: count }, (_, index) => index + 1);
const poolerOf = ({ pooler }: Host) => defined(pooler, "each host has a pooler");

class History {
  readonly simulation: Simulation;
  readonly world: Simulation["world"];

  /** It is whole, and its poolers serve. */
  constructor(seed: number, sabotage: PoolerSabotage | "none" = "none") {
    this.simulation = new Simulation(seed, seed % 4 === 0 ? 5 : 3, sabotage, "poolers");
    this.world = this.simulation.world;
    this.untilPooled();
  }

  get primary(): Host {
    const { hosts, latest } = this.world;
    return defined(
      hosts.find(({ id }) => id === latest.reign?.primaryId),
      "there is a primary",
    );
  }

  get standby(): Host {
    return this.world.chance.pick(this.world.hosts.filter((host) => host !== this.primary));
  }

  total(of: (pooler: ReturnType<typeof poolerOf>) => number): number {
    return this.world.hosts.reduce((sum, host) => sum + of(poolerOf(host)), 0);
  }

  until(what: string, isSo: () => boolean): void {
    for (let step = 0; !isSo(); step += 1) {
      if (step === STEPS_MAX) this.world.broken("F8", `it never comes that ${what}`);
      this.simulation.step(false);
    }
  }

  pass(durationMs: number): void {
    const untilMs = this.world.nowMs + durationMs;
    this.until("time passes", () => this.world.nowMs >= untilMs);
  }

  untilPooled(): void {
    const { world } = this;
    const leadsRight = (host: Host): boolean => {
      const { isPaused, isClosed, leads } = poolerOf(host);
      const primary = memberName(world.latest, this.primary.id);
      return (
        !isPaused &&
        !isClosed &&
        leads?.primary.member === primary &&
        leads.primary.host === this.primary.address
      );
    };
    this.until("the cluster is whole, and every pooler serves and leads to the primary", () => {
      return (
        this.simulation.isWhole() && world.hosts.every((host) => !world.isMember(host) || leadsRight(host))
      );
    });
  }

  /** From now on a client's error breaks a promise. */
  calm(): this {
    this.simulation.heal();
    this.pass(3_000);
    for (const host of this.world.hosts) poolerOf(host).isCalm = true;
    return this;
  }

  /** @returns the operation's id. */
  begin(change: (operationId: string) => Change): string {
    const operationId = this.world.newOperationId();
    this.simulation.agree(change(operationId));
    return operationId;
  }

  /** @returns the operation, once it has ended. */
  carryOut(change: (operationId: string) => Change) {
    const id = this.begin(change);
    const find = () =>
      defined(
        this.world.latest.operations.find((each) => each.id === id),
        "the operation was begun",
      );
    this.until(`${id} ends`, () => find().status !== "running");
    return find();
  }

  switchover(interrupts = false) {
    const { epoch } = defined(this.world.latest.reign, "there is a reign");
    const plan = { targetId: this.standby.id, epoch, ...(interrupts && { interrupts }) };
    return (operationId: string): Change => ({ kind: "begin-switchover", operationId, ...plan });
  }

  restart(hosts: readonly Host[], strategy: "in-place" | "switchover" = "in-place") {
    const targets = hosts.map(({ id, postgres }) => ({ memberId: id, instance: `${postgres.server}-0` }));
    const plan = { targets, strategy, isPendingOnly: false, mayStall: false, timeoutMs: 60_000 };
    return (operationId: string): Change => ({ kind: "plan-restart", operationId, ...plan });
  }
}

function makePlannedChanges(seed: number, sabotage?: PoolerSabotage): void {
  const history = new History(seed, sabotage).calm();
  const succeed = (change: (operationId: string) => Change): void => {
    expect([seed, history.carryOut(change)]).toMatchObject([seed, { status: "succeeded" }]);
    history.pass(1_500);
  };
  succeed(history.switchover());
  history.untilPooled();
  for (const strategy of ["in-place", "switchover"] as const) {
    succeed(history.restart(history.world.hosts, strategy));
    history.untilPooled();
  }
  const memberId = history.standby.id;
  history.world.startsStoppedMembers = false;
  succeed((operationId) => ({ kind: "stop-member", memberId, operationId }));
  succeed((operationId) => ({ kind: "start-member", memberId, operationId }));
  history.untilPooled();
  expect(history.total(({ counts }) => counts.pauses)).toBeGreaterThanOrEqual(3 * history.world.hosts.length);
  expect(history.total(({ counts }) => counts.expiredPauses)).toBe(0);
  expect(history.total(({ committed }) => committed)).toBeGreaterThan(100);
}

function holdUp(seed: number, sabotage?: PoolerSabotage): void {
  const history = new History(seed, sabotage).calm();
  const { primary } = history;
  const { server } = primary.postgres;
  const through = history.world.chance.pick(history.world.hosts);
  const pid = poolerOf(through).begin("primary", Number.POSITIVE_INFINITY);
  for (const change of [history.switchover(), history.restart([primary])]) {
    const operation = history.carryOut(change);
    expect([seed, operation.status]).toEqual([seed, "failed"]);
    expect(JSON.stringify(operation)).toContain(`pid ${pid} (app on shop, through ${through.name})`);
    history.untilPooled();
    expect([history.primary.name, primary.postgres.server]).toEqual([primary.name, server]);
  }
  poolerOf(through).isCalm = false;
  // The target's pledge may be so late that another standby is promoted, so the operation's status is not judged.
  expect(JSON.stringify(history.carryOut(history.switchover(true)))).toContain(`interrupts pid ${pid} `);
  history.untilPooled();
  expect(history.primary.name).not.toBe(primary.name);
  expect(history.total(({ counts }) => counts.expiredPauses)).toBe(0);
}

/** The poolers pause for a failover that cannot end: no PostgreSQL answers, and then no host reaches another. */
function strand(seed: number, sabotage?: PoolerSabotage): void {
  const history = new History(seed, sabotage);
  const { hosts, latest, network } = history.world;
  const { epoch } = defined(latest.reign, "there is a reign");
  for (const { postgres } of hosts) postgres.isFrozen = true;
  history.simulation.agree({ kind: "fence", epoch, reason: "operator", preferredId: null });
  history.until("all poolers pause", () => hosts.every((host) => poolerOf(host).isPaused));
  for (const one of hosts) for (const other of hosts) if (one !== other) network.cut(one.name, other.name);
  history.until("they go on", () => hosts.every((host) => !poolerOf(host).isPaused));
  expect(history.total(({ counts }) => counts.expiredPauses)).toBe(hosts.length);
  history.simulation.heal();
  history.untilPooled();
}

test("no client notices a switchover, a rolling restart, a restart in place or a stop", () => {
  for (const seed of seeds(4)) makePlannedChanges(seed);
});

test("a long transaction fails a planned change, which names it and leaves the primary; one that interrupts goes on", () => {
  for (const seed of seeds(3)) holdUp(seed);
});

test("a pause ends though the failover does not", () => strand(3));

test("a host that is cut off closes its port, and of hosts that are all cut off the last stays open", () => {
  const history = new History(1);
  const { hosts, latest, network } = history.world;
  const ordered = latest.members.flatMap(({ id }) => hosts.filter((host) => host.id === id));
  const closed = () => ordered.map((host) => poolerOf(host).isClosed);
  const cutOff = (one: Host) => {
    for (const { name } of hosts.filter((other) => other !== one)) {
      network.cut(one.name, name);
      network.cut(name, one.name);
    }
  };
  history.simulation.heal();
  for (const { id: memberId } of hosts)
    history.simulation.agree({ kind: "note-pooler", memberId, hasPooler: true });
  history.pass(1_000);
  cutOff(defined(ordered[0], "there are hosts"));
  history.pass(25_000);
  expect(closed()).toEqual([true, false, false]);
  hosts.forEach(cutOff);
  history.pass(25_000);
  expect(closed()).toEqual([true, true, false]);
  history.simulation.heal();
  history.untilPooled();
});

test("among all faults no pause outlasts its bound, and afterwards every pooler leads to the primary", () => {
  let pauses = 0;
  for (const seed of seeds(6)) {
    const history = new History(seed);
    // Planned changes begin only in a healthy cluster, so the faults come in bursts, each in the middle of one.
    for (let step = 0; step < STEPS_WITH_FAULTS; step += 1) {
      if (step % 600 === 0 && history.simulation.isWhole()) history.begin(history.switchover());
      history.simulation.step(step % 600 < 250);
    }
    history.simulation.heal();
    history.untilPooled();
    pauses += history.total(({ counts }) => counts.pauses);
  }
  expect(pauses).toBeGreaterThan(6 * 3);
});

test.each([
  ["at rest", () => null],
  ["in a switchover", (history: History) => history.switchover()],
  ["in a standby's restart", (history: History) => history.restart([history.standby])],
])("poolers that hang do not delay a failover %s", (_, changeOf) => {
  const failoverMs = (seed: number): number => {
    const history = new History(seed);
    const { world, primary } = history;
    history.simulation.heal();
    for (const host of world.hosts) poolerOf(host).isHanging = true;
    const change = changeOf(history);
    if (change !== null) history.begin(change);
    history.pass(1_000);
    expect(primary.postgres.kind).toBe("primary");
    const fromMs = world.nowMs;
    primary.postgres.crash();
    history.until("there is a primary", () => history.primary.postgres.kind === "primary");
    return world.nowMs - fromMs;
  };
  // In simulated time, where failovers take from 0.2 to 10 s by chance. A wait for a pooler would add a second to each of them.
  const seeds = Array.from({ length: 40 }, (_, index) => index + 1);
  expect(seeds.some((seed) => failoverMs(seed) < 1_000)).toBe(true);
});

test.each<[PoolerSabotage, typeof holdUp, string]>([
  ["stop-before-the-poolers-have-paused", makePlannedChanges, "no client notices"],
  ["stop-a-standby-under-its-readers", makePlannedChanges, "no client notices"],
  ["take-a-timeout-for-a-drain", holdUp, "no client notices"],
  ["count-a-pause-from-its-last-request", strand, "a pause ends"],
])("finds the sabotage '%s'", (sabotage, live, promise) => {
  expect(() => {
    for (const seed of seeds(4)) live(seed, sabotage);
  }).toThrow(new RegExp(`^${promise}: `));
});
