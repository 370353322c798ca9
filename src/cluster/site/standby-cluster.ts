/**
 * Defines the state of a standby cluster: a cluster that has no primary of its own, and replicates from a
 * remote primary, its source (`roadmap/0025-second-site.md`). One member, the standby leader, streams from
 * the source, and the other members stream from the standby leader.
 *
 * Each timeline of the source is an epoch (one primary's term of office) in the standby cluster. So when the
 * source fails over, every member compares its WAL with the new history before it receives more, as it does
 * after a failover in its own cluster.
 *
 * Two different timelines can have the same number. A timeline is therefore also identified by a fingerprint
 * of its first WAL record, which stored and sent fields call a `mark`.
 */
import type { Epoch, MemberId, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Ancestor, EpochPosition, TimelineEpoch } from "../safety/timelines.ts";

/** The login with which members connect to the source. */
export interface SourceLogin {
  readonly user: string;
  /** Null if the source asks for no password. */
  readonly password: string | null;
  /**
   * The value of libpq's `sslmode`, or `bound`. `bound` means SCRAM with channel binding, by which the server
   * proves that it knows the password's verifier.
   */
  readonly tls: "disable" | "require" | "verify-ca" | "verify-full" | "bound";
  /** The source's CA certificates in PEM, for `verify-ca` and `verify-full`. */
  readonly caPem?: string;
  /** The name of an existing physical replication slot on the source. If absent, no slot is used. */
  readonly slot?: string;
}

/** The remote servers, of which one is the primary to replicate from, with the login for them. */
export interface Source extends SourceLogin {
  /** The servers' addresses, each as `host:port`. */
  readonly hosts: readonly string[];
}

/** A timeline with its ancestors, as in its history file. */
export interface SourceHistory {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
  /**
   * The fingerprint that distinguishes this timeline from another with the same number
   * (`postgres/wal/timeline-fingerprint.ts`). Null if the timeline's first WAL record could not be read.
   */
  readonly mark: string | null;
  /** The fingerprints of the most recent ancestors, as far as they are known. */
  readonly earlierMarks?: readonly TimelineFingerprint[];
}

export interface TimelineFingerprint {
  readonly timeline: TimelineId;
  /** The fingerprint of the timeline's first WAL record. */
  readonly mark: string;
}

/** The number of recent timelines whose fingerprints are read and stored. */
export const FINGERPRINTS_MAX = 8;

/**
 * The state of a standby cluster, stored as `following`. Each timeline of the source is an epoch in this
 * cluster, so members compare their WAL with a new timeline as they do after a failover.
 */
export interface StandbyClusterState {
  readonly epoch: Epoch;
  readonly sinceMs: number;
  /** The external source. Null if the source is the linked site. */
  readonly source: Source | null;
  /**
   * The standby leader: the member that streams from the source. The other members stream from the standby
   * leader.
   */
  readonly headId: MemberId;
  /**
   * The `host:port` of the source's primary. Null if it is not known yet, in which case no member receives
   * WAL.
   */
  readonly address: string | null;
  /**
   * The source's timeline history. While `address` is null, this is the last history that this cluster had.
   */
  readonly history: SourceHistory;
  /** The epoch in which each earlier timeline was written, as in `EpochState`. */
  readonly timelines: readonly TimelineEpoch[];
  /**
   * The newest epoch that has ended. Before they do anything else, members pledge for it: they record on disk
   * that they accept no more WAL of that epoch.
   */
  readonly endedEpoch: Epoch;
  /**
   * This site's last primary, if it may have held a lease and was not seen to stop when the site was demoted.
   */
  readonly leasedId?: MemberId;
  /**
   * The logical slots that this site passed to the other site in a site switchover. Absent if there were
   * none.
   */
  readonly handedSlots?: readonly string[];
  /** Why replication from the source is halted until an operator decides. Absent if it is not halted. */
  readonly halt?: string;
  /**
   * The re-clone from another major version. Absent if the standby leader makes no such clone in this epoch.
   */
  readonly renewal?: MajorReclone;
  /** The promotion in progress. Null unless this cluster is about to get a primary of its own. */
  readonly ending: PendingPromotion | null;
}

