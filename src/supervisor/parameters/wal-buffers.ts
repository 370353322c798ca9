/**
 * PostgreSQL gives WAL a 32nd of `shared_buffers`, but at most one segment, and guacamole's segments are small. A file among the defaults
 * has the value for segments of 16 MB. It changes only while no server runs, so no restart is ever pending for it.
 */
import { readFileSync } from "node:fs";
import { writeDurably } from "../../disk/durable-file.ts";
import { askProgram } from "../../system/program.ts";
import type { Parts } from "../parts.ts";

const BLOCK_BYTES = 8 * 1024;
const BLOCKS_MAX = (16 * 1024 * 1024) / BLOCK_BYTES;

/** The file's text. It is empty where PostgreSQL's own choice is as large. */
export function renderWalBuffers(sharedBlocks: number, segmentBytes: number): string {
  const blocks = Math.min(BLOCKS_MAX, Math.floor(sharedBlocks / 32));
  return blocks * BLOCK_BYTES > segmentBytes ? `wal_buffers = ${blocks}\n` : "";
}

/** Never rejects: PostgreSQL starts with the former value too. @param command is about to start PostgreSQL. */
export async function sizeWalBuffers({ data, paths, log }: Parts, command: readonly string[]): Promise<void> {
  try {
    const control = await data.readControl();
    const asked = await askProgram([...command, "-C", "shared_buffers"]);
    // If the files cannot be read, the start itself reports it.
    if (control === null || !asked.ok) return;
    const text = renderWalBuffers(Number(asked.value.stdout), control.walSegmentBytes);
    if (text !== readFileSync(paths.walBuffersFile, "utf8")) writeDurably(paths.walBuffersFile, text);
  } catch (error) {
    log.warn("supervisor.start.wal-buffers-not-sized", { error: String(error) });
  }
}
