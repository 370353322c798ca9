import type { ClusterId, Epoch, Generation, LogIndex, MemberId } from "../base/ids.ts";
import type { Lsn, Position } from "../base/lsn.ts";
import type { NotedStanza } from "./backup/backup-tool.ts";
import type { DueRun, Job, Rehearsed } from "./backup/job-records.ts";
import type { HookResult } from "./failover/hooks-status.ts";
import type { Ancestor, TimelineEpoch } from "./failover/timelines.ts";
import type { HostOperationKind, OperationKind } from "./history/operation-kind.ts";
import type { AuthorityAdvance, CertificateAuthority } from "./identity/authority-change.ts";
import type { Scope } from "./identity/identity.ts";
import type { UpgradeChange } from "./major-upgrade/upgrade-changes.ts";
import type {
  CloneFrom,
  Damage,
  DataNote,
  Member,
  MemberAddresses,
  MemberTags,
  ShownTrust,
  TagChange,
  VotingChoice,
} from "./member.ts";
import type { RestartStep, RestartStrategy } from "./members/restart.ts";
import type { PendingRestart } from "./members/window.ts";
import type { BegunWarning, WarningKey } from "./monitoring/open-warnings.ts";
import type { Subject } from "./monitoring/unconfirmed.ts";
import type { ConfigDrift } from "./observation.ts";
import type { FailedDeallocate } from "./pooler/failed-deallocate.ts";
import type { FreedReplay } from "./replication/freed-replay.ts";
import type { DroppedSlot } from "./replication/replication-slots.ts";
import type { LeftSlot } from "./replication/subscriptions.ts";
import type { BreakGlassEnd } from "./roles/break-glass.ts";
import type { DeclaredChanges, PowerfulRoles } from "./roles/declared.ts";
import type { DroppedRoles, DropTargets } from "./roles/drop-targets.ts";
import type { NotedLocalAccess } from "./roles/local-access.ts";
import type { SiteChange } from "./site/site-changes.ts";
import type { ClusterSpec } from "./spec/spec.ts";
import type {
  ApiToken,
  Cohort,
  FailoverPhase,
  FailoverPosition,
  InitdbOptions,
  Lineage,
  LostBesides,
} from "./state.ts";

/**
 * One entry of the log: a change of the cluster state. `apply()` makes it or refuses it with a reason. Both are
 * deterministic, so times and random values are part of the entry.
 */
export interface Command {
  /** Unique for each request. A command that is proposed twice takes effect once. */
  readonly id: string;
  /** The proposer's wall clock, for people and for expiry times. */
  readonly atMs: number;
  /** The author: a token's id, `issuer#subject` of an identity provider, `local` for the Unix socket, or `leader`. */
  readonly by: string;
  readonly change: Change;
  /** The request to the API, if there was one. */
  readonly asked?: RequestOrigin;
}

/** The request that led to a change. */
export interface RequestOrigin {
  /** The client's IP address. Null: a Unix socket. */
  readonly address: string | null;
  /** Method and path, without the query: `POST /v1/pause`. */
  readonly request: string;
  /** The reason that the author gave. Absent: none. */
  readonly reason?: string;
  /** The member that got the request. Absent: unknown. */
  readonly member?: MemberId;
  /** The author's name from the identity provider. Absent: unknown. */
  readonly callerName?: string;
}

