/** Keeps a DROP that has not committed at the target out of a restore (`roadmap/0020-restores.md`). */
import type { Lsn } from "../../base/lsn.ts";
import { type ArchiveReading, withArchive } from "../../postgres/backup/archive-source.ts";
import { describeUnusable, type Unusable } from "../../postgres/backup/unusable-objects.ts";
import { type RecoveryEnd, readAhead } from "../../postgres/wal/read-ahead.ts";
import { UnknownWalFormat } from "../../postgres/wal/wal-format.ts";

export interface RestoreStop {
  /** Recovery ends before this record, with the same commits as at the time. */
  readonly lsn: Lsn;
  /** As in `RecoveryResult`. */
  readonly nextCommitMs: number | null;
}

/**
 * @param time as PostgreSQL reads it, to the microsecond. `atMs` is the same, cut off.
 * @returns null if PostgreSQL may stop by the time, or if the WAL ends before it or cannot be read. `whyHalfDropped` judges the result.
 */
export async function stopFor(
  archive: ArchiveReading,
  time: string,
  atMs: number,
): Promise<RestoreStop | null> {
  const [, finer = "0"] = /:\d{2}\.\d{3}(\d+)/.exec(time) ?? [];
  const atUs = atMs * 1_000 + Math.round(Number(`0.${finer}`) * 1_000);
  const read = await readIfKnown(archive, { atUs }, "last-commit");
  if (read instanceof UnknownWalFormat) return null;
  const { effects, isReached, nextCommitMs } = read;
  const fromLsn = archive.control.consistentAt?.lsn ?? 0;
  // The promotion ends the locks.
  const first = effects.find(
    ({ kind, lsn, isAfterLastCommit }) => kind !== "lock" && isAfterLastCommit && lsn >= fromLsn,
  );
  return isReached && first !== undefined ? { lsn: first.lsn, nextCommitMs } : null;
}

/**
 * Which of these objects a DROP has taken that was under way where recovery ended, and the way out. Null: none, so the source had lost
 * them before.
 */
export async function whyHalfDropped(
  archive: ArchiveReading,
  unusable: readonly Unusable[],
  endLsn: Lsn,
): Promise<string | null> {
  const lost = unusable.filter(({ kind }) => kind !== "prepared");
  if (lost.length === 0) return null;
  const read = await readIfKnown(archive, { lsn: endLsn }, "all");
  if (read instanceof UnknownWalFormat)
    return `${lost.map(describeUnusable).join("; ")}. The target may lie within a DROP: ${read.message}. Restore with an earlier target, or add --accept-shorter to continue without it`;
  if (read.endLsn < endLsn)
    return `${lost.map(describeUnusable).join("; ")}. restore_command did not return the WAL that would show when that happened. Try again, or add --accept-shorter to continue without it`;
  const drops = read.effects.filter(({ kind }) => kind === "mark" || kind === "removal");
  // A database is marked before its row is deleted.
  const takes = (drop: (typeof drops)[number], { kind, xid }: Unusable) =>
    xid === 0 ? kind === "invalid" && drop.kind === "mark" : xid === drop.xid;
  const first = drops.find((drop) => lost.some((object) => takes(drop, object)));
  if (first === undefined) return null;
  const taken = lost.filter((object) => drops.some((drop) => takes(drop, object)));
  const earlier =
    first.avoidedAtMs === null ? "an earlier target" : `--to ${new Date(first.avoidedAtMs).toISOString()}`;
  return `the target lies within a DROP: ${taken.map(describeUnusable).join("; ")}. Restore with ${earlier}, which is before that DROP, or add --accept-shorter to continue without it`;
}

/** A restore must not depend on this reading: PostgreSQL recovers WAL of any format by itself. */
function readIfKnown(archive: ArchiveReading, end: RecoveryEnd, reach: "last-commit" | "all") {
  return withArchive(archive, (source) => readAhead(source, end, reach)).catch((error: unknown) => {
    if (error instanceof UnknownWalFormat) return error;
    throw error;
  });
}
