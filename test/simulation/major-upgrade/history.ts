import { majorOf, NEW_MAJOR, OLD_MAJOR } from "../control-plane/model-upgrading.ts";
import { type Case, nameOf, shapeOf } from "./cases.ts";
import type { PlantedBug } from "./planted-bugs.ts";
import { UpgradedCluster } from "./upgraded-cluster.ts";

/** Longer than any limit of the product, and shorter than the way back is open. */
const PATIENCE_MS = 150_000;
const ATTEMPTS_MAX = 3;
const TRACE_TOLD = Number(process.env["TRACE_LINES"] ?? 80);

/** One history: an upgrade with its fault, and another without one where the first has not lasted. @returns the major after the first. */
export function live(seed: number, which: Case, bug: PlantedBug | null = null): number {
  const cluster = new UpgradedCluster(seed, which, bug);
  try {
    const major = upgradeWithFault(cluster, which);
    if (major === OLD_MAJOR && which.fault !== "storm" && upgradeUntil(cluster, () => false) !== NEW_MAJOR)
      cluster.world.broken("Z1", "later upgrades fail without a fault");
    return major;
  } catch (error) {
    if (error instanceof Error) {
      const [what] = error.message.split("\n");
      const trace = cluster.world.trace.slice(-TRACE_TOLD).join("\n");
      error.message = `${what}\nCASE='${nameOf(which)}' SEED=${seed}\n${cluster.describe()}\n${trace}`;
    }
    throw error;
  }
}

function upgradeWithFault(cluster: UpgradedCluster, which: Case): number {
  const { world } = cluster;
  const { moment } = which;
  const { size, last } = shapeOf(which);
  settle(cluster);
  if (last === "absent") for (const host of world.hosts.slice(-1)) cluster.takeAway(host);
  if (moment === "undoing") {
    const step = size === 1 ? "upgrade" : world.chance.pick(["upgrade", "relink"] as const);
    const { upgrading } = world.hosts[step === "upgrade" ? 0 : 1] ?? {};
    if (upgrading !== undefined) upgrading.failing = step;
  }
  upgradeUntil(cluster, () => cluster.wasHarmed);
  if (moment === "ending" || moment === "rolled-back") {
    until(cluster, "the rollback begins", () => cluster.rollBack());
    settle(cluster);
  }
  const finish = { kind: "end-way-back", why: "somebody has ended it" } as const;
  until(cluster, "the way back ends", () => world.latest.wayBack == null || cluster.agree(finish));
  cluster.bringBack();
  const major = settle(cluster);
  if (!cluster.wasHarmed) throw new Error(`the moment '${moment}' has not come`);
  return major;
}

/** The model's usual delays alone may end a lease, and with it an upgrade. @returns the major after the last attempt. */
function upgradeUntil(cluster: UpgradedCluster, isEnough: () => boolean): number {
  for (let attempt = 1; ; attempt += 1) {
    until(cluster, "the upgrade begins", () => cluster.upgrade());
    const major = settle(cluster);
    if (major === NEW_MAJOR || isEnough() || attempt === ATTEMPTS_MAX) return major;
  }
}

/** Z1: the operation ends, and the cluster becomes whole. @returns its major. */
function settle(cluster: UpgradedCluster): number {
  until(cluster, "the cluster is whole", () => !cluster.isHarmed && cluster.isWhole());
  const { writer, ledger, world } = cluster;
  if (writer !== null) ledger.checkCommits(writer);
  return majorOf(world.latest.systemIdentifier);
}

function until(cluster: UpgradedCluster, what: string, isSo: () => boolean): void {
  const { world } = cluster;
  const untilMs = world.nowMs + PATIENCE_MS;
  while (!isSo()) {
    if (world.nowMs > untilMs) world.broken("Z1", `it never comes true that ${what}`);
    cluster.step();
  }
}
