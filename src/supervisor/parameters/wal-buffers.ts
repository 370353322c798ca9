/**
 * Chooses the default of `wal_buffers`. PostgreSQL uses 1/32 of `shared_buffers`, but at most one WAL
 * segment, and guacamole's segments are small. So a file that is included among guacamole's defaults sets the
 * value that PostgreSQL would choose with segments of 16 MB. The file changes only while no server runs, so
 * it never causes a pending restart. It also has the other defaults that depend on the segment size.
 */
import { readFileSync } from "node:fs";
import { writeDurably } from "../../disk/durable-file.ts";
import { walSizesFor } from "../../postgres/initdb.ts";
import { runShortProgram } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";

const BLOCK_BYTES = 8 * 1024;
const BLOCKS_MAX = (16 * 1024 * 1024) / BLOCK_BYTES;

/**
 * Returns the text of the file that sets `wal_buffers`. The text is empty if PostgreSQL's own choice is just
 * as large.
 */
export function renderWalBuffers(sharedBlocks: number, segmentBytes: number): string {
  const blocks = Math.min(BLOCKS_MAX, Math.floor(sharedBlocks / 32));
  return blocks * BLOCK_BYTES > segmentBytes ? `wal_buffers = ${blocks}\n` : "";
}

/** The largest segment size of which guacamole's usual `wal_keep_size` retains a whole segment. */
const KEPT_SEGMENT_MB_MAX = 512;

/**
 * Returns the defaults that large segments need. The base file may lack the WAL sizes, as in a backup of a
 * server whose configuration was outside its data directory. PostgreSQL rounds `wal_keep_size` down to whole
 * segments.
 */
function renderLargeSegmentDefaults(segmentMb: number): string {
  return walSizesFor(segmentMb) + (segmentMb > KEPT_SEGMENT_MB_MAX ? `wal_keep_size = ${segmentMb}MB\n` : "");
}

/**
 * Updates the file that sets `wal_buffers` before a start. It never rejects, because PostgreSQL also starts
 * with the previous value.
 * @param command the command line that is about to start PostgreSQL.
 */
export async function sizeWalBuffers(
  { data, paths, log }: SupervisorComponents,
  command: readonly string[],
): Promise<void> {
  try {
    const control = await data.readControl();
    const showRun = await runShortProgram([...command, "-C", "shared_buffers"]);
    // If PostgreSQL's files cannot be read, the start itself reports the error.
    if (control === null || !showRun.ok) return;
    const text =
      renderWalBuffers(Number(showRun.value.stdout), control.walSegmentBytes) +
      renderLargeSegmentDefaults(control.walSegmentBytes / 2 ** 20);
    if (text !== readFileSync(paths.walBuffersFile, "utf8")) writeDurably(paths.walBuffersFile, text);
  } catch (error) {
    log.warn("supervisor.start.wal-buffers-not-sized", { error: String(error) });
  }
}
