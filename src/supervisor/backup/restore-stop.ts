/**
 * Keeps the effects of a DROP that had not committed at the target out of a restore
 * (`roadmap/0020-restores.md`).
 *
 * PostgreSQL ends a recovery to a time before the first later commit. `DROP DATABASE` and `DROP TABLESPACE`
 * remove files before they commit, so that recovery could replay the removal without the commit.
 */
import type { Lsn } from "../../base/lsn.ts";
import { type ArchiveSourceOptions, withArchiveWalSource } from "../../postgres/backup/archive-source.ts";
import { describeUnusable, type UnusableObject } from "../../postgres/backup/unusable-objects.ts";
import { forecastRecovery, type RecoveryEnd } from "../../postgres/wal/read-ahead.ts";
import { UnknownWalFormat } from "../../postgres/wal/wal-format.ts";

export interface RestoreStop {
  /**
   * Recovery stops before the record at this LSN. The result has the same commits as a recovery to the target
   * time.
   */
  readonly lsn: Lsn;
  /** The time of the first commit after the target, or null if there is none. */
  readonly nextCommitMs: number | null;
}

/**
 * Reads the WAL around the target time, and returns an earlier LSN at which to stop if an uncommitted
 * transaction has a visible effect after the last wanted commit.
 *
 * @param time the target as PostgreSQL reads it, with microseconds. `atMs` is the same time, truncated to
 * milliseconds.
 * @returns null if PostgreSQL can stop by the time, if the WAL ends before the target, or if the WAL cannot
 * be read. `whyHalfDropped` checks the result afterwards.
 */
export async function findStopBeforeUncommittedDrop(
  archive: ArchiveSourceOptions,
  time: string,
  atMs: number,
): Promise<RestoreStop | null> {
  const [, subMillisecondDigits = "0"] = /:\d{2}\.\d{3}(\d+)/.exec(time) ?? [];
  const atUs = atMs * 1_000 + Math.round(Number(`0.${subMillisecondDigits}`) * 1_000);
  const read = await readAheadIfKnownFormat(archive, { atUs }, "last-commit");
  if (read instanceof UnknownWalFormat) return null;
  const { effects, isReached, nextCommitMs } = read;
  const fromLsn = archive.control.consistentAt?.lsn ?? 0;
  // Locks are ignored, because the promotion releases them.
  const first = effects.find(
    ({ kind, lsn, isAfterLastCommit }) => kind !== "lock" && isAfterLastCommit && lsn >= fromLsn,
  );
  return isReached && first !== undefined ? { lsn: first.lsn, nextCommitMs } : null;
}

/**
 * Returns a message with a remedy if a DROP that was in progress where recovery ended has destroyed any of
 * the unusable objects, or if the WAL that would show this cannot be read. Returns null otherwise, since the
 * source had then lost the objects too.
 */
export async function whyHalfDropped(
  archive: ArchiveSourceOptions,
  unusable: readonly UnusableObject[],
  endLsn: Lsn,
): Promise<string | null> {
  const lostObjects = unusable.filter(({ kind }) => kind !== "prepared");
  if (lostObjects.length === 0) return null;
  const read = await readAheadIfKnownFormat(archive, { lsn: endLsn }, "all");
  if (read instanceof UnknownWalFormat)
    return `${lostObjects.map(describeUnusable).join("; ")}. The target may lie within a DROP: ${read.message}. Restore with an earlier target, or add --accept-shorter to continue without it`;
  if (read.endLsn < endLsn)
    return `${lostObjects.map(describeUnusable).join("; ")}. restore_command did not return the WAL that would show when that happened. Try again, or add --accept-shorter to continue without it`;
  const drops = read.effects.filter(({ kind }) => kind === "mark" || kind === "removal");
  // `DROP DATABASE` sets the database to invalid before it deletes the catalog row, so an invalid database
  // may have no deleting transaction yet.
  const isDroppedBy = (drop: (typeof drops)[number], { kind, xid }: UnusableObject) =>
    xid === 0 ? kind === "invalid" && drop.kind === "mark" : xid === drop.xid;
  const first = drops.find((drop) => lostObjects.some((object) => isDroppedBy(drop, object)));
  if (first === undefined) return null;
  const droppedObjects = lostObjects.filter((object) => drops.some((drop) => isDroppedBy(drop, object)));
  const earlierTarget =
    first.avoidedAtMs === null ? "an earlier target" : `--to ${new Date(first.avoidedAtMs).toISOString()}`;
  return `the target lies within a DROP: ${droppedObjects.map(describeUnusable).join("; ")}. Restore with ${earlierTarget}, which is before that DROP, or add --accept-shorter to continue without it`;
}

/**
 * Reads the WAL ahead, and returns an `UnknownWalFormat` error instead of throwing it. A restore must not
 * depend on guacamole's WAL reader, because PostgreSQL can recover WAL of any format by itself.
 */
function readAheadIfKnownFormat(
  archive: ArchiveSourceOptions,
  end: RecoveryEnd,
  reach: "last-commit" | "all",
) {
  return withArchiveWalSource(archive, (source) => forecastRecovery(source, end, reach)).catch(
    (error: unknown) => {
      if (error instanceof UnknownWalFormat) return error;
      throw error;
    },
  );
}
