/** The options and callbacks of `PeerTransport`, which manages the connections between members. */
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Message } from "../raft/engine/message.ts";
import type { ConnectionLimits } from "./connection.ts";
import type { DiskMismatch, DiskMismatchEvidence } from "./disk-mismatch.ts";
import type { ForeignMember } from "./foreign-member.ts";
import type { SecureSocket } from "./secure-socket.ts";
import type { AgedStatus, DigestEntry, StatusAges } from "./status-codec.ts";

/** This member's identity, and the credentials that prove it. */
export interface PeerIdentity extends PeerCredentials {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** 0 unless the Raft group was recovered from one surviving member. */
  readonly recoveryEpoch: number;
}

/** The certificates and the private key with which a member authenticates itself and its peers. */
export interface PeerCredentials {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  /** The certificate of the cluster's CA. Only members with a certificate from this CA may connect. */
  readonly authorityPem: string;
}

export interface TransportEvents {
  onMessage(message: Message): void;
  onStatus(from: MemberId, status: AgedStatus): void;
  onDigest(from: MemberId, digest: readonly DigestEntry[]): void;
  onStatusAges?(from: MemberId, ages: StatusAges): void;
  /**
   * Called when the outgoing connection to the member has closed, or an attempt to connect to `address` has
   * failed.
   */
  onConnectionFailed?(id: MemberId, address: string): void;
  /**
   * Handles a member's call and returns the answer. If the promise rejects, the caller gets the error's
   * message.
   */
  onCall(from: MemberId, method: string, payload: unknown): Promise<unknown>;
  /** Like `onCall`, for a call on a bulk connection. A `Uint8Array` is sent as raw bytes. */
  onBulkCall(from: MemberId, method: string, payload: unknown): Promise<unknown>;
  /**
   * Called when another member reports that the Raft log entry `index` has removed this member from the
   * cluster.
   */
  onRemoved(from: MemberId, index: LogIndex): void;
  /** Called when a removed member reports that it has erased the cluster's secrets (`Hello.isErased`). */
  onErased?(from: MemberId): void;
  /**
   * Called when another member reports that this host is a copy, or that its disk was restored from a
   * snapshot.
   */
  onDiskMismatch(mismatch: DiskMismatch): void;
  /** Called whenever any data has arrived from the member. */
  onContact(from: MemberId): void;
  /**
   * Called when the member becomes reachable or unreachable. A reset or a refused connection is reported
   * immediately.
   */
  onConnected(id: MemberId, isConnected: boolean): void;
  /**
   * Called when the member has closed its connection cleanly, as the kernel does for a process that exits. A
   * firewall only resets connections or drops packets.
   */
  onHungUp?(id: MemberId): void;
}

export interface TransportOptions {
  readonly identity: PeerIdentity;
  /** The address to listen on, as host:port. */
  readonly listen: string;
  readonly log: Log;
  readonly events: TransportEvents;
  readonly limits?: Partial<ConnectionLimits>;
  /** If absent, copied hosts and restored disks are not detected. */
  readonly disk?: DiskMismatchEvidence;
  /** Receives each socket whose peer is a member of another cluster. If absent, such sockets are closed. */
  readonly onStranger?: (socket: SecureSocket, foreignMember: ForeignMember) => void;
  /**
   * Returns the heartbeat timeout, which is the shortest time for which a silent connection stays open. If
   * absent, a silent connection is closed after a few seconds.
   */
  readonly patienceMs?: () => number;
  /**
   * Returns whether the Raft group is idle, in which case unused connections are pinged less often. If
   * absent, the group is never considered idle.
   */
  readonly isAtRest?: () => boolean;
  /** Returns the cluster's feature level, which each member's release must support. If absent, it is the oldest. */
  readonly clusterLevel?: () => number;
  /** Called at each check of the connections, about once a second. */
  readonly onConnectionCheck?: () => void;
}
