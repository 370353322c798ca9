/** Reads the files and the standard input that people give to a command. */

import { certificatesIn } from "../../base/pem.ts";
import { err, type Result } from "../../base/result.ts";
import { decodeInput, describeTooLarge, readTextFile, TEXT_BYTES_MAX } from "../../disk/text-file.ts";
import { CliError, EXIT } from "./exit-code.ts";

const STDIN_NAME = "standard input";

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
