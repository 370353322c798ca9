/**
 * The conditions for an unattended restart in the maintenance window, in addition to the health that every
 * restart requires.
 */
import { openWindowStart } from "../../cluster/members/window.ts";
import { type ClusterView, hasRecentContact } from "../cluster-view.ts";

/**
 * Checks whether a maintenance window with automatic restarts is open. The current spec decides, so removing
 * the window or turning off its restarts closes it at once.
 */
export function isWindowOpen({ state, nowWallMs }: ClusterView): boolean {
  const { maintenance } = state.spec;
  return maintenance?.restartPending === true && openWindowStart(maintenance, nowWallMs) !== null;
}

/**
 * Returns a clause that says why no member may be restarted unattended now, or null if there is no obstacle.
 * @param restartId the id of the restart's own operation, which is no obstacle.
 */
export function whyNotRestartUnattended(view: ClusterView, restartId: string | null): string | null {
  const { pauses = [], operations, scheduledSwitchover, members } = view.state;
  if (pauses.length > 0) return "automatic failover is paused";
  const other = operations.find(({ id, status }) => status === "running" && id !== restartId);
  if (other !== undefined) return `the operation ${other.id} (${other.kind}) is running`;
  if (scheduledSwitchover != null) return "a switchover is scheduled, and a new primary would cancel it";
  for (const { id, name, stopped } of members) {
    const status = view.observations.get(id)?.status;
    if (stopped !== undefined) return `an operator has stopped ${name}`;
    if (!hasRecentContact(view, id)) return `${name} does not answer`;
    if (status?.work?.kind === "clone") return `${name} is being cloned`;
    if (status?.startProblem !== undefined) return `${name} does not start with the configured parameters`;
  }
  return null;
}
