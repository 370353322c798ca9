/** Writes and tries the module that holds cancel requests back (`roadmap/0030-held-cancels.md`). */
import { copyFileSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { runShortProgram } from "../../system/program.ts";
import { failureMessagesOf } from "../parameters/validate-config.ts";

/** The module recognizes its own entry in `shared_preload_libraries` by this name. */
export const HOLD_CANCEL_FILE = "hold-cancel.so";

/**
 * Writes the module unless the file has its bytes already, so that a full disk does not cost the protection.
 * @throws {Error} if the file cannot be written.
 */
export async function writeHoldCancel(file: string): Promise<void> {
  // A process that runs from the sources compiles the module when it imports this file.
  const { HOLD_CANCEL_MODULE } = await import("./hold-cancel-bytes.ts");
  const bytes = Buffer.from(HOLD_CANCEL_MODULE, "base64");
  if (unlessMissingSync(() => readFileSync(file))?.equals(bytes) === true) return;
  writeDurably(file, (write) => write(bytes), 0o500);
}

/**
 * Returns the arguments with which `postgres` preloads the module. It comes first, so that its callback is the
 * last one before a commit.
 * @param libraries the value of `shared_preload_libraries` in the configuration files.
 */
export function holdCancelArguments(file: string, libraries: string): readonly string[] {
  const own = `"${file.replaceAll('"', '""')}"`;
  return ["-c", `shared_preload_libraries=${libraries.trim() === "" ? own : `${own},${libraries}`}`];
}

export interface HoldCancelTrial {
  readonly binDirectory: string;
  /** Only its control file is read. */
  readonly dataDirectory: string;
  readonly file: string;
  /** The libraries to load after the module, as in `shared_preload_libraries`. */
  readonly libraries?: string;
  /** A directory that the trial creates and removes. */
  readonly trialDirectory: string;
}

/**
 * Has `postgres` load the module and exit. The error is PostgreSQL's reason against it.
 * @throws {Error} if the trial cannot be prepared, as on a full disk.
 */
export async function tryHoldCancel(trial: HoldCancelTrial): Promise<Result<null, string>> {
  const { binDirectory, dataDirectory, file, libraries = "", trialDirectory } = trial;
  rmSync(trialDirectory, { recursive: true, force: true });
  try {
    mkdirSync(join(trialDirectory, "global"), { recursive: true, mode: 0o700 });
    for (const name of ["PG_VERSION", "global/pg_control"])
      copyFileSync(join(dataDirectory, name), join(trialDirectory, name));
    // PostgreSQL computes this parameter only after it has loaded the libraries.
    const run = await runShortProgram([
      join(binDirectory, "postgres"),
      ...["-D", trialDirectory, "-c", "config_file=/dev/null", "-c", `data_directory=${trialDirectory}`],
      ...["-c", "lc_messages=C", ...holdCancelArguments(file, libraries), "-C", "shared_memory_size"],
    ]);
    return run.ok ? ok(null) : err(failureMessagesOf(run.error.stderr) || run.error.message);
  } finally {
    rmSync(trialDirectory, { recursive: true, force: true });
  }
}
