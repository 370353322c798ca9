import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { removeData } from "../../../src/supervisor/replication/clone-space.ts";
import { type DataSwap, swapData } from "../../../src/supervisor/swap-data.ts";
import { wording } from "../../support/wording/wording.ts";

const durable = await import("../../../src/disk/durable-file.ts");
const { renameDurably, syncDirectory } = durable;
const SEGMENT = "000000010000000000000001";

let root: string;
beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), "guacamole-swap-")));
});
afterEach(() => {
  mock.restore();
  rmSync(root, { recursive: true });
});

/** Data, WAL and a tablespace, each of which says `name`. */
function makeData(directory: string, name: string, wal: string | null): void {
  const tablespace = join(directory, "..", `space-${name}`);
  for (const each of [join(directory, "pg_tblspc"), wal ?? join(directory, "pg_wal"), tablespace])
    mkdirSync(each, { recursive: true });
  if (wal !== null) symlinkSync(wal, join(directory, "pg_wal"));
  symlinkSync(tablespace, join(directory, "pg_tblspc", "1"));
  for (const file of FILES) writeFileSync(join(directory, file), name);
}

const FILES = ["table", `pg_wal/${SEGMENT}`, "pg_tblspc/1/table"];
const namesIn = (directory: string) =>
  FILES.map((file) => readFileSync(join(directory, file), "utf8")).join(" ");

/** Where the old data has its WAL, and where the new data is to have it. */
const WAL_PLACES = [
  ["inside", null, null],
  ["on a disk of its own", "disk/wal", "disk/wal"],
  ["at a mount point", "disk", "disk/wal"],
] as const;

function prepare(
  home: string,
  [from, to]: readonly [string, string],
  oldWal: string | null,
  newWal: string | null,
): DataSwap {
  const dataDirectory = join(home, "data");
  const walDirectory = newWal && join(home, newWal);
  makeData(dataDirectory, "old", oldWal && join(home, oldWal));
  makeData(dataDirectory + from, "new", walDirectory && walDirectory + from);
  const beforeOldLeaves = () => expect(namesIn(dataDirectory)).toBe("old old old");
  return {
    dataDirectory,
    incoming: dataDirectory + from,
    keepOldAt: dataDirectory + to,
    walDirectory,
    beforeOldDataMoves: beforeOldLeaves,
  };
}

/** Nothing reaches the disk after so many steps. @returns whether the swap got to its end. */
function swapFor(steps: number, swap: DataSwap): boolean {
  let left = steps;
  const step = () => {
    left -= 1;
    if (left < 0) throw new Error("crashed");
  };
  spyOn(durable, "renameDurably").mockImplementation((from, to) => {
    step();
    renameDurably(from, to);
  });
  spyOn(durable, "syncDirectory").mockImplementation((path) => {
    step();
    syncDirectory(path);
  });
  try {
    swapData(swap);
  } catch (error) {
    expect(error).toEqual(new Error("crashed"));
  }
  mock.restore();
  return left >= 0;
}

describe.each([
  [".clone-tmp", ".aside"],
  [".upgrade", ".aside"],
  [".restored", ".before-restore"],
] as const)("data from %s", (from, to) => {
  test.each(WAL_PLACES)(
    "with its WAL %s is in place after a crash at any step",
    async (_where, oldWal, newWal) => {
      for (let steps = 0, isDone = false; !isDone; steps += 1) {
        const swap = prepare(join(root, `${steps}`), [from, to], oldWal, newWal);
        const { dataDirectory, keepOldAt, walDirectory } = swap;
        isDone = swapFor(steps, swap);
        expect(isDone && steps < 2).toBe(false);
        swapData(swap);
        expect([namesIn(dataDirectory), namesIn(keepOldAt)]).toEqual(["new new new", "old old old"]);
        expect(realpathSync(join(dataDirectory, "pg_wal"))).toBe(
          walDirectory ?? join(dataDirectory, "pg_wal"),
        );
        await removeData(keepOldAt, dataDirectory);
        expect(namesIn(dataDirectory)).toBe("new new new");
        if (walDirectory !== null) expect(readdirSync(join(walDirectory, ".."))).toEqual(["wal"]);
      }
    },
  );
});

test("the old data is back in its place if the new data cannot be renamed", () => {
  const swap = prepare(root, [".restored", ".before-restore"], "disk/wal", "disk/wal");
  spyOn(durable, "renameDurably").mockImplementation((from, to) => {
    if (from === swap.incoming) throw new Error("busy");
    renameDurably(from, to);
  });
  expect(() => swapData(swap)).toThrow("busy");
  expect([namesIn(swap.dataDirectory), namesIn(swap.incoming)]).toEqual(["old old old", "new new new"]);
  expect(existsSync(swap.keepOldAt)).toBe(false);
});

test("a swap that is continued before the WAL disk is mounted waits for it, at any step", () => {
  for (let steps = 0, isDone = false; !isDone; steps += 1) {
    const home = join(root, `${steps}`);
    const swap = prepare(home, [".restored", ".before-restore"], "disk/wal", "disk/wal");
    isDone = swapFor(steps, swap);
    renameSync(join(home, "disk"), join(home, "away"));
    expect(() => swapData({ ...swap, beforeOldDataMoves: () => undefined })).toThrow(
      wording("mount-its-disk"),
    );
    renameSync(join(home, "away"), join(home, "disk"));
    swapData(swap);
    expect([namesIn(swap.dataDirectory), namesIn(swap.keepOldAt)]).toEqual(["new new new", "old old old"]);
  }
});