/**
 * The fence of a standby cluster that is being promoted. The members pledge, and the one with the most WAL
 * becomes primary.
 */
export interface PendingPromotion {
  readonly operationId: string;
  /** The WAL position that a member must have reached to be chosen as primary. */
  readonly position: EpochPosition;
  /**
   * Set if the source was seen to have stopped at `position`. If a member has more WAL, the source has
   * written again, and the promotion is aborted.
   */
  readonly isLast?: true;
  /** A description of the data loss that an operator has accepted. Null if no loss was accepted. */
  readonly loss: string | null;
  readonly atMs: number;
}

/**
 * The linked site's primary that the standby leader clones because it runs another major version. All other
 * members keep their data meanwhile, and the cluster switches to the clone once that is complete.
 */
export interface MajorReclone {
  readonly systemIdentifier: string;
  readonly major: number;
  readonly address: string;
  readonly history: SourceHistory;
}

/** The server among the source's hosts that accepts writes. */
export interface SourcePrimary extends SourceHistory {
  readonly address: string;
  readonly systemIdentifier: string;
  /** The LSN up to which the server has flushed WAL. */
  readonly lsn: Lsn;
  /** The start of the oldest WAL that the server still has. Null if the login may not list the WAL files. */
  readonly walFromLsn: Lsn | null;
  /**
   * True if the server has written a checkpoint on this timeline, which `pg_rewind` needs. Also true if the
   * login cannot check that.
   */
  readonly hasCheckpointed: boolean;
  /**
   * Set if the login's replication slot does not exist, or has lost its WAL. Absent if the slot is usable, or
   * that is not known.
   */
  readonly lacksSlot?: true;
  /**
   * For a linked site, its logical slots that standbys synchronize, and whether it has `SITE_SLOT`. Absent if
   * that is not known.
   */
  readonly logical?: { readonly slots: readonly string[]; readonly hasSiteSlot: boolean };
  /** Set if the login may not read the server's WAL files. Absent if it may, or that is not known. */
  readonly hidesWal?: true;
}

/**
 * The result of probing one of the source's hosts. In `state`, `refused` means that the host responds but
 * nothing listens on the port, `silent` means no response, and `failed` means any other error.
 */
export interface SourceHost {
  readonly address: string;
  readonly state: "primary" | "standby" | "refused" | "silent" | "failed";
  readonly problem: string | null;
  /** The end of the server's WAL, if the server is a standby or a primary. */
  readonly position?: Position;
}

/**
 * The result of a member's last probe of the source. The standby leader always probes, and another member
 * does while it or the standby leader is not streaming.
 */
export interface SourceStatus {
  /** The epoch that the member knew when the probe started. */
  readonly epoch: Epoch;
  /**
   * The source's primary. If several hosts accept writes, the one with the newest timeline. Null if none was
   * reached.
   */
  readonly primary: SourcePrimary | null;
  readonly hosts: readonly SourceHost[];
  /** When the probe started, by the member's wall clock. */
  readonly lookedAtMs: number;
  /**
   * The LSN that this member had received on the primary's timeline before the probe started. Absent if the
   * member is on another timeline, or does not run.
   */
  readonly receivedLsn?: Lsn;
  /**
   * The time and position of the last probe that found a primary. Absent if none has since the member
   * started.
   */
  readonly lastFound?: { readonly atMs: number; readonly timeline: TimelineId; readonly lsn: Lsn };
  /**
   * The comparison of this member's WAL with an external source's, which the standby leader makes while it is
   * not streaming. Absent if nothing was compared.
   */
  readonly compared?: WalComparison;
  /**
   * The last WAL position that each host of the source has reported in this epoch. Absent if no host has
   * reported one.
   */
  readonly lastPositions?: readonly HostPosition[];
  /**
   * A host that was running as a primary, or refused the login, when this member's WAL already ended at the
   * given position. Absent if no such host was seen.
   */
  readonly ranAfter?: HostPosition;
}

