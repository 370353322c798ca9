import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import * as fs from "node:fs";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  removeDurably,
  renameDurably,
  reserveSpace,
  writeAtomically,
  writeDurably,
  writeIntoReservedSpace,
  writeThenSync,
} from "../../../src/disk/durable-file.ts";
import { DAMAGED, MISSING, PowerCut } from "./power-cut.ts";

let directory: string;
let path: string;
beforeEach(() => {
  directory = realpathSync(mkdtempSync(join(tmpdir(), "durable-file-")));
  path = join(directory, "kept");
});
afterEach(() => {
  mock.restore();
  rmSync(directory, { recursive: true, force: true });
});

const contents = () => readFileSync(path, "utf8");
const modeOf = (file: string) => statSync(file).mode & 0o777;
const failingWith = (code: string) => () => {
  throw Object.assign(new Error(code), { code });
};

/** The ways to replace a file's contents that promise durability on return. */
const DURABLE_WRITES: readonly (readonly [string, (text: string) => void])[] = [
  ["a durable write", (text) => writeDurably(path, text)],
  [
    "a write into reserved space",
    (text) => {
      reserveSpace(path, 100, 0o600);
      writeIntoReservedSpace(path, text, 0o600);
    },
  ],
  ["a write for which no space could be reserved", (text) => writeIntoReservedSpace(path, text, 0o600)],
];

test("a file gets its new contents atomically, for its owner only, and no other file is left", () => {
  writeDurably(path, "one\n");
  writeDurably(path, (write) => {
    write("two ");
    write(new Uint8Array([0xc3, 0xa9]));
  });
  expect(contents()).toBe("two é");
  expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(readdirSync(directory)).toEqual(["kept"]);
});

test("the old contents stay if the new ones cannot be written", () => {
  writeDurably(path, "one");
  const fill = () =>
    writeDurably(path, (write) => {
      write("half");
      throw new Error("no more");
    });
  expect(fill).toThrow("no more");
  expect(contents()).toBe("one");
  expect(readdirSync(directory)).toEqual(["kept"]);
});

test("files that a crash has left do not matter", () => {
  writeFileSync(`${path}.new`, "half of an earlier attempt, and longer");
  writeDurably(path, "whole");
  expect(contents()).toBe("whole");
});

test("reserved space works for longer and shorter contents", () => {
  reserveSpace(path, 100, 0o600);
  writeIntoReservedSpace(path, "a longer text", 0o600);
  reserveSpace(path, 100, 0o600);
  writeIntoReservedSpace(path, "short", 0o600);
  expect(contents()).toBe("short");
  expect(readdirSync(directory)).toEqual(["kept"]);
});

describe.each(DURABLE_WRITES)("%s", (_name, write) => {
  test("leaves the old or the new contents whenever the power fails, and the new ones once it has returned", () => {
    writeFileSync(path, "old");
    using powerCut = new PowerCut(directory, path);
    write("new");
    expect([...powerCut.meanwhile]).toEqual(["old", "new"]);
    expect(powerCut.now()).toEqual(["new"]);
  });

  test("fails if the sync fails, and the old contents stay", () => {
    writeFileSync(path, "old");
    spyOn(fs, "fsyncSync").mockImplementationOnce(failingWith("EIO"));
    expect(() => write("new")).toThrow("EIO");
    expect(contents()).toBe("old");
  });

  test("writes everything, also if the kernel takes only a few bytes at a time", () => {
    const { writeSync } = { ...fs };
    const fewBytes = (file: number, bytes: Uint8Array, offset: number, length: number, position: number) =>
      writeSync(file, bytes, offset, length > bytes.length - offset ? length : Math.min(length, 3), position);
    spyOn(fs, "writeSync").mockImplementation(fewBytes as typeof writeSync);
    write("every one of these bytes");
    expect(contents()).toBe("every one of these bytes");
  });

  test("leaves no file open", () => {
    const openFiles = () => readdirSync("/proc/self/fd").length;
    const before = openFiles();
    write("new");
    expect(openFiles()).toBe(before);
  });
});

