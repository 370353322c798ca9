/** Checks whether this host's PostgreSQL could archive into a directory with `guacamole wal archive`. */
import { access, constants, stat } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { unlessMissing } from "../../disk/missing.ts";
import {
  createArchiveMarker,
  foreignSegmentIn,
  INCOMING_DIRECTORY,
  lacksArchiveMarker,
  removeArchiveMarker,
} from "../../postgres/backup/directory-archive.ts";
import { readProcess } from "../../system/own-processes.ts";
import { runProgram } from "../../system/program.ts";
import { readPidFile } from "../postmaster.ts";
import { DEFAULT_SHELL_PATH } from "../process/executable-link.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";

const TEST_RUN_MS_MAX = 10_000;
const READ_WRITE_EXECUTE = constants.R_OK | constants.W_OK | constants.X_OK;

/**
 * Checks the directory, and reports whether it is still empty. Nothing is written, unless the request creates
 * the archive's marker with `marks` or removes it with `unmarks`.
 */
export async function checkArchiveDirectory(
  { directory, system, marks, unmarks, trial }: SupervisorRequest<"try-archive">,
  dataDirectory: string,
): Promise<{ readonly archiveProblem: string | null; readonly isEmpty?: boolean }> {
  if (unmarks === true) removeArchiveMarker(directory, trial);
  const archiveProblem = await whyCannotArchiveInto(directory, dataDirectory);
  if (archiveProblem !== null) return { archiveProblem };
  const foreign = foreignSegmentIn(directory, system ?? null);
  if (foreign !== null)
    return {
      archiveProblem: `${directory} has WAL of another cluster, such as ${foreign}. Each cluster needs a directory of its own`,
    };
  if (marks === true) createArchiveMarker(directory, trial);
  return { archiveProblem: null, isEmpty: lacksArchiveMarker(directory, trial) };
}

/**
 * Returns why this host's PostgreSQL could not archive into the directory, or null if no obstacle is known.
 */
export async function whyCannotArchiveInto(directory: string, dataDirectory: string): Promise<string | null> {
  try {
    if (!(await stat(directory)).isDirectory()) return `${directory} is not a directory`;
    await access(directory, READ_WRITE_EXECUTE);
    // Every archived file passes through this subdirectory, and people create it by hand, possibly with the
    // wrong permissions.
    await unlessMissing(access(join(directory, INCOMING_DIRECTORY), READ_WRITE_EXECUTE));
  } catch (error) {
    return `PostgreSQL's system user cannot write to ${directory} (${messageOf(error)}). Make that directory, or mount its disk`;
  }
  const result = await runProgram({
    command: ["/bin/sh", "-c", "guacamole wal archive --help"],
    environment: { PATH: searchPathOfServer(dataDirectory) },
    deadlineMs: TEST_RUN_MS_MAX,
  });
  // The output is checked, because the server's `PATH` may lead to a program that prints other help.
  if (result.ok && result.value.stdout.includes("guacamole wal archive")) return null;
  // A timeout gets its own message, because a restart would not help.
  if (!result.ok && result.error.hasTimedOut)
    return `a test run of guacamole's archive_command did not finish within ${TEST_RUN_MS_MAX / 1_000} s. The host may be overloaded: try again`;
  return "PostgreSQL was started without this release of guacamole in its PATH. Run 'guacamole restart' first";
}

/**
 * Returns the `PATH` of the running server, or of this process if the server's environment cannot be read.
 * The two may differ if the server was started by another supervisor or before an adoption.
 */
export function searchPathOfServer(dataDirectory: string): string | undefined {
  const pid = readPidFile(dataDirectory)?.pid;
  const environ = pid === undefined ? null : readProcess(pid, "environ");
  if (!environ) return process.env["PATH"];
  return /(?:^|\0)PATH=([^\0]*)/.exec(environ)?.[1] ?? DEFAULT_SHELL_PATH;
}
