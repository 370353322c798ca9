import { expect, test } from "bun:test";
import type { HbaRule } from "../../../src/cluster/hba/hba-rule.ts";
import { openDatabase, type StoreDatabase } from "../../../src/store/database.ts";
import { STATE_LOCATION } from "../../../src/store/encrypted-locations.ts";
import type { SqliteLogStore } from "../../../src/store/sqlite-log-store.ts";
import { readStateText } from "../../../src/store/state-row.ts";
import { wording } from "../../support/wording/wording.ts";
import { live } from "./history.ts";
import { recomputeChecksums } from "./recompute-checksums.ts";
import { command, commandEntry, formIn, inMemory, openStore, tokenCommand } from "./sample.ts";

const rules = (count: number): readonly HbaRule[] =>
  Array.from({ length: count }, (_, index) => ({
    type: "local",
    databases: ["all"],
    users: [`user${index}`],
    method: "peer",
  }));

const raise = (at: number) =>
  commandEntry(at, 1, command("raise", { kind: "raise-feature-level", level: 4 }));

function withRules(store: SqliteLogStore, at: number, count: number) {
  const { state } = store;
  if (state === null) throw new Error("it was formed");
  const access = { revision: state.generation + 1, hba: rules(count) };
  const { generation, spec } = state;
  return commandEntry(
    at,
    1,
    command(`c${at}`, { kind: "change-spec", generation, spec: { ...spec, access } }),
  );
}

/** What is in the rows, looked at while no store has them open. */
function looked<T>(path: string, look: (database: StoreDatabase) => T): T {
  const database = openDatabase(path);
  try {
    return look(database);
  } finally {
    database.close();
  }
}

/** No value is encrypted twice in the same way: what is the same was not written again. */
const partsIn = (path: string) =>
  looked(path, ({ raw }) =>
    raw.query<{ name: string; part: Uint8Array }, []>("SELECT name, part FROM sm_part ORDER BY name").all(),
  );

test("a long part of the state is written only when it changed", () =>
  inMemory((directory) => {
    const path = formIn(directory);
    let store = openStore(path);
    live(store, [raise(3)], 1);
    live(store, [withRules(store, 4, 200)], 1);
    store.close();
    const first = partsIn(path);
    expect(first.map(({ name }) => name)).toEqual(["spec"]);

    store = openStore(path);
    live(store, [commandEntry(5, 1, tokenCommand("viewer"))], 1);
    const { state } = store;
    store.close();
    expect(partsIn(path)).toEqual(first);
    store = openStore(path);
    expect(store.state).toEqual(state);
    expect(store.state?.tokens.map(({ id }) => id)).toContain("viewer");

    // What was long is kept by the history, and the spec is short again.
    live(store, [withRules(store, 6, 1)], 1);
    const short = store.state;
    store.close();
    expect(partsIn(path).map(({ name }) => name)).toEqual(["specHistory"]);
    expect(looked(path, readStateText)).toContain("user199");
    store = openStore(path);
    expect(store.state).toEqual(short);
    store.close();
  }));

test("a state that an earlier build wrote as one row is read, and split by the next change", () =>
  inMemory((directory) => {
    const path = formIn(directory);
    let store = openStore(path);
    live(store, [raise(3)], 1);
    live(store, [withRules(store, 4, 200)], 1);
    const { state } = store;
    store.close();
    looked(path, (database) => {
      const text = new TextEncoder().encode(readStateText(database) ?? "");
      database.raw.run("UPDATE sm_state SET state = ?", [database.cipher.encrypt(STATE_LOCATION, text)]);
      database.raw.run("DELETE FROM sm_part");
      recomputeChecksums(database.raw);
    });
    store = openStore(path);
    expect(store.state).toEqual(state);
    live(store, [commandEntry(5, 1, tokenCommand("viewer"))], 1);
    store.close();
    expect(partsIn(path).map(({ name }) => name)).toEqual(["spec"]);
  }));

test("a long part of another state, or an incomplete one, is refused", () =>
  inMemory((directory) => {
    const path = formIn(directory);
    const store = openStore(path);
    live(store, [raise(3)], 1);
    live(store, [withRules(store, 4, 200)], 1);
    store.close();
    for (const damage of ["name = 'tokens'", "part = zeroblob(length(part))"]) {
      looked(path, ({ raw }) => {
        raw.run(`UPDATE sm_part SET ${damage}`);
        recomputeChecksums(raw);
      });
      expect(() => openStore(path)).toThrow(wording("database-is-damaged-row", "sm_part"));
    }
  }));
