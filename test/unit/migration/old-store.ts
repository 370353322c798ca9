/** Makes a stopped member's store look like one that an old release has left. */
import { defined } from "../../../src/base/assert.ts";
import type { LogIndex } from "../../../src/base/ids.ts";
import type { Command } from "../../../src/cluster/command.ts";
import { DEFAULT_QUORUM } from "../../../src/cluster/spec/spec.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { migrateStore } from "../../../src/migration/migrate-store.ts";
import type { SqliteLogStore } from "../../../src/store/sqlite-log-store.ts";
import { command, commandEntry, openStore, write } from "../store/sample.ts";

export const OLD_LEVEL = 6;
export const STAMP = { id: "migration", atMs: 2_000 };

export function withStore<Result>(path: string, body: (store: SqliteLogStore) => Result): Result {
  const store = openStore(path);
  try {
    return body(store);
  } finally {
    store.close();
  }
}

export const stateOf = (path: string): ClusterState =>
  withStore(path, ({ state }) => defined(state, "the cluster is formed"));

export function makeOld(path: string, changes: Partial<ClusterState> = {}): void {
  withStore(path, (store) =>
    store.replaceState({ ...defined(store.state, "it is formed"), ...changes, featureLevel: OLD_LEVEL }),
  );
}

/** Appends the commands in the term of the last entry, and applies the whole log if `isApplied`. */
export function append(path: string, commands: readonly Command[], isApplied: boolean): void {
  withStore(path, (store) => {
    const { last, hard } = store.load();
    write(store, { entries: commands.map((each, at) => commandEntry(last.index + 1 + at, last.term, each)) });
    if (!isApplied) return;
    const committed = store.read((store.appliedIndex + 1) as LogIndex, 1_000, Number.MAX_SAFE_INTEGER);
    write(store, { committed, hard: { ...hard, commit: store.load().last.index } });
  });
}

export const migrate = (path: string): string => migrateStore(path, stateOf(path), STAMP);

export const THREE_STANDBYS = { ...DEFAULT_QUORUM, synchronousStandbys: 3 };

/** A change of the spec that is refused unless the state still has this generation. */
export function durabilityChange({ generation, spec: { declared, ...spec } }: ClusterState): Command {
  const change = { kind: "change-spec", generation, spec: { ...spec, durability: THREE_STANDBYS } } as const;
  return command("three-standbys", declared === undefined ? change : { ...change, keepsDeclared: true });
}

/** Roles with verifiers, which compress as badly as real ones. */
export function manyRoles(count: number): NonNullable<ClusterState["spec"]["declared"]> {
  const random = (bytes: number) =>
    Buffer.from(crypto.getRandomValues(new Uint8Array(bytes))).toString("base64");
  const role = () => ({ since: 1, password: `SCRAM-SHA-256$4096:${random(16)}$${random(32)}:${random(32)}` });
  return {
    revision: 1,
    roles: Object.fromEntries(Array.from({ length: count }, (_, at) => [`r${at}`, role()])),
  };
}
