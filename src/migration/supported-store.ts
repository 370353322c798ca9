/** Keeps this release away from a store that has not been migrated, so that the old release can be put back. */
import { OLDER_RELEASE_REMEDY, OLDEST_LEVEL } from "../cluster/feature-level.ts";
import { storePaths } from "../store/marker.ts";
import { StoreError } from "../store/store-error.ts";
import { readStoredLevel } from "../store/stored-level.ts";

/** The release of each feature level that needs the migration. */
const RELEASES: Readonly<Record<number, string>> = {
  4: "0.2.0",
  5: "0.3.0",
  6: "0.4.0",
  7: "0.5.0",
  8: "0.6.0",
  9: "0.7.0",
  10: "0.8.0",
};

export function releaseOf(level: number): string {
  return RELEASES[level] ?? `feature level ${level}`;
}

/** @param level null if the member has no cluster state. */
export function needsMigration(level: number | null): boolean {
  return level !== null && level < OLDEST_LEVEL;
}

/**
 * Reads the member's stored level, and writes nothing. A store that cannot be read passes, because opening it
 * reports the damage with its remedy, and checks the level again.
 * @throws {StoreError} if the store needs the migration.
 */
export function requireSupportedStore(dataDirectory: string): void {
  let level: number | null;
  try {
    level = readStoredLevel(storePaths(dataDirectory).database);
  } catch (error) {
    if (error instanceof StoreError) return;
    throw error;
  }
  requireSupportedLevel(level, dataDirectory);
}

/**
 * @param level null if the member has no cluster state.
 * @throws {StoreError} if a store of that level needs the migration.
 */
export function requireSupportedLevel(level: number | null, dataDirectory: string): void {
  if (level === null || !needsMigration(level)) return;
  throw new StoreError(
    `the cluster state in ${dataDirectory} has the format of guacamole ${releaseOf(level)}, which this release must migrate before it can run. Nothing was changed, so the former release can be put back. ${OLDER_RELEASE_REMEDY}. If the other members are migrated already, stop and migrate only this host`,
  );
}
