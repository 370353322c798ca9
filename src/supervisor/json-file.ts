import { readFileSync } from "node:fs";
import { messageOf } from "../base/message-of.ts";
import { parseJson } from "../base/nesting.ts";
import { err, ok, type Result } from "../base/result.ts";

/**
 * The contents of one of guacamole's files. Null: it does not exist. The error says what is wrong: after a power failure a file that
 * was not synced can be empty or full of zeros, and the caller must know what that means.
 */
export function readJson(file: string): Result<unknown, string> {
  try {
    return ok(parseJson(readFileSync(file, "utf8")));
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "ENOENT") return ok(null);
    return err(`${file} cannot be read (${messageOf(error)})`);
  }
}
