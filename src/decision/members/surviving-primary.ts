/**
 * Lets a primary keep running while its Raft group is recovered (`cluster/members/recover-group.ts`).
 *
 * The recovery starts a new epoch (a primary's term of office). The primary needs that epoch like any
 * survivor, but a restart as a standby would empty its unlogged tables. So it is chosen as successor while it
 * runs, and only its supervisor's records change: the epoch gets a new number. It needs no pledge (a record
 * on disk that it accepts no more WAL of the old epoch) to fix the end of its WAL, because no other member is
 * compared with it.
 */

import { isRecoveryPromoting } from "../../cluster/members/recover-group.ts";
import type { FencingState } from "../../cluster/observation.ts";
import type { EpochState, SyncStandbys } from "../../cluster/safety/epoch-state.ts";
import { LEASED_SYNC_STANDBYS } from "../../cluster/safety/epoch-state.ts";
import { isAsyncDurability } from "../../cluster/spec/spec.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import { type ClusterView, hasRecentContact } from "../cluster-view.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

type SurvivorView = Pick<
  MemberView,
  "state" | "selfId" | "postgres" | "promises" | "isRestored" | "hasStandbySignal" | "unansweredMs"
>;

/**
 * The synchronous standbys of the new epoch. As after any promotion without other members, commits wait until
 * the leader has adapted the synchronous standbys to the members.
 */
const NO_SYNC_STANDBYS_YET: SyncStandbys = { standbyIds: [], k: 1 };
/**
 * How long a busy primary may leave its member's first probes unanswered. After that it is restarted like any
 * other survivor.
 */
const UNANSWERED_PROBES_MS_MAX = 30_000;

/**
 * Decides the leader's part for an epoch that a recovery is ending: it chooses the running primary as its own
 * successor. Returns null if the usual steps of a failover apply.
 */
export function decideAfterRecovery(view: ClusterView, reign: EpochState): ClusterDecision | null {
  const memberId = reign.fence?.preferredId ?? null;
  if (memberId === null || !isRecoveryPromoting(reign, memberId) || !hasRecentContact(view, memberId))
    return null;
  const status = view.observations.get(memberId)?.status;
  if (status === undefined) return null;
  const { postgres, promises } = status;
  const isClusterPrimary =
    postgres.kind === "primary" && postgres.systemIdentifier === view.state.systemIdentifier;
  if (!isClusterPrimary || !mayContinueAsPrimary(status)) {
    // If the data is of a later epoch than the state knew, other members have been primary since, and this
    // member may lack their commits.
    const isOutdated = reign.knownEpoch !== undefined && promises.walEpoch > reign.knownEpoch;
    return isOutdated ? hold("reign-abandoned", memberName(view.state, memberId)) : null;
  }
  const parentTimeline = postgres.ancestors.at(-1);
  return propose(
    {
      kind: "appoint",
      memberId,
      previousEpoch: reign.epoch,
      cohort: isAsyncDurability(view.state.spec) ? LEASED_SYNC_STANDBYS : NO_SYNC_STANDBYS_YET,
      // The position is that of the server's promotion, because its current position may not be on its disk
      // yet.
      position:
        parentTimeline === undefined
          ? null
          : { timeline: parentTimeline.timeline, lsn: parentTimeline.endLsn },
      timelines: promises.timelines,
      reason: "recovered",
      passedOver: [],
      continues: { timeline: postgres.timeline, epoch: promises.walEpoch },
    },
    "primary-goes-on",
  );
}

/**
 * Plans the member's part, which keeps the primary running. It must be checked before pledging, because a
 * pledge would stop the server. Returns null if the usual steps apply.
 */
export function decideSurvivingPrimary(view: SurvivorView): Plan | null {
  const { state, selfId, postgres, promises } = view;
  const { reign } = state;
  if (reign === null || !mayContinueAsPrimary(view)) return null;
  const lastRenumbering = reign.renumbered?.at(-1);
  const isAppointed =
    reign.primaryId === selfId &&
    reign.fence === null &&
    lastRenumbering?.to === reign.epoch &&
    lastRenumbering.from === promises.walEpoch;
  if (!isAppointed && !isRecoveryPromoting(reign, selfId)) return null;
  if (postgres.kind === "primary" && isAppointed) {
    // On a running primary, `promote` only records the new epoch. No lease is needed yet: a primary that is
    // to commit without standbys gets its lease before that is configured.
    const { epoch, timelines } = reign;
    return act("primary-goes-on", { kind: "promote", epoch, timelines, needsLease: false });
  }
  const isBusy =
    postgres.kind === "unresponsive" &&
    !view.hasStandbySignal &&
    (view.unansweredMs ?? 0) < UNANSWERED_PROBES_MS_MAX;
  return postgres.kind === "primary" || isBusy ? wait("primary-goes-on", null, "soon") : null;
}

/**
 * Checks whether the server may continue as primary: its data is what its supervisor has recorded, and it has
 * not pledged to end its epoch.
 */
function mayContinueAsPrimary({
  promises,
  isRestored,
}: {
  promises: FencingState;
  isRestored?: boolean;
}): boolean {
  return isRestored !== true && promises.pledgedEpoch < promises.walEpoch;
}
