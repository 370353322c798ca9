/** Reads files of other programs, which may be missing or another user's. */
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { directoryId } from "../../system/own-processes.ts";

const FILE_BYTES_MAX = 1024 * 1024;
/** As in PostgreSQL. */
const INCLUDE_DEPTH_MAX = 10;
const NOT_TO_BE_SEEN: ReadonlySet<unknown> = new Set([
  ...["ENOENT", "ENOTDIR", "ESRCH", "EACCES", "EPERM", "ELOOP", "ENAMETOOLONG"],
]);

/** Null: what it looks at is not there, or is closed to this user. */
export function ifSeen<T>(look: () => T): T | null {
  try {
    return look();
  } catch (error) {
    if (error instanceof Error && "code" in error && NOT_TO_BE_SEEN.has(error.code)) return null;
    throw error;
  }
}

/** Null: it cannot be read, or is no file of a configuration's size. */
export function textIn(file: string): string | null {
  return ifSeen(() => {
    const stat = statSync(file);
    return stat.isFile() && stat.size < FILE_BYTES_MAX ? readFileSync(file, "utf8") : null;
  });
}

/** The paths of what is in a directory, sorted. */
export function pathsIn(directory: string): readonly string[] {
  return (ifSeen(() => readdirSync(directory)) ?? []).sort().map((name) => join(directory, name));
}

/** Whether two paths lead to the same file or directory, or would if it existed. */
export function isSamePlace(one: string, other: string): boolean {
  const id = directoryId(one);
  if (id !== null) return id === directoryId(other);
  const [parent, otherParent] = [dirname(one), dirname(other)];
  return parent !== one && basename(one) === basename(other) && isSamePlace(parent, otherParent);
}

export interface ReadSettings {
  /** By their names in lower case. */
  readonly settings: ReadonlyMap<string, string>;
  /** The file and all that it includes, without links. */
  readonly files: readonly string[];
}

/** A file in the form of `postgresql.conf`, with what it includes. Null: it cannot be read. @param unread a directory whose files are left out. */
export function readSettings(file: string, unread?: string, depth = 0): ReadSettings | null {
  const text = depth > INCLUDE_DEPTH_MAX || dirname(file) === unread ? null : textIn(file);
  if (text === null) return null;
  const settings = new Map<string, string>();
  const files = [realpathSync(file)];
  for (const [, said = "", quoted, bare = ""] of text.matchAll(SETTING)) {
    const name = said.toLowerCase();
    const value = quoted?.replace(/''|\\(.)/g, (_, escaped = "'") => escaped) ?? bare;
    if (!/^include(_if_exists|_dir)?$/.test(name)) {
      settings.set(name, value);
      continue;
    }
    const path = resolve(dirname(file), value);
    const included = name === "include_dir" ? pathsIn(path).filter((each) => each.endsWith(".conf")) : [path];
    for (const read of included.flatMap((each) => readSettings(each, unread, depth + 1) ?? [])) {
      for (const setting of read.settings) settings.set(...setting);
      files.push(...read.files);
    }
  }
  return { settings, files };
}

const SETTING = /^[ \t]*([\w.]+)[ \t=]+(?:'((?:[^'\\\n]|\\.|'')*)'|([^\s#]+))/gm;
