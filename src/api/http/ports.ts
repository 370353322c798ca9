import type { Clock } from "../../base/clock.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Result } from "../../base/result.ts";
import type { Aim } from "../../cluster/backup/restore-plan.ts";
import type { RequestOrigin } from "../../cluster/command.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import type { Ask } from "../../cluster/host-calls.ts";
import type { CertificateAuthority } from "../../cluster/identity/authority-change.ts";
import type { WantedPods } from "../../cluster/kubernetes/pod.ts";
import type { Member, MemberTags } from "../../cluster/member.ts";
import type { HostMeasures } from "../../cluster/monitoring/host-measures.ts";
import type { WalTimes } from "../../cluster/monitoring/wal-times.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { Balancing } from "../../cluster/status/balancing.ts";
import type { Outage } from "../../cluster/status/writable.ts";
import type { Route } from "../../system/http.ts";
import type { FromBackupBody, FromBackupDocument } from "../backup/from-backup-documents.ts";
import type { AuditRecordDocument } from "../history/event-documents.ts";
import type { ProblemCode } from "./problem-codes.ts";

/**
 * Everything that the API needs from the rest of the member. `main` supplies it, so the API does not depend on Raft,
 * PostgreSQL or certificates, and tests can supply their own.
 */
export interface ApiPorts {
  /** This member's name, from its configuration file. */
  readonly name: string;
  /** This host's tags for health checks, from its configuration file. */
  readonly balancing: Balancing;
  /** How this host reaches the API of a linked site. */
  readonly siteRoute: Route;
  /** Version of the binary. */
  readonly version: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Null until this member formed or joined. */
  memberId(): MemberId | null;
  /** Null until this member formed or joined. */
  consensus(): Consensus | null;
  /** This member's status; null before its first report. */
  localStatus(): MemberStatus | null;
  /** Why this process should be restarted; null while its loops run. For `/liveness`. */
  stalledReason(): string | null;
  /** This primary's disk is stalled, and holds the Raft log, too: it would not hear of its successor. Absent: never. */
  isStranded?(): boolean;
  /** Why `form` or `join` stopped halfway. Null: neither did. */
  startFailure(): Refusal | null;
  /** With `init = "auto"`: what this host waits for, as a clause. Null: people form and initialize the cluster. */
  founding(): string | null;
  /** Hashes of the secrets for links that this host's spec file has now. None if it cannot be read. */
  sharedHashes(): Promise<readonly string[]>;
  /** Starts a new cluster with this member as its first voter. Only over the Unix socket. */
  form(request: FormRequest): Promise<Result<Formed, Refusal>>;
  /** Joins an existing cluster. Only over the Unix socket. */
  join(request: JoinRequest): Promise<Result<Joined, Refusal>>;
  /** Makes a new cluster from a backup. Only over the Unix socket. `show` is null if that was not begun. */
  readonly fromBackup: {
    begin(body: FromBackupBody, aim: Aim, canAsk: boolean): Result<FromBackupDocument, Refusal>;
    show(): FromBackupDocument | null;
  };
  /**
   * The existing member's side of `join`: adds the new member, and signs its certificate. The secret has been
   * checked.
   */
  admit(request: AdmitRequest): Promise<Result<Admission, Refusal>>;
  /**
   * Answers an encrypted question from a host that looks for its cluster. Null: the secrets differ, or there is none
   * here.
   */
  answerDiscovery(question: string): Promise<string | null>;
  /** Creates a CA that can replace the present one. */
  succeedAuthority(state: ClusterState): Promise<CertificateAuthority>;
  /** As in `ClusterSnapshot`. */
  seenLsn(): Lsn | null;
  /** As in `ClusterSnapshot`. */
  walTimes(): WalTimes | null;
  /** As in `ClusterSnapshot`. */
  ownRemoval(): { readonly isErased: boolean } | null;
  /** Null: writes are accepted, or there is no initialized cluster. */
  outage(): Outage | null;
  readonly ask: Ask;
  /** Asks Kubernetes. Null: no chart names them. The error is a clause. */
  wantedPods(): Promise<Result<WantedPods | null, string>>;
  /** Answers within a second. Null until this member formed or joined. */
  measureHost(): Promise<HostMeasures | null>;
  /** Called when the metrics are fetched over the network. */
  onScrape?(): void;
  /** Called for refusals, reads of secrets and uncommitted entries, which only this member records. */
  onAttempt?(record: AuditRecordDocument): void;
  /** The port for client certificates; null: none. A problem: why the member does not listen. */
  certificateListener(): { readonly port: number | null; readonly problem: string | null };
  /** Signs a client certificate for a PostgreSQL role. The error says what is wrong with the request. */
  signRole(authority: CertificateAuthority, request: SignRoleRequest): Promise<Result<SignedRole, string>>;
  /** A new UUID. */
  newId(): string;
  /** A new secret of at least 128 random bits, from A-Z, a-z, 0-9 and `-`. */
  newSecret(): string;
  /** Random bytes. */
  newSalt(bytes: number): Uint8Array;
}

export interface FormRequest {
  /** The name that people see. */
  readonly clusterName: string;
  /** By the default rules, clients on other hosts need TLS. */
  readonly requiresTls: boolean;
  readonly asked: RequestOrigin;
}

export interface Formed {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** The first admin token (`gcm_<id>_<secret>`). It is shown once and not stored. */
  readonly token: string;
  readonly caPem: string;
}

export interface JoinRequest {
  /** host:port of the API of any member. */
  readonly address: string;
  /** Text for `parseJoinToken`. */
  readonly token: string;
  /** If given, the cluster must have this name. */
  readonly expectedName: string | null;
}

export interface Joined {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly memberId: MemberId;
}

export interface AdmitRequest {
  /** The join token's id. `add-member` marks it as used. */
  readonly tokenId: string;
  readonly secret: string;
  readonly csrPem: string;
  readonly name: string;
  /** Host names and addresses for the certificate. */
  readonly hosts: readonly string[];
  readonly addresses: { readonly api: string; readonly peer: string; readonly postgres: string };
  readonly kind: Member["kind"];
  readonly tags: MemberTags;
  readonly asked: RequestOrigin;
}

export interface SignRoleRequest {
  readonly csrPem: string;
  readonly role: string;
  /** The certificate expires earlier if the CA does. */
  readonly expiresAtMs: number;
}

export interface SignedRole {
  readonly certificatePem: string;
  /** Hexadecimal. */
  readonly serial: string;
  /** SHA-256 of the signing CA's certificate, hexadecimal. */
  readonly authority: string;
  readonly expiresAtMs: number;
}

export interface Admission {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly memberId: MemberId;
  /** The CA that signed the member's certificate. */
  readonly caPem: string;
  /** All CAs that the member trusts. */
  readonly trustedPem: string;
  readonly certificatePem: string;
  readonly peers: readonly { readonly id: MemberId; readonly name: string; readonly address: string }[];
  /** The new member may not stand for election before it has this committed entry. */
  readonly promotableFrom: LogIndex;
  /**
   * How often the group was recovered from one survivor. Members with different numbers do not talk to each other.
   */
  readonly recoveryEpoch: number;
}

/**
 * Why a request was refused. `status` is the HTTP status: 409 unless
 * the fault lies elsewhere (422 bad input, 500 this host, 502 the other member, 503 no leader, 504 unknown result).
 */
export interface Refusal {
  readonly code: ProblemCode;
  readonly message: string;
  readonly hint: string | null;
  readonly status: 401 | 403 | 409 | 422 | 500 | 502 | 503 | 504;
}
