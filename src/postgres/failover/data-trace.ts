import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import type { FoundData, NotedData, WalPage } from "../../cluster/failover/noted-data.ts";
import { isPresent, unlessMissingSync } from "../../disk/missing.ts";
import { formOf } from "../control-data.ts";
import { readOwnControl } from "../control-file.ts";
import { isToRecover, readMarkerOrThrow } from "../data-directory.ts";
import { newestHistory, readAncestors } from "../wal/timeline-history.ts";
import { newestWalPage, nextWalFiles, walPagesAt } from "../wal/wal-pages.ts";
import type { WalForm } from "../wal/wal-segments.ts";
import { hasResetSentinel } from "./reset-sentinel.ts";

/** Of a server that accepts writes, or ended while it did. A crashed one that starts as a standby has another state soon. */
const PRIMARY_STATES: ReadonlySet<string> = new Set(["in production", "shutting down", "shut down"]);

export interface ReadTrace {
  readonly found: FoundData;
  /** The newest page of the WAL that will not change, with its file. Null: there is none. */
  readonly newest: { readonly page: WalPage; readonly file: string } | null;
  /** Nothing is added to the WAL without a change of one of these. */
  readonly growing: readonly string[];
  readonly form: WalForm;
  /** As in `ControlData`. */
  readonly isMinimal: boolean;
}

/**
 * The bytes of a control file from which a trace is made: system, versions, state, and the checkpoint with its redo position and timeline.
 * A standby also writes the file whenever its minimum recovery point moves, and a timeline that is new there has a history file.
 */
export function checkpointKey(dataDirectory: string): string {
  const control = controlBytes(dataDirectory);
  // Between the two ranges of ControlFileData stands the time of the last write.
  return control.toString("hex", 0, 20) + control.toString("hex", 32, 52);
}

/**
 * What a data directory is like now. Null: its control file or its WAL cannot be read.
 *
 * PostgreSQL writes the control file before it removes `backup_label` or WAL. So what is read beside an unchanged one belongs together.
 * Otherwise a clone that starts could show its source's checkpoint, from which it goes back, without the label that says so.
 *
 * @param noted whose WAL is looked for. Null: nothing was noted.
 * @throws errors of the file system: what cannot be read is no evidence.
 */
export async function readDataTrace(
  binDirectory: string,
  dataDirectory: string,
  noted: Pick<NotedData, "page" | "tail" | "hasSentinel"> | null = null,
): Promise<ReadTrace | null> {
  const before = controlBytes(dataDirectory);
  const control = await readOwnControl(binDirectory, dataDirectory);
  const walDirectory = join(dataDirectory, "pg_wal");
  if (!control.ok || !existsSync(walDirectory)) return null;
  const { systemIdentifier, state, timeline, checkpointTimeline, checkpointLsn, redoLsn } = control.value;
  const form = formOf(control.value);
  const ancestors = readAncestors(dataDirectory, checkpointTimeline);
  const { page = null, tail } = noted ?? {};
  const server = serverOf(dataDirectory);
  const lacksSentinel = noted?.hasSentinel === true && !hasResetSentinel(dataDirectory);
  const found: FoundData = {
    systemIdentifier,
    checkpoint: { timeline: checkpointTimeline, lsn: checkpointLsn },
    beganAt: ancestors.at(-1)?.endLsn ?? null,
    ancestors,
    redoLsn,
    newestTimeline: Math.max(timeline, newestHistory(dataDirectory) ?? 0) as TimelineId,
    isPrimary: PRIMARY_STATES.has(state),
    isBackup: isPresent(join(dataDirectory, "backup_label")),
    isToRecover: isToRecover(dataDirectory),
    marker: readMarkerOrThrow(dataDirectory),
    pages: page === null ? [] : walPagesAt(walDirectory, page.lsn, form),
    ...(tail && { tails: walPagesAt(walDirectory, tail.lsn, form, tail.bytes) }),
    ...(server !== null && { server }),
    ...(lacksSentinel && { lacksSentinel }),
  };
  const newest = newestWalPage(walDirectory, form, checkpointLsn);
  const growing = [walDirectory, ...nextWalFiles(walDirectory, form, checkpointLsn)];
  return controlBytes(dataDirectory).equals(before)
    ? { found, newest, growing, form, isMinimal: control.value.isMinimal === true }
    : readDataTrace(binDirectory, dataDirectory, noted);
}

/** As `server` in `FoundData`. */
function serverOf(dataDirectory: string): string | null {
  const text = unlessMissingSync(() => readFileSync(join(dataDirectory, "postmaster.pid"), "latin1"));
  const [pid, , startedAt] = text?.split("\n") ?? [];
  return startedAt === undefined ? null : `${pid} ${startedAt}`;
}

/** Empty: there is no control file. */
function controlBytes(dataDirectory: string): Buffer {
  const file = join(dataDirectory, "global", "pg_control");
  return existsSync(file) ? readFileSync(file) : Buffer.alloc(0);
}
