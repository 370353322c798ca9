/**
 * Stores the cluster state in rows. Each long top-level field ("part") has a row of its own, and all other
 * parts share the main row. So a change rewrites only the main row and the long parts that it changes, and
 * not thousands of unchanged rules and declared roles.
 */
import { eq, sql } from "drizzle-orm";
import type { ClusterState } from "../cluster/state.ts";
import type { StoreDatabase } from "./database.ts";
import { partPlace, STATE_PLACE } from "./encrypted-places.ts";
import { rowChecksum } from "./row-checksum.ts";
import { smPart, smState } from "./schema.ts";
import { type ChangedPart, StateText, textOfParts } from "./state-hash.ts";
import { hotStatement } from "./statement.ts";
import { REJOIN, StoreError } from "./store-error.ts";

/**
 * The length of JSON from which a part gets a row of its own. A shorter part is cheaper to write within the
 * main row.
 */
const LONG_FROM = 4_096;

export class StateRows {
  readonly #database: StoreDatabase;
  readonly #statements: ReturnType<typeof prepare>;
  /** The JSON of the long parts as they are stored in the database, by name. */
  #long: ReadonlyMap<string, string>;

  constructor(database: StoreDatabase) {
    this.#database = database;
    this.#statements = prepare(database);
    this.#long = readLongParts(database);
  }

  /**
   * Reads the long parts from the database again. This is needed after a rollback, and after a snapshot was
   * installed.
   */
  reload(): void {
    this.#long = readLongParts(this.#database);
  }

  /**
   * Writes the main row and the long parts that have changed.
   * @param parts all parts of the cluster state, not only the changed ones.
   */
  write(parts: readonly ChangedPart[]): void {
    const { writeState, writePart, forgetPart } = this.#statements;
    const long = new Map(
      parts.flatMap(([name, json]) => (json !== null && json.length >= LONG_FROM ? [[name, json]] : [])),
    );
    for (const [name, json] of long) {
      if (this.#long.get(name) === json) continue;
      const part = this.#encrypt(partPlace(name), json);
      writePart.run(name, part, rowChecksum("sm_part", name, part));
    }
    for (const name of this.#long.keys()) if (!long.has(name)) forgetPart.run(name);
    this.#long = long;
    const state = this.#encrypt(STATE_PLACE, textOfParts(parts.filter(([name]) => !long.has(name))));
    writeState.run(0, state, rowChecksum("sm_state", state));
  }

  #encrypt(place: string, text: string): Uint8Array {
    return this.#database.cipher.encrypt(place, new TextEncoder().encode(text));
  }
}

/**
 * Reads the stored cluster state, or returns null before the first command.
 * @throws {StoreError} if a row is damaged.
 */
export function readState(database: StoreDatabase): ClusterState | null {
  const row = database.drizzle.select({ state: smState.state }).from(smState).get();
  if (row === undefined) return null;
  const short = JSON.parse(decrypt(database, STATE_PLACE, row.state)) as ClusterState;
  const long = [...readLongParts(database)].map(([name, json]) => [name, JSON.parse(json)] as const);
  return { ...short, ...Object.fromEntries(long) };
}

/**
 * Reads the stored cluster state as JSON text with its parts sorted by name, so that equal states give equal
 * texts.
 */
export function readStateText(database: StoreDatabase): string | null {
  const state = readState(database);
  return state === null ? null : textOfParts(new StateText(state).parts);
}

/** Replaces the stored cluster state with the state in this JSON text. */
export function replaceState(database: StoreDatabase, text: string): void {
  new StateRows(database).write(new StateText(JSON.parse(text) as ClusterState).parts);
}

function readLongParts(database: StoreDatabase): ReadonlyMap<string, string> {
  const rows = database.drizzle.select({ name: smPart.name, part: smPart.part }).from(smPart).all();
  return new Map(rows.map(({ name, part }) => [name, decrypt(database, partPlace(name), part)]));
}

function decrypt({ cipher, path }: StoreDatabase, place: string, value: Uint8Array): string {
  const text = cipher.decrypt(place, value);
  if (text !== null) return new TextDecoder().decode(text);
  const [table] = place.split(" ");
  throw new StoreError(
    `guacamole's database ${path} is damaged: a row of ${table} is not what was written. Do not repair it by hand: ${REJOIN}`,
  );
}

function prepare({ raw, drizzle: db }: StoreDatabase) {
  const place = sql.placeholder;
  return {
    writeState: hotStatement<[number, Uint8Array, number]>(
      raw,
      db
        .insert(smState)
        .values({ id: place("id"), state: place("state"), checksum: place("checksum") })
        .onConflictDoUpdate({
          target: smState.id,
          set: { state: sql`excluded.state`, checksum: sql`excluded.checksum` },
        }),
      ["id", "state", "checksum"],
    ),
    writePart: hotStatement<[string, Uint8Array, number]>(
      raw,
      db
        .insert(smPart)
        .values({ name: place("name"), part: place("part"), checksum: place("checksum") })
        .onConflictDoUpdate({
          target: smPart.name,
          set: { part: sql`excluded.part`, checksum: sql`excluded.checksum` },
        }),
      ["name", "part", "checksum"],
    ),
    forgetPart: hotStatement<[string]>(raw, db.delete(smPart).where(eq(smPart.name, place("name"))), [
      "name",
    ]),
  };
}
