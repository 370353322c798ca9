/**
 * Lines in the log of an operation: a code with what its sentence needs, as of events (`event-fields.ts`), or the text that came with
 * a command. Sentences are made for whoever reads the log (`api/http/line-sentences.ts`).
 */

import type { RestartStep } from "../members/restart.ts";
import type { AuthorityCancelled, AuthorityReplaced, AuthoritySigning } from "./event-fields.ts";
import type { HostOperationKind } from "./operation-kind.ts";

export type LineCode = keyof LineFields;

/** By the line's code. Codes that events have as well tell the same as those. */
export interface LineFields {
  readonly "initialize.begun": { member: string };
  readonly "take-over.begun": { member: string };
  readonly "reinitialize.begun": { member: string };
  readonly "reinitialize.superseded": { by: string };
  readonly "switchover.begun": { from: string; to: string };
  /** `to`: null where it goes to whoever is best then. */
  readonly "switchover.due": { from: string; to: string | null };
  readonly "switchover.not-done": { reason: string };
  readonly "switchover.appointed": { member: string };
  /** Not the target: that one was behind, or had not pledged in time. */
  readonly "switchover.other-appointed": { member: string };
  readonly "follow.begun": { member: string; source: string };
  readonly "promotion.begun": { loss: string | null };
  readonly "upgrade.checking": { from: number; to: number };
  readonly "upgrade.rehearsing": Record<string, never>;
  readonly "upgrade.stopping": { member: string };
  readonly "upgrade.upgrading": { member: string };
  readonly "upgrade.relinking": { tookMs: number };
  readonly "upgrade.committed": { to: number };
  /** `pauseMs`: null where it is not known. */
  readonly "upgrade.serving": { to: number; member: string; pauseMs: number | null };
  readonly "upgrade.undoing": { from: number; why: string };
  readonly "rollback.begun": { from: number; member: string };
  readonly "handover.begun": { from: string; site: string };
  readonly "handover.ceded": { site: string };
  readonly "handover.taken": { site: string };
  readonly "handover.refused": { site: string };
  /** The primary did not stop cleanly, so nothing was offered. */
  readonly "handover.not-offered": { member: string };
  readonly "site.gave-way": { site: string };
  readonly "member.removing": { member: string };
  readonly "member.removed": { member: string };
  /** It stays: nobody else held every acknowledged commit. */
  readonly "member.needed-as-primary": { member: string };
  readonly "member.stopping": { member: string };
  readonly "member.starting": { member: string };
  /** An operator wanted the opposite before the operation had ended. */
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
  readonly "authority.signing": AuthoritySigning;
  readonly "authority.replaced": AuthorityReplaced;
  readonly "authority.held": { by: string };
  readonly "authority.resumed": { by: string };
  readonly "authority.cancelled": { by: string } & AuthorityCancelled;
  readonly "cluster.recovering": { member: string; clusterId: string; was: string };
  readonly "cluster.member-lost": { member: string };
  /** `isAbandoned`: who is primary, a person has to say. */
  readonly "cluster.recovered": { member: string; isAbandoned: boolean };
  /** The group was recovered from one member, without it. */
  readonly "operation.left-behind": Record<string, never>;
  /** Below feature level 7 newer operations had pushed it off the list. */
  readonly "operation.listed-again": Record<string, never>;
}

/** A line that the rules wrote. */
export interface CodedLine {
  readonly code: string;
  readonly fields: Readonly<Record<string, string | number | boolean | null>>;
}

/** As it stands in the log. */
export type OperationLine = { readonly atMs: number } & (
  | (CodedLine & { readonly message?: never })
  /** It came with a command, or was written below feature level 5. */
  | { readonly message: string; readonly code?: never; readonly fields?: never }
);

/** What a line says, with every value that its sentence needs. */
export function line<Code extends LineCode>(code: Code, fields: LineFields[Code]): CodedLine {
  return { code, fields };
}
