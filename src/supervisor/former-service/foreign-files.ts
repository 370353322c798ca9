/** Reads the files of other programs, which may be missing or belong to another user. */
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { nullOnErrorCode } from "../../base/on-error.ts";
import { directoryId } from "../../system/own-processes.ts";

const FILE_BYTES_MAX = 1024 * 1024;
/** The limit on nested includes, which is the same as PostgreSQL's. */
const INCLUDE_DEPTH_MAX = 10;
const INACCESSIBLE_ERROR_CODES = ["ENOENT", "ENOTDIR", "ESRCH", "EACCES", "EPERM", "ELOOP", "ENAMETOOLONG"];

/** Returns the result of `read`, or null if the file is missing or this user cannot access it. */
export function ifAccessible<T>(read: () => T): T | null {
  return nullOnErrorCode(INACCESSIBLE_ERROR_CODES, read);
}

/**
 * Returns the text of a file. Returns null if the file cannot be read, is no regular file, or is too large
 * for a configuration.
 */
export function readTextIfAccessible(file: string): string | null {
  return ifAccessible(() => {
    const stat = statSync(file);
    return stat.isFile() && stat.size < FILE_BYTES_MAX ? readFileSync(file, "utf8") : null;
  });
}

/** Returns the sorted paths of a directory's entries. Empty if the directory cannot be read. */
export function pathsIn(directory: string): readonly string[] {
  return (ifAccessible(() => readdirSync(directory)) ?? []).sort().map((name) => join(directory, name));
}

/** Checks whether two paths lead to the same file or directory, or would do so if it existed. */
export function isSameFile(one: string, other: string): boolean {
  const id = directoryId(one);
  if (id !== null) return id === directoryId(other);
  const [parent, otherParent] = [dirname(one), dirname(other)];
  return parent !== one && basename(one) === basename(other) && isSameFile(parent, otherParent);
}

export interface ParsedSettings {
  /** The values of the settings, by their names in lower case. */
  readonly settings: ReadonlyMap<string, string>;
  /** The paths of the file and of all files that it includes, with symbolic links resolved. */
  readonly files: readonly string[];
}

/**
 * Parses a file in the format of `postgresql.conf`, with the files that it includes. Returns null if the file
 * cannot be read.
 * @param skippedDirectory a directory whose files are skipped.
 */
export function readSettings(file: string, skippedDirectory?: string, depth = 0): ParsedSettings | null {
  const text =
    depth > INCLUDE_DEPTH_MAX || dirname(file) === skippedDirectory ? null : readTextIfAccessible(file);
  if (text === null) return null;
  const settings = new Map<string, string>();
  const files = [realpathSync(file)];
  for (const [, rawName = "", quoted, unquoted = ""] of text.matchAll(SETTING_LINE)) {
    const name = rawName.toLowerCase();
    const value = quoted?.replace(/''|\\(.)/g, (_, escaped = "'") => escaped) ?? unquoted;
    if (!/^include(_if_exists|_dir)?$/.test(name)) {
      settings.set(name, value);
      continue;
    }
    const path = resolve(dirname(file), value);
    const included = name === "include_dir" ? pathsIn(path).filter((each) => each.endsWith(".conf")) : [path];
    for (const parsed of included.flatMap((each) => readSettings(each, skippedDirectory, depth + 1) ?? [])) {
      for (const setting of parsed.settings) settings.set(...setting);
      files.push(...parsed.files);
    }
  }
  return { settings, files };
}

const SETTING_LINE = /^[ \t]*([\w.]+)[ \t=]+(?:'((?:[^'\\\n]|\\.|'')*)'|([^\s#]+))/gm;
