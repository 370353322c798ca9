/** Reads the files and the standard input that people give to a command. */

import { closeSync, openSync, readSync } from "node:fs";
import { messageOf } from "../../base/message-of.ts";
import { certificatesIn } from "../../base/pem.ts";
import { decodeText } from "../../base/plain-text.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { CliError, EXIT } from "./exit-code.ts";

/**
 * The default limit for an input, which is far more than any configuration, list of rules or bundle of
 * certificates needs.
 */
export const TEXT_BYTES_MAX = 1024 * 1024;

const STDIN_NAME = "standard input";
const CHUNK_BYTES = 64 * 1024;

/**
 * Reads a text file of at most `bytesMax` bytes. The error is a sentence that starts with the file's name.
 */
export function readTextFile(path: string, bytesMax = TEXT_BYTES_MAX): Result<string, string> {
  const bytes = readBytes(path, bytesMax);
  return bytes.ok ? decodeInput(bytes.value, path) : bytes;
}

/** Reads a file, or standard input for '-'. @throws {CliError} */
export async function readText(file: string, bytesMax = TEXT_BYTES_MAX): Promise<string> {
  const text = file === "-" ? await readStdin(bytesMax) : readTextFile(file, bytesMax);
  if (!text.ok) throw new CliError(EXIT.usage, text.error);
  return text.value;
}

/** Returns the certificates in a PEM file, without the file's other contents. @throws {CliError} */
export async function readCertificates(file: string): Promise<string> {
  const certificates = certificatesIn(await readText(file));
  if (!certificates.ok) throw new CliError(EXIT.usage, `${nameOfFile(file)} ${certificates.error}`);
  return certificates.value.join("");
}

/**
 * Reads the first line of standard input, which is a password or a token from another program.
 * @throws {CliError}
 */
export async function readPipedLine(): Promise<string> {
  return (await readText("-")).split("\n")[0] ?? "";
}

/** Returns the name by which messages refer to the file. */
export function nameOfFile(file: string): string {
  return file === "-" ? STDIN_NAME : file;
}

async function readStdin(bytesMax: number): Promise<Result<string, string>> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of Bun.stdin.stream()) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > bytesMax) return err(describeTooLarge(STDIN_NAME, bytesMax));
  }
  return decodeInput(Buffer.concat(chunks), STDIN_NAME);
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

function decodeInput(bytes: Uint8Array, name: string): Result<string, string> {
  const text = decodeText(bytes);
  return text.ok ? text : err(`${name} ${text.error}`);
}

function describeTooLarge(name: string, bytesMax: number): string {
  return `${name} is larger than ${bytesMax / 1024 / 1024} MiB, which is the limit`;
}
