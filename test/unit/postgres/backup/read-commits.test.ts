/**
 * The fixtures are the output of `pg_waldump` for: an UPDATE of two rows after a DELETE that a savepoint undid, a DELETE of three rows in a
 * prepared transaction, a TRUNCATE, a DROP TABLE and a DROP DATABASE.
 */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { destructiveChangesOf } from "../../../../src/postgres/backup/judge-commit.ts";
import { CommitReader } from "../../../../src/postgres/backup/read-commits.ts";
import { ROOT } from "../../../support/source-tree.ts";

const [CHANGED, EMPTIED, DROPPED] = [16_384, 16_387, 16_390];
const CATALOG = new Map([
  [CHANGED, { oid: CHANGED, file: CHANGED, name: "t", isTable: true }],
  [EMPTIED, { oid: EMPTIED, file: 16_394, name: "u", isTable: true }],
]);

describe.each([15, 18])("the output of pg_waldump %d", (major) => {
  const lines = readFileSync(join(ROOT, `test/fixtures/waldump/${major}.txt`), "utf8").split("\n");
  const lineWith = (words: string) => lines.find((line) => line.includes(words)) ?? "";
  const reader = new CommitReader();
  const commits = lines.flatMap((line) => reader.read(line) ?? []);

  test("has each change, with its database and its time in UTC", () => {
    expect(commits.flatMap((commit) => destructiveChangesOf(commit, CATALOG, 2))).toEqual([
      { kind: "update", isUncertain: false, relations: [CHANGED], rows: 2 },
      { kind: "delete", isUncertain: false, relations: [CHANGED], rows: 3 },
      { kind: "truncate", isUncertain: false, relations: [EMPTIED], rows: null },
      { kind: "drop", isUncertain: false, relations: [DROPPED], rows: null },
      { kind: "drop-database", isUncertain: false, relations: [], rows: null },
    ]);
    expect(commits.map(({ databaseOid }) => databaseOid)).toEqual(["5", "5", "5", "5", "16393"]);
    const time = new Date(commits[1]?.atMs ?? 0).toISOString().replace("T", " ").slice(0, -1);
    expect(lineWith("COMMIT_PREPARED")).toContain(time);
  });

  test("is uncertain where the catalog no longer has the table", () => {
    const changes = commits.flatMap((commit) => destructiveChangesOf(commit, new Map(), 3));
    expect(changes.filter(({ isUncertain }) => isUncertain).map(({ kind }) => kind)).toEqual([
      "delete",
      "truncate",
    ]);
  });

  test("gives the record before the commit as the target, and for a database the record before its mark", () => {
    expect(lineWith("COMMIT_PREPARED")).toContain(`prev ${commits[1]?.toLsn},`);
    expect(lineWith("INPLACE")).toContain(`prev ${commits[4]?.toLsn},`);
  });

  test("is counted for a limited number of open transactions, and again when they have ended", () => {
    const [crowded, deletion, commit] = [new CommitReader(), lineWith("DELETE"), lineWith("subxacts")];
    const as = (line: string, xid: number) => crowded.read(line.replace(/tx: +\d+/, `tx: ${xid}`));
    const first = 1_000_000;
    for (let xid = first; xid < first + 100_000; xid += 1) as(deletion, xid);
    expect(crowded.isOverflowed).toBe(false);
    as(deletion, 5);
    expect([crowded.isOverflowed, as(commit, 5)?.of("delete").size]).toEqual([true, 0]);
    as(commit, first);
    as(deletion, 6);
    expect(as(commit, 6)?.of("delete").get(CHANGED)).toBe(1);
  });
});
