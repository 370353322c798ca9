/**
 * Migrates the store of one stopped member. Its term, its vote and the end of its log stay as they are, so the
 * members need not be equally far, and Raft elects one that has every committed entry.
 */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { LogIndex } from "../base/ids.ts";
import { apply } from "../cluster/apply.ts";
import type { Command } from "../cluster/command.ts";
import { decodeEntry } from "../cluster/command-codec.ts";
import type { ClusterState } from "../cluster/state.ts";
import { removeDurably, writeDurably } from "../disk/durable-file.ts";
import { unlessMissingSync } from "../disk/missing.ts";
import { openDatabase, runInTransaction } from "../store/database.ts";
import { withDatabaseCopy } from "../store/recover.ts";
import { SqliteLogStore } from "../store/sqlite-log-store.ts";
import { beginMigration, type MigrationStamp } from "./phases.ts";

/** Returns the commands of the member's log that it has not applied yet. Only a copy of the store is opened. */
export function readUnappliedCommands(databasePath: string): readonly Command[] {
  return withDatabaseCopy(databasePath, (copy, keyPath) => {
    const database = openDatabase(copy, { keyPath });
    try {
      const store = new SqliteLogStore(database, { apply });
      const first = (store.appliedIndex + 1) as LogIndex;
      return store.read(first, Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER).flatMap(({ kind, data }) => {
        const entry = kind === "command" ? decodeEntry(data) : null;
        return entry?.kind === "command" ? [entry.command] : [];
      });
    } finally {
      database.close();
    }
  });
}

/**
 * Copies the store, and then migrates it in one transaction. After a power failure it is therefore either
 * migrated, with a whole copy beside it, or unchanged.
 *
 * @param state the state that the store has now.
 * @returns the path of the copy. It begins with the database's, so that a removed member erases it too.
 */
export function migrateStore(databasePath: string, state: ClusterState, stamp: MigrationStamp): string {
  const copyPath = `${databasePath}.before-migration`;
  // The copy always has a WAL file, so that whoever puts it back also replaces the migrated database's WAL.
  for (const suffix of ["", "-wal"]) {
    const bytes = unlessMissingSync(() => readFileSync(`${databasePath}${suffix}`)) ?? "";
    writeDurably(`${copyPath}${suffix}`, (write) => write(bytes));
  }
  const database = openDatabase(databasePath);
  try {
    const store = new SqliteLogStore(database, { apply });
    runInTransaction(database, () => {
      store.replaceState(beginMigration(state, stamp));
      store.compact(store.appliedIndex);
    });
  } finally {
    database.close();
  }
  // Releases up to 0.3.0 hold their reserve for a full disk in this file.
  removeDurably(join(dirname(databasePath), "guacamole.ballast"));
  return copyPath;
}
