/** After a loss that only a member's WAL shows, the last copy of a commit survives all further faults until an operator decides (F24). */
import { expect, test } from "bun:test";
import { keptDataOf } from "../../../src/cluster/failover/lost-commits.ts";
import {
  bestStandbyStartsLast,
  loseEndOfPrimary,
  losePartOfPromotion,
  promotionStopsShort,
} from "./hidden-losses.ts";
import { liveAmbush } from "./history.ts";
import { seeds } from "./seeds.ts";
import type { Simulation } from "./simulation.ts";

/** An ambush provokes no loss with some seeds, such as those of asynchronous clusters, so a short run needs several. */
const SEEDS_MIN = 3;
const SEEDS = seeds.slice(0, Math.max(SEEDS_MIN, Math.ceil(seeds.length / 8)));
const STEPS_WITH_FAULTS = 1_500;
const STEPS_TO_HEAL = 60_000;

const keptMembers = ({ world }: Simulation) =>
  world.latest.members.filter((member) => member.data === "ready" && keptDataOf(member) !== null);

const receiverCount = ({ world }: Simulation) =>
  world.hosts.filter(({ postgres }) => postgres.isReceiving).length;

/** An operator discards each kept data directory. @returns whether the cluster became whole. */
function discardUntilWhole(simulation: Simulation): boolean {
  for (let step = 0; step < STEPS_TO_HEAL && !simulation.isWhole(); step += 1) {
    simulation.step(false);
    for (const { id: memberId } of step % 1_000 === 999 ? keptMembers(simulation) : [])
      simulation.agree({
        kind: "reinitialize-member",
        memberId,
        operationId: simulation.world.newOperationId(),
      });
  }
  return simulation.isWhole();
}

test.each([
  ["a promotion that stopped short", promotionStopsShort],
  ["a young snapshot of the primary", bestStandbyStartsLast],
])("after %s, one member is kept, the others rejoin, and the history admits the loss", (_, ambush) => {
  const losses = SEEDS.map((seed) => liveAmbush(seed, "none", "all", ambush)).filter(
    ({ world }) => world.hiddenLossEpoch !== null,
  );
  expect(losses.length).toBeGreaterThan(0);
  for (const simulation of losses) {
    for (let step = 0; step < STEPS_TO_HEAL && receiverCount(simulation) === 0; step += 1)
      simulation.step(false);
    const { latest } = simulation.world;
    expect(keptMembers(simulation)).toHaveLength(1);
    expect(receiverCount(simulation)).toBe(1);
    expect(latest.failovers?.filter(({ loss }) => loss !== null)).toHaveLength(1);
    expect(discardUntilWhole(simulation)).toBe(true);
  }
});

test.each([
  ["a promotion that stopped short", losePartOfPromotion],
  ["a young snapshot of the primary", loseEndOfPrimary],
])("random faults right after %s destroy no last copy", (_, ambush) => {
  for (const seed of SEEDS) {
    const simulation = liveAmbush(seed, "none", "all", ambush);
    for (let step = 0; step < STEPS_WITH_FAULTS; step += 1) simulation.step(true);
    simulation.heal();
    expect(discardUntilWhole(simulation), `seed ${seed}\n${simulation.describe()}`).toBe(true);
  }
});
