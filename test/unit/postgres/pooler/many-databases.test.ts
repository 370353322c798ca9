import { expect, test } from "bun:test";
import type { Pool } from "../../../../src/cluster/pooler/pooler.ts";
import {
  databaseEntriesOf,
  readersOf,
  withRealNamesMarked,
} from "../../../../src/postgres/pooler/render-pooler.ts";
import { renderPoolerHba } from "../../../../src/postgres/pooler/render-pooler-hba.ts";

const NAMES = Array.from({ length: 1_000 }, (_, index) => `tenant${index}`);
const ENTRIES = databaseEntriesOf([...NAMES, "real_ro"].map((name, oid) => ({ name, oid, isOpen: true })));

/** Returns the list, and how often it was read. */
function counted<T>(list: readonly T[]): readonly [readonly T[], () => number] {
  let reads = 0;
  const get = (target: readonly T[], key: string | symbol) => {
    reads++;
    return Reflect.get(target, key);
  };
  return [new Proxy(list, { get }), () => reads];
}

test("the pools of many databases are marked in one pass over the names", () => {
  const [entries, reads] = counted(ENTRIES);
  const pools = [...NAMES, "real"].map((name) => ({ database: `${name}_ro` }) as Pool);
  const marked = withRealNamesMarked(pools, entries).filter(({ isRealName }) => isRealName === true);
  expect(marked.map(({ database }) => database)).toEqual(["real_ro"]);
  expect(reads()).toBeLessThan(5 * ENTRIES.length);
});

test("a rule that names many databases is translated for readers in one pass over them", () => {
  const [databases, reads] = counted(NAMES);
  const rule = { type: "host", databases, users: null, address: "all", method: "scram-sha-256" } as const;
  const text = renderPoolerHba({ primaryRules: [], standbyRules: [rule] }, readersOf(ENTRIES), []);
  expect(text).toContain('"tenant998_ro","tenant999_ro" all all scram-sha-256');
  expect(reads()).toBeLessThan(5 * NAMES.length);
});
