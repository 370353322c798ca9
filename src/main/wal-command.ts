/**
 * Implements `guacamole wal archive` and `guacamole wal fetch`, for `archive_command` and `restore_command`.
 * Their exit codes are meant for PostgreSQL. They install no signal handlers, so a signal terminates them as
 * it terminates `cp`.
 *
 * @see https://www.postgresql.org/docs/current/continuous-archiving.html
 */
import { existsSync, writeSync } from "node:fs";
import { basename } from "node:path";
import { messageOf } from "../base/message-of.ts";
import { archiveFile, fetchFile } from "../postgres/backup/directory-archive.ts";

/**
 * After this exit code PostgreSQL retries archiving the file, or, for a fetch, concludes that it has reached
 * the end of the archive.
 */
const EXIT_FAILED = 1;
/**
 * The exit code for an archive that cannot be read. It is above 125, so that PostgreSQL aborts the recovery,
 * and above 192, because shells use 126 to 192 for other things.
 */
const EXIT_ARCHIVE_UNREADABLE = 200;
const STANDARD_ERROR = 2;

/** Checks whether this command line is one that `runWal` handles. */
export function isWalCommand(argv: readonly string[]): boolean {
  const [group, command] = argv;
  const wantsHelp = argv.includes("--help") || argv.includes("-h");
  return group === "wal" && (command === "archive" || command === "fetch") && !wantsHelp;
}

/** Archives or fetches one file. @returns the exit code. */
export function runWal([, command, ...operands]: readonly string[]): number {
  return command === "archive" ? runArchive(operands) : runFetch(operands);
}

function runArchive([file, directory, ...extraOperands]: readonly string[]): number {
  if (!file || !directory || extraOperands.length > 0)
    return reportExit("usage: guacamole wal archive FILE DIRECTORY", EXIT_FAILED);
  try {
    const { aside: movedCopyPath } = archiveFile(file, directory);
    return movedCopyPath === null
      ? 0
      : reportExit(`an incomplete copy of ${basename(file)} was moved to ${movedCopyPath}`, 0);
  } catch (error) {
    return reportExit(`${basename(file)} was not archived: ${messageOf(error)}`, EXIT_FAILED);
  }
}

function runFetch([directory, name, target, ...extraOperands]: readonly string[]): number {
  if (!directory || !name || !target || extraOperands.length > 0)
    return reportExit("usage: guacamole wal fetch DIRECTORY NAME FILE", EXIT_ARCHIVE_UNREADABLE);
  try {
    return fetchFile(directory, name, target)
      ? 0
      : reportExit(`${directory} does not have ${name}`, EXIT_FAILED);
  } catch (error) {
    const exitCode = isRunByStandby(target) ? EXIT_FAILED : EXIT_ARCHIVE_UNREADABLE;
    return reportExit(`${name} cannot be fetched: ${messageOf(error)}`, exitCode);
  }
}

/**
 * Checks whether a standby's recovery runs this command. A standby retries a failed fetch by itself, and a
 * fatal exit code would stop it. PostgreSQL runs the command in the data directory, so `standby.signal` is
 * found by its relative path.
 */
function isRunByStandby(target: string): boolean {
  return basename(target).startsWith("RECOVERY") && existsSync("standby.signal");
}

function reportExit(message: string, exitCode: number): number {
  try {
    writeSync(STANDARD_ERROR, `guacamole: ${message}\n`);
  } catch {
    // The write can fail if the log's disk is full. The error is ignored, because a crash would replace the
    // exit code, which is all that PostgreSQL reads.
    return exitCode;
  }
  return exitCode;
}
