/** What the orderly end of this member's host waits for in the cluster. The supervisor goes on at its deadline, whatever is decided here. */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import { type Ending, type EndingStep, NOT_WHILE_ENDING } from "../../cluster/members/ending.ts";
import { memberName, type Reign } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf, viewOf } from "../cluster-snapshot.ts";
import { dataMembers } from "../cluster-view.ts";
import { chooseTarget } from "../failover/choose-target.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait as waitFor } from "../plan.ts";
import { isSilent } from "../replication/serves-readers.ts";

export interface EndingView {
  readonly snapshot: ClusterSnapshot;
  readonly ending: Pick<Ending, "step" | "isCalm" | "isLate">;
  /** When this member has learned of the end. */
  readonly sinceMs: number;
  /** When it last knew a Raft leader. */
  readonly ledAtMs: number;
  /** When the cluster last had a primary that was not being replaced. */
  readonly settledAtMs: number;
  /** The switchovers that it has tried to begin. */
  readonly attempts: number;
  /** What the hook before-switchover has said against one. Null: nothing. */
  readonly refusal: string | null;
}

export type EndingDecision =
  | { readonly kind: "wait"; readonly why: string }
  /** `why`: there is no handover. Null: none is needed. */
  | { readonly kind: "go-on"; readonly why: string | null }
  | { readonly kind: "hand-over"; readonly target: Member; readonly interrupts: boolean };

/** An election is over by then. */
const LEADERLESS_MS = 3_000;
/** For a standby that is heard and may soon be able, such as the one that a rolling update has just started. */
const TARGET_MS = 20_000;
/** For a successor, once the epoch is over. */
const SUCCESSOR_MS = 10_000;
/** Each attempt holds the poolers' clients, so the last one interrupts transactions. */
const ATTEMPTS_MAX = 3;

const wait = (why: string): EndingDecision => ({ kind: "wait", why });
const goOn = (why: string | null = null): EndingDecision => ({ kind: "go-on", why });

/** The member's plan, unless its supervisor would refuse it. A refused clone or rewind would count as a failed one. */
export function unlessEnding(
  { observations, selfId }: Pick<MemberView, "observations" | "selfId">,
  plan: Plan,
): Plan {
  if (observations.get(selfId)?.status.ending === undefined) return plan;
  const isRefused = plan.actions.some(({ kind }) => NOT_WHILE_ENDING.some((each) => each === kind));
  return isRefused ? waitFor("shutdown") : plan;
}

/** It waits only for what can come. */
export function decideEnding(view: EndingView): EndingDecision {
  const { state, selfId, nowMs } = view.snapshot;
  const { reign } = state;
  if (reign === null || state.following != null) return goOn();
  const isPrimary = reign.primaryId === selfId;
  if (nowMs - view.ledAtMs >= LEADERLESS_MS) return goOn(isPrimary ? "the cluster has no majority" : null);
  // The successor may need this member's vote, its pledge, or its WAL.
  if (reign.fence !== null || reign.lineage === null)
    return nowMs - view.settledAtMs < SUCCESSOR_MS && staying(view).length > 0
      ? wait("the next primary")
      : goOn();
  if (state.switchover !== null) return wait("the switchover");
  const handOver = isPrimary ? decideHandOver(view, reign) : goOn();
  if (handOver.kind !== "go-on" || view.ending.step !== "in-turn") return handOver;
  return decideTurn(view, reign) ?? handOver;
}

function decideHandOver(view: EndingView, reign: Reign): EndingDecision {
  const { snapshot, ending, attempts } = view;
  if (statusOf(snapshot, snapshot.selfId)?.postgres.kind === "stopped") return goOn();
  if (view.refusal !== null) return goOn(`the before-switchover hook refused it: ${view.refusal}`);
  if (attempts >= ATTEMPTS_MAX) return goOn(`${attempts} switchovers have failed`);
  const among = staying(view);
  if (among.length === 0) return goOn("no other member with PostgreSQL stays in service");
  const { target, why, mayImprove } = chooseTarget(viewOf(snapshot), reign, { occasion: "needed", among });
  if (target === null)
    return mayImprove && snapshot.nowMs - view.sinceMs < TARGET_MS
      ? wait("a standby that can take over")
      : goOn(why);
  if (!ending.isCalm && !ending.isLate) return wait("running transactions");
  return { kind: "hand-over", target, interrupts: ending.isLate || attempts === ATTEMPTS_MAX - 1 };
}

/**
 * Among members that end together, standbys acknowledge commits until the primary's transactions have ended. Then they stop first: one
 * that still ran would be promoted for a few seconds.
 */
function decideTurn(view: EndingView, { primaryId }: Reign): EndingDecision | null {
  const { snapshot } = view;
  const isAt = (id: MemberId, ...steps: readonly EndingStep[]) => {
    const { ending, postgres } = statusOf(snapshot, id) ?? {};
    const isThere = isHeard(view, id) && !isUnreachable(snapshot, id);
    return isThere && postgres?.kind !== "stopped" && steps.some((step) => step === ending?.step);
  };
  if (primaryId !== snapshot.selfId)
    return isAt(primaryId, "handing-over", "draining")
      ? wait(`the primary ${memberName(snapshot.state, primaryId)}, which is also shutting down`)
      : null;
  const isEarly = ({ id }: Member) => id !== primaryId && isAt(id, "handing-over", "draining", "in-turn");
  return snapshot.state.members.some(isEarly) ? wait("standbys that are also shutting down") : null;
}

/**
 * The other members with PostgreSQL that are heard, and do not end. One that has just come back at another address is heard before a
 * connection to it stands, so only silence rules it out.
 */
function staying(view: EndingView): readonly Member[] {
  const { snapshot } = view;
  return dataMembers(snapshot.state).filter(
    ({ id }) => id !== snapshot.selfId && isHeard(view, id) && statusOf(snapshot, id)?.ending === undefined,
  );
}

function isHeard({ snapshot }: EndingView, id: MemberId): boolean {
  return snapshot.observations.has(id) && !isSilent(snapshot, id);
}
