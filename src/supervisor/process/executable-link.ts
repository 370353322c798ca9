/**
 * Lets `archive_command` and `restore_command` find the `guacamole` executable. They find it through a
 * symbolic link beside the data directory, in a directory that is first in `PATH`. A link is needed because
 * the executable's path differs between hosts and releases, while a running PostgreSQL keeps its environment
 * through several supervisors.
 *
 * A shell skips a dangling link. So if the package is removed, the shell finds a fallback script instead,
 * whose directory is last in `PATH`.
 */
import { mkdirSync, readFileSync, readlinkSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { writeDurably } from "../../disk/durable-file.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { FALLBACK_WAL_SCRIPT } from "../../postgres/backup/shell-archive.ts";

/** The directories that a shell searches if `PATH` is not set. */
export const DEFAULT_SHELL_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

const FALLBACK_DIRECTORY = "spare";

/**
 * Returns `PATH` with the link's directory first and the fallback script's directory last. No disk is
 * accessed.
 * @param dataDirectory the path as it is configured.
 */
export function pathWithGuacamole(path: string | undefined, dataDirectory: string): string {
  const linkDirectory = linkDirectoryOf(dataDirectory);
  // A directory with a colon in its path cannot be added, because `PATH` would read it as two directories.
  return linkDirectory.includes(":")
    ? (path ?? DEFAULT_SHELL_PATH)
    : `${linkDirectory}:${path ?? DEFAULT_SHELL_PATH}:${join(linkDirectory, FALLBACK_DIRECTORY)}`;
}

/**
 * Creates or updates the link to the executable, and the fallback script. A link, unlike a script, also works
 * on a disk that is mounted with `noexec`.
 * @throws {Error} if either cannot be written.
 */
export function linkGuacamoleExecutable(dataDirectory: string, executable: string): void {
  const link = join(linkDirectoryOf(dataDirectory), "guacamole");
  const script = join(linkDirectoryOf(dataDirectory), FALLBACK_DIRECTORY, "guacamole");
  mkdirSync(dirname(script), { recursive: true });
  if (unlessMissingSync(() => readlinkSync(link)) !== executable) {
    rmSync(`${link}.new`, { force: true });
    symlinkSync(executable, `${link}.new`);
    renameSync(`${link}.new`, link);
  }
  // The script is synced to disk, because a shell treats an empty script as one that has succeeded.
  if (unlessMissingSync(() => readFileSync(script, "utf8")) !== FALLBACK_WAL_SCRIPT)
    writeDurably(script, FALLBACK_WAL_SCRIPT, 0o700);
}

function linkDirectoryOf(dataDirectory: string): string {
  return `${dataDirectory}.guacamole/bin`;
}
