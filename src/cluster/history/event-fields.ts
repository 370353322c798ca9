/**
 * Declares the fields of each event. Members compare their events, so `apply` writes no sentences into an
 * event: a changed comma would make members of different releases differ. The fields contain every value that
 * a sentence needs, and the API builds the sentence (`api/history/event-sentences.ts`).
 */

import type { Scope } from "../identity/identity.ts";
import type { MemberAddresses, VotingChoice } from "../member.ts";
import type { RestartStep } from "../members/restart.ts";
import type { UnblockedReplay } from "../replication/unblocked-replay.ts";
import type { BreakGlassEnd } from "../roles/break-glass.ts";
import type { CorrectedObjects } from "../roles/corrections.ts";
import type { DroppedRoles } from "../roles/drop-targets.ts";
import type { HostOperationKind, OperationKind } from "./operation-kind.ts";

export type EventName = keyof EventFields;

/**
 * Maps each event's name to its fields, without the field `by`, which every event has. A list of names is one
 * string, separated by commas.
 *
 * Names and fields keep their released spelling: `cohort` means the synchronous standbys, `head` the standby
 * leader, `way-back` the rollback window, and `authority` the cluster's CA. `unnamed` is the number of names
 * that a list omits.
 */
export interface EventFields {
  readonly "cluster.formed": { clusterId: string; member: string; cluster: string };
  readonly "cluster.recovered": {
    member: string;
    lost: string;
    was: string;
    clusterId: string;
    makePrimary: boolean;
  };
  readonly "cluster.recovery-confirmed": { members: string };
  readonly "cluster.feature-level": { level: number };
  readonly "postgres.initialize": MemberField & OperationField;
  readonly "postgres.initialized": { systemIdentifier: string; member: string };
  readonly "site.following": { member: string; source: string };
  readonly "site.source-set": { hosts: string; isAnew: boolean };
  readonly "postgres.upgrade-begun": { operation: string; goal: string; from: number; to: number };
  readonly "postgres.major-changed": { operation: string; from: number; to: number };
  readonly "postgres.way-back-ended": { member: string; from: number; why: string };
  readonly "site.source-moved": { source: string; timeline: number };
  readonly "site.major-changed": { member: string; to: number };
  readonly "site.halted": { why: string };
  readonly "site.head-moved": { member: string };
  readonly "site.promoting": { operation: string; loss: string | null };
  readonly "site.link-added": Record<string, never>;
  readonly "site.linked": { site: string };
  readonly "site.unlinked": { site: string };
  readonly "site.handing-over": { from: string; site: string; operation: string };
  readonly "site.ceded": { site: string; term: number };
  readonly "site.refusing": { site: string; why: string };
  readonly "site.offer-refused": { site: string };
  readonly "site.reclaimed": { site: string };
  readonly "site.gave-way": { site: string; isPlanned: boolean };
  readonly "primary.fenced": { epoch: number; member: string; reason: string };
  readonly "primary.appointed": {
    epoch: number;
    member: string;
    reason: string;
    passedOver: string;
    /** The successor's timeline and LSN. Null for the first epoch. */
    position: string | null;
  } & SyncStandbysFields;
  readonly "primary.promoted": { epoch: number; member: string; timeline: number };
  readonly "primary.resumed": { epoch: number; member: string };
  readonly "cohort.changing": { epoch: number } & SyncStandbysFields;
  readonly "cohort.changed": { epoch: number } & SyncStandbysFields;
  readonly "member.data-ready": MemberField;
  readonly "member.reinitialize": MemberField & OperationField;
  readonly "member.joined": {
    member: string;
    memberId: string;
    kind: string;
    /**
     * `replaces` is the id of the member that the new member replaces. `operation` is the operation that
     * removes the replaced member.
     */
    replaces?: string;
    operation?: string;
  };
  readonly "member.voting": { member: string; voting: VotingChoice };
  readonly "member.moved": { member: string } & MemberAddresses;
  readonly "member.tags": { member: string; failoverPriority: number; isNoFailover: boolean };
  readonly "member.removing": { member: string; memberId: string; operation: string };
  readonly "member.removed": { member: string; memberId: string };
  readonly "member.erased": { member: string; memberId: string };
  readonly "member.stopping": MemberField & OperationField & { reason: string | null; isHostAway: boolean };
  readonly "member.starting": MemberField & OperationField;
  readonly "join-token.created": { token: string };
  readonly "token.created": TokenFields;
  readonly "token.revoked": TokenFields;
  readonly "switchover.begun": { from: string; to: string; operation: string; isScheduled: boolean };
  readonly "switchover.aborted": { operation: string; reason: string };
  readonly "switchover.scheduled": ScheduleFields;
  readonly "switchover.unscheduled": ScheduleFields;
  readonly "switchover.not-done": ScheduleFields & { reason: string };
  readonly "host-operation.begun": MemberField & OperationField & { kind: HostOperationKind; detail: string };
  readonly "host-operation.cancelled": MemberField & OperationField & { kind: string };
  readonly "operation.succeeded": FinishedOperationFields;
  readonly "operation.failed": FinishedOperationFields;
  readonly "restart.planned": { members: string; operation: string };
  readonly "restart.member": MemberField & OperationField & { method: RestartStep["method"] };
  /** `detail` describes what the leader observed when the member was back. */
  readonly "restart.member-back": MemberField & OperationField & { detail: string };
  readonly "restart.paused": OperationField;
  readonly "restart.resumed": OperationField;
  /**
   * `waitsFor` is the member that is being restarted, which must come back first. It is null if there is
   * none.
   */
  readonly "restart.cancelled": OperationField & { waitsFor: string | null };
  readonly "authority.replacing": { fingerprint: string; operation: string };
  readonly "authority.signing": OperationField & CaSigningFields;
  readonly "authority.replaced": OperationField & CaReplacedFields;
  readonly "authority.held": OperationField;
  readonly "authority.resumed": OperationField;
  readonly "authority.cancelled": OperationField & CaCancelledFields;
  readonly "spec.changed": {
    generation: number;
    durability: string;
    /** `changed` lists the paths of changed values, and `unnamed` is the number of further paths. */
    changed?: string;
    unnamed?: number;
  };
  readonly "spec.declared": { generation: number; count: number; names: string; unnamed: number };
  readonly "failover.paused": { reason: string };
  /** `left` is the number of other pauses that remain in effect. */
  readonly "failover.resumed": { reason: string | null; left: number };
  readonly "failover.loss-accepted": { epoch: number; member: string; position: string };
  readonly "break-glass.requested": GrantFields & { reason: string };
  readonly "break-glass.approved": GrantFields;
  /** `asker` is the person who has the access. `by` may instead be the person who gave the last approval. */
  readonly "break-glass.opened": GrantFields & { asker: string };
  readonly "break-glass.extended": GrantFields;
  readonly "break-glass.ended": GrantFields & { why: BreakGlassEnd };
  readonly "break-glass.local-opened": LocalAccessFields;
  readonly "break-glass.local-closed": LocalAccessFields;
  readonly "break-glass.left-behind": { role: string; names: string };
  readonly "declared.corrected": CorrectedObjects;
  readonly "role.dropped": DroppedRoles;
  readonly "role.certificate": { role: string; serial: string; expiresAtMs: number };
  /**
   * `role` lists the first few roles, and `unnamed` is the number of further roles. `serial` is null if
   * several certificates were revoked.
   */
  readonly "role.certificate-revoked": {
    role: string;
    unnamed: number;
    count: number;
    serial: string | null;
  };
  /**
   * guacamole has unblocked a standby's replay, for which commits were waiting. `count` is the number of
   * terminated sessions, and `sessions` lists the first few.
   */
  readonly "replay.freed": MemberField & { how: UnblockedReplay["how"]; sessions: string; count: number };
  /** `role` is null if the role is not known. `isMoved` is true if the role was moved to session pooling. */
  readonly "pooler.deallocate-failed": MemberField & {
    role: string | null;
    statement: string;
    sinceMs: number;
    isMoved: boolean;
  };
  /** `backups` lists the names of the removed backups. `walBefore` is null if no WAL was removed. */
  readonly "backup.expired": { backups: string; count: number; walBefore: string | null };
  readonly "warning.begun": WarningFields & { hint: string };
  /** `text` is the text that the warning had when it began. */
  readonly "warning.ended": WarningFields & { begunAtMs: number };
  readonly "hook.ran": HookFields;
  readonly "hook.failed": HookFields;
  readonly "config.drift": DriftFields;
  readonly "config.drift-undone": DriftFields;
}

