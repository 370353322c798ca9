/**
 * Decides which members are asked to archive a file again, and when, if the archive check
 * (`check-archive.ts`) finds the file missing. Such a request is called an offer.
 */
import type { MemberId } from "../../base/ids.ts";
import type { ArchiveAttemptResult } from "../../cluster/backup/archive.ts";
import type { NeededFile } from "../../cluster/backup/checked-wal.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { ArchiveCheckView } from "./check-archive.ts";

/** A file that the archive does not return, and what is wrong with the result of `restore_command`. */
export interface MissingFile {
  readonly wal: string;
  readonly why: string;
}

/**
 * The last round of asking members to archive a missing WAL file again, with the most informative of their
 * results.
 */
export interface RearchiveRound extends MissingFile {
  readonly result: ArchiveAttemptResult;
  readonly memberId: MemberId | null;
  /** The time at which the round finished. */
  readonly atMs: number;
}

const ROUND_INTERVAL_MS = 60_000;

/**
 * Returns the reason to ask the members once more to archive the missing WAL file, or null if that is not
 * due.
 */
export function whyRearchive(
  { wal, why }: MissingFile,
  lastRound: RearchiveRound | null,
  nowMs: number,
): string | null {
  if (lastRound === null) return "the archive does not return it";
  if (nowMs - lastRound.atMs >= ROUND_INTERVAL_MS) return "the last attempt to archive it was a minute ago";
  // An unavailable archive seems to lack one file after another, so a different missing file starts no new
  // round.
  if (lastRound.result === "away") return null;
  if (lastRound.wal !== wal) return "the archive does not return it";
  return lastRound.why !== why && lastRound.result !== "same"
    ? "restore_command now fails in a different way"
    : null;
}

/**
 * Lists the members that may have the complete file, with the primary first. A streaming standby is on the
 * current timeline history, and its files before the one that it is receiving are complete.
 */
export function membersWithWalFile(
  file: NeededFile,
  { history, segmentBytes }: Pick<ArchiveCheckView, "history" | "segmentBytes">,
  statuses: readonly MemberStatus[],
): readonly MemberId[] {
  const endLsn = "lsn" in file ? file.lsn + segmentBytes : 0;
  const mayHave = ({ postgres }: MemberStatus) =>
    postgres.kind === "primary"
      ? postgres.timeline === history.timeline
      : postgres.kind === "standby" &&
        postgres.walReceiver?.status === "streaming" &&
        postgres.receivedLsn >= endLsn;
  const rank = ({ postgres }: MemberStatus) => Number(postgres.kind !== "primary");
  return statuses
    .filter(mayHave)
    .sort((one, other) => rank(one) - rank(other))
    .map(({ memberId }) => memberId);
}

/**
 * Returns the start LSNs of other segments that the archive should have: its newest segment, and the last one
 * that it has returned. If the archive returns one of them, it is available.
 */
export function segmentsToProbeArchive(
  file: NeededFile,
  { checked, end, segmentBytes }: ArchiveCheckView,
): readonly number[] {
  const ends = [end?.lsn ?? [], checked.ranges.at(-1)?.to ?? []].flat();
  const missingLsn = "lsn" in file ? file.lsn : null;
  // If such a segment is itself the missing file, the segment before it is used.
  const starts = ends.map((lsn) => lsn - segmentBytes * (lsn - segmentBytes === missingLsn ? 2 : 1));
  return [...new Set(starts)].filter((lsn) => lsn >= 0);
}

/** The results of asking a member to archive a WAL file again, from the least to the most informative. */
const RESULTS_BY_INFORMATION: readonly ArchiveAttemptResult[] = [
  "not-here",
  "away",
  "refused",
  "cut-short",
  "other",
  "same",
];

/** Checks whether the first result is more informative than the second. */
export function isMoreInformative(one: ArchiveAttemptResult, other: ArchiveAttemptResult): boolean {
  return RESULTS_BY_INFORMATION.indexOf(one) > RESULTS_BY_INFORMATION.indexOf(other);
}
