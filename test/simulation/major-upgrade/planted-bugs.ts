/** Rules of the upgrade that are left out on purpose, each with a case that shows it, and the invariant that it breaks. */
import type { Case } from "./cases.ts";
import type { UpgradedCluster } from "./upgraded-cluster.ts";

export const PLANTED_BUGS = {
  "commit-before-the-standbys": [
    "Z3",
    { shape: "absent", moment: "relinking", fault: "supervisor-killed standby" },
  ],
  "switch-before-the-commit": ["Z2", { shape: "quorum", moment: "relinking", fault: "cancel" }],
  "forget-the-step-at-a-crash": ["Z2", { shape: "quorum", moment: "relinking", fault: "power-cut primary" }],
  "roll-back-beside-the-primary": ["F6", { shape: "async", moment: "ending", fault: "cut-off primary" }],
  "keep-the-way-back-for-its-time": [
    "Z4",
    { shape: "quorum", moment: "way-back", fault: "power-cut standby" },
  ],
} as const satisfies Record<string, readonly [string, Case]>;

export type PlantedBug = keyof typeof PLANTED_BUGS;

/** What a cluster with the bug does now. */
export function misbehave(bug: PlantedBug, cluster: UpgradedCluster): void {
  const { world } = cluster;
  const { upgrade, wayBack } = world.latest;
  const commitIn = (phase: string) => {
    if (upgrade?.phase !== phase) return;
    const { operationId } = upgrade;
    cluster.agree({ kind: "advance-upgrade", operationId, advance: { to: "commit" }, notes: [] });
  };
  switch (bug) {
    case "commit-before-the-standbys":
      commitIn("relinking");
      return;
    case "roll-back-beside-the-primary":
      commitIn("ending");
      return;
    case "switch-before-the-commit":
      for (const { upgrading } of world.hosts) {
        if (upgrading?.report?.step === "upgrade" && upgrade?.phase === "relinking")
          upgrading.switch(upgrading.report);
      }
      return;
    case "forget-the-step-at-a-crash":
      for (const { isUp, upgrading } of world.hosts)
        if (!isUp && upgrading !== undefined) upgrading.report = null;
      return;
    case "keep-the-way-back-for-its-time": {
      const before = world.states.at(-2);
      if (wayBack == null && before?.wayBack != null && cluster.isHarmed) world.states[world.end] = before;
    }
  }
}
