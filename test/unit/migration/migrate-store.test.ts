import { expect, test } from "bun:test";
import { copyFileSync, cpSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { FEATURE_LEVEL, OLDER_RELEASE_REMEDY } from "../../../src/cluster/feature-level.ts";
import { readUnappliedCommands } from "../../../src/migration/migrate-store.ts";
import { requireSupportedStore } from "../../../src/migration/supported-store.ts";
import { openDatabase } from "../../../src/store/database.ts";
import { storePaths } from "../../../src/store/marker.ts";
import { inspectStore } from "../../../src/store/recover.ts";
import { StoreError } from "../../../src/store/store-error.ts";
import { readStoredLevel } from "../../../src/store/stored-level.ts";
import { formIn, inDirectory, joinIn, tokenCommand } from "../store/sample.ts";
import { append, makeOld, migrate, OLD_LEVEL, withStore } from "./old-store.ts";

function oldStoreIn(directory: string): string {
  const path = formIn(directory);
  append(path, [tokenCommand("applied")], true);
  append(path, [tokenCommand("unapplied")], false);
  makeOld(path);
  return path;
}

const filesOf = (directory: string) =>
  readdirSync(directory).map((name) => [name, Bun.hash(readFileSync(join(directory, name)))]);

/** Puts the copy in the database's place, as the manual says. */
function putCopyBack(path: string): void {
  for (const suffix of ["", "-wal"]) copyFileSync(`${path}.before-migration${suffix}`, `${path}${suffix}`);
}

test("X11: an old store is refused with both ways, and no byte changes", () =>
  inDirectory((directory) => {
    const odd = join(directory, "a b?#%41");
    oldStoreIn(odd);
    const before = filesOf(odd);
    expect(() => requireSupportedStore(odd)).toThrow(OLDER_RELEASE_REMEDY);
    expect(filesOf(odd)).toEqual(before);
  }));

test("the level is read from a running member's WAL, and its empty WAL is left alone", () =>
  inDirectory((directory) => {
    const path = formIn(directory);
    withStore(path, (store) => {
      if (store.state !== null) store.replaceState({ ...store.state, featureLevel: OLD_LEVEL });
      expect(readStoredLevel(path)).toBe(OLD_LEVEL);
    });
    const database = openDatabase(path);
    database.raw.query("PRAGMA wal_checkpoint(TRUNCATE)").get();
    expect(readStoredLevel(path)).toBe(OLD_LEVEL);
    expect(statSync(`${path}-wal`).size).toBe(0);
    database.close();
  }));

test("a host without a store or without a state has no level", () =>
  inDirectory((directory) => {
    expect(readStoredLevel(storePaths(directory).database)).toBeNull();
    expect(readStoredLevel(joinIn(directory))).toBeNull();
  }));

test("a data-dir that cannot be entered is an error of the store, and is left for the start to report", () =>
  inDirectory((directory) => {
    const occupied = join(directory, "occupied");
    writeFileSync(occupied, "");
    expect(() => readStoredLevel(storePaths(occupied).database)).toThrow(StoreError);
    expect(() => requireSupportedStore(occupied)).not.toThrow();
  }));

test("a migration keeps the term, the vote and the unapplied entries, and a copy of the old store", () =>
  inDirectory((directory) => {
    const path = oldStoreIn(directory);
    const before = inspectStore(path);
    migrate(path);
    const { hard, last, applied, config } = before;
    const state = { featureLevel: FEATURE_LEVEL, migration: { fromLevel: OLD_LEVEL } };
    expect(inspectStore(path)).toMatchObject({
      hard,
      last,
      applied,
      config,
      state,
      floor: { index: applied },
    });
    expect(readUnappliedCommands(path).map(({ id }) => id)).toEqual(["unapplied"]);
    requireSupportedStore(directory);
    putCopyBack(path);
    expect(inspectStore(path)).toEqual(before);
  }));

test.skipIf(Bun.which("strace") === null)(
  "X14: a migration that is killed at any sync has either happened, with its copy, or can be repeated",
  () =>
    inDirectory((directory) => {
      oldStoreIn(join(directory, "old"));
      const levels = new Set<number | undefined>();
      for (let step = 1, isDone = false; !isDone; step += 1) {
        const dataDirectory = join(directory, String(step));
        cpSync(join(directory, "old"), dataDirectory, { recursive: true });
        const path = storePaths(dataDirectory).database;
        const before = inspectStore(path);
        const kill = ["-qqf", "-o/dev/null", "-etrace=fsync", `-einject=fsync:signal=KILL:when=${step}`];
        const program = [process.execPath, join(import.meta.dir, "migrating-process.ts"), path];
        const run = Bun.spawnSync(["strace", ...kill, ...program], {
          env: { ...process.env, TMPDIR: directory },
        });
        isDone = run.success;
        if (!isDone) expect(run.signalCode).toBe("SIGKILL");

        const after = inspectStore(path);
        if (!isDone) levels.add(after.state?.featureLevel);
        if (after.state?.migration === undefined) {
          expect(after).toEqual(before);
          migrate(path);
        }
        expect(inspectStore(path)).toMatchObject({ flaws: [], last: before.last, state: { migration: {} } });
        expect(inspectStore(path).floor?.index).toBe(before.applied ?? undefined);
        putCopyBack(path);
        expect(inspectStore(path)).toEqual(before);
      }
      expect([...levels]).toEqual([OLD_LEVEL, FEATURE_LEVEL]);
    }),
  300_000,
);