export type Change =
  /** The first command of a log. */
  | {
      readonly kind: "form";
      readonly clusterId: ClusterId;
      readonly name: string;
      readonly spec: ClusterSpec;
      readonly authority: CertificateAuthority;
      readonly member: Member;
      readonly token: ApiToken;
      readonly featureLevel: number;
      /** As in `ClusterState`. */
      readonly requiresTls?: true;
    }
  | {
      readonly kind: "create-join-token";
      readonly tokenId: string;
      readonly secretHash: string;
      readonly expiresAtMs: number;
      /**
       * The new member takes the name of this one, whose removal starts at the same time. Absent: it replaces none.
       */
      readonly replaces?: MemberId;
    }
  | {
      readonly kind: "create-token";
      readonly tokenId: string;
      readonly secretHash: string;
      readonly scope: Scope;
      readonly name?: string;
      readonly expiresAtMs?: number;
    }
  | { readonly kind: "revoke-token"; readonly tokenId: string }
  /** The token was used at the command's time. */
  | { readonly kind: "note-token-use"; readonly tokenId: string }
  /** Ends one session of the console, which would last until `endsAtMs`. */
  | { readonly kind: "sign-out"; readonly sessionId: string; readonly endsAtMs: number }
  | { readonly kind: "sign-out-all" }
  | SiteChange
  | UpgradeChange
  | { readonly kind: "add-member"; readonly member: Member; readonly joinTokenId: string }
  | { readonly kind: "set-member-voting"; readonly memberId: MemberId; readonly voting: VotingChoice }
  /** Only the given tags change. */
  | { readonly kind: "set-member-tags"; readonly memberId: MemberId; readonly tags: Partial<MemberTags> }
  /** The member's host has new addresses. */
  | { readonly kind: "move-member"; readonly memberId: MemberId; readonly addresses: MemberAddresses }
  /** Whether the member's PostgreSQL asks the others for their password, and how poolers verify it then. */
  | {
      readonly kind: "ask-password";
      readonly memberId: MemberId;
      readonly isAsked: boolean;
      readonly shows?: ShownTrust;
    }
  /** Whether the member's host has a pooler. */
  | { readonly kind: "note-pooler"; readonly memberId: MemberId; readonly hasPooler: boolean }
  /** The log on the member's disk reaches this entry. */
  | {
      readonly kind: "note-log";
      readonly memberId: MemberId;
      readonly index: LogIndex;
      readonly data?: DataNote;
      /** The same of other members: each entry costs every host some pages of its disk. */
      readonly others?: readonly {
        readonly memberId: MemberId;
        readonly index: LogIndex;
        readonly data: DataNote;
      }[];
    }
  /** Starts the removal of a member. */
  | { readonly kind: "remove-member"; readonly memberId: MemberId; readonly operationId: string }
  /** Ends a removal, when no commit and no Raft configuration needs the member any more. */
  | { readonly kind: "forget-member"; readonly memberId: MemberId }
  /** A removed member has erased the cluster's secrets from its disk. */
  | { readonly kind: "note-erased"; readonly memberId: MemberId }
  /** Every member supports this feature level. */
  | { readonly kind: "raise-feature-level"; readonly level: number }
  /**
   * The majority is lost, and this member continues alone (`cluster/members/recover-group.ts`). This command is never
   * proposed: the recovery writes it to the log of a stopped member.
   */
  | {
      readonly kind: "recover-group";
      readonly clusterId: ClusterId;
      readonly memberId: MemberId;
      /** An operator wants this member's PostgreSQL as primary, whatever other members may have acknowledged. */
      readonly makePrimary: boolean;
      /** The first epoch of the new cluster. Absent before feature level 6: a primary keeps its epoch, and the next one is 1,000 further. */
      readonly epoch?: Epoch;
      /** All members are lost, and `memberId` is this new one. `history`: the lost cluster's last, by its archive. Absent: a member is left. */
      readonly newcomer?: { readonly member: Member; readonly history: Lineage };
      /** The cluster that is left is remembered (`cluster/members/former-clusters.ts`). Absent before feature level 7. */
      readonly former?: { readonly logIndex?: LogIndex; readonly isConfirmed?: true };
      /** With `newcomer`: the new cluster is a drill (`cluster/backup/drill.ts`). */
      readonly isDrill?: true;
    }
  /** The members of the clusters that this one was recovered from are to stop, whatever they object. */
  | { readonly kind: "confirm-recovery" }
  /** An operator means what the warnings of these subjects report. */
  | { readonly kind: "confirm"; readonly subjects: readonly Subject[] }
  /** Creates the PostgreSQL cluster: initdb on this member, clones on the others. */
  | {
      readonly kind: "initialize";
      readonly memberId: MemberId;
      readonly operationId: string;
      readonly options: InitdbOptions;
    }
  /** initdb has finished. From now on only data with this system identifier counts. */
  | { readonly kind: "record-system"; readonly memberId: MemberId; readonly systemIdentifier: string }
  /** Ends the epoch: standbys pledge, and receive nothing more of it. */
  | {
      readonly kind: "fence";
      readonly epoch: Epoch;
      readonly reason: string;
      readonly preferredId: MemberId | null;
      /**
       * The leader's observations, one sentence each, and how long the problem had lasted.
       */
      readonly evidence?: readonly string[];
      readonly detectionMs?: number | null;
    }
  /**
   * Starts the epoch after `previousEpoch`. A second appointment after the same epoch is refused, so there is one
   * winner.
   */
  | {
      readonly kind: "appoint";
      readonly memberId: MemberId;
      readonly previousEpoch: Epoch;
      readonly cohort: Cohort;
      readonly position: Position | null;
      readonly timelines: readonly TimelineEpoch[];
      readonly reason: string;
      /** Why the other members were not chosen. */
      readonly passedOver: readonly { readonly memberId: MemberId; readonly reason: string }[];
      /** For the failover history. */
      readonly positions?: readonly FailoverPosition[];
      readonly sinceFenceMs?: number | null;
      /** Why acknowledged commits may be lost. Absent: none are. */
      readonly loss?: string;
      /** The member runs as primary on this timeline, under this epoch so far, and is not promoted. Absent: it is a standby. */
      readonly continues?: TimelineEpoch;
    }
  | {
      readonly kind: "record-lineage";
      readonly epoch: Epoch;
      readonly timeline: Lineage["timeline"];
      readonly ancestors: readonly Ancestor[];
      /** Of that timeline. Only with a link to another site. */
      readonly mark?: string;
      readonly sinceFenceMs?: number | null;
    }
  /** The progress of a failover, recorded once per phase. */
  | {
      readonly kind: "record-phase";
      readonly epoch: Epoch;
      readonly phase: FailoverPhase;
      readonly sinceFenceMs: number | null;
    }
  /** The primary may start again after its clean end; and it was seen to run. */
  | { readonly kind: "allow-resume"; readonly epoch: Epoch; readonly fromLsn: Lsn; readonly bootId: string }
  | { readonly kind: "record-resumed"; readonly epoch: Epoch }
  /** Segments before this position have vanished from the running primary. */
  | { readonly kind: "doubt-wal"; readonly epoch: Epoch; readonly lsn: Lsn }
  /** The unlogged tables and slots that were lost when this epoch began. */
  | { readonly kind: "record-lost"; readonly epoch: Epoch; readonly lost: LostBesides }
  /** Changes the cluster's settings. Refused if they have another generation by now. */
  | {
      readonly kind: "change-spec";
      readonly generation: Generation;
      readonly spec: ClusterSpec;
      /** The declared roles and databases stay as they are, and are left out of `spec`. */
      readonly keepsDeclared?: true;
      /** Changes of declared roles and databases in the same step. */
      readonly declares?: DeclaredChanges;
      /** The same for members' tags. */
      readonly tags?: readonly TagChange[];
      /** Names that join those of the state. */
      readonly fromFiles?: readonly string[];
    }
  /**
   * Changes single declarations, so that the entry does not contain thousands of others. Refused if the settings have
   * another generation by now.
   */
  | { readonly kind: "declare"; readonly generation: Generation; readonly changes: DeclaredChanges }
  /** No member has these replication slots any more. */
  | { readonly kind: "forget-slots"; readonly slots: readonly DroppedSlot[] }
  /** All declarations up to this revision were in effect on the primary. */
  | { readonly kind: "note-declared"; readonly revision: number }
  /** The objects that declared drops mean. `dropped`: these roles were dropped, because the spec declares them absent. */
  | { readonly kind: "note-drops"; readonly targets: DropTargets; readonly dropped?: DroppedRoles }
  /** Pauses automatic failover until every reason is removed. */
  | { readonly kind: "pause"; readonly reason: string }
  /** Removes a reason; null: all of them. */
  | { readonly kind: "resume"; readonly reason: string | null }
  /** An operator ends the epoch in favour of a member, and accepts the loss of commits that it does not have. */
  | {
      readonly kind: "accept-loss";
      readonly epoch: Epoch;
      readonly memberId: MemberId;
      readonly position: Position;
      readonly expiresAtMs: number;
      /** The member has restored data, so it may be the epoch's own primary. Absent: it may not. */
      readonly isRestored?: true;
    }
  /** Announces new synchronous standbys. Until they are settled, both the old and the new rule count. */
  | { readonly kind: "change-cohort"; readonly epoch: Epoch; readonly cohort: Cohort }
  /** The announced standbys are in effect, and have everything that the old ones acknowledged. */
  | {
      readonly kind: "settle-cohort";
      readonly epoch: Epoch;
      readonly cohort: Cohort;
      /** The number of the announcement in its epoch (`CohortName`). */
      readonly number?: number;
    }
  | { readonly kind: "mark-data-ready"; readonly memberId: MemberId }
  | {
      readonly kind: "reinitialize-member";
      readonly memberId: MemberId;
      readonly operationId: string;
      /** The data directory that is to go. Absent: it is not known. */
      readonly dataId?: string;
      /** Absent: as the spec says. */
      readonly from?: CloneFrom;
    }
  /** Stops a member's PostgreSQL until `start-member`. A primary hands over first. */
  | {
      readonly kind: "stop-member";
      readonly memberId: MemberId;
      readonly operationId: string;
      readonly reason?: string;
      /** As in `StoppedMember`. */
      readonly isHostAway?: true;
    }
  | { readonly kind: "start-member"; readonly memberId: MemberId; readonly operationId: string }
  | {
      readonly kind: "begin-switchover";
      readonly targetId: MemberId;
      readonly operationId: string;
      readonly epoch: Epoch;
      /**
       * The schedule that this switchover carries out and ends. Absent: it was not scheduled.
       */
      readonly scheduleId?: string;
      /** As in `Switchover`. */
      readonly interrupts?: true;
      /** An operator has named a target that is outside the cohort because it is unfit. It needs the primary's last record. */
      readonly isOutside?: true;
    }
  /**
   * Schedules a switchover away from this primary, by the leader's wall clock. `targetId` null: to the best standby
   * at that time.
   */
  | {
      readonly kind: "schedule-switchover";
      readonly scheduleId: string;
      readonly primaryId: MemberId;
      readonly targetId: MemberId | null;
      readonly dueAtMs: number;
    }
  /** Cancels a scheduled switchover. `reason`: why it was impossible at its time; null: somebody cancelled it. */
  | { readonly kind: "cancel-switchover"; readonly scheduleId: string; readonly reason: string | null }
  /** Records the result of a hook. */
  | ({ readonly kind: "note-hook"; readonly memberId: MemberId } & Omit<HookResult, "atMs">)
  /** The member's PostgreSQL has found a damaged page. `damage` null: other data has replaced the damaged data. */
  | { readonly kind: "note-damage"; readonly memberId: MemberId; readonly damage: Damage | null }
  /** Records a manual change of PostgreSQL's configuration on a host. */
  | ({ readonly kind: "note-drift"; readonly memberId: MemberId } & ConfigDrift)
  /** Records what a member has ended, because commits waited for its replay. */
  | ({ readonly kind: "note-replay-freed"; readonly memberId: MemberId } & FreedReplay)
  /** Records failed `DEALLOCATE`s in a member's log. `moves`: their role gets session pooling, unless a mode was chosen. */
  | {
      readonly kind: "note-deallocate";
      readonly memberId: MemberId;
      readonly failure: FailedDeallocate;
      readonly moves: boolean;
    }
  /** Records a slot that a dropped subscription leaves on its publisher, or that it is gone. */
  | { readonly kind: "note-left-slot"; readonly leftSlot: LeftSlot; readonly isGone: boolean }
  /** Records that warnings have begun and ended. What is recorded already is passed over. */
  | {
      readonly kind: "note-warnings";
      readonly begun: readonly BegunWarning[];
      readonly ended: readonly WarningKey[];
    }
  /** A receiver of notifications needs no event up to this one. Null: no host names it any more. */
  | { readonly kind: "note-delivery"; readonly receiverId: string; readonly eventId: number | null }
  /** Creates a temporary superuser for one person and one client address. The password is not part of the command. */
  | {
      readonly kind: "request-break-glass";
      readonly grantId: string;
      readonly role: string;
      readonly verifier: string;
      readonly reason: string;
      readonly address: string;
      readonly durationMs: number;
    }
  | { readonly kind: "approve-break-glass"; readonly grantId: string }
  /** Extends the access by this time. */
  | { readonly kind: "extend-break-glass"; readonly grantId: string; readonly durationMs: number }
  /** Records local superuser access that was found on a host. */
  | { readonly kind: "note-local-access"; readonly access: NotedLocalAccess }
  /** Records roles that got the rights of a superuser while this break-glass role existed, and still have them. */
  | { readonly kind: "note-powerful-roles"; readonly role: string; readonly names: readonly string[] }
  /** The roles on the primary with the rights of a superuser. Null: too many to store. */
  | { readonly kind: "record-powerful-roles"; readonly roles: PowerfulRoles }
  | { readonly kind: "end-break-glass"; readonly grantId: string; readonly why: BreakGlassEnd }
  /** Records a role certificate before it is handed out. */
  | {
      readonly kind: "note-role-certificate";
      readonly role: string;
      readonly serial: string;
      readonly authority: string;
      readonly expiresAtMs: number;
    }
  /** Revokes a role certificate. `serial` null: all certificates of the role. */
  | { readonly kind: "revoke-role-certificates"; readonly role: string; readonly serial: string | null }
  /** Plans a restart of PostgreSQL on these members. `instance`: the server that runs there now. */
  | {
      readonly kind: "plan-restart";
      readonly operationId: string;
      readonly strategy: RestartStrategy;
      readonly isPendingOnly: boolean;
      readonly mayStall: boolean;
      readonly timeoutMs: number;
      readonly targets: readonly { readonly memberId: MemberId; readonly instance: string }[];
    }
  /** Plans the pending restarts, in the maintenance window that opened at `startMs`. */
  | {
      readonly kind: "begin-window-restart";
      readonly startMs: number;
      readonly operationId: string;
      readonly strategy: RestartStrategy;
      readonly timeoutMs: number;
      readonly targets: readonly { readonly memberId: MemberId; readonly instance: string }[];
    }
  /** Schedules the primary's return to its preferred zone for now. `lastId`: the return before it, as the leader knew. */
  | {
      readonly kind: "plan-return";
      readonly scheduleId: string;
      readonly primaryId: MemberId;
      readonly targetId: MemberId;
      readonly generation: Generation;
      readonly lastId: string | null;
    }
  /** What the leader knows of a restart that waits for a window. Null: none does. */
  | { readonly kind: "note-window"; readonly generation: Generation; readonly pending: PendingRestart | null }
  | ({ readonly kind: "begin-restart-step"; readonly operationId: string } & RestartStep)
  | {
      readonly kind: "end-restart-step";
      readonly operationId: string;
      readonly memberId: MemberId;
      readonly message: string;
    }
  | {
      readonly kind: "steer-restart";
      readonly operationId: string;
      readonly wish: "pause" | "resume" | "cancel";
    }
  /** Starts the replacement of the certificate authority. First, every member trusts both. */
  | {
      readonly kind: "replace-authority";
      readonly operationId: string;
      /** The member that got the request. */
      readonly memberId: MemberId;
      /** The certificate (PEM) of the present authority, and its SHA-256. */
      readonly presentPem: string;
      readonly presentFingerprint: string;
      readonly authority: CertificateAuthority;
      readonly fingerprint: string;
      readonly isHeld: boolean;
    }
  /** Every member is ready for the next step. */
  | {
      readonly kind: "advance-authority";
      readonly operationId: string;
      readonly step: AuthorityAdvance;
    }
  | {
      readonly kind: "steer-authority";
      readonly operationId: string;
      readonly wish: "hold" | "resume" | "cancel";
    }
  /** Records a backup, or a step of a restore. `detail` has no command, which may contain a key. */
  | {
      readonly kind: "begin-host-operation";
      readonly operationId: string;
      readonly operationKind: HostOperationKind;
      readonly memberId: MemberId;
      readonly detail: string;
      /** Two requests with one Idempotency-Key have one command. This tells whose was committed. */
      readonly attempt: string;
    }
  /** The member stops the work, and then ends the operation. */
  | { readonly kind: "cancel-host-operation"; readonly operationId: string }
  /** The leader begins a backup or a rehearsal that is due. */
  | {
      readonly kind: "begin-job";
      readonly job: Job;
      readonly operationId: string;
      readonly memberId: MemberId;
      readonly run: DueRun;
    }
  /** These backups and the WAL before this file are to go, by the settings and the history of this generation and epoch. */
  | {
      readonly kind: "begin-expiry";
      readonly expiryId: string;
      readonly backups: readonly string[];
      readonly walBefore: string | null;
      readonly generation: Generation;
      readonly epoch: Epoch;
    }
  /** An operator has asked for a removal, so the backups from before a shorter retention need not wait. */
  | { readonly kind: "end-retention-grace" }
  /** A member has seen pgBackRest's stanza, so it is never created again in these repositories. */
  | { readonly kind: "note-stanza"; readonly stanza: NotedStanza }
  /** What a new list shows to be gone. `walBefore` null: no WAL is. */
  | {
      readonly kind: "end-expiry";
      readonly expiryId: string;
      readonly removed: readonly string[];
      readonly walBefore: string | null;
    }
  /** Changes nothing. It gives a request that acted only on a host, like a reload, its entry in the audit trail. */
  | { readonly kind: "note-request" }
  | { readonly kind: "abort-switchover"; readonly operationId: string; readonly reason: string }
  | {
      readonly kind: "progress-operation";
      readonly operationId: string;
      readonly phase: string;
      readonly message: string;
    }
  | {
      readonly kind: "finish-operation";
      readonly operationId: string;
      readonly status: "succeeded" | "failed";
      readonly message: string;
      readonly rehearsed?: Rehearsed;
      /** Of a `reinitialize` that fails: the member's present data counts again. */
      readonly keepsData?: true;
    };

