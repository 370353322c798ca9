import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../cluster/state.ts";

/**
 * Checks whether the primary of the fenced epoch should become primary again, in preference to any standby.
 * After the commit point, only that primary has the logical slots. After an undo, it has the WAL that
 * `pg_upgrade` wrote after the standbys' last record, so it would have to be rewound if a standby were
 * promoted.
 */
export function shouldKeepPrimaryAfterUpgrade(
  { upgrade }: Pick<ClusterState, "upgrade">,
  reign: EpochState,
): boolean {
  if (upgrade == null || reign.fence === null) return false;
  return upgrade.phase === "undoing"
    ? reign.epoch === upgrade.epoch
    : upgrade.phase === "starting" && reign.appointedAt === null;
}
