/** Member and leader agree: work goes on while it advances, and is given up when it stands still. */
import { expect, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { Simulation } from "../control-plane/simulation.ts";

const STEPS_MAX = 400_000;
/** Longer than the limits of a checkpoint, of a promotion, and of this restart. */
const WORK_MS = 36_000;

function cluster(seed: number) {
  const simulation = new Simulation(seed, 3, "none", "poolers");
  const { world } = simulation;
  const until = (isSo: () => boolean): void => {
    for (let step = 0; !isSo(); step += 1) {
      if (step === STEPS_MAX) throw new Error("it never comes");
      simulation.step(false);
    }
  };
  simulation.heal();
  // A standby that has only just begun to stream is refused as a switchover's target.
  const isSettled = () =>
    world.latest.members.every(({ data }) => data === "ready") && world.latest.reign?.pendingCohort === null;
  until(() => simulation.isWhole() && isSettled() && world.nowMs > 5_000);
  const { primaryId, epoch } = defined(world.latest.reign, "there is a reign");
  const hostOf = (isPrimary: boolean) =>
    defined(
      world.hosts.find(({ id }) => (id === primaryId) === isPrimary),
      "there is such a host",
    );
  const [primary, standby, untilMs] = [hostOf(true), hostOf(false), world.nowMs + WORK_MS];
  const carryOut = (change: (operationId: string) => Change) => {
    const id = world.newOperationId();
    simulation.agree(change(id));
    const status = () => world.latest.operations.find((each) => each.id === id)?.status ?? "running";
    until(() => status() !== "running");
    return { status: status(), hasWaited: world.nowMs >= untilMs };
  };
  const switchOver = () =>
    carryOut((operationId) => ({ kind: "begin-switchover", operationId, targetId: standby.id, epoch }));
  return { simulation, until, primary, standby, untilMs, carryOut, switchOver };
}

test.each([true, false])("a switchover waits for a checkpoint only if that advances: %p", (advances) => {
  const { primary, untilMs, switchOver } = cluster(1);
  primary.supervisor.slowWork = { work: "checkpoint", untilMs, advances };
  expect(switchOver()).toEqual({ status: "succeeded", hasWaited: advances });
});

test.each([true, false])("a promotion is given up only if it stands still; it advances: %p", (advances) => {
  const { standby, untilMs, switchOver } = cluster(2);
  standby.supervisor.slowWork = { work: "recovery", untilMs, advances };
  expect(switchOver()).toEqual({ status: advances ? "succeeded" : "failed", hasWaited: advances });
});

/** Each step checks the promises. Seeds 1, 4, 7 and 10 have `async` durability. */
test.each([1, 2, 3, 4, 5, 7, 8, 10])(
  "a word that all is sent loses nothing if it comes too early: seed %d",
  (seed) => {
    const { simulation, until, primary, standby } = cluster(seed);
    const { world } = simulation;
    const { epoch } = defined(world.latest.reign, "there is a reign");
    primary.supervisor.sentAllEarlyMs = 700;
    const operationId = world.newOperationId();
    simulation.agree({ kind: "begin-switchover", operationId, targetId: standby.id, epoch });
    until(() => world.latest.reign?.fence != null);
    expect(primary.postgres.kind).toBe("primary");
    until(() => world.latest.reign?.epoch !== epoch && simulation.isWhole());
    expect(world.latest.failovers?.at(-1)?.loss ?? null).toBeNull();
  },
);

test("a restart's timeout counts from the last advance", () => {
  const { standby, untilMs, carryOut } = cluster(3);
  standby.supervisor.slowWork = { work: "checkpoint", untilMs, advances: true };
  const targets = [{ memberId: standby.id, instance: `${standby.postgres.server}-0` }];
  const plan = {
    targets,
    strategy: "auto",
    isPendingOnly: false,
    mayStall: false,
    timeoutMs: 10_000,
  } as const;
  const ended = carryOut((operationId) => ({ kind: "plan-restart", operationId, ...plan }));
  expect(ended).toEqual({ status: "succeeded", hasWaited: true });
});
