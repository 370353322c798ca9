/**
 * Detects that members lack the cluster's data, and words the remedies. A volume that is not mounted looks
 * just like lost data, so each remedy begins with that, and none deletes anything.
 */

import type { MemberId } from "../../base/ids.ts";
import { currentStatusOf, type ObservationView } from "../monitoring/current-status.ts";

export const START_AGAIN_RECIPE = '"Start again without data" in docs/reference/lost-cluster.md';

export const NO_DATA_REMEDY = `If the volumes are not mounted, mount them: the cluster then continues by itself. If the data is lost, restore a backup (docs/guide/disaster-recovery.md), or follow ${START_AGAIN_RECIPE}.`;

/** Returns the remedy for a data directory with contents that its member cannot use. */
export function foreignDataRemedyOf(name: string): string {
  return `If the volume of ${name} is not mounted, or that is its own data, keep the directory and fix the cause. Otherwise stop any server that runs on it, and move the directory away (mv). If no clone starts then, run 'guacamole member reinit ${name}'.`;
}

/** Checks whether the member reports an empty data directory now, and is not about to fill it. */
export function isSeenEmpty(cluster: ObservationView, id: MemberId): boolean {
  const status = currentStatusOf(cluster, id);
  return status?.postgres.kind === "absent" && status.work === null && status.reason !== "restored";
}

/** Checks whether the cluster has had data, every server is seen without it, and no restore brings it back. */
export function isAllDataMissing(cluster: ObservationView): boolean {
  const { reign, members, operations } = cluster.state;
  if (reign === null || operations.some(({ kind, status }) => kind === "restore" && status === "running"))
    return false;
  return members.every(({ id, kind }) => kind !== "data" || isSeenEmpty(cluster, id));
}
