import { afterEach, beforeEach, expect, test } from "bun:test";
import {
  closeSync,
  linkSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeDurably } from "../../../src/disk/durable-file.ts";
import { createOwnedDirectory, openOwned } from "../../../src/disk/owned-file.ts";
import { wording } from "../../support/wording/wording.ts";

const isRoot = process.getuid?.() === 0;
const OTHER = { uid: 65_534, gid: 65_534 };

let directory: string;
let theirs: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "owned-file-"));
  theirs = join(directory, "theirs");
  createOwnedDirectory(theirs, isRoot ? OTHER : null, 0o700);
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test("a link to another file is neither written through nor given a new owner", () => {
  const secret = join(directory, "secret");
  writeFileSync(secret, "of root\n", { mode: 0o600 });
  const before = statSync(secret);
  symlinkSync(secret, join(theirs, "log"));
  expect(() => openOwned(join(theirs, "log"), OTHER)).toThrow(wording("is-symbolic-link"));
  linkSync(secret, join(theirs, "other"));
  expect(() => openOwned(join(theirs, "other"), OTHER)).toThrow(wording("has-other-names"));
  symlinkSync(directory, join(theirs, "state"));
  expect(() => createOwnedDirectory(join(theirs, "state"), OTHER, 0o777)).toThrow(
    wording("is-symbolic-link-and-is-not-followed"),
  );
  expect(readFileSync(secret, "utf8")).toBe("of root\n");
  expect(statSync(secret)).toMatchObject({ uid: before.uid, mode: before.mode });
});

test("a file is appended to, and belongs to its owner", () => {
  for (const text of ["one\n", "two\n"]) {
    const file = openOwned(join(theirs, "log"), isRoot ? OTHER : null);
    writeSync(file, text);
    closeSync(file);
  }
  expect(readFileSync(join(theirs, "log"), "utf8")).toBe("one\ntwo\n");
  if (isRoot) expect(statSync(join(theirs, "log")).uid).toBe(OTHER.uid);
});

test("a file that root writes belongs to the owner of the directory", () => {
  writeDurably(join(theirs, "trace.json"), "{}\n");
  expect(readFileSync(join(theirs, "trace.json"), "utf8")).toBe("{}\n");
  expect(statSync(join(theirs, "trace.json")).uid).toBe(statSync(theirs).uid);
});
