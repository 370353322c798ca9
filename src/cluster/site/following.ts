/** A cluster that has no primary of its own, and follows one elsewhere (`roadmap/0025-second-site.md`). */
import type { Epoch, MemberId, TimelineId } from "../../base/ids.ts";
import type { Lsn, Position } from "../../base/lsn.ts";
import type { Ancestor, EpochPosition, TimelineEpoch } from "../failover/timelines.ts";

/** How members log in to the primary elsewhere. */
export interface SourceLogin {
  readonly user: string;
  /** Null: the source asks for none. */
  readonly password: string | null;
  /** As libpq's `sslmode`. `bound`: SCRAM with channel binding, by which the server proves that it knows the password's verifier. */
  readonly tls: "disable" | "require" | "verify-ca" | "verify-full" | "bound";
  /** PEM, for `verify-ca` and `verify-full`. */
  readonly caPem?: string;
  /** A physical replication slot that exists there. Absent: none is used. */
  readonly slot?: string;
}

/** The servers of which one is the primary to follow. */
export interface Source extends SourceLogin {
  /** host:port */
  readonly hosts: readonly string[];
}

/** A timeline, and the way to it. */
export interface SourceHistory {
  readonly timeline: TimelineId;
  readonly ancestors: readonly Ancestor[];
  /** Tells it from another timeline of the same number (`postgres/wal/timeline-mark.ts`). Null: its first WAL could not be read. */
  readonly mark: string | null;
  /** The same for its last ancestors, as far as they are known. */
  readonly earlierMarks?: readonly TimelineMark[];
}

export interface TimelineMark {
  readonly timeline: TimelineId;
  readonly mark: string;
}

/** Of so many timelines the marks are read and kept. */
export const MARKS_MAX = 8;

/** Each timeline of the source is an epoch here, so members compare their WAL with it as they do after a failover. */
export interface Following {
  readonly epoch: Epoch;
  readonly sinceMs: number;
  /** Null: the other site of the link. */
  readonly source: Source | null;
  /** The member that streams from the source. The others stream from it. */
  readonly headId: MemberId;
  /** host:port of the source's primary. Null: it is not known yet, and nobody receives WAL. */
  readonly address: string | null;
  /** The source's; while `address` is null, the last one that this cluster had. */
  readonly history: SourceHistory;
  /** As in `Reign`. */
  readonly timelines: readonly TimelineEpoch[];
  /** Members pledge for this epoch before anything else. */
  readonly endedEpoch: Epoch;
  /** This site's last primary, if it had a lease and was not seen to stop when the site gave way. */
  readonly leasedId?: MemberId;
  /** The logical slots that this site has handed over with the writes. Absent: none. */
  readonly handedSlots?: readonly string[];
  /** Why the source is not followed until an operator says so. Absent: it is. */
  readonly halt?: string;
  /** Absent: the head copies no data of another major in this epoch. */
  readonly renewal?: Renewal;
  /** Set when this cluster is to get a primary. */
  readonly ending: Ending | null;
}

/** The fence of a cluster that follows: members pledge, and the one with the most WAL is appointed. */
export interface Ending {
  readonly operationId: string;
  /** Nobody with less is appointed. */
  readonly position: EpochPosition;
  /** The source has ended there, as far as was seen. If a member has more, it has not, and the promotion is given up. */
  readonly isLast?: true;
  /** What an operator has accepted to lose. Null: nothing. */
  readonly loss: string | null;
  readonly atMs: number;
}

/** The head copies this primary, while all other members keep their data. The cluster changes to the copy once that is whole. */
export interface Renewal {
  readonly systemIdentifier: string;
  readonly major: number;
  readonly address: string;
  readonly history: SourceHistory;
}

/** The server among the source's hosts that accepts writes. */
export interface SourcePrimary extends SourceHistory {
  readonly address: string;
  readonly systemIdentifier: string;
  /** How far it has flushed WAL. */
  readonly lsn: Lsn;
  /** The start of its oldest WAL. Null: the login may not list it. */
  readonly walFromLsn: Lsn | null;
  /** It has written a checkpoint on this timeline, which a rewind needs. */
  readonly hasCheckpointed: boolean;
  /** The login's slot is not there, or has lost its WAL. Absent: it is there, or that is not known. */
  readonly lacksSlot?: true;
  /** Of a linked site: its logical slots that standbys copy, and whether it has `SITE_SLOT`. Absent: that is not known. */
  readonly logical?: { readonly slots: readonly string[]; readonly hasSiteSlot: boolean };
  /** The login may not read its WAL files. Absent: it may, or that is not known. */
  readonly hidesWal?: true;
}