type MemberField = { member: string };
type OperationField = { operation: string };
type TokenFields = { token: string; scope: Scope; name?: string };
type WarningFields = { code: string; member: string | null; about: string | null; text: string };
type HookFields = { member: string; hook: string; attempts: number; detail: string };
type DriftFields = { member: string; place: "file" | "alter-system"; names: string };
type GrantFields = { grant: string; role: string; address: string; durationMs: number };
/**
 * The fields of a finished operation. `detail` is the result, as worded by the member that finished the
 * operation.
 */
type FinishedOperationFields = { operation: string; kind: OperationKind; detail: string };

/**
 * The fields of a scheduled switchover. `to` is null if the target is whichever standby is best at that time.
 */
type ScheduleFields = { from: string; to: string | null; dueAtMs: number; operation: string };

type LocalAccessFields = {
  member: string;
  who: string;
  systemUser: string;
  reason: string;
  session: string;
  happenedAtMs: number;
  exitCode: number | null;
};

/**
 * The synchronous standbys, and the number `k` of them that must acknowledge a commit. `isLeased` is true
 * with asynchronous replication.
 */
export type SyncStandbysFields = { standbys: string; k: number; isLeased: boolean };

/**
 * The fields of the step in which another CA starts to sign. `endedJoinTokens` is the number of unused join
 * tokens that became invalid, because they named the CA that signed before.
 */
export type CaSigningFields = { fingerprint: string; endedJoinTokens: number };
/**
 * The fields of the last step of a CA replacement. `cancelledBy` is the operator who cancelled the
 * replacement, in which case the old CA has stayed.
 */
export type CaReplacedFields = { fingerprint: string; cancelledBy: string | null };
/**
 * The fields of a cancelled CA replacement. If `wasSigning` is true, members already have certificates of the
 * new CA, and first get certificates of the old CA again.
 */
export type CaCancelledFields = { wasSigning: boolean; endedJoinTokens: number };
