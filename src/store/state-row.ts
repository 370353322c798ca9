/**
 * Stores the cluster state in rows. Each long top-level field has a row of its own, and all other fields
 * share the main row. So a change rewrites only the main row and the long fields that it changes, and not
 * thousands of unchanged rules and declared roles.
 */
import { eq, sql } from "drizzle-orm";
import type { ClusterState } from "../cluster/state.ts";
import type { StoreDatabase } from "./database.ts";
import { STATE_LOCATION, stateFieldLocation } from "./encrypted-locations.ts";
import { rowChecksum } from "./row-checksum.ts";
import { smPart, smState } from "./schema.ts";
import { joinFieldsAsJson, type StateFieldJson, StateJsonCache } from "./state-hash.ts";
import { prepareRawStatement } from "./statement.ts";
import { REJOIN_REMEDY, StoreError } from "./store-error.ts";

/**
 * The length of JSON from which a top-level field gets a row of its own. A shorter field is cheaper to write
 * within the main row.
 */
const LONG_FIELD_CHARACTERS_MIN = 4_096;

export class StateRows {
  readonly #database: StoreDatabase;
  readonly #statements: ReturnType<typeof prepareStatements>;
  /** The JSON of the long fields as they are stored in the database, by name. */
  #longFields: ReadonlyMap<string, string>;

  constructor(database: StoreDatabase) {
    this.#database = database;
    this.#statements = prepareStatements(database);
    this.#longFields = readLongFields(database);
  }

  /**
   * Reads the long fields from the database again. This is needed after a rollback, and after a snapshot was
   * installed.
   */
  reload(): void {
    this.#longFields = readLongFields(this.#database);
  }

  /**
   * Writes the main row and the long fields that have changed.
   * @param parts all top-level fields of the cluster state, not only the changed ones.
   */
  write(parts: readonly StateFieldJson[]): void {
    const { writeState, writePart, forgetPart } = this.#statements;
    const longParts = new Map(
      parts.flatMap(([name, json]) =>
        json !== null && json.length >= LONG_FIELD_CHARACTERS_MIN ? [[name, json]] : [],
      ),
    );
    for (const [name, json] of longParts) {
      if (this.#longFields.get(name) === json) continue;
      const part = this.#encrypt(stateFieldLocation(name), json);
      writePart.run(name, part, rowChecksum("sm_part", name, part));
    }
    for (const name of this.#longFields.keys()) if (!longParts.has(name)) forgetPart.run(name);
    this.#longFields = longParts;
    const state = this.#encrypt(
      STATE_LOCATION,
      joinFieldsAsJson(parts.filter(([name]) => !longParts.has(name))),
    );
    writeState.run(0, state, rowChecksum("sm_state", state));
  }

  #encrypt(location: string, text: string): Uint8Array {
    return this.#database.cipher.encrypt(location, new TextEncoder().encode(text));
  }
}

/**
 * Reads the stored cluster state, or returns null before the first command.
 * @throws {StoreError} if a row is damaged.
 */
export function readState(database: StoreDatabase): ClusterState | null {
  const shortParts = readMainRow(database);
  if (shortParts === null) return null;
  const longParts = [...readLongFields(database)].map(([name, json]) => [name, JSON.parse(json)] as const);
  return { ...shortParts, ...Object.fromEntries(longParts) };
}

type ReadableDatabase = Pick<StoreDatabase, "path" | "drizzle" | "cipher">;

/**
 * Reads the stored cluster state without its long fields, or returns null before the first command.
 * @throws {StoreError} if the row is damaged.
 */
export function readMainRow(database: ReadableDatabase): ClusterState | null {
  const row = database.drizzle.select({ state: smState.state }).from(smState).get();
  return row === undefined
    ? null
    : (JSON.parse(decrypt(database, STATE_LOCATION, row.state)) as ClusterState);
}

/**
 * Reads the stored cluster state as JSON text with its top-level fields sorted by name, so that equal states
 * give equal texts.
 */
export function readStateText(database: StoreDatabase): string | null {
  const state = readState(database);
  return state === null ? null : joinFieldsAsJson(new StateJsonCache(state).fields);
}

/** Replaces the stored cluster state with the state in this JSON text. */
export function replaceState(database: StoreDatabase, text: string): void {
  new StateRows(database).write(new StateJsonCache(JSON.parse(text) as ClusterState).fields);
}

function readLongFields(database: StoreDatabase): ReadonlyMap<string, string> {
  const rows = database.drizzle.select({ name: smPart.name, part: smPart.part }).from(smPart).all();
  return new Map(rows.map(({ name, part }) => [name, decrypt(database, stateFieldLocation(name), part)]));
}

function decrypt({ cipher, path }: ReadableDatabase, location: string, value: Uint8Array): string {
  const text = cipher.decrypt(location, value);
  if (text !== null) return new TextDecoder().decode(text);
  const [table] = location.split(" ");
  throw new StoreError(
    `guacamole's database ${path} is damaged: a row of ${table} is not what was written. Do not repair it by hand: ${REJOIN_REMEDY}`,
  );
}

function prepareStatements({ raw, drizzle: db }: StoreDatabase) {
  const placeholder = sql.placeholder;
  return {
    writeState: prepareRawStatement<[number, Uint8Array, number]>(
      raw,
      db
        .insert(smState)
        .values({ id: placeholder("id"), state: placeholder("state"), checksum: placeholder("checksum") })
        .onConflictDoUpdate({
          target: smState.id,
          set: { state: sql`excluded.state`, checksum: sql`excluded.checksum` },
        }),
      ["id", "state", "checksum"],
    ),
    writePart: prepareRawStatement<[string, Uint8Array, number]>(
      raw,
      db
        .insert(smPart)
        .values({ name: placeholder("name"), part: placeholder("part"), checksum: placeholder("checksum") })
        .onConflictDoUpdate({
          target: smPart.name,
          set: { part: sql`excluded.part`, checksum: sql`excluded.checksum` },
        }),
      ["name", "part", "checksum"],
    ),
    forgetPart: prepareRawStatement<[string]>(
      raw,
      db.delete(smPart).where(eq(smPart.name, placeholder("name"))),
      ["name"],
    ),
  };
}
