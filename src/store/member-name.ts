/**
 * Records the name that a member has in its cluster, in a file beside its database. The host name and the
 * `name` in the configuration file can change later. Hooks, API responses and logs must still use the
 * member's original name, and a host whose new name is not a valid member name must still start.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseMemberName } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { nullOnErrorCode } from "../base/on-error.ts";
import { writeDurably } from "../disk/durable-file.ts";
import { storePaths } from "./marker.ts";

const NAME_FILE = "name";

/**
 * Returns the recorded name of the member. Returns null if the data directory belongs to no member, has no
 * valid name yet, or cannot be read by this user.
 */
export function readRecordedName(dataDirectory: string): string | null {
  const file = join(dataDirectory, NAME_FILE);
  if (!existsSync(storePaths(dataDirectory).marker) || !existsSync(file)) return null;
  const name = nullOnErrorCode(["EACCES"], () => parseMemberName(readFileSync(file, "utf8").trim()));
  return name?.ok ? name.value : null;
}

/**
 * Records the member's name. A failure, such as a full disk, is only logged, so that the member still starts.
 * The next start tries again.
 */
export function recordMemberName(dataDirectory: string, name: string, log: Log): void {
  try {
    if (readRecordedName(dataDirectory) !== name) writeDurably(join(dataDirectory, NAME_FILE), `${name}\n`);
  } catch (error) {
    log.warn("member.name-not-kept", { why: messageOf(error) });
  }
}