export interface HostPosition extends Position {
  readonly address: string;
}

/**
 * Whether the source has the same WAL as this member. `unknown` means that the source has removed that WAL,
 * or that the login may not read files.
 */
export type WalComparisonResult = "same" | "other" | "unknown";

/**
 * The comparison of the last WAL bytes before a position, between this member and the primary that the probe
 * found.
 */
export interface WalComparison extends Position {
  /** The result of the comparison. Null if the source did not respond this time. */
  readonly likeness: WalComparisonResult | null;
  readonly problem?: string;
}

/** Returns the known timeline fingerprints of a history, oldest first. */
export function fingerprintsOf({
  timeline,
  mark,
  earlierMarks = [],
}: SourceHistory): readonly TimelineFingerprint[] {
  return mark === null ? earlierMarks : [...earlierMarks, { timeline, mark }];
}

/**
 * Returns the history, completed with the fingerprints that only `known` has. A fingerprint cannot be read
 * again once its WAL is removed.
 */
export function historyWithFingerprints(
  history: SourceHistory,
  known: readonly TimelineFingerprint[],
): SourceHistory {
  const { timeline, ancestors } = history;
  const all = [...fingerprintsOf(history), ...known];
  const fingerprintOf = (timelineId: TimelineId) => all.find((each) => each.timeline === timelineId);
  const earlierMarks = ancestors
    .flatMap((each) => fingerprintOf(each.timeline) ?? [])
    .slice(-FINGERPRINTS_MAX);
  return {
    timeline,
    ancestors,
    mark: fingerprintOf(timeline)?.mark ?? null,
    ...(earlierMarks.length === 0 ? {} : { earlierMarks }),
  };
}

/** Checks whether the history has a timeline with this number but with a different fingerprint. */
export function hasOtherFingerprint(
  history: SourceHistory,
  { timeline, mark }: TimelineFingerprint,
): boolean {
  return fingerprintsOf(history).some((each) => each.timeline === timeline && each.mark !== mark);
}

/** Checks whether two histories can be the same. An unknown fingerprint is no evidence either way. */
export function isSameHistory(one: SourceHistory, other: SourceHistory): boolean {
  return one.timeline === other.timeline && newestSharedTimeline(one, other) === one.timeline;
}

/** Returns the newest timeline of `ours` that `theirs` has too, or 0 if they share none. */
export function newestSharedTimeline(ours: SourceHistory, theirs: SourceHistory): TimelineId {
  const theirChain = timelineChainOf(theirs);
  const ourChain = timelineChainOf(ours);
  // Timelines that start at the same LSN are the same, unless their numbers or their first records differ.
  const divergenceIndex = ourChain.findIndex(
    ({ timeline, fromLsn }, index) =>
      theirChain[index]?.timeline !== timeline ||
      theirChain[index].fromLsn !== fromLsn ||
      fingerprintsOf(ours).some((each) => each.timeline === timeline && hasOtherFingerprint(theirs, each)),
  );
  return divergenceIndex < 0 ? ours.timeline : (ourChain[divergenceIndex - 1]?.timeline ?? (0 as TimelineId));
}

/**
 * Checks whether so many timelines came after `timeline` that its fingerprint has been dropped from the
 * history.
 */
export function isOlderThanFingerprints(history: SourceHistory, timeline: TimelineId): boolean {
  const fingerprints = fingerprintsOf(history);
  return fingerprints.length >= FINGERPRINTS_MAX && fingerprints.every((each) => each.timeline > timeline);
}

/** Lists the timelines of a history, oldest first, each with the LSN at which it starts. */
function timelineChainOf({ ancestors, timeline }: SourceHistory) {
  return [...ancestors.map((each) => each.timeline), timeline].map((each, index) => ({
    timeline: each,
    fromLsn: ancestors[index - 1]?.endLsn ?? 0,
  }));
}
