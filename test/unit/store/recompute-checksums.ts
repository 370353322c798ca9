import type { Database } from "bun:sqlite";
import { checksummedTables, checksumOf, rowsOf } from "../../../src/store/row-checksum.ts";

/** Recomputes the checksum of every row. A test calls this after it has changed rows directly. */
export function recomputeChecksums(raw: Database): void {
  const existingTables = raw.query<{ name: string }, []>("SELECT name FROM sqlite_schema").all();
  // A database with an older schema lacks the tables that later migrations add.
  for (const table of checksummedTables().filter((each) =>
    existingTables.some(({ name }) => name === each),
  )) {
    const update = raw.prepare<never, [number, number]>(`UPDATE ${table} SET checksum = ? WHERE rowid = ?`);
    for (const row of rowsOf(raw, table)) update.run(checksumOf(table, row), row["rowid"] as number);
    update.finalize();
  }
}
