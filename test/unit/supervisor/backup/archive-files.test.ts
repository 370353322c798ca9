/** A member offers a file of its `pg_wal` to an archive in a directory. */
import { afterAll, expect, test } from "bun:test";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ArchiveFiles } from "../../../../src/supervisor/backup/archive-files.ts";
import type { LocalData } from "../../../../src/supervisor/local-data.ts";
import { statePaths } from "../../../../src/supervisor/state-directory.ts";

const [SEGMENT, PAGE] = [2 ** 20, 8192];
const [PROBE, WAL] = ["000000010000000000000004", "000000010000000000000005"];
const OVERWRITING = "cp %p ../archive/%f";
const REFUSING = `test ! -e ../archive/%f && ${OVERWRITING}`;

const root = mkdtempSync(join(tmpdir(), "guacamole-offer-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Of system 7, with this many pages written. */
function segment(number: number, text = "WAL", pages = SEGMENT / PAGE): Buffer {
  const bytes = Buffer.alloc(SEGMENT);
  for (let at = 0; at < pages * PAGE; at += PAGE) {
    bytes.writeBigUInt64LE(BigInt(number * SEGMENT + at), at + 8);
    bytes.write(text, at + 100);
  }
  bytes.writeBigUInt64LE(7n, 24);
  return bytes;
}

function member(own: Buffer | null, archived: Buffer | null) {
  const home = mkdtempSync(join(root, "member-"));
  for (const name of ["archive", "data/pg_wal", "data.guacamole"])
    mkdirSync(join(home, name), { recursive: true });
  const [file, probe] = [join(home, "archive", WAL), join(home, "archive", PROBE)];
  writeFileSync(probe, segment(4));
  if (own !== null) writeFileSync(join(home, "data/pg_wal", WAL), own);
  if (archived !== null) writeFileSync(file, archived);
  const control = { walSegmentBytes: SEGMENT, walPageBytes: PAGE, systemIdentifier: "7" };
  const quiet = () => {};
  const files = new ArchiveFiles({
    paths: statePaths(join(home, "data")),
    data: { readControl: async () => control } as unknown as LocalData,
    log: { error: quiet, warn: quiet, info: quiet, debug: quiet },
  });
  const offer = async (archiveCommand: string) => {
    const request = { wal: WAL, archiveCommand, restoreCommand: "cp ../archive/%f %p", ancestors: [] };
    const result = await files.rearchiveCopy({ ...request, kind: "offer-wal", probes: [PROBE] });
    expect(readdirSync(join(home, "data/pg_wal"))).toEqual(own === null ? [] : [WAL]);
    return result;
  };
  return {
    offer,
    probe,
    has: (bytes: Buffer | null) => bytes?.equals(readFileSync(file)) ?? !existsSync(file),
  };
}

test.each([
  ["missing", null],
  ["empty", Buffer.alloc(0)],
  ["cut short", segment(5).subarray(0, 70_001)],
  ["zeros from some block on", segment(5, "WAL", 9)],
])("a file that is %s is archived again", async (_what, archived) => {
  const { offer, has } = member(segment(5), archived);
  expect(await offer(OVERWRITING)).toBe("same");
  expect(has(segment(5))).toBe(true);
});

test.each([
  ["whole", segment(5, "other")],
  ["short", segment(5, "other").subarray(0, 70_001)],
  ["longer", Buffer.concat([segment(5), Buffer.alloc(1)])],
])("other contents stay, %s, also with a command that would overwrite them", async (_what, archived) => {
  const { offer, has } = member(segment(5), archived);
  expect(await offer(OVERWRITING)).toBe("other");
  expect(has(archived)).toBe(true);
});

test.each([
  ["is gone", null],
  ["was recycled, and has the WAL of its former name", segment(2)],
  [
    "is written only in part",
    Buffer.concat([segment(5).subarray(0, 4 * PAGE), segment(2).subarray(4 * PAGE)]),
  ],
])("a member's file that %s is not offered", async (_what, own) => {
  const { offer, has } = member(own, null);
  expect(await offer(OVERWRITING)).toBe("not-here");
  expect(has(null)).toBe(true);
});

test("a file that is recycled while the command runs is archived as it was", async () => {
  const { offer, has } = member(segment(5), null);
  expect(await offer(`echo later WAL 1<> pg_wal/%f && ${OVERWRITING}`)).toBe("same");
  expect(has(segment(5))).toBe(true);
});

test("nothing is written where no other file comes back", async () => {
  const { offer, probe, has } = member(segment(5), null);
  rmSync(probe);
  expect(await offer(OVERWRITING)).toBe("away");
  expect(has(null)).toBe(true);
});

test("the result is what comes back, whatever the command says", async () => {
  expect(await member(segment(5), null).offer("true")).toBe("refused");
  expect(await member(segment(5), null).offer(`${OVERWRITING}; false`)).toBe("same");
  expect(await member(segment(5), Buffer.alloc(0)).offer(REFUSING)).toBe("cut-short");
});
