/**
 * Inspects a data directory by its files, and manages guacamole's marker file and PostgreSQL's signal files
 * in it.
 */
import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { type ClusterId, parseClusterId } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import { nullOnError } from "../base/on-error.ts";
import type { DataMarkerFile } from "../cluster/failover/recorded-data.ts";
import { removeDurably } from "../disk/durable-file.ts";
import { unlessMissingSync } from "../disk/missing.ts";
import { isMountPoint } from "../disk/mount-point.ts";
import { type DirectoryId, directoryId } from "../system/own-processes.ts";
import { DATA_MARKER_FILE } from "./data-conventions.ts";
import { writeDataFile } from "./data-files.ts";
import { containerInstallAdvice } from "./stock-image.ts";

/**
 * What a data directory contains, judged only by its files: nothing, guacamole's data (which has the marker
 * file), or foreign data, which is never touched.
 */
export type DirectoryContents =
  | { readonly kind: "absent" }
  | {
      readonly kind: "foreign";
      readonly detail: string;
      /**
       * Set if the data has guacamole's marker file, but is of another major version than PostgreSQL's
       * programs.
       */
      readonly isOfOtherMajor?: true;
      /**
       * The system identifier of a data directory without a marker file. Absent if there is no PostgreSQL
       * data of the programs' major version, or the identifier cannot be read.
       */
      readonly systemIdentifier?: string;
    }
  | { readonly kind: "ours"; readonly clusterId: ClusterId };

/**
 * Classifies a data directory by its files alone.
 * @param major the major version of PostgreSQL's programs. Data of another major version is foreign, and so
 * is not touched.
 */
export function inspectDataDirectory(dataDirectory: string, major: number): DirectoryContents {
  let names: readonly string[];
  try {
    names = readdirSync(dataDirectory);
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return { kind: "absent" };
    return { kind: "foreign", detail: `${dataDirectory} cannot be read: ${String(error)}` };
  }
  if (!names.includes("PG_VERSION")) {
    if (isMountPoint(dataDirectory))
      return { kind: "foreign", detail: describeMountPointProblem(dataDirectory) };
    if (names.length === 0) return { kind: "absent" };
    return {
      kind: "foreign",
      detail: `${dataDirectory} has files, but no PostgreSQL data (${names.slice(0, 3).join(", ")})`,
    };
  }
  if (!names.includes(DATA_MARKER_FILE)) {
    const systemIdentifier =
      majorOfData(dataDirectory) === major ? readSystemIdentifier(dataDirectory) : null;
    const detail = describeForeignData(dataDirectory);
    return { kind: "foreign", detail, ...(systemIdentifier === null ? {} : { systemIdentifier }) };
  }
  const clusterId = readMarker(dataDirectory)?.clusterId;
  if (clusterId === undefined) {
    return { kind: "foreign", detail: `${join(dataDirectory, DATA_MARKER_FILE)} does not name a cluster` };
  }
  const version = majorOfData(dataDirectory);
  if (version === null)
    return { kind: "foreign", detail: `${join(dataDirectory, "PG_VERSION")} does not name a version` };
  if (version !== major) {
    const detail =
      `${dataDirectory} holds data of PostgreSQL ${version}, but the binaries are PostgreSQL ${major}; ` +
      (containerInstallAdvice(version) ??
        `install PostgreSQL ${version} as well, or set postgres.bin-dir to where it is`);
    return { kind: "foreign", detail, isOfOtherMajor: true };
  }
  return { kind: "ours", clusterId };
}

/**
 * Explains why the data directory must not be a mount point. A new data directory is renamed to that path,
 * which is impossible for a mount point.
 */
export function describeMountPointProblem(dataDirectory: string): string {
  return `${dataDirectory} is a mount point, which cannot be replaced as a whole; set postgres.data-dir to a directory inside it, such as ${join(dataDirectory, "data")}`;
}

/**
 * Removes permissions with which PostgreSQL refuses to start. Volumes set such permissions (`fsGroup` in
 * Kubernetes). A file that belongs to another user is not changed, and PostgreSQL reports it.
 *
 * @param forbidden the mode bits to clear.
 * @returns whether any of these bits was cleared.
 */
export function clearForbiddenModeBits(path: string, forbidden: number): boolean {
  if (!hasForbiddenModeBits(path, forbidden)) return false;
  chmodSync(path, statSync(path).mode & 0o7777 & ~forbidden);
  return true;
}

/**
 * Checks whether the file belongs to this user and has any of the `forbidden` mode bits, so that
 * `clearForbiddenModeBits` would change it.
 */
export function hasForbiddenModeBits(path: string, forbidden: number): boolean {
  const stat = statSync(path, { throwIfNoEntry: false });
  return stat !== undefined && (stat.mode & forbidden) !== 0 && stat.uid === process.getuid?.();
}

/**
 * Returns the PostgreSQL major version of the data, whoever created it. Returns null if there is no data, or
 * `PG_VERSION` cannot be read.
 */
