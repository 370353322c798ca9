/** F22: what becomes of a primary that has ended cleanly. Each history has faults and orderly stops first, and is whole again then. */
import { expect, spyOn, test } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { EPOCH_ZERO } from "../../../src/base/ids.ts";
import { messageOf } from "../../../src/base/message-of.ts";
import { isEpochSettled } from "../../../src/decision/members/decide-stopped-member.ts";
import { liveWhole } from "../control-plane/history.ts";
import { losePower } from "../control-plane/host.ts";
import { LeaderSabotage } from "../control-plane/leader-sabotage.ts";
import { Simulation } from "../control-plane/simulation.ts";

const COUNT = Math.ceil(Number(process.env["CLUSTER_SEEDS"] ?? process.env["SEEDS"] ?? 100) / 8);
const ONE_SEED = process.env["SEED"];
const seeds = ONE_SEED === undefined ? Array.from({ length: COUNT }, (_, at) => at + 1) : [Number(ONE_SEED)];
const STEPS_MAX = 60_000;
/** Longer than all hosts take to boot. */
const QUIET_MS = 4_000;
/** No message of the model takes longer. */
const DELIVERY_MS_MAX = 800;

function until(life: Simulation, what: string, isSo: () => boolean): void {
  for (let step = 0; step < STEPS_MAX && !isSo(); step += 1) life.step(false);
  if (!isSo()) throw new Error(`never ${what}\n${life.describe()}\n${life.trace.slice(-40).join("\n")}`);
}

function settle(life: Simulation): void {
  const { world } = life;
  const quietAtMs = world.nowMs + QUIET_MS;
  const isCalm = () => isEpochSettled(world.latest.reign) && world.latest.switchover === null;
  until(life, "whole", () => world.nowMs > quietAtMs && life.isWhole() && isCalm());
}

function partsOf({ world }: Simulation) {
  const { epoch, primaryId } = defined(world.latest.reign, "the cluster is whole");
  const primary = defined(
    world.hosts.find(({ id }) => id === primaryId),
    "it is a host",
  );
  const all = world.hosts.filter(({ isUp }) => isUp).toSorted(() => world.chance.share() - 0.5);
  return { epoch, primary, all, others: all.filter((host) => host !== primary) };
}

const endings = {
  /** No start as a standby, which would empty unlogged tables. */
  "starts again with its rows when all hosts come back": (life: Simulation) => {
    const { epoch, primary, all } = partsOf(life);
    const { server } = primary.postgres;
    life.cleanStops.shutDown(all);
    life.cleanStops.boot(all);
    settle(life);
    expect([life.world.latest.reign?.epoch, primary.postgres.server]).toEqual([epoch, server + 1]);
  },
  "is not followed into a snapshot of that end": (life: Simulation) => {
    const { epoch, primary, all } = partsOf(life);
    life.cleanStops.shutDown(all);
    const snapshot = primary.supervisor.volume();
    life.cleanStops.boot(all);
    settle(life);
    // Until then it resumes once more if no standby has got anything.
    until(life, "recorded", () => life.world.latest.reign?.resume?.isUsed !== false);
    // Without synchronous standbys, perhaps only the right volume can go on. Nothing tells it from the snapshot until it has a record more.
    if (life.world.latest.reign?.cohort.k === 0)
      until(life, "written on", () => primary.postgres.wal.length > snapshot.data.wal.length);
    for (const host of all) losePower(host);
    const right = primary.supervisor.volume();
    primary.supervisor.mount(snapshot);
    primary.supervisor.otherVolume = "unnoticed";
    life.cleanStops.boot(all);
    until(life, "fenced", () => life.world.latest.reign?.fence !== null);
    expect([life.world.latest.reign?.epoch, primary.postgres.kind]).not.toEqual([epoch, "primary"]);
    losePower(primary);
    primary.supervisor.mount(right);
    life.cleanStops.boot([primary]);
    settle(life);
    primary.supervisor.otherVolume = null;
  },
  "is replaced if it does not come back": (life: Simulation) => {
    const { epoch, all, others } = partsOf(life);
    const { k, isLeased } = defined(life.world.latest.reign, "the cluster is whole").cohort;
    // With `degrade` it may have commits that nobody else has.
    if (k === 0 && isLeased !== true) return;
    life.cleanStops.shutDown(all);
    // The model would deliver the primary's last status to a host that has booted since, which no real connection does.
    const arrivedAtMs = life.world.nowMs + DELIVERY_MS_MAX;
    until(life, "arrived", () => life.world.nowMs > arrivedAtMs);
    life.cleanStops.boot(others);
    until(life, "replaced", () => life.world.latest.reign?.epoch !== epoch);
  },
};

