/**
 * How `archive_command` and `restore_command` find `guacamole`: by a link beside the data, whose directory is first in `PATH`. The
 * executable's path differs between hosts and releases, and a PostgreSQL keeps its environment through several supervisors.
 */
import { mkdirSync, readlinkSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { unlessMissingSync } from "../../disk/missing.ts";

/** Where a shell looks without `PATH`. */
export const SHELL_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** @param dataDirectory as configured. No disk is asked. */
export function pathWithOwnProgram(path: string | undefined, dataDirectory: string): string {
  const place = placeOf(dataDirectory);
  // A colon would make two directories of it.
  return place.includes(":") ? (path ?? SHELL_PATH) : `${place}:${path ?? SHELL_PATH}`;
}

/** A link, unlike a script, also works on a disk that is mounted with `noexec`. @throws {Error} if it cannot be written. */
export function linkOwnProgram(dataDirectory: string, executable: string): void {
  const link = join(placeOf(dataDirectory), "guacamole");
  if (unlessMissingSync(() => readlinkSync(link)) === executable) return;
  mkdirSync(placeOf(dataDirectory), { recursive: true });
  rmSync(`${link}.new`, { force: true });
  symlinkSync(executable, `${link}.new`);
  renameSync(`${link}.new`, link);
}

function placeOf(dataDirectory: string): string {
  return `${dataDirectory}.guacamole/bin`;
}
