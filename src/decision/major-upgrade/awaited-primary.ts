import type { ClusterState, Reign } from "../../cluster/state.ts";

/**
 * The fenced epoch's primary is to go on. After the commit only it has the logical slots. After an undo it has what `pg_upgrade` wrote after the
 * standbys' last record, and would have to be rewound.
 */
export function isAwaitedAfterUpgrade({ upgrade }: Pick<ClusterState, "upgrade">, reign: Reign): boolean {
  if (upgrade == null || reign.fence === null) return false;
  return upgrade.phase === "undoing"
    ? reign.epoch === upgrade.epoch
    : upgrade.phase === "starting" && reign.appointedAt === null;
}
