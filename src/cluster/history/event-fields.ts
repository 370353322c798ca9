/**
 * The fields of each event. Members compare events, so the rules write no sentences: a changed comma would make members differ. The
 * fields contain every value that a sentence needs, and the API makes the sentence (`api/history/event-sentences.ts`).
 */

import type { Scope } from "../identity/identity.ts";
import type { MemberAddresses, VotingChoice } from "../member.ts";
import type { RestartStep } from "../members/restart.ts";
import type { FreedReplay } from "../replication/freed-replay.ts";
import type { BreakGlassEnd } from "../roles/break-glass.ts";
import type { DroppedRoles } from "../roles/drop-targets.ts";
import type { HostOperationKind, OperationKind } from "./operation-kind.ts";

export type EventName = keyof EventFields;

/** By the event's name, without `by`, which every event has. Names in a list are separated by commas. */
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
  readonly "postgres.initialize": OfMember & OfOperation;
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
    /** Null: for the first epoch. */
    position: string | null;
  } & CohortFields;
  readonly "primary.promoted": { epoch: number; member: string; timeline: number };
  readonly "primary.resumed": { epoch: number; member: string };
  readonly "cohort.changing": { epoch: number } & CohortFields;
  readonly "cohort.changed": { epoch: number } & CohortFields;
  readonly "member.data-ready": OfMember;
  readonly "member.reinitialize": OfMember & OfOperation;
  readonly "member.joined": {
    member: string;
    memberId: string;
    kind: string;
    /** Id of the member that it replaces, and the operation that removes that one. */
    replaces?: string;
    operation?: string;
  };
  readonly "member.voting": { member: string; voting: VotingChoice };
  readonly "member.moved": { member: string } & MemberAddresses;
  readonly "member.tags": { member: string; failoverPriority: number; isNoFailover: boolean };
  readonly "member.removing": { member: string; memberId: string; operation: string };
  readonly "member.removed": { member: string; memberId: string };
  readonly "member.erased": { member: string; memberId: string };
  readonly "member.stopping": OfMember & OfOperation & { reason: string | null; isHostAway: boolean };
  readonly "member.starting": OfMember & OfOperation;
  readonly "join-token.created": { token: string };
  readonly "token.created": TokenFields;
  readonly "token.revoked": TokenFields;
  readonly "switchover.begun": { from: string; to: string; operation: string; isScheduled: boolean };
  readonly "switchover.aborted": { operation: string; reason: string };
  readonly "switchover.scheduled": ScheduleFields;
  readonly "switchover.unscheduled": ScheduleFields;
  readonly "switchover.not-done": ScheduleFields & { reason: string };
  readonly "host-operation.begun": OfMember & OfOperation & { kind: HostOperationKind; detail: string };
  readonly "host-operation.cancelled": OfMember & OfOperation & { kind: string };
  readonly "operation.succeeded": EndedOperation;
  readonly "operation.failed": EndedOperation;
  readonly "restart.planned": { members: string; operation: string };
  readonly "restart.member": OfMember & OfOperation & { method: RestartStep["method"] };
  /** `detail`: what the leader saw, as a text. */
  readonly "restart.member-back": OfMember & OfOperation & { detail: string };
  readonly "restart.paused": OfOperation;
  readonly "restart.resumed": OfOperation;
  /** `waitsFor`: the member in progress, which comes back first. */
  readonly "restart.cancelled": OfOperation & { waitsFor: string | null };
  readonly "authority.replacing": { fingerprint: string; operation: string };
  readonly "authority.signing": OfOperation & AuthoritySigning;
  readonly "authority.replaced": OfOperation & AuthorityReplaced;
  readonly "authority.held": OfOperation;
  readonly "authority.resumed": OfOperation;
  readonly "authority.cancelled": OfOperation & AuthorityCancelled;
  readonly "spec.changed": {
    generation: number;
    durability: string;
    /** Paths of changed values, and how many more there are. */
    changed?: string;
    unnamed?: number;
  };
  readonly "spec.declared": { generation: number; count: number; names: string; unnamed: number };
  readonly "failover.paused": { reason: string };
  /** `left`: how many other reasons remain. */
  readonly "failover.resumed": { reason: string | null; left: number };
  readonly "failover.loss-accepted": { epoch: number; member: string; position: string };
  readonly "break-glass.requested": GrantFields & { reason: string };
  readonly "break-glass.approved": GrantFields;
  /** `asker`: the person that it is open for. `by` may have approved it. */
  readonly "break-glass.opened": GrantFields & { asker: string };
  readonly "break-glass.extended": GrantFields;
  readonly "break-glass.ended": GrantFields & { why: BreakGlassEnd };
  readonly "break-glass.local-opened": LocalAccessFields;
  readonly "break-glass.local-closed": LocalAccessFields;
  readonly "break-glass.left-behind": { role: string; names: string };
  readonly "role.dropped": DroppedRoles;
  readonly "role.certificate": { role: string; serial: string; expiresAtMs: number };
  /** `role`: the first one; `unnamed`: how many more there are. `serial`: null for several certificates. */
  readonly "role.certificate-revoked": {
    role: string;
    unnamed: number;
    count: number;
    serial: string | null;
  };
  /** `sessions`: the first few of `count`. */
  readonly "replay.freed": OfMember & { how: FreedReplay["how"]; sessions: string; count: number };
  /** `role`: null if it is not known. `isMoved`: it has got session pooling. */
  readonly "pooler.deallocate-failed": OfMember & {
    role: string | null;
    statement: string;
    sinceMs: number;
    isMoved: boolean;
  };
  /** `backups`: their names. `walBefore`: null if no WAL was removed. */
  readonly "backup.expired": { backups: string; count: number; walBefore: string | null };
  readonly "warning.begun": WarningFields & { hint: string };
  /** `text`: as at its beginning. */
  readonly "warning.ended": WarningFields & { begunAtMs: number };
  readonly "hook.ran": HookFields;
  readonly "hook.failed": HookFields;
  readonly "config.drift": DriftFields;
  readonly "config.drift-undone": DriftFields;
}

type OfMember = { member: string };
type OfOperation = { operation: string };
type TokenFields = { token: string; scope: Scope; name?: string };
type WarningFields = { code: string; member: string | null; about: string | null; text: string };
type HookFields = { member: string; hook: string; attempts: number; detail: string };
type DriftFields = { member: string; place: "file" | "alter-system"; names: string };
type GrantFields = { grant: string; role: string; address: string; durationMs: number };
/** `detail`: the result, in the words of whoever ended it. */
type EndedOperation = { operation: string; kind: OperationKind; detail: string };

/** `to`: null for the best standby at that time. */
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

/** The synchronous standbys, and how many of them a commit needs. */
export type CohortFields = { standbys: string; k: number; isLeased: boolean };

/** `endedJoinTokens`: how many unused join tokens named the other CA. */
export type AuthoritySigning = { fingerprint: string; endedJoinTokens: number };
/** `cancelledBy`: the old CA stayed, because this operator cancelled the replacement. */
export type AuthorityReplaced = { fingerprint: string; cancelledBy: string | null };
/** `wasSigning`: members have certificates of the other CA, and get new ones first. */
export type AuthorityCancelled = { wasSigning: boolean; endedJoinTokens: number };
