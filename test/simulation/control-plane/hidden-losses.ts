/** Ambushes in which a failover cannot help losing acknowledged commits, and only another member's WAL shows that afterwards (F24). */
import { commitRulesOf } from "../../../src/cluster/safety/epoch-state.ts";
import type { Scene } from "./ambushes.ts";
import { losePower } from "./host.ts";

const SETTLE_MS = 8_000;

/** Whether every commit waits for a standby. */
function isGuaranteed(scene: Scene): boolean {
  const { world } = scene.simulation;
  if (world.latest.spec.durability.mode === "async") return false;
  const isSettled = () => {
    const { reign } = world.latest;
    const rules = reign === null ? [] : commitRulesOf(reign);
    return rules.length === 1 && rules[0]?.standbyIds.length === 2 && rules[0].k === 1;
  };
  scene.runUntil(isSettled);
  return isSettled();
}

/** The successor's WAL is damaged after the promote signal. The other standby has some of the lost commits, and the old primary has all. */
export function losePartOfPromotion(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  if (!isGuaranteed(scene)) return;
  scene.run(500);
  const at = other.postgres.flushed;
  scene.run(500);
  const { walEpoch } = primary.supervisor.promises;
  scene.leaveBehind(other);
  losePower(primary);
  simulation.world.network.mendAll();
  scene.runUntil(() => one.postgres.promotion !== "none");
  if (one.postgres.promotion !== "told" || other.postgres.flushed <= at) return;
  one.postgres.damage = { of: one.postgres.wal, at };
  one.postgres.replay.retreat(at);
  simulation.world.hiddenLossEpoch = walEpoch;
  simulation.world.shortEpoch = one.supervisor.promises.walEpoch;
  scene.runUntil(() => one.postgres.kind === "primary");
}

export function promotionStopsShort(scene: Scene): void {
  losePartOfPromotion(scene);
  scene.run(SETTLE_MS / 2);
  if (!scene.primary.isUp) scene.simulation.faults.boot(scene.primary);
  scene.run(SETTLE_MS);
}

/** All hosts lose power. The primary returns from a snapshot that nothing exposes, and the standby with the last commits stays off. */
export function loseEndOfPrimary(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  if (!isGuaranteed(scene)) return;
  const { world } = simulation;
  losePower(other);
  scene.runUntil(() => world.latest.reign?.cohort.standbyIds.length === 1);
  scene.run(3_000);
  const [snapshot, { members, reign }] = [primary.supervisor.volume(), world.latest];
  const hasLaterCommits = () => primary.postgres.acknowledgedUpTo() > snapshot.data.wal.length + 5;
  scene.runUntil(hasLaterCommits);
  if (world.latest.members !== members || !hasLaterCommits()) return;
  for (const host of [primary, one]) losePower(host);
  const ownVolume = primary.supervisor.volume();
  primary.supervisor.mount(snapshot);
  primary.supervisor.otherVolume = "unnoticed";
  world.hiddenLossEpoch = primary.supervisor.promises.walEpoch;
  for (const host of [primary, other]) simulation.faults.boot(host);
  // The primary's recovery may be slow. A standby that started before its end would expose the snapshot.
  const hasFailedOver = () =>
    world.latest.reign?.epoch !== reign?.epoch && world.latest.reign?.lineage != null;
  scene.runUntil(hasFailedOver, 120_000);
  primary.supervisor.otherVolume = null;
  if (hasFailedOver()) return;
  // The standby's last status may arrive late, and expose the snapshot. The failover then waits for the right volume.
  losePower(primary);
  primary.supervisor.mount(ownVolume);
  world.hiddenLossEpoch = null;
  simulation.faults.boot(primary);
}

export function bestStandbyStartsLast(scene: Scene): void {
  loseEndOfPrimary(scene);
  for (const host of [scene.one, scene.other]) if (!host.isUp) scene.simulation.faults.boot(host);
  // Only the standby's replay shows its lost WAL.
  scene.runUntil(() => !scene.one.postgres.replay.isReplayingOwnWal && scene.one.postgres.isRunning, 60_000);
  scene.run(SETTLE_MS);
}