test(`F22: in ${seeds.length} histories a primary that has ended cleanly ${Object.keys(endings).join("; ")}`, () => {
  let resumed = 0;
  for (const seed of seeds) {
    const life = liveWhole(seed, "clean-stops");
    resumed += life.trace.filter((line) => line.includes("agreed record-resumed")).length;
    settle(life);
    for (const [name, ending] of Object.entries(endings)) {
      try {
        ending(life);
      } catch (cause) {
        throw new Error(`seed ${seed}, ${name}: ${messageOf(cause)}`, { cause });
      }
    }
  }
  if (ONE_SEED === undefined) expect(resumed).toBeGreaterThan(0);
});

/** The history must give a standby more WAL than the snapshot has. */
test("F22 notices a leader that lets a snapshot write on", () => {
  const life = new Simulation(3, 3, "resume-from-any-end", "clean-stops");
  settle(life);
  expect(() => endings["is not followed into a snapshot of that end"](life)).toThrow(/F22.*has more WAL/);
});

/** The primary resumes and commits with one standby. It then returns from a snapshot of its clean end, with the other standby. */
function setBackBesideLaggingStandby(isResumeRecorded: boolean) {
  // Servers commit before their resume is recorded. The power cut always comes first if the log refuses that record.
  using _log = spyOn(LeaderSabotage.prototype, "insteadOf").mockImplementation((change) =>
    change.kind === "record-resumed" && !isResumeRecorded ? { ...change, epoch: EPOCH_ZERO } : change,
  );
  const life = new Simulation(3, 3, "none", "clean-stops");
  // Only a synchronous standby can have acknowledged commits that the other one lacks.
  until(life, "synchronous", () => life.world.latest.reign?.cohort.standbyIds.length === 2);
  settle(life);
  const { epoch, primary, all, others } = partsOf(life);
  const [ahead, behind] = [defined(others[0], "it has two"), defined(others[1], "it has two")];
  expect(life.world.latest.reign?.cohort.k).toBe(1);
  life.cleanStops.shutDown(all);
  const snapshot = primary.supervisor.volume();
  const { length } = primary.postgres.wal;
  life.cleanStops.boot([primary, ahead]);
  if (isResumeRecorded) until(life, "recorded", () => life.world.latest.reign?.resume?.isUsed === true);
  until(life, "written on", () => primary.postgres.acknowledgedUpTo() > length + 5);
  for (const host of [primary, ahead]) losePower(host);
  expect(life.world.latest.reign?.resume?.isUsed).toBe(isResumeRecorded);
  primary.supervisor.mount(snapshot);
  primary.supervisor.otherVolume = "unnoticed";
  life.cleanStops.boot([primary, behind]);
  const untilMs = life.world.nowMs + 20_000;
  until(life, "waited", () => life.world.nowMs > untilMs);
  return { life, epoch, ahead };
}

test.each([
  ["recorded", { reason: "primary-set-back" }],
  ["not recorded", null],
])(
  "F1: a snapshot of a clean end and a standby that lags do not go on without the standby that has the commits (the resume is %s)",
  (resume, fence) => {
    const { life, epoch, ahead } = setBackBesideLaggingStandby(resume === "recorded");
    expect(life.world.latest.reign).toMatchObject({ epoch, fence });
    life.cleanStops.boot([ahead]);
    until(
      life,
      "replaced",
      () => life.world.latest.reign?.epoch !== epoch && ahead.postgres.kind === "primary",
    );
  },
);
