import { expect, test } from "bun:test";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { Term } from "../../../src/base/ids.ts";
import { StateAgreement } from "../../../src/migration/state-agreement.ts";
import type { Entry } from "../../../src/raft/engine/message.ts";
import type { SqliteLogStore } from "../../../src/store/sqlite-log-store.ts";
import { entry, formIn, inDirectory, noteCommand, openStore, tokenCommand, write } from "../store/sample.ts";
import { append, makeOld, manyRoles, migrate, STAMP, stateOf, withStore } from "./old-store.ts";

function commit(store: SqliteLogStore, each: Entry): void {
  write(store, {
    entries: [each],
    committed: [each],
    hard: { term: each.term, vote: null, commit: each.index },
  });
}

/** Lets `leader` lead for at most `partsMax` parts. The follower restarts after each entry. */
function lead(leaderPath: string, followerPath: string, term: number, partsMax: number): number {
  const store = openStore(leaderPath);
  const proposed: Entry[] = [];
  /** The log takes one entry at a time. */
  const propose = (data: Uint8Array) => {
    if ((proposed.at(-1)?.index ?? 0) > store.appliedIndex) return false;
    proposed.push(entry(store.appliedIndex + 1, term, "command", data));
    return true;
  };
  const agreement = new StateAgreement({ store, propose, stamp: () => STAMP });
  const replicate = (each: Entry) => {
    commit(store, each);
    withStore(followerPath, (follower) => commit(follower, each));
  };
  expect(agreement.advance(term as Term)).toBe(false);
  replicate(entry(store.appliedIndex + 1, term, "noop"));
  while (proposed.length < partsMax && agreement.advance(term as Term)) {
    expect(store.stateHash()).toBeNull();
    expect(agreement.advance(term as Term)).toBe(false);
    replicate(defined(proposed.at(-1), "a part was proposed"));
  }
  store.close();
  return proposed.length;
}

test("X13: whenever the leader changes, all get one state, with the same events, replies and hash", () =>
  inDirectory((directory) => {
    const declared = manyRoles(5_000);
    for (const partsOfFirst of [0, 1, 2, Infinity]) {
      const [first, second] = [noteCommand("one"), tokenCommand("other")].map((differing) => {
        const dataDirectory = join(directory, `${partsOfFirst}-${differing.id}`);
        mkdirSync(dataDirectory);
        const path = formIn(dataDirectory);
        append(path, [differing], true);
        makeOld(path, { spec: { ...stateOf(path).spec, declared } });
        migrate(path);
        return path;
      }) as [string, string];
      const parts = [lead(first, second, 2, partsOfFirst), lead(second, first, 3, Infinity)];
      expect(Math.max(...parts)).toBeGreaterThan(2);

      const [one, other] = [first, second].map((path) =>
        withStore(path, (store) => ({ records: store.readRecords(), hash: store.stateHash()?.hash })),
      );
      expect(one?.hash).toBeString();
      expect(Bun.deepEquals(one, other)).toBe(true);
      const { migration, tokens } = stateOf(first);
      expect([migration, tokens.some(({ id }) => id === "other")]).toEqual([
        undefined,
        partsOfFirst !== Infinity,
      ]);
    }
  }));
