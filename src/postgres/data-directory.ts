import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { type ClusterId, parseClusterId } from "../base/ids.ts";
import { parseJson } from "../base/nesting.ts";
import type { Marker } from "../cluster/failover/noted-data.ts";
import { removeDurably } from "../disk/durable-file.ts";
import { unlessMissingSync } from "../disk/missing.ts";
import { isMountPoint } from "../disk/mount-point.ts";
import { type DirectoryId, directoryId } from "../system/own-processes.ts";
import { MARKER } from "./data-conventions.ts";
import { writeDataFile } from "./data-files.ts";
import { wayOutInImage } from "./stock-image.ts";

/**
 * What a data directory contains, by its files only: nothing, guacamole's data (with its marker), or foreign data, which is never
 * touched.
 */
export type DirectoryContents =
  | { readonly kind: "absent" }
  | {
      readonly kind: "foreign";
      readonly detail: string;
      /** It is a cluster's own data, and the programs are of another major. */
      readonly isOfOtherMajor?: true;
      /** Of a data directory that no cluster has marked. Absent: there is none, or it cannot be read. */
      readonly systemIdentifier?: string;
    }
  | { readonly kind: "ours"; readonly clusterId: ClusterId };

/** Looks only at the files. `major` is that of the programs: data of another major version is not touched. */
export function inspectDataDirectory(dataDirectory: string, major: number): DirectoryContents {
  let names: readonly string[];
  try {
    names = readdirSync(dataDirectory);
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return { kind: "absent" };
    return { kind: "foreign", detail: `${dataDirectory} cannot be read: ${String(error)}` };
  }
  if (!names.includes("PG_VERSION")) {
    if (isMountPoint(dataDirectory)) return { kind: "foreign", detail: whyNoMountPoint(dataDirectory) };
    if (names.length === 0) return { kind: "absent" };
    return {
      kind: "foreign",
      detail: `${dataDirectory} has files, but no PostgreSQL data (${names.slice(0, 3).join(", ")})`,
    };
  }
  if (!names.includes(MARKER)) {
    const systemIdentifier = majorOfData(dataDirectory) === major ? identifierOf(dataDirectory) : null;
    const detail = describeStranger(dataDirectory);
    return { kind: "foreign", detail, ...(systemIdentifier === null ? {} : { systemIdentifier }) };
  }
  const clusterId = readMarker(dataDirectory)?.clusterId;
  if (clusterId === undefined) {
    return { kind: "foreign", detail: `${join(dataDirectory, MARKER)} does not name a cluster` };
  }
  const version = majorOfData(dataDirectory);
  if (version === null)
    return { kind: "foreign", detail: `${join(dataDirectory, "PG_VERSION")} does not name a version` };
  if (version !== major) {
    const detail =
      `${dataDirectory} holds data of PostgreSQL ${version}, but the binaries are PostgreSQL ${major}; ` +
      (wayOutInImage(version) ??
        `install PostgreSQL ${version} as well, or set postgres.bin-dir to where it is`);
    return { kind: "foreign", detail, isOfOtherMajor: true };
  }
  return { kind: "ours", clusterId };
}

/** A new data directory is renamed to its place, which is impossible for a mount point. */
export function whyNoMountPoint(dataDirectory: string): string {
  return `${dataDirectory} is a mount point, which cannot be replaced as a whole; set postgres.data-dir to a directory inside it, such as ${join(dataDirectory, "data")}`;
}

/**
 * Removes permissions with which PostgreSQL refuses to start. Volumes set them (`fsGroup` in Kubernetes). The file of another user is not
 * changed: PostgreSQL reports it.
 *
 * @param forbidden bits of the mode.
 * @returns whether one of them was set.
 */
export function closeToOthers(path: string, forbidden: number): boolean {
  if (!isOpenToOthers(path, forbidden)) return false;
  chmodSync(path, statSync(path).mode & 0o7777 & ~forbidden);
  return true;
}