describe("a power failure", () => {
  test("may damage a file that was only replaced atomically", () => {
    writeFileSync(path, "old");
    using powerCut = new PowerCut(directory, path);
    writeAtomically(path, "new", 0o640);
    expect([contents(), modeOf(path)]).toEqual(["new", 0o640]);
    expect(powerCut.now()).toEqual(["old", DAMAGED]);
  });

  test("keeps a file that is synced in the background, once that has ended", async () => {
    using powerCut = new PowerCut(directory, path);
    const synced = writeThenSync(path, "new");
    expect([contents(), modeOf(path)]).toEqual(["new", 0o600]);
    await synced;
    expect(powerCut.now()).toEqual(["new"]);
  });

  test("brings no removed file back", () => {
    writeFileSync(path, "old");
    using powerCut = new PowerCut(directory, path);
    removeDurably(path);
    expect(powerCut.now()).toEqual([MISSING]);
    expect(() => removeDurably(path)).not.toThrow();
  });

  test.each(["renamed", "below/moved"])("leaves a file only under its new name %s", (name) => {
    writeFileSync(path, "old");
    mkdirSync(join(directory, "below"));
    using powerCut = new PowerCut(directory, path);
    renameDurably(path, join(directory, name));
    expect([powerCut.now(), powerCut.now(join(directory, name))]).toEqual([[MISSING], ["old"]]);
  });
});

describe("reserved space", () => {
  const reservedBytes = () => statSync(`${path}.reserve`).size;

  test("is whole blocks, and grows but never shrinks", () => {
    const sizes = [0, 4095, 4096, 100].map((bytes) => {
      reserveSpace(path, bytes, 0o600);
      return reservedBytes();
    });
    expect(sizes).toEqual([4096, 4096, 8192, 8192]);
  });

  test("is not written again, which would give it up for a moment", () => {
    reserveSpace(path, 100, 0o600);
    const written = spyOn(fs, "writeFileSync");
    reserveSpace(path, 200, 0o600);
    expect(written).not.toHaveBeenCalled();
  });

  test("becomes the file, so the write needs no new space", () => {
    reserveSpace(path, 100, 0o600);
    const reserved = statSync(`${path}.reserve`).ino;
    writeIntoReservedSpace(path, "new", 0o600);
    expect([statSync(path).ino, modeOf(path)]).toEqual([reserved, 0o600]);
  });

  test("may be lacking on a full disk, but any other error is passed on", () => {
    spyOn(fs, "writeFileSync")
      .mockImplementationOnce(failingWith("ENOSPC"))
      .mockImplementationOnce(failingWith("EIO"));
    expect(() => reserveSpace(path, 100, 0o600)).not.toThrow();
    expect(() => reserveSpace(path, 100, 0o600)).toThrow("EIO");
  });
});

test("a file that cannot be created fails with the real cause", () => {
  spyOn(fs, "openSync").mockImplementationOnce(failingWith("ENOSPC"));
  expect(() => writeDurably(path, "new")).toThrow("ENOSPC");
});

test("others may read a file if its mode says so, whatever the umask", () => {
  const umask = process.umask(0o077);
  try {
    writeDurably(path, "for all", 0o644);
  } finally {
    process.umask(umask);
  }
  expect(modeOf(path)).toBe(0o644);
});

test("a file that root writes gets the owner of its directory, and nobody else tries to give a file away", () => {
  const given = spyOn(fs, "fchownSync").mockImplementation(() => {});
  const user = spyOn(process, "getuid").mockReturnValue(1000);
  writeDurably(path, "of a user");
  expect(given).not.toHaveBeenCalled();
  user.mockReturnValue(0);
  writeDurably(path, "of root");
  const { uid, gid } = statSync(directory);
  expect(given.mock.calls).toEqual([[expect.any(Number), uid, gid]]);
});
