/**
 * Puts other data in the place of the member's: a clone, a restored backup, or the data of a new major.
 *
 * Incoming and replaced data lie beside the data directory, under its name with a suffix. Their separate WAL directories lie beside the
 * member's with the same suffixes, and change places too. Tablespaces never move: each copy links to its own (`postgres/tablespaces.ts`).
 */
import { existsSync, readdirSync, realpathSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { extname, join } from "node:path";
import { renameDurably, syncDirectory } from "../disk/durable-file.ts";
import { hasWalLink } from "./replication/separate-wal.ts";

export interface Swap {
  readonly dataDirectory: string;
  readonly incoming: string;
  readonly keepOldAt: string;
  /** The member's separate WAL directory. Null: the incoming data has its WAL inside. */
  readonly walDirectory: string | null;
  /** Runs if there is data to replace, just before that is renamed. After a crash it may run again. */
  readonly beforeOldLeaves: () => void;
}

/**
 * After a crash at any step, a second call does the rest. So the caller first records the swap, and afterwards says in the fencing state
 * whose history the new data has.
 *
 * @throws errors of the file system. If `incoming` still exists then, the old data is in its place.
 */
export function swapData(swap: Swap): void {
  const { dataDirectory, incoming, keepOldAt, walDirectory } = swap;
  if (existsSync(incoming)) {
    const hasOld = existsSync(dataDirectory) && readdirSync(dataDirectory).length > 0;
    if (hasOld) swap.beforeOldLeaves();
    try {
      if (hasOld) renameDurably(dataDirectory, keepOldAt);
      renameDurably(incoming, dataDirectory);
    } catch (error) {
      if (hasOld && !existsSync(dataDirectory)) renameDurably(keepOldAt, dataDirectory);
      throw error;
    }
  }
  if (walDirectory !== null && hasWalLink(dataDirectory)) swapWal(swap, walDirectory);
}

function swapWal({ dataDirectory, incoming, keepOldAt }: Swap, walDirectory: string): void {
  const [incomingWal, oldWal] = [walDirectory + extname(incoming), walDirectory + extname(keepOldAt)];
  if (existsSync(incomingWal)) {
    if (existsSync(walDirectory)) {
      rmSync(oldWal, { recursive: true, force: true });
      renameDurably(walDirectory, oldWal);
    }
    renameDurably(incomingWal, walDirectory);
  }
  // Nobody can tell whose WAL has that name, and a wrong link gives the new data the old WAL.
  if (!existsSync(walDirectory))
    throw new Error(
      `${walDirectory} is missing while the WAL directory is being replaced. Mount its disk. If that is lost, move ${dataDirectory} and ${dataDirectory}.guacamole away, and let the member be cloned again`,
    );
  linkWal(dataDirectory, walDirectory);
  if (!existsSync(oldWal)) return;
  const oldLink = join(keepOldAt, "pg_wal");
  if (existsSync(oldLink) && realpathSync(oldLink) === realpathSync(walDirectory)) linkWal(keepOldAt, oldWal);
  // The old data was removed to make room.
  else if (!hasWalLink(keepOldAt) && readdirSync(oldWal).length === 0) rmSync(oldWal, { recursive: true });
}

function linkWal(dataDirectory: string, walDirectory: string): void {
  const link = join(dataDirectory, "pg_wal");
  rmSync(`${link}.new`, { force: true });
  symlinkSync(walDirectory, `${link}.new`);
  renameSync(`${link}.new`, link);
  syncDirectory(dataDirectory);
}
