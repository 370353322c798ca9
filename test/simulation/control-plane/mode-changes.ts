/** Ambushes in which the primary fails while a change from `async` to `quorum` is under way, or just after it. */
import { DEFAULT_QUORUM, type Durability } from "../../../src/cluster/spec/spec.ts";
import type { Scene } from "./ambushes.ts";
import { losePower } from "./host.ts";

const SETTLE_MS = 8_000;
const LAG_MAX = 5;

function askFor({ simulation }: Scene, durability: Durability): void {
  const { spec, generation } = simulation.world.latest;
  simulation.agree({ kind: "change-spec", generation, spec: { ...spec, durability } });
  simulation.step(false);
}

const isAsync = ({ simulation }: Scene): boolean => simulation.world.latest.spec.durability.mode === "async";

/** The standbys are far behind when `quorum` is asked for, and the primary's host dies before they have caught up. */
export function quorumWhileStandbysLag(scene: Scene): void {
  const { primary, one, other } = scene;
  if (!isAsync(scene)) return;
  askFor(scene, { mode: "async", maxLagBytes: LAG_MAX });
  scene.run(1_000);
  for (const { postgres } of [one, other]) postgres.stuckServer = postgres.server;
  const { name, postgres } = primary;
  for (let count = 0; count < 20 * LAG_MAX; count += 1)
    postgres.write({ id: -1, by: name, server: postgres.server });
  askFor(scene, DEFAULT_QUORUM);
  scene.run(1_000);
  losePower(primary);
  scene.run(2 * SETTLE_MS);
}

/** The standbys' checkpointers are busy throughout the change. Then the primary fails, and its successor is cut off from the other standby. */
export function quorumDuringStandbyCheckpoints(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  if (!isAsync(scene)) return;
  for (const { postgres } of [one, other]) postgres.isCheckpointerBusy = true;
  askFor(scene, DEFAULT_QUORUM);
  scene.runUntil(() => simulation.world.latest.reign?.cohort.k === 1, SETTLE_MS);
  losePower(primary);
  scene.runUntil(() => [one, other].some(({ postgres }) => postgres.kind === "primary"), 2 * SETTLE_MS);
  const [successor, standby] = one.postgres.kind === "primary" ? [one, other] : [other, one];
  scene.run(2_000);
  scene.isolate(successor);
  standby.postgres.isCheckpointerBusy = false;
  simulation.faults.boot(primary);
  scene.run(3 * SETTLE_MS);
}
