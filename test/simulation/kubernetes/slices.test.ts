/** Every member that believes that it leads writes one EndpointSlice, through faults of every kind. Some writes arrive seconds late. */
import { expect, test } from "bun:test";
import { memberName } from "../../../src/cluster/state.ts";
import { writability } from "../../../src/decision/cluster-snapshot.ts";
import { decideSlice, type Slice, type SliceView } from "../../../src/decision/kubernetes/decide-slice.ts";
import { Chance } from "../control-plane/chance.ts";
import { type Host, isAlive } from "../control-plane/host.ts";
import { Simulation } from "../control-plane/simulation.ts";
import type { World } from "../control-plane/world.ts";

const STEPS_WITH_FAULTS = 2_500;
const STEPS_MAX = 30_000;
const SEEDS = [1, 2, 3, 4, 5, 6];

/** Null: it does not lead. */
function viewOf(world: World, host: Host): SliceView | null {
  const consensus = host.process?.consensus;
  if (consensus === undefined || !isAlive(host)) return null;
  const { state, raft, appliedIndex } = consensus;
  if (raft.role !== "leader" || !raft.isReady) return null;
  const observations = new Map(
    [...consensus.observations].map(([id, each]) => [
      id,
      { ...each, status: { ...each.status, pod: { ip: id } } },
    ]),
  );
  const snapshot = {
    selfId: host.id,
    selfStatus: null,
    state,
    raft,
    appliedIndex,
    observations,
    nowMs: world.hostMs(host),
    nowWallMs: world.wallMs(host),
  };
  return { ...snapshot, term: raft.term, isWritable: writability(snapshot).isWritable };
}

/** @returns whether the slice has ever gone back. */
function live(seed: number, isConditional: boolean): boolean {
  const simulation = new Simulation(seed, 3, "none", "all");
  const { world } = simulation;
  const chance = new Chance(seed);
  let slice: Slice = { stamp: null, endpoints: [] };
  let writes: { atMs: number; read: Slice; next: Slice }[] = [];
  let hasGoneBack = false;
  const step = (hasFaults: boolean): void => {
    simulation.step(hasFaults);
    for (const view of world.hosts.flatMap((host) => (chance.is(0.2) && viewOf(world, host)) || [])) {
      const decision = decideSlice(view, "primary", slice);
      const delayMs = chance.share() * (hasFaults && chance.is(0.3) ? 8_000 : 20);
      if (decision.reason === "differs")
        writes.push({ atMs: world.nowMs + delayMs, read: slice, next: decision.slice });
    }
    for (const { atMs, read, next } of writes) {
      if (atMs > world.nowMs || (isConditional && read !== slice)) continue;
      hasGoneBack ||= (["epoch", "term"] as const).some(
        (key) => (next.stamp?.[key] ?? 0) < (slice.stamp?.[key] ?? 0),
      );
      slice = next;
    }
    writes = writes.filter(({ atMs }) => atMs > world.nowMs);
  };
  for (let count = 0; count < STEPS_WITH_FAULTS; count += 1) step(true);
  simulation.heal();
  const namesPrimary = ({ latest } = world) =>
    latest.reign !== null &&
    slice.endpoints.map(({ name }) => name).join() === memberName(latest, latest.reign.primaryId);
  for (let count = 0; !(simulation.isWhole() && writes.length === 0 && namesPrimary()); count += 1) {
    if (count === STEPS_MAX)
      throw new Error(`K20: the slice never names the primary: ${JSON.stringify(slice)}`);
    step(false);
  }
  return hasGoneBack;
}

test.each(SEEDS)(
  "K19, K20: the slice never goes back, and names the primary in the end (seed %d)",
  (seed) => {
    expect(live(seed, true)).toBe(false);
  },
);

test("finds the planted bug: a write without the condition", () => {
  expect(SEEDS.some((seed) => live(seed, false))).toBe(true);
});
