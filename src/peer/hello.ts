/** The first frame in both directions: the sender, its cluster, and the purpose of the connection. */
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";

/** Raise it if members with the older version could misunderstand the newer one. */
export const PROTOCOL_VERSION = 1;

/** `bulk`: the bytes of a snapshot, requested by calls, so that nothing else waits behind them. */
export type Purpose = "raft" | "bulk";

export interface Hello {
  readonly protocol: number;
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  /** Grows with each recovery from one survivor, so that members of the old group cannot come back. */
  readonly recoveryEpoch: number;
  readonly purpose: Purpose;
  /** Drawn at each start of the process. Absent: a release that says none. */
  readonly life?: string;
  /** Its log ends here, on disk. Absent: as above. */
  readonly logIndex?: LogIndex;
  /** The sender was removed, and has erased the cluster's secrets. It wants nothing else. */
  readonly isErased?: true;
  /** The sender understands the frame `ages`. Absent: a release before 0.5.0. */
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

/** Why this member refuses the sender of `hello`. Null: it accepts it. */
export function whyRefused(hello: Hello, own: Hello, peerId: MemberId): string | null {
  if (hello.protocol !== PROTOCOL_VERSION) {
    return `it speaks version ${hello.protocol} of the peer protocol, this member ${PROTOCOL_VERSION}: upgrade the older of the two`;
  }
  if (hello.clusterId !== own.clusterId) {
    return `it says that it belongs to cluster ${hello.clusterId}, this member belongs to ${own.clusterId}`;
  }
  if (hello.recoveryEpoch !== own.recoveryEpoch) {
    return `its recovery number is ${hello.recoveryEpoch}, and this member's is ${own.recoveryEpoch}: one of the two was left out when the cluster was recovered. On that host, move guacamole's own directory away (/var/lib/guacamole by default, not the data-dir under [postgres]) and let it join as a new member`;
  }
  if (hello.memberId !== peerId) {
    return `it says that it is ${hello.memberId}, its certificate says ${peerId}`;
  }
  return null;
}
