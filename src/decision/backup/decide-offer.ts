/** Which members are asked to archive a file again that the check of the archive misses (`check-archive.ts`), and when. */
import type { MemberId } from "../../base/ids.ts";
import type { OfferResult } from "../../cluster/backup/archive.ts";
import type { NeededFile } from "../../cluster/backup/checked-wal.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import type { CheckView } from "./check-archive.ts";

/** A file that the archive does not return, and what is wrong with the answer. */
export interface MissedFile {
  readonly wal: string;
  readonly why: string;
}

/** The last round of offers, and its most telling result. */
export interface OfferRound extends MissedFile {
  readonly result: OfferResult;
  readonly memberId: MemberId | null;
  /** When it ended. */
  readonly atMs: number;
}

const AGAIN_MS = 60_000;

/** Null: no round begins now. */
export function whyOffer({ wal, why }: MissedFile, last: OfferRound | null, nowMs: number): string | null {
  if (last === null) return "the archive does not return it";
  if (nowMs - last.atMs >= AGAIN_MS) return "the last attempt to archive it was a minute ago";
  // An archive that is away lacks one file after the other.
  if (last.result === "away") return null;
  if (last.wal !== wal) return "the archive does not return it";
  return last.why !== why && last.result !== "same" ? "restore_command now fails in a different way" : null;
}

/**
 * The members that may have all of the file, the primary first. A standby that streams is on the present history, and its files before the
 * one that it receives are complete.
 */
export function holdersOf(
  file: NeededFile,
  { history, segmentBytes }: Pick<CheckView, "history" | "segmentBytes">,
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

/** Other segments that the archive should have: its newest, and the last that it has returned. If one comes back, the archive is there. */
export function probesFor(file: NeededFile, { checked, end, segmentBytes }: CheckView): readonly number[] {
  const ends = [end?.lsn ?? [], checked.ranges.at(-1)?.to ?? []].flat();
  const own = "lsn" in file ? file.lsn : null;
  // The one before serves where the newest is the missing one.
  const starts = ends.map((lsn) => lsn - segmentBytes * (lsn - segmentBytes === own ? 2 : 1));
  return [...new Set(starts)].filter((lsn) => lsn >= 0);
}

/** From the result that says least to the one that says most. */
const TELLING: readonly OfferResult[] = ["not-here", "away", "refused", "cut-short", "other", "same"];

/** Whether the first result says more of a round than the second. */
export function saysMore(one: OfferResult, other: OfferResult): boolean {
  return TELLING.indexOf(one) > TELLING.indexOf(other);
}
