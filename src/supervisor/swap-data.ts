/**
 * Replaces the member's data directory with other data: a clone, a restored backup, or the data of a new
 * major version.
 *
 * The incoming and the replaced data are in sibling directories, which have the data directory's name with a
 * suffix. If the member has a separate WAL directory, their WAL directories are its siblings with the same
 * suffixes, and are swapped too. Tablespaces never move: each copy of the data links to its own
 * (`postgres/tablespaces.ts`).
 */
import { existsSync, readdirSync, realpathSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { extname, join } from "node:path";
import { renameDurably, syncDirectory } from "../disk/durable-file.ts";
import { hasWalLink } from "./replication/separate-wal.ts";

export interface DataSwap {
  readonly dataDirectory: string;
  readonly incoming: string;
  readonly keepOldAt: string;
  /** The member's separate WAL directory. Null if the incoming data has its WAL inside the data directory. */
  readonly walDirectory: string | null;
  /**
   * Called just before the old data directory is renamed, if there is data to replace. After a crash it may
   * be called again.
   */
  readonly beforeOldDataMoves: () => void;
}

/**
 * Moves the old data to `keepOldAt`, and the incoming data to the data directory. After a crash at any step,
 * a second call completes the swap. So the caller must record the swap before the call, and must afterwards
 * record in the fencing state which epoch's history the new data has.
 *
 * @throws errors of the file system. If `incoming` still exists then, the old data is still in the data
 * directory.
 */
export function swapData(swap: DataSwap): void {
  const { dataDirectory, incoming, keepOldAt, walDirectory } = swap;
  if (existsSync(incoming)) {
    const hasOldData = existsSync(dataDirectory) && readdirSync(dataDirectory).length > 0;
    if (hasOldData) swap.beforeOldDataMoves();
    try {
      if (hasOldData) renameDurably(dataDirectory, keepOldAt);
      renameDurably(incoming, dataDirectory);
    } catch (error) {
      if (hasOldData && !existsSync(dataDirectory)) renameDurably(keepOldAt, dataDirectory);
      throw error;
    }
  }
  if (walDirectory !== null && hasWalLink(dataDirectory)) swapWal(swap, walDirectory);
}

function swapWal({ dataDirectory, incoming, keepOldAt }: DataSwap, walDirectory: string): void {
  const [incomingWal, oldWal] = [walDirectory + extname(incoming), walDirectory + extname(keepOldAt)];
  if (existsSync(incomingWal)) {
    if (existsSync(walDirectory)) {
      rmSync(oldWal, { recursive: true, force: true });
      renameDurably(walDirectory, oldWal);
    }
    renameDurably(incomingWal, walDirectory);
  }
  // Without the directory there is no way to know whose WAL has that name, and a wrong link would give the
  // new data the old WAL.
  if (!existsSync(walDirectory))
    throw new Error(
      `${walDirectory} is missing while the WAL directory is being replaced. Mount its disk. If that is lost, move ${dataDirectory} and ${dataDirectory}.guacamole away, and let the member be cloned again`,
    );
  linkWal(dataDirectory, walDirectory);
  if (!existsSync(oldWal)) return;
  const oldLink = join(keepOldAt, "pg_wal");
  if (existsSync(oldLink) && realpathSync(oldLink) === realpathSync(walDirectory)) linkWal(keepOldAt, oldWal);
  // The old data was removed to free disk space, so its empty WAL directory is removed too.
  else if (!hasWalLink(keepOldAt) && readdirSync(oldWal).length === 0) rmSync(oldWal, { recursive: true });
}

function linkWal(dataDirectory: string, walDirectory: string): void {
  const link = join(dataDirectory, "pg_wal");
  rmSync(`${link}.new`, { force: true });
  symlinkSync(walDirectory, `${link}.new`);
  renameSync(`${link}.new`, link);
  syncDirectory(dataDirectory);
}
