/** Which words of pgBackRest and PostgreSQL are evidence against a backup. */
import { expect, test } from "bun:test";
import {
  isChangedFileError,
  isDataDamageError,
  pgbackrestEvidence,
} from "../../../../src/postgres/backup/backup-fault.ts";
import { walFaultIn } from "../../../../src/postgres/backup/wal-fault.ts";

const FILE = "/repo/backup/orders/20270101-020000F/pg_data/base/5/1259.lz4";
const NO_MANIFEST =
  "unable to load backup manifest file 'backup.manifest' or 'backup.manifest.copy':\nFormatError:";
const missing = (file: string) => `unable to open missing file '${file}' for read`;

test.each([
  [
    26,
    "error restoring '/copy/base/5/1259': actual checksum 'a' does not match expected checksum 'b'",
    "damaged",
  ],
  [29, "lz4 error: [-18] ERROR_contentChecksum_invalid", "damaged"],
  [29, "zst error: [-20] Data corruption detected", "damaged"],
  [29, "zlib threw error: [-3] data error", "damaged"],
  [29, "unexpected eof in compressed data", "damaged"],
  [29, `${NO_MANIFEST} invalid JSON value at line 523 'pg_data/base/4/3079={"bni":1,'`, "damaged"],
  [29, `${NO_MANIFEST} HTTP version of response 'Bad Gateway' must be HTTP/1.1 or HTTP/1.0`, null],
  [95, "unable to flush", "damaged"],
  [55, missing(FILE), "missing"],
  [55, missing("/repo/backup/orders/backup.info"), null],
  [55, missing("/etc/pgbackrest/pgbackrest.conf"), null],
  [29, "lz4 error: [-9] ERROR_allocation_failed", null],
  [29, "expected format 5 but found 6", null],
  [95, "unable to load info file '/repo/backup/orders/backup.info': cipher header invalid", null],
  [95, "unable to verify certificate presented by 'store:443'", null],
  [39, "HTTP request failed with 403 (Forbidden)", null],
  [
    101,
    `HTTP request failed with 503 (Service Unavailable)\n[FileMissingError] on retry: ${missing(FILE)}`,
    null,
  ],
  [41, `unable to open file '${FILE}' for read: [116] Stale file handle`, null],
  [58, "target timeline 5 forked from backup timeline 3", null],
] as const)("pgBackRest's error %d, %j, shows: %s", (code, words, evidence) => {
  expect(pgbackrestEvidence(`/bin/sh ended with exit code ${code}: ERROR: ${words}`)).toBe(evidence);
});

test.each([
  ['checksum mismatch for file "base/5/1259"', true],
  ['"base/5/1259" has size 0 on disk but size 8192 in the manifest', true],
  ['"base/5/1259" is present in the manifest but not on disk', true],
  ["could not parse backup manifest: manifest ended unexpectedly", true],
  ["could not parse backup manifest: unexpected manifest version", false],
  ['could not read file "base/5/1259": Input/output error', false],
])("pg_verifybackup's %j is of a changed file: %p", (words, expected) => {
  expect(isChangedFileError(words)).toBe(expected);
});

test.each([
  ["XX001", "invalid page in block 1 of relation base/5/16384", true],
  ["58P01", 'could not open file "base/5/16384": No such file or directory', true],
  ["58P01", "could not access status of transaction 1234", true],
  ["58P01", 'could not access file "$libdir/postgis-3": No such file or directory', false],
  ["XX000", 'incompatible library "/usr/lib/vector.so": version mismatch', false],
  ["53000", 'could not open file "base/5/16384": Too many open files', false],
])("the server's error %s, %j, is damage: %p", (code, words, expected) => {
  expect(isDataDamageError(code, `ERROR:  ${words}`)).toBe(expected);
});

test.each([
  ["3", false],
  ["3 2", false],
  ["3 2 3", true],
])("after the files %s, the checkpoint's file 3 was read from the archive: %p", (order, isReturned) => {
  const wal = (number: string) => `00000001000000000000000${number}`;
  const log = [
    ...order.split(" ").map((each) => `postgres LOG:  restored log file "${wal(each)}" from archive`),
    "postgres LOG:  redo starts at 0/2000028",
    "postgres LOG:  invalid record length at 0/3000100: expected at least 24, got 0",
    "postgres FATAL:  recovery ended before configured recovery target was reached",
  ].join("\n");
  expect(walFaultIn(log, wal("2"), undefined, 2 ** 24)).toMatchObject({ file: wal("3"), isReturned });
});
