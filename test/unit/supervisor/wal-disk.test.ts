import { afterAll, expect, test } from "bun:test";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statfsSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { Log } from "../../../src/base/log.ts";
import { whyNotMounted } from "../../../src/disk/mount-point.ts";
import {
  chooseWalDirectory,
  recordWalDisk,
  unfinishedWalOf,
} from "../../../src/supervisor/replication/wal-disk.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { reportData } from "../../../src/supervisor/status/report-data.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-wal-disk-"));
afterAll(() => rmSync(root, { recursive: true }));
const log = { warn: (event: string) => expect.unreachable(event) } as unknown as Log;

/** The chosen directory, or the error. */
function choice(...args: Parameters<typeof chooseWalDirectory>): string {
  const result = chooseWalDirectory(...args);
  return result.ok ? String(result.value) : result.error;
}

/** A member whose `pg_wal` is a link to `wal` on `disk`. */
function host(walName = "main") {
  const home = mkdtempSync(join(root, "host-"));
  const paths = statePaths(join(home, "data"));
  const [disk, wal, link] = [join(home, "disk"), join(home, "disk", walName), join(home, "data", "pg_wal")];
  for (const each of [paths.dataDirectory, paths.stateDirectory, join(wal, "archive_status")])
    mkdirSync(each, { recursive: true });
  symlinkSync(wal, link);
  return { home, paths, disk, wal, link };
}

test("an existing link is kept, unless the key names another disk", () => {
  const { home, paths, disk, wal } = host();
  for (const key of [undefined, disk, wal]) expect(choice(paths, key)).toBe(wal);
  mkdirSync(join(home, "other"));
  expect(dirname(choice(paths, join(home, "other")))).toBe(join(home, "other"));
});

test("a disk that is missing, inside the data, or somebody's WAL directory is refused", () => {
  const { home, paths } = host();
  symlinkSync(paths.dataDirectory, join(home, "alias"));
  expect(choice(paths, join(home, "missing"))).toContain("does not exist");
  expect(choice(paths, join(home, "alias"))).toContain("inside the data directory");
  expect(choice(paths, host().wal)).toContain("is itself a WAL directory");
});

test("a disk of fstab must be mounted", () => {
  const { home, disk } = host();
  writeFileSync(join(home, "fstab"), `/dev/x ${disk} ext4 nofail 0 2\n`);
  expect(whyNotMounted([disk], join(home, "fstab"))).toContain("is not mounted");
  expect(whyNotMounted([`${disk}2`], join(home, "fstab"))).toBeNull();
});

test("a link's disk is remembered for an emptied data directory, until the WAL is moved back", () => {
  const { paths, disk, wal, link } = host();
  recordWalDisk(paths, log);
  rmSync(link);
  recordWalDisk(paths, log);
  const chosen = choice(paths, undefined);
  expect([dirname(chosen), chosen === wal]).toEqual([disk, false]);
  mkdirSync(link);
  recordWalDisk(paths, log);
  rmSync(link, { recursive: true });
  expect(chooseWalDirectory(paths, undefined)).toEqual({ ok: true, value: null });
});

test("a remembered disk that its former WAL has filled is not chosen", () => {
  const { paths, disk, wal, link } = host();
  recordWalDisk(paths, log);
  rmSync(link);
  const { bavail, bsize } = statfsSync(disk);
  writeFileSync(join(wal, "segments"), "");
  truncateSync(join(wal, "segments"), 2 * bavail * bsize);
  expect(choice(paths, undefined)).toContain("MB free");
});

test("a report on data whose WAL disk is gone names the broken link", async () => {
  const { paths, wal } = host();
  const data = { inspect: async () => readdirSync(wal) };
  rmSync(wal, { recursive: true });
  await expect(reportData({ path: paths.dataDirectory, data, lent: null } as never, {})).rejects.toThrow(
    "pg_wal is a broken link. Mount its disk",
  );
});

test("only WAL that was made for unfinished work is offered for removal", () => {
  const unfinished = host("wal-0123abcd.restored");
  expect(unfinishedWalOf(unfinished.paths.dataDirectory, ".restored")).toBe(unfinished.wal);
  for (const name of ["wal-0123abcd", "main", "main.restored"])
    expect(unfinishedWalOf(host(name).paths.dataDirectory, ".restored")).toBeNull();
});
