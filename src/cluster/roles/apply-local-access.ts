/**
 * Records a use of `guacamole break-glass local` in the cluster state, once the host's member runs again and
 * reports it.
 */
import { type ApplyResult, accept, type ChangeOf, event, refuse } from "../applied.ts";
import type { Command } from "../command.ts";
import { type ClusterState, memberName } from "../state.ts";
import { LOCAL_ACCESS_RECORDS_MAX } from "./local-access.ts";

/**
 * Adds a record of local access to the history. It grants nothing, and a record that was already added is
 * refused.
 */
export function recordLocalAccess(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"note-local-access">,
): ApplyResult {
  const recorded = state.localAccess ?? [];
  const { access } = change;
  if (recorded.some(({ id }) => id === access.id)) return refuse(state, "noted-already");
  const member = memberName(state, access.memberId);
  return accept(
    { ...state, localAccess: [...recorded, access].slice(-LOCAL_ACCESS_RECORDS_MAX) },
    event(command, `break-glass.local-${access.what}`, {
      member,
      who: access.who,
      systemUser: access.systemUser,
      reason: access.reason,
      session: access.session,
      happenedAtMs: access.atMs,
      exitCode: access.exitCode,
    }),
  );
}
