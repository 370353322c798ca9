/**
 * Raises the parameters that must be at least as high on a standby as on its primary (`STANDBY_LIMITS`, such
 * as `max_connections`) on the standby cluster before the primary site, just as one cluster raises them on
 * its standbys first. A member that finds a higher limit in the WAL restarts automatically, so the order is
 * not needed for safety. It only keeps all members from restarting at once.
 */

import { mapValues } from "../../base/records.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { PlannedRestart } from "../../cluster/members/restart.ts";
import type { SiteLimits } from "../../cluster/site/readiness-results.ts";
import { limitsBelow, otherSiteLimitsOf, siteLimitsOf } from "../../cluster/site/site-limits.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { advanceOperation, type ClusterDecision, hold } from "../cluster-decision.ts";
import type { ClusterView } from "../cluster-view.ts";
import { msWithoutProgress } from "../members/operation-waits.ts";

/**
 * The next step of the standby cluster's Raft leader. `occasion` identifies the limits and the primary site's
 * restart for which the step is taken.
 */
export type LimitsStep =
  | { readonly kind: "set"; readonly limits: Readonly<Record<string, number>>; readonly occasion: string }
  | { readonly kind: "restart"; readonly occasion: string }
  | { readonly kind: "wait"; readonly why: string };

/**
 * Decides how the standby cluster raises its limits to the primary site's.
 *
 * Only a limit above the running value is set, so a lowered value, which may reach either site first, is
 * never undone. A limit is set only once the primary site restarts with it. Otherwise a value that is
 * reverted before the restart would stay on this site, and return to the other site after a site switchover.
 *
 * @returns null if this site already runs with all limits that the primary site has configured.
 */
export function decideRaiseLimits(
  state: ClusterState,
  ownLimits: SiteLimits | null,
  otherLimits: SiteLimits | null,
): LimitsStep | null {
  if (state.following?.ending !== null || ownLimits === null || otherLimits === null) return null;
  const lowLimits = limitsBelow(ownLimits.running, otherLimits.wanted);
  if (lowLimits.length === 0) return null;
  if (otherLimits.restartId === undefined && limitsBelow(ownLimits.running, otherLimits.running).length === 0)
    return { kind: "wait", why: "the primary site has not begun its restart yet" };
  const occasion = JSON.stringify([otherLimits.wanted, otherLimits.restartId]);
  const unconfiguredLimits = lowLimits.filter((name) =>
    limitsBelow(ownLimits.wanted, otherLimits.wanted).includes(name),
  );
  const { cluster = {} } = state.spec.postgres?.parameters ?? {};
  const limitsToSet = unconfiguredLimits.filter(
    (name) => !(Number(cluster[name]) >= (otherLimits.wanted[name] ?? 0)),
  );
  if (limitsToSet.length > 0)
    return {
      kind: "set",
      limits: Object.fromEntries(limitsToSet.map((name) => [name, otherLimits.wanted[name] ?? 0])),
      occasion,
    };
  if (unconfiguredLimits.length > 0) return { kind: "wait", why: "not every member has read the new value" };
  return state.restart == null ? { kind: "restart", occasion } : { kind: "wait", why: "restarting" };
}

/**
 * Delays a restart of the primary that raises `max_connections` or another of the `STANDBY_LIMITS`, until the
 * standby cluster has raised its own values. The restart waits while the standby cluster responds and is
 * restarting; that cluster times out its own restart if it makes no progress. Otherwise the restart
 * continues, and its log says what will happen on the other site instead.
 *
 * @returns null if the primary may restart.
 */
export function awaitStandbyClusterLimits(
  view: ClusterView,
  { operationId, timeoutMs }: PlannedRestart,
): ClusterDecision | null {
  const { state, observations } = view;
  const site = state.link?.other?.name;
  const ownLimits = site === undefined || state.following != null ? null : siteLimitsOf(state, observations);
  const primaryLimits =
    state.reign === null ? undefined : observations.get(state.reign.primaryId)?.status.limits;
  if (ownLimits === null || primaryLimits === undefined) return null;
  const running = mapValues(primaryLimits, (each) => each.running);
  const otherLimits = otherSiteLimitsOf(observations.get(view.selfId)?.status.link);
  const risingLimits = limitsBelow(running, ownLimits.wanted);
  const lowLimits =
    otherLimits === null
      ? risingLimits
      : limitsBelow(otherLimits.running, ownLimits.wanted).filter((name) => risingLimits.includes(name));
  const log = operationById(state, operationId)?.log ?? [];
  const isLogged = (prefix: string) => log.some(({ message }) => message?.startsWith(prefix));
  const [waitingPrefix, notWaitingPrefix] = [
    `waiting for the site ${site}`,
    `not waiting for the site ${site}`,
  ];
  if (isLogged(notWaitingPrefix) || risingLimits.length === 0) return null;
  // The other site's last member reports no limits while it restarts, so the wait lasts until that site's
  // restart has finished.
  if (lowLimits.length === 0 && !(isLogged(waitingPrefix) && otherLimits?.restartId !== undefined))
    return null;
  const mayKeepWaiting =
    otherLimits?.restartId !== undefined || msWithoutProgress(view, operationId) < timeoutMs;
  const why =
    otherLimits === null
      ? "it is not responding, or does not report its values"
      : (otherLimits.whyNotRaised ??
        (mayKeepWaiting || !isLogged(waitingPrefix) ? null : "it has not begun to restart"));
  if (why !== null)
    return advanceOperation(
      operationId,
      "other-site",
      `${notWaitingPrefix}: ${why}. A member there with a lower ${risingLimits.join(", ")} restarts automatically when the new value arrives in the WAL`,
    );
  return isLogged(waitingPrefix)
    ? hold("restart-awaits-site", site)
    : advanceOperation(
        operationId,
        "other-site",
        `${waitingPrefix}, whose members restart with a higher ${lowLimits.join(", ")} first`,
      );
}