/** Whether `closeToOthers` has something to do. */
export function isOpenToOthers(path: string, forbidden: number): boolean {
  const stat = statSync(path, { throwIfNoEntry: false });
  return stat !== undefined && (stat.mode & forbidden) !== 0 && stat.uid === process.getuid?.();
}

/** PostgreSQL's major version of the data, whoever created it. Null: there is none, or it cannot be read. */
export function majorOfData(dataDirectory: string): number | null {
  const version = readIfAllowed(() => readFileSync(join(dataDirectory, "PG_VERSION"), "utf8"));
  const major = Number.parseInt(version ?? "", 10);
  return Number.isNaN(major) ? null : major;
}

/** As far as the files show. Only people know whose data it is. */
function describeStranger(dataDirectory: string): string {
  const version = readIfAllowed(() => readFileSync(join(dataDirectory, "PG_VERSION"), "utf8").trim());
  const known = readIfAllowed(() => {
    const written = statSync(controlFileOf(dataDirectory)).mtime.toISOString().slice(0, 16).replace("T", " ");
    return ` (system identifier ${identifierOf(dataDirectory)}, last written ${written} UTC)`;
  });
  return `${dataDirectory} holds a PostgreSQL${version === null ? "" : ` ${version}`} data directory that guacamole did not create${known ?? ""}`;
}

/** The control file starts with it, in the machine's byte order. */
export function identifierOf(dataDirectory: string): string | null {
  return readIfAllowed(() => String(readFileSync(controlFileOf(dataDirectory)).readBigUInt64LE(0)));
}

function controlFileOf(dataDirectory: string): string {
  return join(dataDirectory, "global", "pg_control");
}

/** Null: the file does not exist, belongs to another user, or is damaged. */
function readIfAllowed(read: () => string): string | null {
  try {
    return read();
  } catch {
    // For information only, so an unreadable value is left out.
    return null;
  }
}

/** Null: there is none, or it cannot be read. The caller reports that, and nothing touches the directory. */
export function readMarker(dataDirectory: string): Marker | null {
  return parseMarker(readIfAllowed(() => readFileSync(join(dataDirectory, MARKER), "utf8")));
}

/** For a verdict on the data, which must not rest on a file that cannot be read. Null: there is none. @throws errors of the file system. */
export function readMarkerOrThrow(dataDirectory: string): Marker | null {
  return parseMarker(unlessMissingSync(() => readFileSync(join(dataDirectory, MARKER), "utf8")));
}

function parseMarker(text: string | null): Marker | null {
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
    // A damaged marker counts as a missing one.
    return null;
  }
}

/** Marks the directory as this cluster's. From then on it is not `foreign`. */
export function markDataDirectory(
  dataDirectory: string,
  clusterId: ClusterId,
  more: Omit<Marker, "clusterId"> = {},
): void {
  writeDataFile(join(dataDirectory, MARKER), `${JSON.stringify({ clusterId, ...more })}\n`);
}

/** From here on the data is no cluster's, and guacamole does not touch it. */
export function unmarkDataDirectory(dataDirectory: string): void {
  removeDurably(join(dataDirectory, MARKER));
}

/** PostgreSQL starts as a standby, whatever it was before: only an appointment makes a primary. */
export function ensureStandbySignal(dataDirectory: string): void {
  const file = join(dataDirectory, "standby.signal");
  if (!existsSync(file)) writeDataFile(file, "");
}

/** For the only start that is not one of a standby: a primary that has just shut down cleanly, in the same epoch. */
export function removeStandbySignal(dataDirectory: string): void {
  rmSync(join(dataDirectory, "standby.signal"), { force: true });
}

/** True from a start until a promotion is complete, when PostgreSQL removes the file. */
export function isStandby(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, "standby.signal"));
}

/** A backup that somebody wants recovered from an archive: its next start does that. guacamole leaves no such file behind. */
export function isToRecover(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, "recovery.signal"));
}

/** The directory, if it has guacamole's marker. A server in any other directory is foreign, whatever its path. */
export function ownDirectory(dataDirectory: string): DirectoryId | null {
  const directory = directoryId(dataDirectory);
  return existsSync(join(dataDirectory, MARKER)) ? directory : null;
}
