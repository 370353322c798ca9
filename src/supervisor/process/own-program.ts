/**
 * How `archive_command` and `restore_command` find `guacamole`: by a link beside the data, whose directory is first in `PATH`. The
 * executable's path differs between hosts and releases, and a PostgreSQL keeps its environment through several supervisors.
 * A shell passes over a link that leads nowhere. So when the package is removed it comes to a script, which is last in `PATH`.
 */
import { mkdirSync, readFileSync, readlinkSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { writeDurably } from "../../disk/durable-file.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { SHELL_PROGRAM } from "../../postgres/backup/shell-archive.ts";

/** Where a shell looks without `PATH`. */
export const SHELL_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

const SPARE = "spare";

/** @param dataDirectory as configured. No disk is asked. */
export function pathWithOwnProgram(path: string | undefined, dataDirectory: string): string {
  const place = placeOf(dataDirectory);
  // A colon would make two directories of it.
  return place.includes(":") ? (path ?? SHELL_PATH) : `${place}:${path ?? SHELL_PATH}:${join(place, SPARE)}`;
}

/** A link, unlike a script, also works on a disk that is mounted with `noexec`. @throws {Error} if it cannot be written. */
export function linkOwnProgram(dataDirectory: string, executable: string): void {
  const link = join(placeOf(dataDirectory), "guacamole");
  const script = join(placeOf(dataDirectory), SPARE, "guacamole");
  mkdirSync(dirname(script), { recursive: true });
  if (unlessMissingSync(() => readlinkSync(link)) !== executable) {
    rmSync(`${link}.new`, { force: true });
    symlinkSync(executable, `${link}.new`);
    renameSync(`${link}.new`, link);
  }
  // Synced, since a shell takes an empty script for one that has succeeded.
  if (unlessMissingSync(() => readFileSync(script, "utf8")) !== SHELL_PROGRAM)
    writeDurably(script, SHELL_PROGRAM, 0o700);
}

function placeOf(dataDirectory: string): string {
  return `${dataDirectory}.guacamole/bin`;
}
