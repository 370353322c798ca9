import { readFileSync } from "node:fs";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";
import { isMissing } from "../disk/missing.ts";

/**
 * The contents of one of guacamole's files. Null: it does not exist. The error says what is wrong: after a power failure a file that
 * was not synced can be empty or full of zeros, and the caller must know what that means.
 */
export function readJson(file: string): Result<unknown, string> {
  try {
    return ok(parseJson(readFileSync(file, "utf8")));
  } catch (error) {
    if (isMissing(error)) return ok(null);
    return err(`${file} cannot be read (${messageOf(error)})`);
  }
}

/** For a file that counts as missing if it is damaged. @param taken what is assumed then, for the log. */
export function readJsonOrWarn<Contents>(file: string, log: Log, taken: string): Contents | null {
  const read = readJson(file);
  if (read.ok) return read.value as Contents | null;
  log.warn("supervisor.file.damaged", { message: read.error, taken });
  return null;
}
