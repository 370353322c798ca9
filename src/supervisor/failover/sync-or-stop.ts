/** Syncs a file that the running PostgreSQL has written, and takes a failure as seriously as PostgreSQL would. */
import { open } from "node:fs/promises";
import { messageOf } from "../../base/message-of.ts";
import type { SupervisorComponents } from "../components.ts";

type Stopper = Pick<SupervisorComponents, "stopImmediately" | "log">;

/**
 * Runs `sync`, and stops the server if that fails, as PostgreSQL's own PANIC would. Linux does not report the
 * error again to a process that opens the file later, so the next sync could succeed, and confirm commits that
 * are not on disk.
 */
export async function syncOrStop(
  { stopImmediately, log }: Stopper,
  file: string,
  sync: () => Promise<void>,
): Promise<void> {
  try {
    await sync();
  } catch (error) {
    log.error("supervisor.data.sync-failed", { file, why: messageOf(error) });
    await stopImmediately();
    throw error;
  }
}

/** Syncs a file by its path. A file that cannot be opened stops nothing. */
export async function syncLiveFile(stopper: Stopper, file: string): Promise<void> {
  await using opened = await open(file, "r");
  await syncOrStop(stopper, file, () => opened.sync());
}
