/** What the connections between members are made with, and what they report. */
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import type { Message } from "../raft/engine/message.ts";
import type { ConnectionLimits } from "./connection.ts";
import type { DiskFacts, OtherDisk } from "./other-disk.ts";
import type { SecureSocket } from "./secure-socket.ts";
import type { AgedStatus, Ages, DigestEntry } from "./status-codec.ts";
import type { Stranger } from "./stranger.ts";

/** The identity of this member, and its proof. */
export interface PeerIdentity extends PeerProof {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** 0 unless the group was recovered from one survivor. */
  readonly recoveryEpoch: number;
}

/** The proof of a member's identity. */
export interface PeerProof {
  readonly certificatePem: string;
  readonly privateKeyPem: string;
  /** The cluster's CA. Members with a certificate of it may connect. */
  readonly authorityPem: string;
}

export interface TransportEvents {
  onMessage(message: Message): void;
  onStatus(from: MemberId, status: AgedStatus): void;
  onDigest(from: MemberId, digest: readonly DigestEntry[]): void;
  onAges?(from: MemberId, ages: Ages): void;
  /** The connection to this member has closed, or a new one to this address has failed. */
  onMissed?(id: MemberId, address: string): void;
  /** Returns the answer. If it rejects, the caller gets the message. */
  onCall(from: MemberId, method: string, payload: unknown): Promise<unknown>;
  /** The same on a bulk connection. Bytes are sent unchanged. */
  onBulkCall(from: MemberId, method: string, payload: unknown): Promise<unknown>;
  /** Another member reports that this one was removed by the entry `index`. */
  onRemoved(from: MemberId, index: LogIndex): void;
  /** As `isErased` of its hello. */
  onErased?(from: MemberId): void;
  /** Another member reports that this host is a copy, or has an old state of its disk. */
  onOtherDisk(told: OtherDisk): void;
  /** Any data has arrived from this member. */
  onHeard(from: MemberId): void;
  /** The member can be reached, or not any more. Called at once after a reset or a refused connection. */
  onConnected(id: MemberId, isConnected: boolean): void;
  /** The member has closed its connection in order, as the kernel does for a process that ends. A firewall only resets or drops. */
  onHungUp?(id: MemberId): void;
}

export interface TransportOptions {
  readonly identity: PeerIdentity;
  /** host:port. */
  readonly listen: string;
  readonly log: Log;
  readonly events: TransportEvents;
  readonly limits?: Partial<ConnectionLimits>;
  /** Absent: nobody is held to the disk that he had. */
  readonly disk?: DiskFacts;
  /** Takes over each socket with a member of another cluster. Absent: it is closed. */
  readonly onStranger?: (socket: SecureSocket, stranger: Stranger) => void;
  /** A silent connection stays open for at least so long. Absent: for some seconds. */
  readonly patienceMs?: () => number;
  /** Idle connections are tested rarely then. Absent: never. */
  readonly isAtRest?: () => boolean;
  /** Called about once a second. */
  readonly onLook?: () => void;
}
