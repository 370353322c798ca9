/**
 * Describes the *former clusters*, from which this cluster was recovered. Their members may boot again and
 * would then run a second primary, so they get a notice to stop.
 *
 * A recovery does not prove that the former cluster was lost: it may be a drill, or may have run on a copy of
 * a host. So unless an operator has confirmed the recovery, a member that knows that its cluster has kept
 * running objects to the notice, and then no member is stopped (`roadmap/0003-consensus.md`).
 */
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { Member } from "../member.ts";

/**
 * How firmly this cluster claims to replace a former cluster:
 * - `none`: the recovery may be a drill, so the former members keep running.
 * - `presumed`: the former members stop, unless one of them objects.
 * - `confirmed`: the former members stop in any case.
 */
export type ReplacementClaim = "none" | "presumed" | "confirmed";

export interface FormerCluster {
  readonly clusterId: ClusterId;
  /**
   * The members of the former cluster. The survivor is included, because if the recovery ran on a copy, the
   * original still answers at that address.
   */
  readonly members: readonly Pick<Member, "id" | "name" | "peerAddress">[];
  readonly claim: ReplacementClaim;
  readonly recoveredAtMs: number;
  readonly survivorId: MemberId;
  /** The index at which the survivor's Raft log ended. Absent if the state came from a backup. */
  readonly logIndex?: LogIndex;
}

/** The notice that a member of a former cluster receives about the recovery. */
export interface ReplacementNotice extends Omit<FormerCluster, "members" | "claim"> {
  /**
   * With `question`, the receiver only answers whether it would object, and does not stop. The other values
   * are as in `ReplacementClaim`.
   */
  readonly force: "question" | "presumed" | "confirmed";
  /**
   * An objection that a member has raised earlier. Each member that receives it stores it, so that it does
   * not depend on a single disk in either cluster.
   */
  readonly objection?: Objection;
}

/**
 * The reasons for which a member of a former cluster refuses to stop:
 * - `survivor-takes-part`: the survivor is still active in the member's cluster, so the recovery ran on a
 *   copy.
 * - `survivor-is-no-member`: the survivor is not a member of that cluster.
 * - `lived-on`: that cluster has been in use since the recovery.
 */
export const OBJECTIONS = ["survivor-takes-part", "survivor-is-no-member", "lived-on"] as const;
export type Objection = (typeof OBJECTIONS)[number];
export type NoticeVerdict = Objection | "agrees" | "stops";

/**
 * Checks whether a value is an objection, which is a reason why a member of a former cluster does not stop.
 */
export function isObjection(value: unknown): value is Objection {
  return OBJECTIONS.some((each) => each === value);
}

/**
 * A former cluster that has had a leader for this long after the recovery counts as in use. Reachable members
 * that merely boot again get their notice within seconds.
 */
const IN_USE_AFTER_MS = 60_000;

/** A member of a former cluster that is found to be running. */
export interface RunningFormerMember {
  /** The member's name, or its id if it joined later than the state that was recovered. */
  readonly name: string;
  /**
   * Why the member is still running. Besides an objection, that can be:
   * - `no-answer`: it has not answered the notice.
   * - `not-told`: it gets no notice, because the claim is `none`.
   * - `agrees`: it would stop, but other members are still being asked.
   * - `other-recovery`: its cluster is not a former cluster, but has the same origin as this one.
   */
  readonly why: Objection | "agrees" | "no-answer" | "not-told" | "other-recovery";
}

/** The part of a member's status that concerns former clusters. */
export interface FormerMembersReport {
  /**
   * The running members of the clusters from which this one was recovered. Absent if this member has contact
   * with none.
   */
  readonly formerMembers?: readonly RunningFormerMember[];
}

/** What a member knows about its own cluster when it receives a notice. Times are by its wall clock. */
export interface LocalClusterKnowledge {
  readonly selfId: MemberId;
  readonly members: readonly Pick<Member, "id" | "logIndex">[];
  readonly isSurvivorConnected: boolean;
  /**
   * When the member last had a command or a leader before this process started. The current process is judged
   * by `hadLeader` instead, because members that boot again soon have commands and a leader, too.
   */
  readonly workedAtMs: number | null;
  /**
   * When this process first and last had a leader, regardless of gaps in between. Null if it has never had
   * one.
   */
  readonly hadLeader: { readonly fromMs: number; readonly untilMs: number } | null;
  /** The objection that this member has already raised against this recovery, or null. */
  readonly objection: Objection | null;
}

/**
 * Decides how a member responds to a notice that its cluster was replaced: it stops, agrees to stop, or
 * objects.
 */
export function decideOnReplacementNotice(
  notice: ReplacementNotice,
  knowledge: LocalClusterKnowledge,
): NoticeVerdict {
  if (notice.force === "confirmed") return "stops";
  const objection = knowledge.objection ?? objectionTo(notice, knowledge) ?? notice.objection;
  return objection ?? (notice.force === "question" ? "agrees" : "stops");
}

function objectionTo(
  { survivorId, logIndex, recoveredAtMs }: ReplacementNotice,
  knowledge: LocalClusterKnowledge,
): Objection | null {
  const survivor = knowledge.members.find(({ id }) => id === survivorId);
  if (survivor === undefined) return "survivor-is-no-member";
  const hasSurvivorAdvanced = logIndex !== undefined && (survivor.logIndex ?? 0) > logIndex;
  if (survivorId === knowledge.selfId || knowledge.isSurvivorConnected || hasSurvivorAdvanced)
    return "survivor-takes-part";
  const { fromMs, untilMs } = knowledge.hadLeader ?? { fromMs: 0, untilMs: 0 };
  const hadLeaderAfterRecovery =
    recoveredAtMs < untilMs && (fromMs < recoveredAtMs || untilMs - fromMs > IN_USE_AFTER_MS);
  return hadLeaderAfterRecovery || (knowledge.workedAtMs ?? 0) > recoveredAtMs ? "lived-on" : null;
}
