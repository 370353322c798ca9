import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { reserveSpace, writeDurably, writeIntoReservedSpace } from "../../../src/disk/durable-file.ts";

let directory: string;
let path: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "durable-file-"));
  path = join(directory, "kept");
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const contents = () => readFileSync(path, "utf8");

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
