/**
 * Predicts what a requested change, such as a switchover or a restart, would do to the servers, as far as
 * that affects its impact: the downtime, and the sessions, unlogged rows and slots that are lost.
 */

import type { MemberId } from "../../base/ids.ts";
import type { ImpactFacts } from "../../cluster/failover/impact-facts.ts";
import type { RestartStrategy } from "../../cluster/members/restart.ts";
import { type ClusterView, dataMembersThatShouldRun } from "../cluster-view.ts";
import { chooseTarget } from "../failover/choose-target.ts";
import type { PlannedChange } from "../failover/impact.ts";
import { canRestartInPlace, lossesOfSwitchover } from "../failover/impact-checks.ts";
import { wouldLowerStandbyLimit } from "./decide-restart.ts";

export const REQUESTED_CHANGE_KINDS = [
  "switchover",
  "stop",
  "remove",
  "restart",
  "handover",
  "upgrade",
] as const;

export interface RequestedChange {
  readonly change: (typeof REQUESTED_CHANGE_KINDS)[number];
  /**
   * For a switchover, the next primary. Otherwise the members that are stopped, removed or restarted. If
   * absent, a switchover goes to the best standby, and the other changes affect all members.
   */
  readonly memberIds?: readonly MemberId[] | undefined;
  readonly strategy?: RestartStrategy | undefined;
  readonly onlyIfPending?: boolean | undefined;
}

/**
 * Returns the change to the servers that the request would cause.
 * @param facts is null if they have not been looked up yet. The result is then the most that the request may
 * do.
 */
export function plannedChangeOf(
  view: ClusterView,
  request: RequestedChange,
  facts: ImpactFacts | null,
): PlannedChange {
  const { change, memberIds, strategy = "auto" } = request;
  const { reign } = view.state;
  const [toId] = memberIds ?? [];
  if (change === "switchover") return toId === undefined ? { kind: change } : { kind: change, toId };
  if (change === "handover" || change === "upgrade") return { kind: change };
  const namedIds = memberIds ?? dataMembersThatShouldRun(view.state).map(({ id }) => id);
  const pendingIds = namedIds.filter(
    (id) => (view.observations.get(id)?.status.pendingRestart ?? []).length > 0,
  );
  // Right after a change of parameters no member reports a pending restart yet, so then all named members are
  // assumed to restart.
  const ids = request.onlyIfPending === true && pendingIds.length > 0 ? pendingIds : namedIds;
  const standbyIds = ids.filter((id) => id !== reign?.primaryId);
  if (change === "remove") return { kind: "standbys", standbyIds, isRemoval: true };
  const keepsPrimary = reign === null || standbyIds.length === ids.length;
  if (change === "stop") return { kind: keepsPrimary ? "standbys" : "switchover", standbyIds, isStop: true };
  if (keepsPrimary) return { kind: "standbys", standbyIds };
  const [bySwitchover, inPlace] = [
    { kind: "switchover", standbyIds },
    { kind: "in-place", standbyIds },
  ] as const;
  if (strategy === "switchover") return bySwitchover;
  const canStay = canRestartInPlace(view, reign);
  // A restart waits for its standbys. So if the primary cannot restart in place, a standby that is away now
  // may take over later, whatever the impact.
  const laterCandidates = canStay ? [] : dataMembersThatShouldRun(view.state);
  const target =
    chooseTarget(view, reign, { occasion: "optional" }).target ??
    chooseTarget(view, reign, { occasion: "later", among: laterCandidates }).target;
  if (strategy === "in-place" || target === null || wouldLowerStandbyLimit(view, reign)) return inPlace;
  return facts !== null && canStay && lossesOfSwitchover(view, target.id, facts, true).length > 0
    ? inPlace
    : { ...bySwitchover, toId: target.id };
}
