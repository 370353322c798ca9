/**
 * Migrates a member's database to the newest schema. drizzle-kit generates the SQL, which is imported as
 * text, so the compiled binary needs no files. SQLite's `user_version` is the number of migrations that a
 * database has had.
 */
import { Database } from "bun:sqlite";
import foundation from "../../migrations/0000_foundation.sql" with { type: "text" };
import sessionsAndChecksums from "../../migrations/0001_sessions_and_checksums.sql" with { type: "text" };
import encryption from "../../migrations/0002_encryption.sql" with { type: "text" };
import longParts from "../../migrations/0003_long_parts.sql" with { type: "text" };
import { damagedDatabaseError, StoreError } from "./store-error.ts";

/**
 * The migrations in the order in which they are applied. Only append to this list, because a released
 * migration must never change.
 */
const MIGRATIONS: readonly string[] = [foundation, sessionsAndChecksums, encryption, longParts];
/** The number of migrations that every released database has had. */
const FIRST_RELEASE_MIGRATION_COUNT = 4;

/**
 * Applies the missing migrations, each in its own transaction.
 *
 * @throws {StoreError} if the database was written by a newer version, or has log entries but fewer
 * migrations than the first release.
 */
export function migrate(database: Database, path: string): void {
  const appliedCount = userVersion(database);
  if (appliedCount > MIGRATIONS.length) {
    throw new StoreError(
      `${path} was written by a newer version of guacamole (schema ${appliedCount}, this version knows ${MIGRATIONS.length}): run that version or a later one`,
    );
  }
  if (appliedCount === MIGRATIONS.length) return;
  // Only a database whose creation was interrupted can have fewer migrations than the first release, and such
  // a database has no log entries.
  if (
    appliedCount > 0 &&
    appliedCount < FIRST_RELEASE_MIGRATION_COUNT &&
    database.query("SELECT 1 FROM raft_log LIMIT 1").get() !== null
  )
    throw damagedDatabaseError(path, "it says that it is of a release before the first");
  for (const [offset, sql] of MIGRATIONS.slice(appliedCount).entries()) {
    database
      .transaction(() => {
        for (const statement of sql.split("--> statement-breakpoint")) database.run(statement);
        database.run(`PRAGMA user_version = ${appliedCount + offset + 1}`);
      })
      .immediate();
  }
  database.query("PRAGMA wal_checkpoint(TRUNCATE)").get();
}

/**
 * Compares the schema of a migrated database with the schema that the migrations create in an empty database.
 *
 * @throws {StoreError} if the schemas differ.
 */
export function verifySchema(database: Database, path: string): void {
  const referenceDatabase = new Database(":memory:");
  try {
    // The in-memory database is empty, so the migrations only create the expected schema.
    migrate(referenceDatabase, ":memory:");
    if (schemaOf(referenceDatabase) === schemaOf(database)) return;
  } finally {
    referenceDatabase.close(true);
  }
  throw damagedDatabaseError(path, "its tables are not as guacamole made them");
}

function schemaOf(database: Database): string {
  const rows = database
    .query("SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY type, name")
    .values();
  return JSON.stringify(rows);
}

function userVersion(database: Database): number {
  return database.query<{ user_version: number }, []>("PRAGMA user_version").get()?.user_version ?? 0;
}
