/**
 * The hello is the first frame in each direction of a connection between members. It names the sender, its
 * cluster, and the purpose of the connection.
 */
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import { FEATURE_LEVEL, OLDER_RELEASE_REMEDY } from "../cluster/feature-level.ts";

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
  /** The highest feature level that the sender's release supports. It is 0 for an older release that sends none. */
  readonly featureLevel: number;
  /** A random id of the sender's process, which is new at each start. Absent if no member is running there. */
  readonly life?: string;
  /** The last index of the Raft log on the sender's disk. Absent if no member is running there. */
  readonly logIndex?: LogIndex;
  /**
   * The sender was removed from the cluster and has erased the cluster's secrets. The connection serves only
   * to report this.
   */
  readonly isErased?: true;
}

export function helloOf(
  { clusterId, memberId, recoveryEpoch }: Pick<Hello, "clusterId" | "memberId" | "recoveryEpoch">,
  purpose: ConnectionPurpose,
): Hello {
  return {
    protocol: PROTOCOL_VERSION,
    clusterId,
    memberId,
    recoveryEpoch,
    purpose,
    featureLevel: FEATURE_LEVEL,
  };
}

export function parseHello(value: unknown): Hello | null {
  if (typeof value !== "object" || value === null) return null;
  const fields = value as Record<string, unknown>;
  const { protocol, clusterId, memberId, recoveryEpoch, purpose, life, logIndex, isErased, featureLevel } =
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
    featureLevel: typeof featureLevel === "number" ? featureLevel : 0,
    ...(typeof life === "string" ? { life } : {}),
    ...(typeof logIndex === "number" ? { logIndex: logIndex as LogIndex } : {}),
    ...(isErased === true ? { isErased } : {}),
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

export const OLDER_MEMBER_REFUSAL = `it runs a release that is too old for this cluster: install this release there, and migrate that host if it asks for that. A whole cluster from before the previous release has two ways. ${OLDER_RELEASE_REMEDY}`;
