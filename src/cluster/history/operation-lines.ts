/**
 * Declares the lines in an operation's log. Like an event (`event-fields.ts`), a line is a code with the
 * fields that its sentence needs. Alternatively it is a text that came with a command. The sentence for a
 * code is built when the log is read (`api/http/line-sentences.ts`).
 */

import type { RestartStep } from "../members/restart.ts";
import type { CaCancelledFields, CaReplacedFields, CaSigningFields } from "./event-fields.ts";
import type { HostOperationKind } from "./operation-kind.ts";

export type LineCode = keyof LineFields;

/**
 * Maps each line's code to its fields. A code that is also the name of an event has the same meaning as that
 * event.
 */
export interface LineFields {
  readonly "initialize.begun": { member: string };
  readonly "take-over.begun": { member: string };
  readonly "reinitialize.begun": { member: string };
  readonly "reinitialize.superseded": { by: string };
  readonly "switchover.begun": { from: string; to: string };
  /** `to` is null if the target is whichever standby is best at that time. */
  readonly "switchover.due": { from: string; to: string | null };
  readonly "switchover.not-done": { reason: string };
  readonly "switchover.appointed": { member: string };
  /**
   * Another member than the target was chosen, because the target was behind or had not pledged in time
   * (recorded that it accepts no more WAL from the old primary).
   */
  readonly "switchover.other-appointed": { member: string };
  readonly "follow.begun": { member: string; source: string };
  readonly "promotion.begun": { loss: string | null };
  readonly "upgrade.checking": { from: number; to: number };
  readonly "upgrade.rehearsing": Record<string, never>;
  readonly "upgrade.stopping": { member: string };
  readonly "upgrade.upgrading": { member: string };
  readonly "upgrade.relinking": { tookMs: number };
  readonly "upgrade.committed": { to: number };
  /** `pauseMs` is the downtime, or null if it is not known. */
  readonly "upgrade.serving": { to: number; member: string; pauseMs: number | null };
  readonly "upgrade.undoing": { from: number; why: string };
  readonly "rollback.begun": { from: number; member: string };
  readonly "handover.begun": { from: string; site: string };
  readonly "handover.ceded": { site: string };
  readonly "handover.taken": { site: string };
  readonly "handover.refused": { site: string };
  /** The primary did not stop cleanly, so the site switchover was not offered to the other site. */
  readonly "handover.not-offered": { member: string };
  readonly "site.gave-way": { site: string };
  readonly "member.removing": { member: string };
  readonly "member.removed": { member: string };
  /** The member is not removed, because no other member had every acknowledged commit. */
  readonly "member.needed-as-primary": { member: string };
  readonly "member.stopping": { member: string };
  readonly "member.starting": { member: string };
  /** An operator requested the opposite before the operation had finished, such as a start during a stop. */
  readonly "member.otherwise": { by: string };
  readonly "host-operation.cancelled": { member: string; by: string };
  readonly "host-operation.begun": {
    member: string;
    kind: HostOperationKind;
    detail: string;
    attempt?: string;
  };
  readonly "restart.planned": { members: string };
  readonly "restart.member": { member: string; method: RestartStep["method"] };
  readonly "restart.paused": { by: string };
  readonly "restart.resumed": { by: string };
  readonly "restart.cancelled": { by: string; waitsFor: string | null };
  readonly "authority.replacing": { fingerprint: string; isHeld: boolean };
  readonly "authority.signing": CaSigningFields;
  readonly "authority.replaced": CaReplacedFields;
  readonly "authority.held": { by: string };
  readonly "authority.resumed": { by: string };
  readonly "authority.cancelled": { by: string } & CaCancelledFields;
  readonly "cluster.recovering": { member: string; clusterId: string; was: string };
  readonly "cluster.member-lost": { member: string };
  /** If `isAbandoned` is true, an operator has to choose the next primary. */
  readonly "cluster.recovered": { member: string; isAbandoned: boolean };
  /** The operation was abandoned when the Raft group was recovered from one member. */
  readonly "operation.left-behind": Record<string, never>;
  /** The migration has listed a running operation again, which newer ones had pushed off the list. */
  readonly "operation.listed-again": Record<string, never>;
}

/** A log line that `apply` wrote, as a code with fields. */
export interface CodedLine {
  readonly code: string;
  readonly fields: Readonly<Record<string, string | number | boolean | null>>;
}

/** A line as it is stored in an operation's log. */
export type OperationLine = { readonly atMs: number } & (
  | (CodedLine & { readonly message?: never })
  /** A line is plain text if the text came with a command, or if the line was stored as a sentence. */
  | { readonly message: string; readonly code?: never; readonly fields?: never }
);

/** Creates a log line from a code and every value that the code's sentence needs. */
export function line<Code extends LineCode>(code: Code, fields: LineFields[Code]): CodedLine {
  return { code, fields };
}
