/**
 * The clusters that this one was recovered from. Their members may boot again, and would be a second writer, so they are told to stop.
 *
 * A recovery does not prove that they were lost: it may be a drill, or have run on a copy of a host. So unless an operator has confirmed
 * it, a member that knows its cluster to have lived on objects, and then nobody is stopped (`roadmap/0003-consensus.md`).
 */
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { Member } from "../member.ts";

/** `none`: it may be a drill. `presumed`: they stop unless one of them objects. `confirmed`: they stop. */
export type Claim = "none" | "presumed" | "confirmed";

export interface FormerCluster {
  readonly clusterId: ClusterId;
  /** With the survivor: if the recovery ran on a copy, the original answers at its address. */
  readonly members: readonly Pick<Member, "id" | "name" | "peerAddress">[];
  readonly claim: Claim;
  readonly recoveredAtMs: number;
  readonly survivorId: MemberId;
  /** Where the survivor's log ended. Absent: the state came from a backup. */
  readonly logIndex?: LogIndex;
}

/** What a member of a former cluster is told. */
export interface Notice extends Omit<FormerCluster, "members" | "claim"> {
  /** `question`: it only says whether it would object. */
  readonly force: "question" | "presumed" | "confirmed";
  /** What a member has objected before. Each member that hears it keeps it, so it does not depend on one disk on either side. */
  readonly objection?: Objection;
}

export const OBJECTIONS = ["survivor-takes-part", "survivor-is-no-member", "lived-on"] as const;
export type Objection = (typeof OBJECTIONS)[number];
export type Verdict = Objection | "agrees" | "stops";

/** Whether it is a reason for which a member does not stop. */
export function isObjection(value: unknown): value is Objection {
  return OBJECTIONS.some((each) => each === value);
}

/** Members that boot again within reach are told in seconds. A cluster that has had a leader for so long is in use. */
const IN_USE_MS = 60_000;

/** A member of a former cluster that runs. */
export interface HeardFormer {
  /** Its name, or its id if it joined after the state that was recovered. */
  readonly name: string;
  /**
   * Why it still runs. `no-answer`: its release cannot be told. `not-told`: the claim is `none`. `agrees`: others are still asked.
   * `other-recovery`: its cluster is not a former one, but has the same origin.
   */
  readonly why: Objection | "agrees" | "no-answer" | "not-told" | "other-recovery";
}

/** Part of a member's status. */
export interface FormersReport {
  /** Members of the clusters that this one was recovered from, which run. Absent: it hears none. */
  readonly formerMembers?: readonly HeardFormer[];
}

/** What a member knows of its own cluster when it gets a notice. Times are of its wall clock. */
export interface OwnKnowledge {
  readonly selfId: MemberId;
  readonly members: readonly Pick<Member, "id" | "logIndex">[];
  readonly isSurvivorConnected: boolean;
  /** When it last had a command or a leader before this process started. Members that boot again soon have both, too. */
  readonly workedAtMs: number | null;
  /** When this process first and last had a leader, whatever lay between. */
  readonly led: { readonly fromMs: number; readonly untilMs: number } | null;
  /** What it has answered to this recovery before. */
  readonly objection: Objection | null;
}

/** What a member does with a notice for its cluster. */
export function judgeNotice(notice: Notice, own: OwnKnowledge): Verdict {
  if (notice.force === "confirmed") return "stops";
  const objection = own.objection ?? objectionTo(notice, own) ?? notice.objection;
  return objection ?? (notice.force === "question" ? "agrees" : "stops");
}

function objectionTo({ survivorId, logIndex, recoveredAtMs }: Notice, own: OwnKnowledge): Objection | null {
  const survivor = own.members.find(({ id }) => id === survivorId);
  if (survivor === undefined) return "survivor-is-no-member";
  const wentOn = logIndex !== undefined && (survivor.logIndex ?? 0) > logIndex;
  if (survivorId === own.selfId || own.isSurvivorConnected || wentOn) return "survivor-takes-part";
  const { fromMs, untilMs } = own.led ?? { fromMs: 0, untilMs: 0 };
  const wasLed = recoveredAtMs < untilMs && (fromMs < recoveredAtMs || untilMs - fromMs > IN_USE_MS);
  return wasLed || (own.workedAtMs ?? 0) > recoveredAtMs ? "lived-on" : null;
}
