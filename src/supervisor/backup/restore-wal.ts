/** A backup is recovered with its WAL inside the copy. Afterwards that WAL moves to the member's WAL disk, if it has one. */
import { existsSync, symlinkSync } from "node:fs";
import { readdir, rm } from "node:fs/promises";
import { dirname, extname, join } from "node:path";
import { messageOf } from "../../base/message-of.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { bytesIn, freeBytesIn } from "../../disk/room.ts";
import { runProgram } from "../../outside/program.ts";
import { jobProgram } from "../process/left-program.ts";
import { keptWalOf, separateWalOf } from "../replication/separate-wal.ts";
import type { CopyOptions } from "./restore-copy.ts";

/** @returns the `walDirectory` of the swap. Null: the WAL stays inside, since no restore fails for the lack of that disk. */
export async function moveWalOut({ paths, log }: CopyOptions, signal: AbortSignal): Promise<string | null> {
  const { dataDirectory, restoreDirectory, restoreProgramFile } = paths;
  const walDirectory = keptWalOf(dataDirectory, log);
  if (walDirectory === null) return null;
  const [inside, outside] = [join(restoreDirectory, "pg_wal"), walDirectory + extname(restoreDirectory)];
  await rm(outside, { recursive: true, force: true });
  try {
    const freeBytes = await freeBytesIn(dirname(outside));
    // The member's PostgreSQL still writes to that disk.
    if (freeBytes < 2 * (await bytesIn(inside))) throw new Error(`there is no room for ${outside}`);
    const copied = await runProgram({
      command: ["cp", "-a", "--", inside, outside],
      ...jobProgram(restoreProgramFile, signal, log),
    });
    if (!copied.ok) throw new Error(copied.error.message);
    for (const name of [...(await readdir(outside, { recursive: true })), ".", ".."])
      await syncPath(join(outside, name));
  } catch (error) {
    await rm(outside, { recursive: true, force: true });
    signal.throwIfAborted();
    log.warn("supervisor.wal-directory.not-kept", { message: messageOf(error) });
    return null;
  }
  await rm(inside, { recursive: true });
  symlinkSync(outside, inside);
  await syncPath(restoreDirectory);
  return walDirectory;
}

/** The WAL directory that belongs to `directory` by its name, beside the member's. Null: there is none. */
export function walBeside(dataDirectory: string, directory: string): string | null {
  const wal = separateWalOf(dataDirectory);
  const beside = wal.ok && wal.value !== null ? wal.value + extname(directory) : null;
  return beside !== null && existsSync(beside) ? beside : null;
}