export function majorOfData(dataDirectory: string): number | null {
  const version = nullOnError(() => readFileSync(join(dataDirectory, "PG_VERSION"), "utf8"));
  const major = Number.parseInt(version ?? "", 10);
  return Number.isNaN(major) ? null : major;
}

/**
 * Describes a data directory that guacamole did not create, as far as its files show. Only a person can know
 * whose data it is.
 */
function describeForeignData(dataDirectory: string): string {
  const version = nullOnError(() => readFileSync(join(dataDirectory, "PG_VERSION"), "utf8").trim());
  const details = nullOnError(() => {
    const lastWrittenAt = statSync(controlFileOf(dataDirectory))
      .mtime.toISOString()
      .slice(0, 16)
      .replace("T", " ");
    return ` (system identifier ${readSystemIdentifier(dataDirectory)}, last written ${lastWrittenAt} UTC)`;
  });
  return `${dataDirectory} holds a PostgreSQL${version === null ? "" : ` ${version}`} data directory that guacamole did not create${details ?? ""}`;
}

/**
 * Returns the system identifier, or null if it cannot be read. The control file starts with the identifier in
 * the machine's byte order, which is assumed to be little-endian.
 */
export function readSystemIdentifier(dataDirectory: string): string | null {
  return nullOnError(() => String(readFileSync(controlFileOf(dataDirectory)).readBigUInt64LE(0)));
}

function controlFileOf(dataDirectory: string): string {
  return join(dataDirectory, "global", "pg_control");
}

/**
 * Reads guacamole's marker file. Returns null if the file is missing, unreadable or damaged. The caller then
 * reports that, and nothing touches the directory.
 */
export function readMarker(dataDirectory: string): DataMarkerFile | null {
  return parseMarker(nullOnError(() => readFileSync(join(dataDirectory, DATA_MARKER_FILE), "utf8")));
}

/**
 * Like `readMarker`, for a verdict on the data, which must not mistake an unreadable file for a missing one.
 * Returns null if the marker file is missing or its contents are invalid.
 * @throws errors of the file system.
 */
export function readMarkerOrThrow(dataDirectory: string): DataMarkerFile | null {
  return parseMarker(unlessMissingSync(() => readFileSync(join(dataDirectory, DATA_MARKER_FILE), "utf8")));
}

function parseMarker(text: string | null): DataMarkerFile | null {
  if (text === null) return null;
  try {
    const { clusterId, dataId, foundBy } = parseJson(text) as Readonly<Record<string, unknown>>;
    const parsed = typeof clusterId === "string" ? parseClusterId(clusterId) : null;
    if (parsed?.ok !== true) return null;
    return {
      clusterId: parsed.value,
      ...(typeof dataId === "string" ? { dataId } : {}),
      ...(typeof foundBy === "string" ? { foundBy } : {}),
    };
  } catch {
    // A damaged marker file is treated as missing.
    return null;
  }
}

/**
 * Writes the marker file that identifies the directory as this cluster's. From then on the directory is not
 * `foreign`.
 */
export function markDataDirectory(
  dataDirectory: string,
  clusterId: ClusterId,
  otherFields: Omit<DataMarkerFile, "clusterId"> = {},
): void {
  writeDataFile(join(dataDirectory, DATA_MARKER_FILE), `${JSON.stringify({ clusterId, ...otherFields })}\n`);
}

/** Removes the marker file. From then on the data belongs to no cluster, and guacamole does not touch it. */
export function unmarkDataDirectory(dataDirectory: string): void {
  removeDurably(join(dataDirectory, DATA_MARKER_FILE));
}

/**
 * Creates `standby.signal`, so that PostgreSQL starts as a standby whatever it was before. Only a member that
 * was chosen for promotion becomes a primary.
 */
export function ensureStandbySignal(dataDirectory: string): void {
  const file = join(dataDirectory, "standby.signal");
  if (!existsSync(file)) writeDataFile(file, "");
}

/**
 * Removes `standby.signal`. A member's server starts without that file in only one case: a primary that has
 * just shut down cleanly starts again in the same epoch.
 */
export function removeStandbySignal(dataDirectory: string): void {
  rmSync(join(dataDirectory, "standby.signal"), { force: true });
}

/**
 * Checks for `standby.signal`, which exists from a standby's start until PostgreSQL removes it at the end of
 * a promotion.
 */
export function isStandby(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, "standby.signal"));
}

/**
 * Checks for `recovery.signal`. That file means that somebody has put a backup here, which the next start
 * would recover from an archive. guacamole never leaves the file behind.
 */
export function hasRecoverySignal(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, "recovery.signal"));
}

/**
 * Returns the directory's device and inode, or null if the directory lacks guacamole's marker file. A server
 * that runs in any other directory is foreign, whatever its path.
 */
export function managedDirectoryId(dataDirectory: string): DirectoryId | null {
  const directory = directoryId(dataDirectory);
  return existsSync(join(dataDirectory, DATA_MARKER_FILE)) ? directory : null;
}
