/** What pgBackRest says, and when a backup is given up. */
import { expect, spyOn, test } from "bun:test";
import type { PgBackRest } from "../../../src/cluster/backup/backup-tool.ts";
import {
  backupsInInfo,
  localRepositoryIn,
  parseBackupLine,
  StanzaMissing,
  startTimeOfLabel,
  whyHostCannotBackUp,
} from "../../../src/postgres/backup/pgbackrest.ts";
import type { BackupJob } from "../../../src/supervisor/backup/backup-driver.ts";
import * as freeSpace from "../../../src/supervisor/backup/backup-free-space.ts";
import { BackupRun, type BackupRunOptions } from "../../../src/supervisor/backup/backup-run.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const TOOL: PgBackRest = {
  kind: "pgbackrest",
  program: "pgbackrest",
  stanza: "s",
  configFile: null,
  repository: null,
};
const SYSTEM = "7723779888664961271";
const MINUTE_MS = 60_000;

const backupIn = (repository: number, more: object = {}) => ({
  label: `in-${repository}`,
  type: "diff",
  prior: "full",
  archive: { start: "000000020000000000000003", stop: "000000020000000000000004" },
  lsn: { start: "0/3000028", stop: "0/4000050" },
  timestamp: { start: 10, stop: 20 },
  info: { size: 5 },
  database: { id: 1, "repo-key": repository },
  error: false,
  ...more,
});

function info(codes: readonly number[], backup: readonly object[]): string {
  const repo = codes.map((code, at) => ({ key: at + 1, status: { code, message: `code ${code}` } }));
  const db = repo.map(({ key }) => ({ id: 1, "repo-key": key, "system-id": "SYSTEM" }));
  return JSON.stringify([{ name: "s", repo, db, backup }]).replaceAll('"SYSTEM"', SYSTEM);
}

const listed = (output: string, repository: number | null = null) =>
  backupsInInfo({ ...TOOL, repository }, output).map(({ backup }) => backup);

test("only the backups of one repository are listed, with every digit of the system identifier", () => {
  const output = info([0, 0], [backupIn(1), backupIn(2, { error: true })]);
  expect(listed(output)).toMatchObject([
    {
      name: "in-1",
      type: "differential",
      prior: "full",
      end: { timeline: 2, lsn: 0x4000050 },
      endedAtMs: 21_000,
      systemIdentifier: SYSTEM,
      isVerified: true,
    },
  ]);
  expect(listed(output, 2)).toMatchObject([
    { name: "in-2", isVerified: false, command: expect.stringContaining("--repo=2 --set=in-2") },
  ]);
});

test("only a stanza without backups is an empty list", () => {
  expect(listed(info([2, 99], []))).toEqual([]);
  for (const code of [1, 3]) expect(() => listed(info([code], []))).toThrow(StanzaMissing);
  expect(() => listed(info([99], []))).toThrow(wording("cannot-read-repository", "1", "code 99"));
  expect(() => listed("[]")).toThrow(wording("says-nothing"));
});

test.each([
  ["2.45", "current: vault", null, true],
  ["2.45", "", null, false],
  ["2.45", "current: vault", 2, false],
  ["2.54.2", "current:\n  repo2: vault", 2, true],
  ["2.54.2", "current:\n  repo2: vault", 1, false],
  ["2.55.1", "current: vault", null, false],
])(
  "release %s with the hosts %j and repository %p makes no backups: %p",
  (release, hosts, repository, isUnable) => {
    const help = `pgBackRest ${release} - 'backup' command - 'repo-host' option help\n\n${hosts}\n`;
    expect(whyHostCannotBackUp({ ...TOOL, repository }, help) !== null).toBe(isUnable);
  },
);

test("progress, the repository's directory and a label's time are read", () => {
  for (const size of ["8KB", "bundle 1/0, 1.5MB"])
    expect(parseBackupLine(`P01 DETAIL: backup file /d/1 (${size}, 3.41%) checksum 46`)).toEqual({
      percent: 3.41,
    });
  const begin = (options: string) =>
    localRepositoryIn(`P00   INFO: backup command begin 2.45: ${options}`, 2);
  expect(begin('--repo1-type=s3 --repo2-path="/a b" --stanza=s')).toBe("/a b");
  expect(begin("--stanza=s")).toBe("/var/lib/pgbackrest");
  expect(begin("--repo2-path=/a --repo2-type=s3")).toBeNull();
  expect(startTimeOfLabel("20270101-000000F_20270131-140301I")).toBe(
    new Date(2027, 0, 31, 14, 3, 1).getTime(),
  );
  expect(startTimeOfLabel("backup.history")).toBeNull();
});

test("a backup that stands still is given up, also if its tool never returns", async () => {
  using clock = new CountingClock(0);
  const log = { info() {}, warn() {} };
  const order = {
    name: "b",
    paths: { dataDirectory: "/nowhere" },
    clock,
    log,
    isSameServer: () => true,
  } as unknown as BackupRunOptions;
  const begun = Promise.withResolvers<BackupJob>();
  const make = (job: BackupJob) => new Promise<string>(() => begun.resolve(job));
  const run = new BackupRun(
    { place: "/b", list: async () => [], create: make },
    order,
    Promise.resolve(),
    new AbortController(),
  );
  const job = await begun.promise;
  await clock.pass(15 * MINUTE_MS);
  job.onProgress({ doneBytes: 1, totalBytes: 2 });
  await clock.pass(15 * MINUTE_MS);
  expect(job.signal.aborted).toBe(false);
  await clock.pass(6 * MINUTE_MS);
  expect(job.signal.aborted).toBe(true);
  expect(run.end?.problem).toMatch(
    regex`${wording("stood-still-for-minutes", "20")}.*${wording("not-removed-yet")}`,
  );
  expect(Bun.peek.status(run.whenIdle)).toBe("pending");
});

test("free space is still checked after checks have failed, and the failure is logged once", async () => {
  using clock = new CountingClock(0);
  using check = spyOn(freeSpace, "whyNoFreeSpace").mockRejectedValue(new Error("EIO"));
  const warnings: string[] = [];
  const log = { info() {}, warn: (event: string) => warnings.push(event) };
  const options = { name: "b", paths: { dataDirectory: "/nowhere" }, clock, log, isSameServer: () => true };
  const stop = new AbortController();
  const begun = Promise.withResolvers<BackupJob>();
  const create = (job: BackupJob) => new Promise<string>(() => begun.resolve(job));
  const driver = { place: "/b", list: async () => [], create };
  new BackupRun(driver, options as unknown as BackupRunOptions, Promise.resolve(), stop);
  (await begun.promise).guardFreeSpaceIn("/b");
  await clock.pass(1_000);
  expect([stop.signal.aborted, warnings]).toEqual([false, ["supervisor.backup.room-unknown"]]);
  check.mockResolvedValue("full");
  await clock.pass(1_000);
  expect(stop.signal.reason).toMatchObject({ message: "full" });
});
