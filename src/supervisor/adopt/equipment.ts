import { accessSync, constants, existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Result } from "../../base/result.ts";
import type { Equipment } from "../../cluster/adopt/host.ts";
import type { Installation } from "../../postgres/versions.ts";
import { BRIEF_MS_MAX, runProgram } from "../../system/program.ts";

/** What this host has of the things that the primary's data needs. */
export async function readEquipment(
  programs: Result<Pick<Installation, "binDirectory">, string>,
  dataDirectory: string,
  directories: readonly string[],
): Promise<Equipment> {
  const asked = programs.ok
    ? await runProgram({
        command: [join(programs.value.binDirectory, "pg_config"), "--sharedir"],
        deadlineMs: BRIEF_MS_MAX,
      })
    : programs;
  const place = asked.ok ? join(asked.value.stdout.trim(), "extension") : null;
  const files = place !== null && existsSync(place) ? readdirSync(place) : null;
  return {
    extensions: files?.flatMap((file) => /^(.+)\.control$/.exec(file)?.[1] ?? []) ?? null,
    closedDirectories: directories.filter((directory) => !mayCreateIn(directory)),
    whyNoPrograms: programs.ok ? null : programs.error,
    unreadable: existsSync(dataDirectory) ? unreadableIn(dataDirectory) : [],
  };
}

/** People leave their files at the top, or in a directory of their own. PostgreSQL's directories may have millions. */
function unreadableIn(directory: string): readonly string[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isSymbolicLink() || /^(?:base|global|pg_\w+|postmaster\.pid)$/.test(entry.name)) return [];
    if (!mayAccess(path, constants.R_OK | (entry.isDirectory() ? constants.X_OK : 0)))
      return existsSync(path) ? [path] : [];
    return entry.isDirectory() ? unreadableIn(path) : [];
  });
}

/** A clone makes the directories that are missing. */
function mayCreateIn(directory: string): boolean {
  if (!existsSync(directory) && dirname(directory) !== directory) return mayCreateIn(dirname(directory));
  return mayAccess(directory, constants.W_OK | constants.X_OK);
}

function mayAccess(path: string, mode: number): boolean {
  try {
    accessSync(path, mode);
    return true;
  } catch {
    // By its mode, or by a mount that is read-only.
    return false;
  }
}
