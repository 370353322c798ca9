import type { MemberId } from "../../base/ids.ts";
import type { MemberTags } from "../member.ts";
import type { FormerSlot } from "../replication/replication-slots.ts";
import type { ClusterSpec } from "../spec/spec.ts";

/** One thing that is different after the takeover. */
export interface PlannedChange {
  /** The member's name. Null: all of them, or the cluster. */
  readonly member: string | null;
  /** The name of a parameter, the path of a file, `slot NAME`, `rule` … */
  readonly subject: string;
  readonly before: string;
  readonly after: string;
  readonly why: string;
}

/** What one subject adds to the plan of a takeover. Texts are sentences for people, without secrets. */
export interface PlanPart {
  readonly changes?: readonly PlannedChange[];
  /** What an operator should know before saying yes. */
  readonly warnings?: readonly string[];
  /** What has to be done by hand afterwards. */
  readonly toDo?: readonly string[];
  /** Why nothing is taken over, each with the way out. */
  readonly obstacles?: readonly string[];
  /** Is committed before the takeover begins. */
  readonly spec?: (spec: ClusterSpec) => ClusterSpec;
  /** So are these. */
  readonly tags?: readonly { readonly memberId: MemberId; readonly tags: Partial<MemberTags> }[];
  /** Members drop these by themselves. */
  readonly formerSlots?: readonly FormerSlot[];
}

/** All parts as one, in their order. */
export function sumOf(parts: readonly PlanPart[]): Required<PlanPart> {
  return {
    changes: parts.flatMap(({ changes = [] }) => changes),
    warnings: parts.flatMap(({ warnings = [] }) => warnings),
    toDo: parts.flatMap(({ toDo = [] }) => toDo),
    obstacles: parts.flatMap(({ obstacles = [] }) => obstacles),
    spec: (before) => parts.reduce((spec, part) => part.spec?.(spec) ?? spec, before),
    tags: parts.flatMap(({ tags = [] }) => tags),
    formerSlots: parts.flatMap(({ formerSlots = [] }) => formerSlots),
  };
}
