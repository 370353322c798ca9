import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LocalBreakGlassRecord } from "../../../src/cluster/roles/local-access.ts";
import {
  moveReportedRecords,
  readLocalAccessRecords,
  writeLocalAccessRecord,
} from "../../../src/supervisor/roles/local-access-records.ts";

let root: string;
let directory: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "gcm-trace-"));
  directory = join(root, "local-access");
});
afterEach(() => rmSync(root, { recursive: true }));

const access = (id: string, atMs = 5): LocalBreakGlassRecord => ({
  id,
  session: "s1",
  what: "opened",
  who: "ann",
  systemUser: "postgres (sudo: ann)",
  reason: "INC-1",
  atMs,
  exitCode: null,
});

test("records of local access are read unchanged, oldest first, from files for their owner only", () => {
  expect(readLocalAccessRecords(directory)).toEqual([]);
  writeLocalAccessRecord(directory, access("b", 7));
  writeLocalAccessRecord(directory, access("a", 9));
  expect(readLocalAccessRecords(directory)).toEqual([access("b", 7), access("a", 9)]);
  expect(statSync(join(directory, "a.json")).mode & 0o777).toBe(0o600);
});

test("a record that is in the audit trail is moved aside, and others stay", () => {
  for (const id of ["a", "b"]) writeLocalAccessRecord(directory, access(id));
  moveReportedRecords(directory, new Set(["a", "../../b", "c"]));
  moveReportedRecords(directory, new Set(["a"]));
  expect(readLocalAccessRecords(directory)).toEqual([access("b")]);
  expect(readLocalAccessRecords(join(directory, "told"))).toEqual([access("a")]);
});

test("a file that is no record is ignored, and stays", () => {
  writeLocalAccessRecord(directory, access("a"));
  writeFileSync(join(directory, "b.json"), '{"id":"b","sess');
  writeFileSync(join(directory, "c.json"), JSON.stringify(access("d")));
  writeFileSync(join(directory, "e.json"), "[]");
  expect(readLocalAccessRecords(directory)).toEqual([access("a")]);
  moveReportedRecords(directory, new Set(["a", "b", "c", "d"]));
  expect(readdirSync(directory).toSorted()).toEqual(["b.json", "c.json", "e.json", "told"]);
});
