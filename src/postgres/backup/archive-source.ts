/**
 * Provides the WAL that a recovery of a data directory would get: each file comes from the archive, or else
 * from the directory's `pg_wal`.
 */
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { TimelineId } from "../../base/ids.ts";
import { historyFileName } from "../../cluster/backup/archive.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import type { TimelineLineage } from "../../cluster/safety/epoch-state.ts";
import { type ControlData, walSizesOf } from "../control-data.ts";
import type { WalSource } from "../wal/read-ahead.ts";
import { RecoveryPages } from "../wal/recovery-pages.ts";
import { parseTimelineHistory } from "../wal/timeline-history.ts";
import { requireKnownFormat } from "../wal/wal-format.ts";
import { fetchFromArchive } from "./fetch-from-archive.ts";

export interface ArchiveSourceOptions {
  readonly dataDirectory: string;
  readonly control: ControlData;
  readonly major: number;
  readonly restoreCommand: string;
  /** The timeline history to follow. If absent, the newest history that continues the data is followed. */
  readonly history?: TimelineLineage | undefined;
  readonly signal: AbortSignal;
}

/** The directory for fetched files. It can lie in `pg_wal`, because PostgreSQL ignores directories there. */
const FETCH_DIRECTORY = "pg_wal/guacamole-ahead";
/**
 * How many fetched files are cached. A search of the WAL often returns to the files that it has read last.
 */
const CACHED_FILES_MAX = 6;

/**
 * Calls `read` with a source of the WAL, and removes the fetched files afterwards. As in PostgreSQL, the WAL
 * ends at a file that neither `restore_command` nor `pg_wal` provides.
 * @throws {UnknownWalFormat}
 */
export async function withArchiveWalSource<T>(
  options: ArchiveSourceOptions,
  read: (source: WalSource) => Promise<T>,
): Promise<T> {
  const { dataDirectory, control, major } = options;
  const directory = join(dataDirectory, FETCH_DIRECTORY);
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { mode: 0o700 });
  try {
    const provideFile = walFileProvider(options);
    await using pages = new RecoveryPages(
      provideFile,
      await historyOf(options, provideFile),
      walSizesOf(control),
    );
    return await read({ pages, major, redoLsn: control.redoLsn });
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

type ProvideWalFile = (wal: string) => Promise<string | null>;

function walFileProvider({ dataDirectory, restoreCommand, signal }: ArchiveSourceOptions): ProvideWalFile {
  const cachedFiles: string[] = [];
  return async (wal) => {
    const path = `${FETCH_DIRECTORY}/${wal}`;
    const [fetchedFile, localFile] = [join(dataDirectory, path), join(dataDirectory, "pg_wal", wal)];
    if (!cachedFiles.includes(fetchedFile)) {
      const request = { dataDirectory, restoreCommand, wal, path, signal };
      if (await fetchFromArchive(request)) cachedFiles.push(fetchedFile);
      else rmSync(fetchedFile, { force: true });
      for (const old of cachedFiles.splice(0, cachedFiles.length - CACHED_FILES_MAX))
        rmSync(old, { force: true });
    }
    signal.throwIfAborted();
    const found = [fetchedFile, localFile].find((file) => existsSync(file)) ?? null;
    if (found !== null) requireKnownFormat(found);
    return found;
  };
}

/**
 * Determines the timeline history to follow. It counts up through the timeline history files, as PostgreSQL
 * does.
 */
async function historyOf(
  { control, history: requestedHistory }: ArchiveSourceOptions,
  provideFile: ProvideWalFile,
): Promise<TimelineLineage> {
  if (requestedHistory !== undefined && requestedHistory.ancestors.length > 0) return requestedHistory;
  const position = { timeline: control.checkpointTimeline, lsn: control.checkpointLsn };
  let newest: TimelineLineage = { timeline: position.timeline, ancestors: [] };
  for (let number = position.timeline + 1; number <= (requestedHistory?.timeline ?? Infinity); number += 1) {
    const timeline = number as TimelineId;
    const file = await provideFile(historyFileName(timeline));
    if (file === null && requestedHistory === undefined) break;
    const history = {
      timeline,
      ancestors: parseTimelineHistory(file === null ? "" : readFileSync(file, "utf8")),
    };
    if (history.ancestors.length > 0 && isOnHistory(position, history)) newest = history;
  }
  return newest;
}
