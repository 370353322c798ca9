/**
 * A primary that runs while its group is recovered (`cluster/members/recover-group.ts`). It needs the new epoch like any survivor, but a restart as a
 * standby would empty its unlogged tables. So it is appointed as it is, and only its supervisor's books change: the epoch gets another number.
 *
 * It needs no pledge to show the end of its WAL, because nobody is compared with it.
 */

import { endsFor } from "../../cluster/members/recover-group.ts";
import type { FencingState } from "../../cluster/observation.ts";
import { isLeased } from "../../cluster/spec/spec.ts";
import { type Cohort, memberName, type Reign } from "../../cluster/state.ts";
import { type ClusterDecision, hold, propose } from "../cluster-decision.ts";
import { type ClusterView, isHeard } from "../cluster-view.ts";
import { LEASED_COHORT } from "../failover/choose-successor.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

type SurvivorView = Pick<
  MemberView,
  "state" | "selfId" | "postgres" | "promises" | "isRestored" | "hasStandbySignal" | "unansweredMs"
>;

/** As after any appointment with nobody else there: commits wait until the cohort is adapted to the members. */
const NOBODY_YET: Cohort = { standbyIds: [], k: 1 };
/** A busy primary may not answer its member's first looks. After this time it is restarted like any other survivor. */
const UNANSWERED_MS_MAX = 30_000;

/** The leader's part, for an epoch that is ending. Null: the usual steps apply. */
export function decideAfterRecovery(view: ClusterView, reign: Reign): ClusterDecision | null {
  const memberId = reign.fence?.preferredId ?? null;
  if (memberId === null || !endsFor(reign, memberId) || !isHeard(view, memberId)) return null;
  const status = view.observations.get(memberId)?.status;
  if (status === undefined) return null;
  const { postgres, promises } = status;
  const isOurs = postgres.kind === "primary" && postgres.systemIdentifier === view.state.systemIdentifier;
  if (!isOurs || !mayGoOn(status)) {
    // The state is older than the data: others were primary since, and this member may lack their commits.
    const isOutdated = reign.knownEpoch !== undefined && promises.walEpoch > reign.knownEpoch;
    return isOutdated ? hold("reign-abandoned", memberName(view.state, memberId)) : null;
  }
  const began = postgres.ancestors.at(-1);
  return propose(
    {
      kind: "appoint",
      memberId,
      previousEpoch: reign.epoch,
      cohort: isLeased(view.state.spec) ? LEASED_COHORT : NOBODY_YET,
      // As at its promotion. Its present position may not be on its disk yet.
      position: began === undefined ? null : { timeline: began.timeline, lsn: began.endLsn },
      timelines: promises.timelines,
      reason: "recovered",
      passedOver: [],
      continues: { timeline: postgres.timeline, epoch: promises.walEpoch },
    },
    "primary-goes-on",
  );
}

/** The member's part. It comes before pledges, which would end the server. Null: the usual steps apply. */
export function decideGoingOn(view: SurvivorView): Plan | null {
  const { state, selfId, postgres, promises } = view;
  const { reign } = state;
  if (reign === null || !mayGoOn(view)) return null;
  const last = reign.renumbered?.at(-1);
  const isAppointed =
    reign.primaryId === selfId &&
    reign.fence === null &&
    last?.to === reign.epoch &&
    last.from === promises.walEpoch;
  if (!isAppointed && !endsFor(reign, selfId)) return null;
  if (postgres.kind === "primary" && isAppointed) {
    // To a primary this only records the epoch. If it is to acknowledge alone, it gets its lease before that is configured.
    const { epoch, timelines } = reign;
    return act("primary-goes-on", { kind: "promote", epoch, timelines, needsLease: false });
  }
  const isBusy =
    postgres.kind === "unresponsive" &&
    !view.hasStandbySignal &&
    (view.unansweredMs ?? 0) < UNANSWERED_MS_MAX;
  return postgres.kind === "primary" || isBusy ? wait("primary-goes-on", null, "soon") : null;
}

/** Its data is what its supervisor has recorded, and it has not promised that its epoch is over. */
function mayGoOn({ promises, isRestored }: { promises: FencingState; isRestored?: boolean }): boolean {
  return isRestored !== true && promises.pledgedEpoch < promises.walEpoch;
}
