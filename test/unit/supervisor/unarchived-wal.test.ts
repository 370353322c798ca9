/** Unarchived WAL is copied out of a rewind's reach, but never at the price of the rewind. */
import { expect, test } from "bun:test";
import { linkSync, mkdirSync, mkdtempDisposableSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freeBytesIn } from "../../../src/disk/disk-space.ts";
import { UnarchivedWal, type UnarchivedWalOptions } from "../../../src/supervisor/backup/unarchived-wal.ts";

const SEGMENT = "000000010000000000000005";

test("a retained segment stays a hard link if the rewind needs the space", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "unarchived-"));
  const paths = {
    dataDirectory: join(directory.path, "data"),
    unarchivedDirectory: join(directory.path, "kept"),
  };
  const [walDirectory, retained] = [
    join(paths.dataDirectory, "pg_wal"),
    join(paths.unarchivedDirectory, SEGMENT),
  ];
  for (const each of [walDirectory, paths.unarchivedDirectory]) mkdirSync(each, { recursive: true });
  writeFileSync(join(walDirectory, SEGMENT), "WAL");
  linkSync(join(walDirectory, SEGMENT), retained);
  const unarchived = new UnarchivedWal({ paths } as UnarchivedWalOptions);

  await unarchived.protectFromRewind(
    () => true,
    [{ place: walDirectory, bytes: 2 * (await freeBytesIn(walDirectory)) }],
  );
  expect(statSync(retained).nlink).toBe(2);
  await unarchived.protectFromRewind(() => true, []);
  expect(statSync(retained).nlink).toBe(1);
});
