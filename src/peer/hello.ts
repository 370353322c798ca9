/**
 * The hello is the first frame in each direction of a connection between members. It names the sender, its
 * cluster, and the purpose of the connection.
 */
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";

/** Must be raised if members with the older protocol could misunderstand the newer one. */
export const PROTOCOL_VERSION = 1;

/**
 * A `bulk` connection carries only the bytes of a snapshot, which are requested by calls, so that no other
 * traffic waits behind them.
 */
export type ConnectionPurpose = "raft" | "bulk";

export interface Hello {
  readonly protocol: number;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /**
   * Increases each time that the cluster is recovered from one surviving member, so that members of the old
   * Raft group cannot connect.
   */
  readonly recoveryEpoch: number;
  readonly purpose: ConnectionPurpose;
  /** A random id of the sender's process, which is new at each start. Older releases do not send it. */
  readonly life?: string;
  /** The last index of the Raft log on the sender's disk. Older releases do not send it. */
  readonly logIndex?: LogIndex;
  /**
   * The sender was removed from the cluster and has erased the cluster's secrets. The connection serves only
   * to report this.
   */
  readonly isErased?: true;
  /**
   * The sender understands frames of the kind `ages`, which replace an unchanged member status with the time
   * since that status was current. Releases before 0.5.0 do not send this field.
   */
  readonly takesAges?: true;
}

export function parseHello(value: unknown): Hello | null {
  if (typeof value !== "object" || value === null) return null;
  const fields = value as Record<string, unknown>;
  const { protocol, clusterId, memberId, recoveryEpoch, purpose, life, logIndex, isErased, takesAges } =
    fields;
  if (typeof protocol !== "number" || typeof clusterId !== "string" || typeof memberId !== "string")
    return null;
  if (typeof recoveryEpoch !== "number" || (purpose !== "raft" && purpose !== "bulk")) return null;
  return {
    protocol,
    clusterId: clusterId as ClusterId,
    memberId: memberId as MemberId,
    recoveryEpoch,
    purpose,
    ...(typeof life === "string" ? { life } : {}),
    ...(typeof logIndex === "number" ? { logIndex: logIndex as LogIndex } : {}),
    ...(isErased === true ? { isErased } : {}),
    ...(takesAges === true ? { takesAges } : {}),
  };
}

/** Returns why this member refuses the sender of `hello`, or null if the sender is accepted. */
export function whyHelloRefused(hello: Hello, ownHello: Hello, peerId: MemberId): string | null {
  if (hello.protocol !== PROTOCOL_VERSION) {
    return `it speaks version ${hello.protocol} of the peer protocol, this member ${PROTOCOL_VERSION}: upgrade the older of the two`;
  }
  if (hello.clusterId !== ownHello.clusterId) {
    return `it says that it belongs to cluster ${hello.clusterId}, this member belongs to ${ownHello.clusterId}`;
  }
  if (hello.recoveryEpoch !== ownHello.recoveryEpoch) {
    return `its recovery number is ${hello.recoveryEpoch}, and this member's is ${ownHello.recoveryEpoch}: one of the two was left out when the cluster was recovered. On that host, move guacamole's own directory away (/var/lib/guacamole by default, not the data-dir under [postgres]) and let it join as a new member`;
  }
  if (hello.memberId !== peerId) {
    return `it says that it is ${hello.memberId}, its certificate says ${peerId}`;
  }
  return null;
}