/** The result of a command. A refused command has changed nothing. */
export type Outcome =
  | { readonly ok: true }
  | {
      readonly ok: false;
      readonly code: RefusalCode;
      /** With `operation-running`, from feature level 7 on. */
      readonly holder?: Holder;
      /** Only below feature level 5, like the hint. Otherwise `api/http/refusal-sentences.ts` has the sentence. */
      readonly message?: string;
      readonly hint?: string | null;
    };

/** The running operation that is in the way, with the name of its member. */
export interface Holder {
  readonly id: string;
  readonly kind: OperationKind;
  readonly member: string;
}

/** Stable, because scripts rely on it. The API's problem documents have the same codes. */
export type RefusalCode =
  | "already-formed"
  | "following"
  | "not-following"
  | "site-linked"
  | "link-unknown"
  | "site-ceded"
  | "password-unshared"
  | "drill"
  | "site-mirrored"
  | "way-back-open"
  | "no-way-back"
  | "not-formed"
  | "name-taken"
  | "join-token-unknown"
  | "join-token-used"
  | "join-token-expired"
  | "already-initialized"
  | "not-initialized"
  | "member-unknown"
  | "member-unsuitable"
  | "stale-epoch"
  | "stale-generation"
  | "stale-loss"
  | "too-many-declared"
  | "paused-already"
  | "not-paused"
  | "paused"
  | "scheduled-already"
  | "not-scheduled"
  | "time-passed"
  | "stale-operation"
  | "not-steerable"
  | "operation-running"
  | "feature-level-low"
  | "feature-level-reached"
  | "last-head"
  | "last-member"
  | "last-voter"
  | "member-is-primary"
  | "member-leaving"
  | "member-needed"
  | "member-stopped"
  | "member-not-stopped"
  | "stop-would-block"
  | "name-bound"
  | "too-many-voters"
  | "token-unknown"
  | "token-name-taken"
  | "too-many-sign-outs"
  | "too-many-tokens"
  | "too-many-break-glass"
  | "break-glass-unknown"
  | "break-glass-ended"
  | "break-glass-open"
  | "break-glass-not-approved"
  | "break-glass-same-asker"
  | "break-glass-too-long"
  | "noted-already"
  | "role-certificate-unknown"
  | "too-many-role-certificates"
  /** A bug: the command failed with an exception. From feature level 5 on; below that, the member stops. */
  | "command-failed";

/** An event for people and for `/v1/events`. `event-fields.ts` has the fields of each. */
export interface ClusterEvent {
  /** A constant name with dots, for instance `primary.appointed`. */
  readonly name: string;
  readonly atMs: number;
  /** Only below feature level 5. Otherwise `api/history/event-sentences.ts` has the sentence. */
  readonly message?: string;
  readonly fields: Readonly<Record<string, string | number | boolean | null>>;
  /** This event is an entry of the audit trail, and only shown there. */
  readonly audit?: AuditedChange;
}

/** A change for the audit trail. The event has its time and author. */
export interface AuditedChange extends Omit<RequestOrigin, "callerName"> {
  readonly kind: Change["kind"];
  /** The name of the token at that time, or the name from the identity provider. Null: there was none. */
  readonly byName: string | null;
  readonly values: readonly AuditedValue[];
  /** How many more values changed. */
  readonly untold: number;
}

/** A value before and after, as JSON. Null: it did not exist, or no longer exists. Secrets are masked. */
export interface AuditedValue {
  readonly path: string;
  readonly before: string | null;
  readonly after: string | null;
}
