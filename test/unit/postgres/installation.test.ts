import { afterEach, beforeEach, expect, test } from "bun:test";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterId } from "../../../src/base/ids.ts";
import { NEWEST_TESTED_MAJOR } from "../../../src/cluster/members/tested-majors.ts";
import { inspectDataDirectory, markDataDirectory } from "../../../src/postgres/data-directory.ts";
import { inspectInstallation, installationOf } from "../../../src/postgres/versions.ts";
import { wording } from "../../support/wording/wording.ts";

const CLUSTER_ID = "11111111-2222-4333-8444-555555555555" as ClusterId;

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "gcm-unit-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function program(name: string, says = ""): void {
  const file = join(directory, name);
  writeFileSync(file, `#!/bin/sh\necho '${says}'\n`);
  chmodSync(file, 0o755);
}

test("an incomplete installation is refused with the names of the missing programs", () => {
  for (const name of ["postgres", "initdb", "pg_controldata"]) program(name);
  const inspected = inspectInstallation(directory);
  expect(inspected.ok).toBe(false);
  if (!inspected.ok) expect(inspected.error).toContain("pg_basebackup, pg_rewind missing");
});

test("a version that is too old is refused with its number", () => {
  for (const name of ["initdb", "pg_basebackup", "pg_rewind", "pg_controldata"]) program(name);
  program("postgres", "postgres (PostgreSQL) 13.4");
  const inspected = inspectInstallation(directory);
  expect(inspected.ok).toBe(false);
  if (!inspected.ok) expect(inspected.error).toContain("PostgreSQL 13.4");
  program("postgres", "postgres (PostgreSQL) 16.1");
  expect(inspectInstallation(directory)).toMatchObject({ ok: true, value: { major: 16, version: "16.1" } });
});

test("of several major versions the data's is used; one that was never tested only if it is configured, or the data's", () => {
  const root = directory;
  const places = [16, 99, NEWEST_TESTED_MAJOR].map((major) => {
    directory = join(root, String(major));
    mkdirSync(directory);
    for (const name of ["initdb", "pg_basebackup", "pg_rewind", "pg_controldata"]) program(name);
    program("postgres", `postgres (PostgreSQL) ${major}.1`);
    return directory;
  });
  directory = root;
  const path = places.join(":");
  const chosen = (configured: number | null, ofData: number | null) => {
    const binDirectory = configured === null ? null : join(root, String(configured));
    const found = installationOf(binDirectory, path, ofData);
    return found.ok ? found.value.major : found.error;
  };
  const newest = NEWEST_TESTED_MAJOR;
  expect([chosen(null, null), chosen(null, 16), chosen(newest, 16), chosen(16, null)]).toEqual([
    newest,
    16,
    16,
    16,
  ]);
  expect([chosen(99, null), chosen(null, 99), chosen(16, 99)]).toEqual([99, 99, 99]);
  // The data's programs are missing: whoever looks at the data is told which ones to install.
  expect([chosen(16, 96), chosen(null, 96)]).toEqual([16, newest]);
});

test("a data directory counts as guacamole's only with guacamole's mark, and with programs of its version", () => {
  const data = join(directory, "data");
  expect(inspectDataDirectory(data, 15).kind).toBe("absent");
  mkdirSync(data);
  expect(inspectDataDirectory(data, 15).kind).toBe("absent");
  writeFileSync(join(data, "PG_VERSION"), "15\n");
  const foreign = (known: string) => wording("holds-postgresql-data-directory", data, " 15", known);
  expect(inspectDataDirectory(data, 15)).toEqual({ kind: "foreign", detail: foreign("") });
  mkdirSync(join(data, "global"));
  const control = join(data, "global", "pg_control");
  writeFileSync(control, Buffer.from(new BigUint64Array([7_412_345_678_901_234_567n]).buffer));
  utimesSync(control, 0, Date.UTC(2026, 0, 31, 9, 5) / 1_000);
  const systemIdentifier = "7412345678901234567";
  const detail = foreign(wording("system-identifier-last-written-utc", systemIdentifier, "2026-01-31 09:05"));
  expect(inspectDataDirectory(data, 15)).toEqual({ kind: "foreign", detail, systemIdentifier });
  markDataDirectory(data, CLUSTER_ID);
  expect(inspectDataDirectory(data, 15)).toEqual({ kind: "ours", clusterId: CLUSTER_ID });
  expect(inspectDataDirectory(data, 17)).toMatchObject({
    kind: "foreign",
    detail: expect.stringContaining(wording("install-postgresql-as-well-or-set-postgres", "15")),
    isOfOtherMajor: true,
  });
  writeFileSync(join(data, "guacamole.json"), "{");
  expect(inspectDataDirectory(data, 15).kind).toBe("foreign");
});
