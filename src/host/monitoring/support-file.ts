/**
 * Produces one file of a support bundle from its source: within a timeout, without secrets, and within the
 * size limit.
 */
import { setImmediate as nextTurn } from "node:timers/promises";
import { renderBytes } from "../../base/byte-size.ts";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import { within } from "../../base/within.ts";
import { FILE_BYTES_MAX, type SupportFile } from "../../cluster/monitoring/support-files.ts";
import {
  documentWithoutSecrets,
  logWithoutSecrets,
  textWithoutSecrets,
} from "../../cluster/monitoring/without-secrets.ts";
import { withoutFirstLine } from "../../postgres/log-file-tails.ts";

const DEADLINE_MS = 4_000;

/**
 * The content of a file. Its form decides how secrets are removed. `none` says why this host has no such
 * file.
 */
export type FileContent = { readonly note?: string | undefined } & (
  | { readonly document: unknown }
  /** Log lines that guacamole wrote. */
  | { readonly log: string }
  | { readonly text: string }
  | { readonly none: string }
);

/** Reads the content of one file. @throws {Error} that says why the content cannot be read. */
export type FileSource = (signal: AbortSignal) => Promise<FileContent>;

/**
 * Reads a source and removes its secrets. It never rejects: after a failure, the file is `missing` and has
 * the reason.
 * @param knownSecrets the secrets of this host and its cluster.
 */
export async function createSupportFile(
  name: string,
  source: FileSource,
  knownSecrets: readonly string[],
  clock: Clock,
): Promise<SupportFile> {
  const abortController = new AbortController();
  try {
    // Most sources answer from memory. Without these turns, the member would answer no health check and renew
    // no lease until it has read and masked all of them.
    await nextTurn();
    const content = await within(source(abortController.signal), DEADLINE_MS, { clock, what: "reading it" });
    if ("none" in content) return { name, state: "none", text: "", note: content.none };
    await nextTurn();
    const { text, cut: truncationNote } = truncateToLimit(name, maskedTextOf(content, knownSecrets));
    const notes = [content.note, truncationNote].filter((note) => note !== undefined);
    return { name, state: "included", text, note: notes.length === 0 ? null : notes.join("; ") };
  } catch (error) {
    const why = String(documentWithoutSecrets(messageOf(error), knownSecrets));
    return { name, state: "missing", text: "", note: why.replace(/\s+/g, " ").trim() };
  } finally {
    abortController.abort();
  }
}

function maskedTextOf(
  content: Exclude<FileContent, { readonly none: string }>,
  knownSecrets: readonly string[],
): string {
  if ("log" in content) return logWithoutSecrets(content.log, knownSecrets);
  if ("text" in content) return textWithoutSecrets(content.text, knownSecrets);
  return `${JSON.stringify(documentWithoutSecrets(content.document, knownSecrets), null, 2)}\n`;
}

/**
 * Truncates a text to the size limit. A log keeps its end. Any other file keeps its beginning, because the
 * lists in documents start with the newest entry.
 */
function truncateToLimit(name: string, text: string): { readonly text: string; readonly cut?: string } {
  const bytes = Buffer.from(text);
  if (bytes.length <= FILE_BYTES_MAX) return { text };
  const limit = renderBytes(FILE_BYTES_MAX);
  return /\.(?:log|jsonl)$/.test(name)
    ? { text: withoutFirstLine(bytes.subarray(-FILE_BYTES_MAX).toString()), cut: `cut to its last ${limit}` }
    : { text: bytes.toString("utf8", 0, FILE_BYTES_MAX - 3), cut: `cut to its first ${limit}` };
}
