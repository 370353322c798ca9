/** The newest page of the WAL that will not change, and what others have in its place. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hashWalPagesAt, newestWalPage } from "../../../src/postgres/wal/wal-pages.ts";
import { lsn } from "../../support/situation.ts";

const FORM = { segmentBytes: 4 * 8192, pageBytes: 8192 };
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "pages-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

const name = (timeline: number, segment: number) => `0000000${timeline}000000000000000${segment}`;

/** `pages` of it were written; the rest is left from when the file had another name. */
function write(timeline: number, segment: number, pages: number, fill = 1): void {
  const bytes = Buffer.alloc(FORM.segmentBytes, fill);
  for (let page = 0; page < 4; page += 1) {
    const position = (page < pages ? segment : 0) * FORM.segmentBytes + page * FORM.pageBytes;
    bytes.writeBigUInt64LE(BigInt(position), page * FORM.pageBytes + 8);
  }
  writeFileSync(join(directory, name(timeline, segment)), bytes);
}

const newestAt = () => newestWalPage(directory, FORM, lsn(0))?.page.lsn ?? null;

test("the newest page is the one before the last that was written", () => {
  expect(newestAt()).toBeNull();
  write(1, 2, 4);
  write(1, 4, 0);
  expect(newestAt()).toBe(lsn(2 * FORM.segmentBytes + 2 * FORM.pageBytes));
  write(1, 3, 1);
  expect(newestAt()).toBe(lsn(2 * FORM.segmentBytes + 2 * FORM.pageBytes));
  write(1, 3, 3);
  expect(newestAt()).toBe(lsn(3 * FORM.segmentBytes + FORM.pageBytes));
});

test("a page is found again on each timeline that has it, and differs where other WAL was written", () => {
  write(1, 2, 4);
  const known = newestWalPage(directory, FORM, lsn(0))?.page;
  if (known === undefined) throw new Error("there is a page");
  write(2, 2, 4, 2);
  const found = hashWalPagesAt(directory, known.lsn, FORM);
  expect(found).toContainEqual(known);
  expect(new Set(found.map(({ hash }) => hash)).size).toBe(2);
  write(1, 2, 1);
  expect(hashWalPagesAt(directory, known.lsn, FORM)).toHaveLength(1);
  expect(hashWalPagesAt(directory, lsn(5 * FORM.segmentBytes), FORM)).toEqual([]);
});
