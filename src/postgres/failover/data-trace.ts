/**
 * Reads the *trace* of a data directory: its checkpoint, timelines, marker file and newest WAL. The
 * supervisor compares traces to notice when other data has replaced the member's
 * (`cluster/failover/recorded-data.ts`).
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { FoundData, RecordedData, WalPage } from "../../cluster/failover/recorded-data.ts";
import { isPresent, unlessMissingSync } from "../../disk/missing.ts";
import { walSizesOf } from "../control-data.ts";
import { readControlDataCached } from "../control-file.ts";
import { hasRecoverySignal, readMarkerOrThrow } from "../data-directory.ts";
import { newestTimelineWithHistory, readAncestors } from "../wal/timeline-history.ts";
import { hashWalPagesAt, newestWalPage, nextWalFiles } from "../wal/wal-pages.ts";
import type { WalSizes } from "../wal/wal-segments.ts";
import { hasResetSentinel } from "./reset-sentinel.ts";

/**
 * The states in the control file of a server that accepts writes, or that stopped while it did. After a
 * crashed primary starts as a standby, its state soon changes to another one.
 */
const PRIMARY_STATES: ReadonlySet<string> = new Set(["in production", "shutting down", "shut down"]);

/**
 * What was read from a data directory to recognize its data: the checkpoint, the timelines, the marker file
 * and the newest WAL.
 */
export interface DataDirectoryReading {
  readonly found: FoundData;
  /**
   * The newest WAL page that is complete and will not change, with its file. Null if there is no such page.
   */
  readonly newestWalPage: { readonly page: WalPage; readonly file: string } | null;
  /**
   * The paths of `pg_wal` and of the segments that are written next. No WAL can be added without a change to
   * one of them.
   */
  readonly walPathsToWatch: readonly string[];
  readonly walSizes: WalSizes;
  /** True if the control file has `wal_level = minimal`, as it does after `pg_resetwal`. */
  readonly isMinimal: boolean;
}

/**
 * Returns the bytes of the control file on which `readDataDirectoryState` depends: the system identifier, the
 * versions, the state, and the checkpoint with its redo position and timeline.
 *
 * The minimum recovery point is left out, because a standby rewrites the file whenever that point moves. If
 * the point moves to a new timeline, the new history file shows that.
 */
export function checkpointFingerprint(dataDirectory: string): string {
  const control = controlBytes(dataDirectory);
  // Bytes 20 to 32 of `ControlFileData` are skipped, because they hold the time of the last write.
  return control.toString("hex", 0, 20) + control.toString("hex", 32, 52);
}

/**
 * Reads the present trace of a data directory. Returns null if its control file cannot be read or its
 * `pg_wal` is missing.
 *
 * The read is repeated if the control file changes meanwhile. PostgreSQL writes that file before it removes
 * `backup_label` or WAL, so everything that is read beside an unchanged control file is consistent. Without
 * this check, a clone that is starting could show its source's checkpoint, from which it goes back to the
 * start of the backup, without the `backup_label` that explains it.
 *
 * @param recorded the earlier record whose WAL page, tail and sentinel are searched for, or null if there is
 * no record.
 * @throws errors of the file system, because what cannot be read is no evidence.
 */
export async function readDataDirectoryState(
  binDirectory: string,
  dataDirectory: string,
  recorded: Pick<RecordedData, "page" | "tail" | "hasSentinel"> | null = null,
): Promise<DataDirectoryReading | null> {
  const controlBefore = controlBytes(dataDirectory);
  const control = await readControlDataCached(binDirectory, dataDirectory);
  const walDirectory = join(dataDirectory, "pg_wal");
  if (!control.ok || !existsSync(walDirectory)) return null;
  const { systemIdentifier, state, timeline, checkpointTimeline, checkpointLsn, redoLsn } = control.value;
  const form = walSizesOf(control.value);
  const ancestors = readAncestors(dataDirectory, checkpointTimeline);
  const { page = null, tail } = recorded ?? {};
  const server = postmasterIdentityOf(dataDirectory);
  const lacksSentinel = recorded?.hasSentinel === true && !hasResetSentinel(dataDirectory);
  const found: FoundData = {
    systemIdentifier,
    checkpoint: { timeline: checkpointTimeline, lsn: checkpointLsn },
    beganAt: ancestors.at(-1)?.endLsn ?? null,
    ancestors,
    redoLsn,
    newestTimeline: Math.max(timeline, newestTimelineWithHistory(dataDirectory) ?? 0) as TimelineId,
    isPrimary: PRIMARY_STATES.has(state),
    isBackup: isPresent(join(dataDirectory, "backup_label")),
    isToRecover: hasRecoverySignal(dataDirectory),
    marker: readMarkerOrThrow(dataDirectory),
    pages: page === null ? [] : hashWalPagesAt(walDirectory, page.lsn, form),
    ...(tail && { tails: hashWalPagesAt(walDirectory, tail.lsn, form, tail.bytes) }),
    ...(server !== null && { server }),
    ...(lacksSentinel && { lacksSentinel }),
    ...(state.startsWith("shut down") && { isShutDown: true }),
  };
  const newest = newestWalPage(walDirectory, form, checkpointLsn);
  const growing = [walDirectory, ...nextWalFiles(walDirectory, form, checkpointLsn)];
  return controlBytes(dataDirectory).equals(controlBefore)
    ? {
        found,
        newestWalPage: newest,
        walPathsToWatch: growing,
        walSizes: form,
        isMinimal: control.value.isMinimal === true,
      }
    : readDataDirectoryState(binDirectory, dataDirectory, recorded);
}

/**
 * Returns the process id and the start time from `postmaster.pid`, or null if the file is missing or
 * incomplete.
 */
function postmasterIdentityOf(dataDirectory: string): string | null {
  const text = unlessMissingSync(() => readFileSync(join(dataDirectory, "postmaster.pid"), "latin1"));
  const [pid, , startedAt] = text?.split("\n") ?? [];
  return startedAt === undefined ? null : `${pid} ${startedAt}`;
}

/** Returns the contents of `pg_control`, or an empty buffer if the file does not exist. */
function controlBytes(dataDirectory: string): Buffer {
  const file = join(dataDirectory, "global", "pg_control");
  return existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
}
