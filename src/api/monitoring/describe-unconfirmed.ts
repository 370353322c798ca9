/** Describes the warnings that remain until somebody runs `guacamole confirm`. */
import type { UnconfirmedWarning } from "../../cluster/monitoring/unconfirmed.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { describeDisabledProtection } from "../backup/describe-protections.ts";
import { describePausedRetention, describeRecoveredTokens } from "../backup/describe-recovered.ts";
import { toInstant } from "../http/instant.ts";
import { describeReturnedAccess } from "../roles/describe-returned-access.ts";
import type { Warning } from "../status/warning.ts";

export function describeUnconfirmed(state: ClusterState): Warning[] {
  return (state.unconfirmed ?? []).flatMap((each) => {
    const { subject } = each;
    const warning = warningOf(state, each);
    if (warning === null) return [];
    const hint = `${warning.hint} If this is intended: 'guacamole confirm ${subject}'.`;
    return { about: subject, ...warning, reporters: [], hint };
  });
}

/** Returns null if the warning's cause is gone, or if another file describes the warning. */
function warningOf(state: ClusterState, entry: UnconfirmedWarning): Warning | null {
  const { subject, atMs, by } = entry;
  // These warnings also need the members' statuses, so `describe-deallocate.ts`, `describe-leftover-slots.ts` and
  // `describe-site.ts` describe them.
  if (subject === "lost-commits" || subject === "left-slots" || subject === "unlinked-site") return null;
  if (subject === "returned-access") return describeReturnedAccess(state, entry);
  if (subject === "recovered-tokens") return describeRecoveredTokens(state, atMs);
  if (subject === "recovered-retention") return describePausedRetention(state);
  const callerName = state.tokens.find(({ id }) => id === by)?.name ?? by;
  return describeDisabledProtection(state, subject, `by ${callerName} at ${toInstant(atMs)}`);
}
