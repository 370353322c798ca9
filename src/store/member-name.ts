/**
 * The name that a member has in its cluster, kept beside its database. The host's name and the file's `name` can change; hooks, answers and
 * logs must not then speak of another member, and a host whose new name is no member name must still start.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseMemberName } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { writeDurably } from "../disk/durable-file.ts";
import { storePaths } from "./marker.ts";

const FILE = "name";

/** Null: the directory belongs to no member, has no name yet, or is closed to this user. */
export function keptName(dataDirectory: string): string | null {
  const file = join(dataDirectory, FILE);
  if (!existsSync(storePaths(dataDirectory).marker) || !existsSync(file)) return null;
  try {
    const name = parseMemberName(readFileSync(file, "utf8").trim());
    return name.ok ? name.value : null;
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "EACCES") return null;
    throw error;
  }
}

/** A full disk does not keep the member from starting: the next start tries again. */
export function keepName(dataDirectory: string, name: string, log: Log): void {
  try {
    if (keptName(dataDirectory) !== name) writeDurably(join(dataDirectory, FILE), `${name}\n`);
  } catch (error) {
    log.warn("member.name-not-kept", { why: messageOf(error) });
  }
}
