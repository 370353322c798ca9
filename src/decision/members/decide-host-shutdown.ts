/**
 * Decides what the orderly shutdown of this member's host waits for in the cluster, and whether it starts a
 * switchover. The supervisor continues at its deadline, whatever is decided here.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import {
  type HostShutdownProgress,
  type HostShutdownStep,
  REFUSED_DURING_SHUTDOWN,
} from "../../cluster/members/host-shutdown.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, leaderViewOf, statusOf } from "../cluster-snapshot.ts";
import { dataMembers } from "../cluster-view.ts";
import { chooseTarget } from "../failover/choose-target.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait as waitFor } from "../plan.ts";
import { isMemberUnresponsive } from "../replication/serves-readers.ts";

export interface HostShutdownView {
  readonly snapshot: ClusterSnapshot;
  readonly ending: Pick<HostShutdownProgress, "step" | "isCalm" | "isLate">;
  /** When this member learned of the shutdown. */
  readonly sinceMs: number;
  /** When this member last knew of a Raft leader. */
  readonly leaderSeenAtMs: number;
  /** When the cluster last had a primary that was not being replaced. */
  readonly primaryStableAtMs: number;
  /** How many switchovers this member has tried to start for this shutdown. */
  readonly switchoverAttempts: number;
  /** Why the hook `before-switchover` has refused a switchover. Null if it has not. */
  readonly refusal: string | null;
}

export type HostShutdownDecision =
  | { readonly kind: "wait"; readonly why: string }
  /** The shutdown continues. `why` explains why there is no switchover, and is null if none is needed. */
  | { readonly kind: "go-on"; readonly why: string | null }
  | { readonly kind: "hand-over"; readonly target: Member; readonly interrupts: boolean };

/** How long the shutdown waits for a Raft leader. An election is over by then. */
const LEADER_WAIT_MS = 3_000;
/**
 * How long the shutdown waits for a standby that responds and may soon be able to take over, such as one that
 * a rolling update has just started.
 */
const SWITCHOVER_TARGET_WAIT_MS = 20_000;
/** How long the shutdown waits for the next primary once the epoch is ending. */
const SUCCESSOR_WAIT_MS = 10_000;
/**
 * How many switchovers are attempted. Each attempt makes the poolers' clients wait, so the last one
 * interrupts running transactions.
 */
const SWITCHOVER_ATTEMPTS_MAX = 3;

const wait = (why: string): HostShutdownDecision => ({ kind: "wait", why });
const proceed = (why: string | null = null): HostShutdownDecision => ({ kind: "go-on", why });

/**
 * Returns the member's plan, or a wait if the supervisor would refuse the plan because the host is shutting
 * down. A refused clone or rewind would count as a failed one.
 */
export function unlessShuttingDown(
  { observations, selfId }: Pick<MemberView, "observations" | "selfId">,
  plan: Plan,
): Plan {
  if (observations.get(selfId)?.status.ending === undefined) return plan;
  const isRefused = plan.actions.some(({ kind }) => REFUSED_DURING_SHUTDOWN.some((each) => each === kind));
  return isRefused ? waitFor("shutdown") : plan;
}

/** Decides the next step of the shutdown. The shutdown waits only for things that can still happen. */
export function decideHostShutdown(view: HostShutdownView): HostShutdownDecision {
  const { state, selfId, nowMs } = view.snapshot;
  const { reign } = state;
  if (reign === null || state.following != null) return proceed();
  const isPrimary = reign.primaryId === selfId;
  if (nowMs - view.leaderSeenAtMs >= LEADER_WAIT_MS)
    return proceed(isPrimary ? "the cluster has no majority" : null);
  // The successor may need this member's vote, its pledge, or its WAL.
  if (reign.fence !== null || reign.lineage === null)
    return nowMs - view.primaryStableAtMs < SUCCESSOR_WAIT_MS && membersStayingUp(view).length > 0
      ? wait("the next primary")
      : proceed();
  if (state.switchover !== null) return wait("the switchover");
  const switchoverDecision = isPrimary ? decideShutdownSwitchover(view, reign) : proceed();
  if (switchoverDecision.kind !== "go-on" || view.ending.step !== "in-turn") return switchoverDecision;
  return decideStopOrder(view, reign) ?? switchoverDecision;
}

function decideShutdownSwitchover(view: HostShutdownView, reign: EpochState): HostShutdownDecision {
  const { snapshot, ending, switchoverAttempts: attempts } = view;
  if (statusOf(snapshot, snapshot.selfId)?.postgres.kind === "stopped") return proceed();
  if (view.refusal !== null) return proceed(`the before-switchover hook refused it: ${view.refusal}`);
  if (attempts >= SWITCHOVER_ATTEMPTS_MAX) return proceed(`${attempts} switchovers have failed`);
  const candidates = membersStayingUp(view);
  if (candidates.length === 0) return proceed("no other member with PostgreSQL stays in service");
  const {
    target,
    why,
    mayBetterTargetAppear: mayImprove,
  } = chooseTarget(leaderViewOf(snapshot), reign, {
    occasion: "needed",
    among: candidates,
  });
  if (target === null)
    return mayImprove && snapshot.nowMs - view.sinceMs < SWITCHOVER_TARGET_WAIT_MS
      ? wait("a standby that can take over")
      : proceed(why);
  if (!ending.isCalm && !ending.isLate) return wait("running transactions");
  return { kind: "hand-over", target, interrupts: ending.isLate || attempts === SWITCHOVER_ATTEMPTS_MAX - 1 };
}

/**
 * Orders the members that shut down at the same time. The standbys acknowledge commits until the primary's
 * transactions have finished. Then they stop before the primary, because a standby that was still running
 * would be promoted for a few seconds.
 * @returns null if this member need not wait.
 */
function decideStopOrder(view: HostShutdownView, { primaryId }: EpochState): HostShutdownDecision | null {
  const { snapshot } = view;
  const isAtStep = (id: MemberId, ...steps: readonly HostShutdownStep[]) => {
    const { ending, postgres } = statusOf(snapshot, id) ?? {};
    const isReachable = hasRecentContact(view, id) && !isUnreachable(snapshot, id);
    return isReachable && postgres?.kind !== "stopped" && steps.some((step) => step === ending?.step);
  };
  if (primaryId !== snapshot.selfId)
    return isAtStep(primaryId, "handing-over", "draining")
      ? wait(`the primary ${memberName(snapshot.state, primaryId)}, which is also shutting down`)
      : null;
  const isStandbyYetToStop = ({ id }: Member) =>
    id !== primaryId && isAtStep(id, "handing-over", "draining", "in-turn");
  return snapshot.state.members.some(isStandbyYetToStop)
    ? wait("standbys that are also shutting down")
    : null;
}

/**
 * Returns the other data members that respond and are not shutting down. Only a lack of recent contact
 * excludes a member, not a missing connection: one that has just come back at a new address is in contact
 * before a connection to it exists.
 */
function membersStayingUp(view: HostShutdownView): readonly Member[] {
  const { snapshot } = view;
  return dataMembers(snapshot.state).filter(
    ({ id }) =>
      id !== snapshot.selfId && hasRecentContact(view, id) && statusOf(snapshot, id)?.ending === undefined,
  );
}

function hasRecentContact({ snapshot }: HostShutdownView, id: MemberId): boolean {
  return snapshot.observations.has(id) && !isMemberUnresponsive(snapshot, id);
}
