/** The words for the module that holds cancel requests, which the command line and the console share. */

export const CANCEL_HOLD_NAME = "guacamole's module that holds cancel requests";

export const CANCEL_RISK =
  "A query timeout can then make a commit report success before a standby has it, and a failover can lose that commit.";

/** What a prediction says in place of "no acknowledged commit is lost" while the primary lacks the module. */
export const CANCELLED_LOSS_CLAUSE = "commits whose wait for a standby was cancelled may be lost";

/** What a restart would do with the module. */
export type PendingCancelHold = "load" | "remove";

/** Explains `shared_preload_libraries` among pending parameters, because the operator may never have set it. */
export function explainPendingNames(
  names: readonly string[],
  hold: PendingCancelHold | undefined,
): readonly string[] {
  return names.map((name) =>
    hold !== undefined && name === "shared_preload_libraries"
      ? `${name} (to ${hold} ${CANCEL_HOLD_NAME})`
      : name,
  );
}
