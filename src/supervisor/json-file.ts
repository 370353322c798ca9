import { readFileSync } from "node:fs";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";
import { isMissingFileError } from "../disk/missing.ts";

/**
 * Reads one of guacamole's JSON files. The value is null if the file does not exist, and the error describes
 * a file that cannot be read or parsed. After a power failure a file that was not synced can be empty or full
 * of zeros, and the caller must decide what that means.
 */
export function readJson(file: string): Result<unknown, string> {
  try {
    return ok(parseJson(readFileSync(file, "utf8")));
  } catch (error) {
    if (isMissingFileError(error)) return ok(null);
    return err(`${file} cannot be read (${messageOf(error)})`);
  }
}

/**
 * Like `readJson`, but logs a damaged file and treats it as missing.
 * @param assumption what is assumed if the file is damaged, for the log.
 */
export function readJsonOrWarn<Contents>(file: string, log: Log, assumption: string): Contents | null {
  const read = readJson(file);
  if (read.ok) return read.value as Contents | null;
  log.warn("supervisor.file.damaged", { message: read.error, taken: assumption });
  return null;
}
