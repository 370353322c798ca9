/**
 * The plan of an adoption is combined from parts, one for each topic, such as certificates, roles or slots.
 * This file defines a part, and how parts are combined.
 */
import type { MemberId } from "../../base/ids.ts";
import type { MemberTags } from "../member.ts";
import type { PreAdoptionSlot } from "../replication/replication-slots.ts";
import type { ClusterSpec } from "../spec/spec.ts";

/** The obstacle of an asynchronous server for which no replication mode is chosen. The command line recognizes it. */
export const MODE_NOT_CHOSEN =
  "Its replication is asynchronous, and guacamole fails over automatically. Choose a mode:";

/** One thing that is different after the adoption. */
export interface PlannedChange {
  /** The name of the affected member. Null if the change applies to all members, or to the cluster. */
  readonly member: string | null;
  /** What changes, such as the name of a parameter, the path of a file, `slot NAME` or `rule`. */
  readonly subject: string;
  readonly before: string;
  readonly after: string;
  readonly why: string;
}

/**
 * What one topic, such as certificates or slots, adds to the plan of an adoption. The texts are sentences for
 * people, and contain no secrets.
 */
export interface PlanPart {
  readonly changes?: readonly PlannedChange[];
  /** What an operator should know before confirming the adoption. */
  readonly warnings?: readonly string[];
  /** What the operator has to do manually after the adoption. */
  readonly toDo?: readonly string[];
  /** The reasons why the adoption is refused, each with its remedy. */
  readonly obstacles?: readonly string[];
  /** Returns the spec with this part's changes. The result is committed before the adoption starts. */
  readonly spec?: (spec: ClusterSpec) => ClusterSpec;
  /** The tags to add to members. They are committed before the adoption starts. */
  readonly tags?: readonly { readonly memberId: MemberId; readonly tags: Partial<MemberTags> }[];
  /** The replication slots that nothing uses after the adoption. The members drop them automatically. */
  readonly formerSlots?: readonly PreAdoptionSlot[];
}

/** Combines the parts into one, keeping their order. */
export function combineParts(parts: readonly PlanPart[]): Required<PlanPart> {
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
