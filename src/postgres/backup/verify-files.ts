/** Compares the files of a copy with the manifest of `pg_basebackup`, before recovery changes them. */
import { join } from "node:path";
import { type ProgramOptions, runProgram } from "../../system/program.ts";

export interface Verification extends Pick<ProgramOptions, "isBackground" | "onStarted" | "onErrorLine"> {
  readonly signal: AbortSignal;
  readonly binDirectory: string;
  readonly copy: string;
  /** For `pg_verifybackup`. */
  readonly options: readonly string[];
  /** Added files do not count, nor do configuration, logs and whatever else an operator may edit. */
  readonly isDataOnly?: true;
  /** Gets each error about data, also those beyond the first few. */
  readonly onDataError?: (words: string) => void;
}

const TOLD_MAX = 3;
const DATA =
  /^(?:base|global|pg_(?:tblspc|xact|multixact|commit_ts|twophase)|pg_logical\/replorigin_checkpoint|PG_VERSION|backup_label|backup_manifest)(?:\/|$)/;

/** @returns the first differences, as a clause. Null: there is none. @throws {Error} if the program has not got to a verdict. */
export async function verifyFiles(verification: Verification): Promise<string | null> {
  const { binDirectory, copy, options, isDataOnly, onErrorLine, onDataError, ...run } = verification;
  const found = new Set<string>();
  let hasPassedOver = false;
  const done = await runProgram({
    ...run,
    // It hands the path to a shell, so that is none with a name in it.
    command: [join(binDirectory, "pg_verifybackup"), ...options, "."],
    directory: copy,
    onErrorLine(line) {
      onErrorLine?.(line);
      const words = /pg_\w+: (?:error|fatal): (.*)$/.exec(line)?.[1];
      if (words === undefined) return;
      if (isAboutData(words)) onDataError?.(words);
      if (isDataOnly === true && !isAboutData(words)) hasPassedOver = true;
      else if (found.size <= TOLD_MAX) found.add(words);
    },
  });
  if (done.ok) return null;
  if (done.error.wasCancelled) throw new Error(done.error.message);
  if (found.size > 0)
    return `${[...found].slice(0, TOLD_MAX).join("; ")}${found.size > TOLD_MAX ? "; and more" : ""}`;
  if (hasPassedOver && done.error.message.includes("ended with exit code 1:")) return null;
  throw new Error(done.error.message);
}

/** An error that names no file is about the manifest, as is one that says so. */
function isAboutData(words: string): boolean {
  const file = /(?:^|(?:file|directory) )"(?:\.\/)?([^"]*)"/.exec(words)?.[1];
  return (
    file === undefined ||
    /^(?:could not parse|invalid|duplicate) /.test(words) ||
    (DATA.test(file) && !words.endsWith("but not in the manifest"))
  );
}
