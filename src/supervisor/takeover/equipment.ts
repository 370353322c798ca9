import { accessSync, constants, existsSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Equipment } from "../../cluster/takeover/host.ts";
import { runProgram } from "../../postgres/program.ts";

/** What this host has of the things that the primary's data needs. */
export async function readEquipment(
  binDirectory: string,
  directories: readonly string[],
): Promise<Equipment> {
  const asked = await runProgram({ command: [join(binDirectory, "pg_config"), "--sharedir"] });
  const place = asked.ok ? join(asked.value.stdout.trim(), "extension") : null;
  const files = place !== null && existsSync(place) ? readdirSync(place) : null;
  return {
    extensions: files?.flatMap((file) => /^(.+)\.control$/.exec(file)?.[1] ?? []) ?? null,
    closedDirectories: directories.filter((directory) => !mayCreateIn(directory)),
  };
}

/** A clone makes the directories that are missing. */
function mayCreateIn(directory: string): boolean {
  if (!existsSync(directory) && dirname(directory) !== directory) return mayCreateIn(dirname(directory));
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
    return true;
  } catch {
    // By its mode, or by a mount that is read-only.
    return false;
  }
}
