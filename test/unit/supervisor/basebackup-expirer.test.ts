/** Removals in real directories. */
import { afterAll, expect, spyOn, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { basebackupExpirer } from "../../../src/supervisor/backup/basebackup-expirer.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { backupAt, DAY, MINUTE, walAt } from "../../support/backup/kept-backups.ts";
import { SYSTEM, timeline } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-expirer-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const wal = (number: number, line = 1) => walAt(number * MINUTE, line);
const CUT = { before: wal(9, 2), timeline: timeline(2), evidence: wal(9, 2) };

function storage() {
  const home = mkdtempSync(join(root, "host-"));
  const [directory, walDirectory, paths] = [
    join(home, "base"),
    join(home, "wal"),
    statePaths(join(home, "data")),
  ];
  for (const each of [directory, walDirectory, paths.stateDirectory]) mkdirSync(each);
  const options = { paths, systemIdentifier: SYSTEM, signal: new AbortController().signal };
  return {
    directory,
    walDirectory,
    paths,
    expirer: basebackupExpirer({ kind: "pg_basebackup", directory, walDirectory }, options),
    archive(name: string, system = SYSTEM) {
      const bytes = Buffer.alloc(2 ** 20);
      bytes.writeBigUInt64LE(BigInt(system), 24);
      writeFileSync(join(walDirectory, name), name.endsWith(".gz") ? Bun.gzipSync(bytes) : bytes);
    },
    backUp(day: number) {
      const backup = backupAt(day * DAY);
      mkdirSync(join(directory, backup.name));
      writeFileSync(join(directory, `${backup.name}.json`), "{}");
      return backup;
    },
  };
}

test("this cluster's old WAL goes in each of its forms, and nothing else does", async () => {
  const { expirer, archive, walDirectory } = storage();
  const going = [
    wal(1),
    `${wal(1)}.00000028.backup`,
    `${wal(2)}.gz`,
    `${wal(2)}.00000028.backup.gz`,
    `${wal(3)}.partial`,
    wal(3, 2),
  ];
  const staying = [
    wal(9, 2),
    wal(10),
    wal(4, 3),
    "00000002.history",
    `${wal(5)}.gpg`,
    `${wal(6)}.00000028.backup`,
    "notes.txt",
  ];
  const foreign = [wal(6), `${wal(7)}.gz`];
  for (const name of [...going, ...staying]) archive(name);
  for (const name of foreign) archive(name, "1");
  expect(await expirer.hasOldWal(CUT)).toBe(true);
  await expirer.removeOldWal(CUT);
  expect(readdirSync(walDirectory).sort()).toEqual([...staying, ...foreign].sort());
  expect(await expirer.hasOldWal(CUT)).toBe(false);
});

test("a large archive is removed by a few programs, which spare short and foreign files", async () => {
  const { expirer, walDirectory } = storage();
  const [ours, foreign] = [Buffer.alloc(32), Buffer.alloc(32)];
  ours.writeBigUInt64LE(BigInt(SYSTEM), 24);
  const names = Array.from({ length: 1_281 }, (_, number) => wal(number));
  const staying = new Map([
    [wal(70), foreign],
    [wal(200), ours.subarray(0, 31)],
    [wal(1_280), ours],
  ]);
  for (const name of names) writeFileSync(join(walDirectory, name), staying.get(name) ?? ours);
  const cut = { before: wal(1_280), timeline: timeline(1), evidence: wal(1_280) };
  using spawn = spyOn(Bun, "spawn");
  expect(await expirer.hasOldWal(cut)).toBe(true);
  expect(spawn).toHaveBeenCalledTimes(1);
  await expirer.removeOldWal(cut);
  expect(spawn.mock.calls.length).toBeLessThan(names.length / 25);
  expect(readdirSync(walDirectory).sort()).toEqual([...staying.keys()]);
});

test("no WAL goes from a directory that lacks the evidence, or has another cluster's file under its name", async () => {
  const { expirer, archive, walDirectory } = storage();
  archive(wal(1));
  await expect(expirer.removeOldWal(CUT)).rejects.toThrow(wording("directory-lacks-wal", CUT.evidence));
  archive(CUT.evidence, "1");
  await expect(expirer.removeOldWal(CUT)).rejects.toThrow(wording("cannot-be-read-as-wal"));
  expect(readdirSync(walDirectory)).toHaveLength(2);
});

test("a backup goes without what it links to, and an interrupted removal of this cluster is finished", async () => {
  const { expirer, backUp, archive, directory, walDirectory } = storage();
  const [first, second, third, fourth] = [backUp(1), backUp(2), backUp(3), backUp(4)];
  archive(wal(1));
  symlinkSync(walDirectory, join(directory, third.name, "tablespace"));
  renameSync(join(directory, first.name), join(directory, `${first.name}.expired-${SYSTEM}`));
  renameSync(join(directory, second.name), join(directory, `${second.name}.expired-1`));
  expect((await expirer.describe([third, fourth])).hasLeftovers).toBe(true);
  await expirer.removeBackups([third]);
  expect(
    readdirSync(directory)
      .filter((name) => name.startsWith("day"))
      .sort(),
  ).toEqual(["day-2.expired-1", "day-2.json", "day-4", "day-4.json"]);
  expect(readdirSync(walDirectory)).toEqual([wal(1)]);
});

test("an empty directory may be unmounted if this host has written there, unless a removal has emptied it", async () => {
  const { expirer, backUp, directory, paths } = storage();
  expect((await expirer.describe([])).backups).toEqual([]);
  writeFileSync(paths.begunBackupFile, JSON.stringify(join(directory, "day-1")));
  await expect(expirer.describe([])).rejects.toThrow(wording("may-not-be-mounted"));
  await expirer.removeBackups([backUp(1)]);
  expect((await expirer.describe([])).backups).toEqual([]);
});
