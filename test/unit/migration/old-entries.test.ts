import { expect, test } from "bun:test";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import { FEATURE_LEVEL, OLDEST_LEVEL } from "../../../src/cluster/feature-level.ts";
import { beginsOldLog, compactOldEntries } from "../../../src/migration/old-entries.ts";
import {
  command,
  commandEntry,
  configEntry,
  formCommand,
  formIn,
  inDirectory,
  M1,
  M2,
  tokenCommand,
} from "../store/sample.ts";
import { append, withStore } from "./old-store.ts";

const raise = (level: number) => command(`raise-${level}`, { kind: "raise-feature-level", level });

test("X15: the log is compacted up to the entry that reached the oldest level, and no further", () =>
  inDirectory((directory) => {
    const path = formIn(directory);
    const floorAfterStart = () =>
      withStore(path, (store) => {
        compactOldEntries(store);
        return Number(store.load().floor.index);
      });
    append(path, [tokenCommand("raise-feature-level")], true);
    expect(floorAfterStart()).toBe(0);
    const many = Array.from({ length: 300 }, (_, at) => command(`c${at}`, { kind: "note-request" }));
    append(path, [raise(7), ...many, raise(OLDEST_LEVEL), tokenCommand("later"), raise(FEATURE_LEVEL)], true);
    expect(floorAfterStart()).toBe(3 + 1 + many.length + 1);
  }));

test("a new member takes a log from its beginning only if that has a level which it knows", () => {
  const appendOf = (level: number) => ({
    type: "append" as const,
    from: M1,
    to: M2,
    term: 1 as Term,
    previous: { index: 0 as LogIndex, term: 0 as Term },
    commit: 2 as LogIndex,
    entries: [configEntry(1, 1, [M1]), commandEntry(2, 1, formCommand(undefined, undefined, level))],
  });
  expect([OLDEST_LEVEL - 1, OLDEST_LEVEL].map((level) => beginsOldLog(appendOf(level)))).toEqual([
    true,
    false,
  ]);
});
