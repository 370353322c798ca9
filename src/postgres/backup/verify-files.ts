/**
 * Compares the files of a copied backup with the manifest from `pg_basebackup`, before recovery changes them.
 */
import { join } from "node:path";
import { type ProgramOptions, runProgram } from "../../system/program.ts";

export interface Verification extends Pick<ProgramOptions, "isBackground" | "onStarted" | "onErrorLine"> {
  readonly signal: AbortSignal;
  readonly binDirectory: string;
  readonly copy: string;
  /** Command-line options for `pg_verifybackup`. */
  readonly options: readonly string[];
  /**
   * If set, added files are ignored, and so are changes to configuration files, logs and other files that an
   * operator may edit.
   */
  readonly isDataOnly?: true;
  /** Called with each error about a data file, including the errors that the result has no space for. */
  readonly onDataError?: (message: string) => void;
}

const DIFFERENCES_LISTED_MAX = 3;
const DATA_PATH =
  /^(?:base|global|pg_(?:tblspc|xact|multixact|commit_ts|twophase)|pg_logical\/replorigin_checkpoint|PG_VERSION|backup_label|backup_manifest)(?:\/|$)/;

/**
 * Runs `pg_verifybackup` on the copy.
 * @returns the first few differences as a clause, or null if there are none.
 * @throws {Error} if the program was cancelled, or failed without reporting a difference.
 */
export async function verifyFiles(verification: Verification): Promise<string | null> {
  const { binDirectory, copy, options, isDataOnly, onErrorLine, onDataError, ...run } = verification;
  const differences = new Set<string>();
  let hasIgnoredError = false;
  const result = await runProgram({
    ...run,
    // `pg_verifybackup` passes the backup's path to a shell, so it is given "." and not a path that contains
    // arbitrary names.
    command: [join(binDirectory, "pg_verifybackup"), ...options, "."],
    directory: copy,
    onErrorLine(line) {
      onErrorLine?.(line);
      const message = /pg_\w+: (?:error|fatal): (.*)$/.exec(line)?.[1];
      if (message === undefined) return;
      if (isAboutData(message)) onDataError?.(message);
      if (isDataOnly === true && !isAboutData(message)) hasIgnoredError = true;
      else if (differences.size <= DIFFERENCES_LISTED_MAX) differences.add(message);
    },
  });
  if (result.ok) return null;
  if (result.error.wasCancelled) throw new Error(result.error.message);
  if (differences.size > 0)
    return `${[...differences].slice(0, DIFFERENCES_LISTED_MAX).join("; ")}${differences.size > DIFFERENCES_LISTED_MAX ? "; and more" : ""}`;
  if (hasIgnoredError && result.error.message.includes("ended with exit code 1:")) return null;
  throw new Error(result.error.message);
}

/**
 * Checks whether an error of `pg_verifybackup` concerns the data or the manifest. An error that names no file
 * concerns the manifest, and so does an error about an unparsable, invalid or duplicate entry.
 */
function isAboutData(message: string): boolean {
  const file = /(?:^|(?:file|directory) )"(?:\.\/)?([^"]*)"/.exec(message)?.[1];
  return (
    file === undefined ||
    /^(?:could not parse|invalid|duplicate) /.test(message) ||
    (DATA_PATH.test(file) && !message.endsWith("but not in the manifest"))
  );
}
