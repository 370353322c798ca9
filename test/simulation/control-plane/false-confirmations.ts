/**
 * Ambushes in which a commit could be acknowledged although no standby has it. A standby with WAL beyond the fork would confirm it with its
 * old position (F28), or the checkpointer has not told the sessions yet that they must wait (F29). Each ends with the primary's failure.
 */
import { commitRulesOf } from "../../../src/cluster/safety/epoch-state.ts";
import { DEFAULT_QUORUM } from "../../../src/cluster/spec/spec.ts";
import type { Scene } from "./ambushes.ts";
import { endMember, type Host, losePower } from "./host.ts";

const SETTLE_MS = 8_000;
/** So many records are on their way when a primary fails. They outnumber what its successor writes in the next seconds. */
const TAIL_RECORDS = 60;

/** Waits until exactly these standbys are synchronous, under a settled rule. @returns whether they are. */
function awaitRule(scene: Scene, ...standbys: readonly Host[]): boolean {
  const isSettled = () => {
    const { reign } = scene.simulation.world.latest;
    const [rule, ...otherRules] = reign === null ? [] : commitRulesOf(reign);
    const isSame = rule?.standbyIds.length === standbys.length && rule.k === 1;
    return isSame && otherRules.length === 0 && standbys.every(({ id }) => rule.standbyIds.includes(id));
  };
  scene.runUntil(isSettled, 2 * SETTLE_MS);
  return isSettled();
}

function writeTail({ name, postgres }: Host): void {
  for (let count = 0; count < TAIL_RECORDS; count += 1)
    postgres.write({ id: -1, by: `${name}'s tail`, server: postgres.server });
}

/** PostgreSQL crashes and stays down, while its member still votes. */
function crashForGood({ postgres }: Host): void {
  postgres.crash();
  postgres.isDiskStuck = true;
}

/** The successor acknowledges what it can before its first checkpoint, and then fails too. */
function failBeforeFirstCheckpoint(scene: Scene, successor: Host): void {
  const { simulation } = scene;
  const count = simulation.acknowledgedCount;
  scene.runUntil(() => simulation.acknowledgedCount > count, 2 * SETTLE_MS);
  crashForGood(successor);
  scene.run(2 * SETTLE_MS);
}

/** The successor crashes before its first checkpoint, with WAL that no standby has, and starts again beside the third primary. */
export function crashLoop(scene: Scene): void {
  const { primary, one, other } = scene;
  if (!awaitRule(scene, one, other)) return;
  for (const { postgres } of [one, other]) postgres.isCheckpointerBusy = true;
  losePower(primary);
  scene.runUntil(() => [one, other].some(({ postgres }) => postgres.kind === "primary"));
  const [second, third] = one.postgres.kind === "primary" ? [one, other] : [other, one];
  if (!awaitRule(scene, third)) return;
  writeTail(second);
  crashForGood(second);
  scene.runUntil(() => third.postgres.kind === "primary");
  second.postgres.isDiskStuck = false;
  failBeforeFirstCheckpoint(scene, third);
}

/** A standby outside the rule has received more than the successor, and a pause holds up its replay until it is needed. */
export function standbyAheadOfSuccessor(scene: Scene): void {
  const { primary, one, other } = scene;
  if (!awaitRule(scene, one, other)) return;
  other.process?.freeze();
  if (!awaitRule(scene, one)) return;
  other.postgres.pausedServer = other.postgres.server;
  one.postgres.isCheckpointerBusy = true;
  writeTail(primary);
  other.postgres.receiveAll();
  crashForGood(primary);
  scene.runUntil(() => one.postgres.kind === "primary");
  other.process?.thaw();
  failBeforeFirstCheckpoint(scene, one);
}

/** Replication becomes synchronous while the primary's checkpointer is busy, and its member restarts meanwhile. */
export function firstRuleDuringCheckpoint(scene: Scene): void {
  const { simulation, primary, one, other } = scene;
  const { spec, generation } = simulation.world.latest;
  if (spec.durability.mode !== "async") return;
  primary.postgres.isCheckpointerBusy = true;
  simulation.agree({ kind: "change-spec", generation, spec: { ...spec, durability: DEFAULT_QUORUM } });
  scene.runUntil(() => primary.postgres.effective?.synchronousStandbyNames != null);
  scene.run(200);
  endMember(primary);
  simulation.startMember(primary);
  if (!awaitRule(scene, one, other)) primary.postgres.isCheckpointerBusy = false;
  if (!awaitRule(scene, one, other)) return;
  scene.isolate(primary);
  scene.run(2 * SETTLE_MS);
}
