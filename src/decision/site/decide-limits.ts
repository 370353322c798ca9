/**
 * The limits that standbys share rise on the following site first, as they do on the standbys of one cluster. A member that finds a higher
 * limit in the WAL restarts by itself, so none of this is needed for safety: it keeps all of them from doing so at once.
 */
import { operationById } from "../../cluster/history/operations.ts";
import type { PlannedRestart } from "../../cluster/members/restart.ts";
import { limitsBelow, limitsHeardIn, siteLimitsOf } from "../../cluster/site/site-limits.ts";
import type { SiteLimits } from "../../cluster/site/trials.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterDecision, hold, progress } from "../cluster-decision.ts";
import type { ClusterView } from "../cluster-view.ts";
import { waitedMs } from "../members/waits-seen.ts";

/** What the following site's leader does next. `occasion` names the limits and the writing site's restart. */
export type LimitsStep =
  | { readonly kind: "set"; readonly limits: Readonly<Record<string, number>>; readonly occasion: string }
  | { readonly kind: "restart"; readonly occasion: string }
  | { readonly kind: "wait"; readonly why: string };

/**
 * Only a limit above what runs here is set, so a lower value, which may come to either site first, is never put back. And it is set only
 * when the writing site restarts with it: one that is taken back before would stay here, and return to that site after a handover.
 *
 * @returns null if this site runs with all that the writing one is set to.
 */
export function decideRaise(
  state: ClusterState,
  own: SiteLimits | null,
  theirs: SiteLimits | null,
): LimitsStep | null {
  if (state.following?.ending !== null || own === null || theirs === null) return null;
  const low = limitsBelow(own.running, theirs.wanted);
  if (low.length === 0) return null;
  if (theirs.restartId === undefined && limitsBelow(own.running, theirs.running).length === 0)
    return { kind: "wait", why: "the primary site has not begun its restart yet" };
  const occasion = JSON.stringify([theirs.wanted, theirs.restartId]);
  const unready = low.filter((name) => limitsBelow(own.wanted, theirs.wanted).includes(name));
  const { cluster = {} } = state.spec.postgres?.parameters ?? {};
  const unset = unready.filter((name) => !(Number(cluster[name]) >= (theirs.wanted[name] ?? 0)));
  if (unset.length > 0)
    return {
      kind: "set",
      limits: Object.fromEntries(unset.map((name) => [name, theirs.wanted[name] ?? 0])),
      occasion,
    };
  if (unready.length > 0) return { kind: "wait", why: "not every member has read the new value" };
  return state.restart == null ? { kind: "restart", occasion } : { kind: "wait", why: "restarting" };
}

/**
 * Before the writing site's primary starts with higher limits. It waits while the other site is heard and at work, which that site judges by
 * progress. Otherwise the restart's log says what happens there instead.
 *
 * @returns null if the primary may restart.
 */
export function awaitFollowingSite(
  view: ClusterView,
  { operationId, timeoutMs }: PlannedRestart,
): ClusterDecision | null {
  const { state, observations } = view;
  const site = state.link?.other?.name;
  const own = site === undefined || state.following != null ? null : siteLimitsOf(state, observations);
  const primary = state.reign === null ? undefined : observations.get(state.reign.primaryId)?.status.limits;
  if (own === null || primary === undefined) return null;
  const running = Object.fromEntries(Object.entries(primary).map(([name, each]) => [name, each.running]));
  const theirs = limitsHeardIn(observations.get(view.selfId)?.status.link);
  const rising = limitsBelow(running, own.wanted);
  const low =
    theirs === null
      ? rising
      : limitsBelow(theirs.running, own.wanted).filter((name) => rising.includes(name));
  const log = operationById(state, operationId)?.log ?? [];
  const isTold = (lead: string) => log.some(({ message }) => message?.startsWith(lead));
  const [waits, goesOn] = [`waiting for the site ${site}`, `not waiting for the site ${site}`];
  if (isTold(goesOn) || rising.length === 0) return null;
  // Its last member tells no limits while it restarts.
  if (low.length === 0 && !(isTold(waits) && theirs?.restartId !== undefined)) return null;
  const isPatient = theirs?.restartId !== undefined || waitedMs(view, operationId) < timeoutMs;
  const why =
    theirs === null
      ? "it is not responding, or does not report its values"
      : (theirs.whyNotRaised ?? (isPatient || !isTold(waits) ? null : "it has not begun to restart"));
  if (why !== null)
    return progress(
      operationId,
      "other-site",
      `${goesOn}: ${why}. A member there with a lower ${rising.join(", ")} restarts automatically when the new value arrives in the WAL`,
    );
  return isTold(waits)
    ? hold("restart-awaits-site", site)
    : progress(
        operationId,
        "other-site",
        `${waits}, whose members restart with a higher ${low.join(", ")} first`,
      );
}
