/** Compares a new `[postgres] data-dir` with the old one, for the decision in `cluster/members/data-copy.ts`. */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { nullOnError } from "../../base/on-error.ts";
import { type CopyVerdict, type DataDirectoryFacts, judgeCopy } from "../../cluster/members/data-copy.ts";
import { readRedoPosition } from "../../postgres/control-data.ts";
import { isCleanShutdown } from "../../postgres/control-file.ts";
import {
  hasRecoverySignal,
  markDataDirectory,
  readMarker,
  readSystemIdentifier,
} from "../../postgres/data-directory.ts";
import { findServer } from "../../supervisor/postmaster.ts";
import { directoryId } from "../../system/own-processes.ts";

/**
 * Matches the files of tables, indexes and transaction states. Maps, caches and temporary files need not be
 * copied.
 */
const DATA_FILE = /^[\dA-F]+(\.\d+)?$/;
/** These directories say which transactions have committed, and so which rows exist. */
const TRANSACTION_DIRECTORIES = ["pg_xact", "pg_multixact/offsets", "pg_multixact/members", "pg_twophase"];

/**
 * Returns the verdict on the copy in `newDirectory`. Returns null if there is nothing to compare: one of the
 * directories is empty or unreadable, or the new one is no file copy of the old one. The supervisor's check
 * before each start then has to suffice.
 */
export function inspectCopy(oldDirectory: string, newDirectory: string): CopyVerdict | null {
  return nullOnError(() =>
    isFileCopy(oldDirectory, newDirectory)
      ? judgeCopy(readFacts(oldDirectory), readFacts(newDirectory), () =>
          findOutdatedFile(oldDirectory, newDirectory),
        )
      : null,
  );
}

/**
 * Records in a bad copy's marker file why it is bad, so that the supervisor treats it as unknown data even
 * after the old directory is gone. Copying again overwrites that file. Some programs skip a newer file, so
 * the record is also removed once the copy is found to be the same as the old directory.
 * @throws errors of the file system.
 */
export function recordVerdict(newDirectory: string, verdict: CopyVerdict): void {
  const marker = readMarker(newDirectory);
  if (marker === null) return;
  const { clusterId, foundBy, ...otherFields } = marker;
  if ("why" in verdict && foundBy === undefined)
    markDataDirectory(newDirectory, clusterId, { ...otherFields, foundBy: verdict.why });
  if (verdict.kind === "same" && foundBy !== undefined)
    markDataDirectory(newDirectory, clusterId, otherFields);
}

function isFileCopy(oldDirectory: string, newDirectory: string): boolean {
  if (directoryId(oldDirectory) === directoryId(newDirectory)) return false;
  // A base backup of a running server is sound, because PostgreSQL replays the WAL from the backup's start.
  if (existsSync(join(newDirectory, "backup_label")) || hasRecoverySignal(newDirectory)) return false;
  const [oldMarker, newMarker] = [readMarker(oldDirectory), readMarker(newDirectory)];
  // Data that is known not to be the member's is no standard for the data that replaces it.
  if (oldMarker === null || oldMarker.foundBy !== undefined) return false;
  return (
    oldMarker.dataId === newMarker?.dataId &&
    readSystemIdentifier(oldDirectory) === readSystemIdentifier(newDirectory)
  );
}

function readFacts(dataDirectory: string): DataDirectoryFacts {
  const control = readFileSync(join(dataDirectory, "global", "pg_control"));
  return {
    control: control.toString("latin1"),
    redo: readRedoPosition(dataDirectory),
    isShutDown: isCleanShutdown(control),
    isRunning: findServer(dataDirectory) !== null,
  };
}

/**
 * Returns a data file that the copy lacks, or that has changed since it was copied. This reveals a copy that
 * began before the stop, and reached the control file after it. Times are compared in whole seconds, because
 * `tar` keeps no fractions.
 */
function findOutdatedFile(oldDirectory: string, newDirectory: string): string | null {
  const databases = readdirSync(join(oldDirectory, "base")).filter((name) => /^\d+$/.test(name));
  const secondsOf = ({ mtimeMs }: { readonly mtimeMs: number }) => Math.floor(mtimeMs / 1_000);
  const isOutdated = (path: string): boolean => {
    const old = statSync(join(oldDirectory, path));
    const copy = statSync(join(newDirectory, path), { throwIfNoEntry: false });
    return copy === undefined || copy.size !== old.size || secondsOf(copy) < secondsOf(old);
  };
  for (const directory of [
    "global",
    ...databases.map((name) => join("base", name)),
    ...TRANSACTION_DIRECTORIES,
  ]) {
    const names = readdirSync(join(oldDirectory, directory)).filter((name) => DATA_FILE.test(name));
    const file = names.map((name) => join(directory, name)).find(isOutdated);
    if (file !== undefined) return file;
  }
  return null;
}
