/**
 * Prevents the workers of subscriptions from starting, with a setting that a reload can change.
 * `max_logical_replication_workers = 0` would take two restarts, one of them of the new primary.
 *
 * A worker loads `libpqwalreceiver` before anything else, and searches `dynamic_library_path` for it.
 * guacamole puts a directory first in that path, with a decoy file of this name that is not a library. So the
 * worker exits, and PostgreSQL starts another one five seconds later. Every other library is found as usual.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * The name of the decoy's directory. It explains itself, because PostgreSQL logs it for each worker that
 * exits.
 */
const DECOY_DIRECTORY = "subscriptions-await-their-pause";

/** The parameter that is used to prevent workers from starting. */
export const LIBRARY_PATH = "dynamic_library_path";

/**
 * Returns the value of `dynamic_library_path` that prevents workers from starting. The decoy's directory is
 * beside PostgreSQL's configuration file.
 * @param usualPath the value that the parameter has otherwise, if a configuration file sets one.
 */
export function decoyLibraryPath(configFile: string, usualPath?: string | null): string {
  return `${join(dirname(configFile), DECOY_DIRECTORY)}:${usualPath || "$libdir"}`;
}

/** Creates the decoy `libpqwalreceiver`. The file is empty, so it needs no disk space. */
export function createDecoyLibrary(configFile: string): void {
  const directory = join(dirname(configFile), DECOY_DIRECTORY);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  writeFileSync(join(directory, "libpqwalreceiver"), "", { mode: 0o600 });
}
