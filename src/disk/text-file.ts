/** Reads the text files that people write, such as a configuration or a certificate. */

import { closeSync, openSync, readSync } from "node:fs";
import { messageOf } from "../base/message-of.ts";
import { decodeText } from "../base/plain-text.ts";
import { err, ok, type Result } from "../base/result.ts";

/**
 * The default limit for an input, which is far more than any configuration, list of rules or bundle of
 * certificates needs.
 */
export const TEXT_BYTES_MAX = 1024 * 1024;

const CHUNK_BYTES = 64 * 1024;

/**
 * Reads a text file of at most `bytesMax` bytes. The error is a sentence that starts with the file's name.
 */
export function readTextFile(path: string, bytesMax = TEXT_BYTES_MAX): Result<string, string> {
  const bytes = readBytes(path, bytesMax);
  return bytes.ok ? decodeInput(bytes.value, path) : bytes;
}

/** Reads a file in chunks, because the size of a pipe or device is not known in advance. */
function readBytes(path: string, bytesMax: number): Result<Uint8Array, string> {
  const chunks: Uint8Array[] = [];
  let [file, length]: [number | null, number] = [null, 0];
  try {
    file = openSync(path, "r");
    for (;;) {
      const chunk = new Uint8Array(CHUNK_BYTES);
      const count = readSync(file, chunk);
      if (count === 0) return ok(Buffer.concat(chunks));
      chunks.push(chunk.subarray(0, count));
      length += count;
      if (length > bytesMax) return err(describeTooLarge(path, bytesMax));
    }
  } catch (error) {
    return err(`${path} cannot be read: ${messageOf(error)}`);
  } finally {
    if (file !== null) closeSync(file);
  }
}

export function decodeInput(bytes: Uint8Array, name: string): Result<string, string> {
  const text = decodeText(bytes);
  return text.ok ? text : err(`${name} ${text.error}`);
}

export function describeTooLarge(name: string, bytesMax: number): string {
  return `${name} is larger than ${bytesMax / 1024 / 1024} MiB, which is the limit`;
}