/** One of the source's hosts. `refused`: the host answers, and nothing listens. `silent`: no answer. `failed`: any other error. */
export interface SourceHost {
  readonly address: string;
  readonly state: "primary" | "standby" | "refused" | "silent" | "failed";
  readonly problem: string | null;
  /** How far a standby or a primary has WAL. */
  readonly position?: Position;
}

/** A member's last look at the source. The head looks, and all others while it does not stream. */
export interface SourceStatus {
  /** The epoch that the member knew when the look began. */
  readonly epoch: Epoch;
  /** Of several the one with the newest timeline. Null: none was reached. */
  readonly primary: SourcePrimary | null;
  readonly hosts: readonly SourceHost[];
  /** By the member's wall clock. */
  readonly lookedAtMs: number;
  /** What this member had received on that timeline before the look began. Absent: it is on another, or does not run. */
  readonly receivedLsn?: Lsn;
  /** The last look that found a primary. Absent: none since the member started. */
  readonly lastFound?: { readonly atMs: number; readonly timeline: TimelineId; readonly lsn: Lsn };
  /** Of a head that does not stream from a source that is no linked site. Absent: nothing was compared. */
  readonly compared?: Comparison;
  /** Where each host was when it last told that in this epoch. Absent: none has. */
  readonly lastPositions?: readonly HostPosition[];
  /** A host that ran as a primary, or refused the login, when this member's WAL already ended at that position. Absent: none was seen. */
  readonly ranAfter?: HostPosition;
}

export interface HostPosition extends Position {
  readonly address: string;
}

/** `unknown`: the source has removed that WAL, or the login may not read files. */
export type Likeness = "same" | "other" | "unknown";

/** The last bytes before this position, here and on the look's primary. */
export interface Comparison extends Position {
  /** Null: the source has not answered this time. */
  readonly likeness: Likeness | null;
  readonly problem?: string;
}

/** The known marks of a history, oldest first. */
export function marksOf({ timeline, mark, earlierMarks = [] }: SourceHistory): readonly TimelineMark[] {
  return mark === null ? earlierMarks : [...earlierMarks, { timeline, mark }];
}

/** The history, with the marks that only `known` has: WAL is removed, and its mark cannot be read any more. */
export function withMarks(history: SourceHistory, known: readonly TimelineMark[]): SourceHistory {
  const { timeline, ancestors } = history;
  const all = [...marksOf(history), ...known];
  const markOf = (wanted: TimelineId) => all.find((each) => each.timeline === wanted);
  const earlierMarks = ancestors.flatMap((each) => markOf(each.timeline) ?? []).slice(-MARKS_MAX);
  return {
    timeline,
    ancestors,
    mark: markOf(timeline)?.mark ?? null,
    ...(earlierMarks.length === 0 ? {} : { earlierMarks }),
  };
}

/** Whether the history has a timeline of this number that is known to be another one. */
export function hasOtherMark(history: SourceHistory, { timeline, mark }: TimelineMark): boolean {
  return marksOf(history).some((each) => each.timeline === timeline && each.mark !== mark);
}

/** Whether two histories can be the same. An unknown mark speaks for neither. */
export function isSameHistory(one: SourceHistory, other: SourceHistory): boolean {
  return one.timeline === other.timeline && sharedTimeline(one, other) === one.timeline;
}

/** The newest timeline of `ours` that `theirs` has too. 0: none. */
export function sharedTimeline(ours: SourceHistory, theirs: SourceHistory): TimelineId {
  const other = chainOf(theirs);
  const own = chainOf(ours);
  // Timelines that begin at the same place are the same, unless their numbers or their first records differ.
  const partedAt = own.findIndex(
    ({ timeline, fromLsn }, index) =>
      other[index]?.timeline !== timeline ||
      other[index].fromLsn !== fromLsn ||
      marksOf(ours).some((each) => each.timeline === timeline && hasOtherMark(theirs, each)),
  );
  return partedAt < 0 ? ours.timeline : (own[partedAt - 1]?.timeline ?? (0 as TimelineId));
}

/** Whether so many timelines came after this one that its mark is no longer kept. */
export function isBeforeMarks(history: SourceHistory, timeline: TimelineId): boolean {
  const marks = marksOf(history);
  return marks.length >= MARKS_MAX && marks.every((each) => each.timeline > timeline);
}

function chainOf({ ancestors, timeline }: SourceHistory) {
  return [...ancestors.map((each) => each.timeline), timeline].map((each, index) => ({
    timeline: each,
    fromLsn: ancestors[index - 1]?.endLsn ?? 0,
  }));
}
