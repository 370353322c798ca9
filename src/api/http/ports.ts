import type { Clock } from "../../base/clock.ts";
import type { ClusterId, LogIndex, MemberId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import type { Lsn } from "../../base/lsn.ts";
import type { Result } from "../../base/result.ts";
import type { ParsedTarget } from "../../cluster/backup/restore-plan.ts";
import type { RequestOrigin } from "../../cluster/command.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import type { CertificateAuthority } from "../../cluster/identity/authority-change.ts";
import type { DesiredPods } from "../../cluster/kubernetes/pod.ts";
import type { Member, MemberTags } from "../../cluster/member.ts";
import type { HostMeasures } from "../../cluster/monitoring/host-measures.ts";
import type { PrimaryLsnHistory } from "../../cluster/monitoring/wal-times.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { Outage } from "../../cluster/safety/writable.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { LoadBalancerTags } from "../../cluster/status/balancing.ts";
import type { Route } from "../../system/http.ts";
import type { FromBackupBody, FromBackupDocument } from "../backup/from-backup-documents.ts";
import type { AuditRecordDocument } from "../history/event-documents.ts";
import type { ProblemCode } from "./problem-codes.ts";

/**
 * Everything that the API needs from the rest of the member. `main` supplies it, so the API does not depend
 * on Raft, PostgreSQL or certificates, and tests can supply their own.
 */
export interface ApiPorts {
  /** This member's name, from its configuration file. */
  readonly name: string;
  /** This host's tags for health checks, from its configuration file. */
  readonly balancing: LoadBalancerTags;
  /** The network route by which this host reaches the API of a linked site. */
  readonly siteRoute: Route;
  /** The version of the guacamole binary. */
  readonly version: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Returns null until this member has formed or joined a cluster. */
  memberId(): MemberId | null;
  /** Returns null until this member has formed or joined a cluster. */
  consensus(): Consensus | null;
  /** Returns this member's latest status, or null before the member has published its first status. */
  localStatus(): MemberStatus | null;
  /**
   * Returns the reason why this process should be restarted, or null while its loops run. `/liveness` answers
   * with this reason.
   */
  stalledReason(): string | null;
  /**
   * Checks whether this member is a primary whose stalled disk also holds the Raft log, so that the member
   * would not learn that a successor was promoted. An absent method means false.
   */
  isStranded?(): boolean;
  /** Checks whether this member is a primary that reaches no other member. An absent method means false. */
  isIsolated?(): boolean;
  /** Returns how long ago this member last checked its PostgreSQL. An absent method means just now. */
  statusAgeMs?(): number;
  /** Returns the reason why `form` or `join` stopped halfway, or null if neither did. */
  startFailure(): Refusal | null;
  /**
   * With `init = "auto"`, returns a clause that says what this host's bootstrap waits for. Returns null if
   * the cluster is formed and initialized manually.
   */
  bootstrapWait(): string | null;
  /**
   * Returns the hashes of the secrets for site links that are currently in this host's spec file. The list is
   * empty if the file cannot be read.
   */
  linkSecretHashes(): Promise<readonly string[]>;
  /**
   * Starts a new cluster with this member as its first voter. The API accepts this request only over the Unix
   * socket.
   */
  form(request: FormRequest): Promise<Result<FormedCluster, Refusal>>;
  /** Joins an existing cluster. The API accepts this request only over the Unix socket. */
  join(request: JoinRequest): Promise<Result<JoinedCluster, Refusal>>;
  /**
   * Creates a new cluster from a backup. The API accepts these requests only over the Unix socket. `show`
   * returns null if no recovery from a backup was started.
   */
  readonly fromBackup: {
    begin(
      body: FromBackupBody,
      target: ParsedTarget,
      canPrompt: boolean,
    ): Result<FromBackupDocument, Refusal>;
    show(): FromBackupDocument | null;
  };
  /**
   * Handles `join` on an existing member: adds the new member, and signs the new member's certificate. The
   * caller has already checked the join token's secret.
   */
  admit(request: AdmitRequest): Promise<Result<Admission, Refusal>>;
  /**
   * Answers an encrypted discovery request from a host that is searching for its cluster. Returns null if the
   * two hosts have different cluster secrets, or if this host has no secret.
   */
  answerDiscovery(question: string): Promise<string | null>;
  /** Creates a CA that can replace the current CA. */
  createNextAuthority(state: ClusterState): Promise<CertificateAuthority>;
  /** Returns the LSN up to which this member, as leader, saw the primary write. See `ClusterSnapshot`. */
  seenLsn(): Lsn | null;
  /** Returns the times at which this member saw the primary at each WAL position. See `ClusterSnapshot`. */
  walTimes(): PrimaryLsnHistory | null;
  /**
   * Returns null unless the other members have notified this member that it was removed from the cluster. See
   * `ClusterSnapshot`.
   */
  ownRemoval(): { readonly isErased: boolean } | null;
  /**
   * Returns the ongoing write outage. Returns null if writes are accepted, or if there is no initialized
   * cluster.
   */
  outage(): Outage | null;
  /** Makes a call to a member's host. */
  readonly ask: CallHost;
  /**
   * Asks Kubernetes which pods the Helm chart specifies. The value is null if no chart specifies pods. The
   * error is a clause.
   */
  readDesiredPods(): Promise<Result<DesiredPods | null, string>>;
  /**
   * Returns this host's measurements within a second, or null until this member has formed or joined a
   * cluster.
   */
  measureHost(): Promise<HostMeasures | null>;
  /** Called when the metrics are fetched over the network. */
  onScrape?(): void;
  /**
   * Called with each audit record that only this member stores: refused requests, reads of secrets, and audit
   * entries that were not committed.
   */
  onAttempt?(record: AuditRecordDocument): void;
  /**
   * `port` is the API port for clients with certificates, or null if there is none. `problem` says why the
   * member does not listen on that port.
   */
  certificateListener(): { readonly port: number | null; readonly problem: string | null };
  /** Signs a client certificate for a PostgreSQL role. The error says what is wrong with the request. */
  signRole(
    authority: CertificateAuthority,
    request: SignRoleRequest,
  ): Promise<Result<SignedRoleCertificate, string>>;
  /** Returns a new UUID. */
  newId(): string;
  /** Returns a new secret of at least 128 random bits. Its characters are A-Z, a-z, 0-9 and `-`. */
  newSecret(): string;
  /** Returns the given number of random bytes. */
  newSalt(bytes: number): Uint8Array;
}

export interface FormRequest {
  /** The cluster's display name. */
  readonly clusterName: string;
  /** Whether the default `pg_hba.conf` rules require TLS. */
  readonly requiresTls: boolean;
  /** The origin of the request, for the audit trail. */
  readonly asked: RequestOrigin;
}

export interface FormedCluster {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** The first admin token (`gcm_<id>_<secret>`). It is shown once and not stored. */
  readonly token: string;
  readonly caPem: string;
}

export interface JoinRequest {
  /** The `host:port` of the API of any member of the cluster. */
  readonly address: string;
  /** The join token, as the text that `parseJoinToken` reads. */
  readonly token: string;
  /** If given, the cluster must have this name. */
  readonly expectedName: string | null;
}

export interface JoinedCluster {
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
  /** The host names and IP addresses for the new member's certificate. */
  readonly hosts: readonly string[];
  readonly addresses: { readonly api: string; readonly peer: string; readonly postgres: string };
  readonly kind: Member["kind"];
  readonly tags: MemberTags;
  /** The origin of the request, for the audit trail. */
  readonly asked: RequestOrigin;
}

export interface SignRoleRequest {
  readonly csrPem: string;
  readonly role: string;
  /** The requested expiry time. The certificate expires earlier if the CA expires earlier. */
  readonly expiresAtMs: number;
}

export interface SignedRoleCertificate {
  readonly certificatePem: string;
  /** The certificate's serial number, in hexadecimal. */
  readonly serial: string;
  /** The SHA-256 of the signing CA's certificate, in hexadecimal. */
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
  /** The new member may not campaign for Raft leadership until it has the committed entry at this index. */
  readonly promotableFrom: LogIndex;
  /**
   * The number of times that the Raft group was recovered from a single surviving member. Members with
   * different numbers do not talk to each other.
   */
  readonly recoveryEpoch: number;
}

/**
 * The reason why a request was refused. `status` is the HTTP status, and is 409 if the cluster's state
 * forbids the request. Otherwise it is 401 or 403 for the caller's credentials, 422 for bad input, 500 for a
 * failure on this host, 502 for a failure on the other member, 503 if there is no leader, and 504 if the
 * result is unknown.
 */
export interface Refusal {
  readonly code: ProblemCode;
  readonly message: string;
  readonly hint: string | null;
  readonly status: 401 | 403 | 409 | 422 | 500 | 502 | 503 | 504;
}
