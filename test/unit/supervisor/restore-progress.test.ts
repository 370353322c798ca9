import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recoveryLogOf } from "../../../src/postgres/backup/recover-backup.ts";
import { recordedBackupBytes } from "../../../src/supervisor/backup/basebackup-driver.ts";
import { RestoreProgress } from "../../../src/supervisor/backup/restore-progress.ts";
import type { StatePaths } from "../../../src/supervisor/state-directory.ts";
import { systemClock } from "../../../src/system/system-clock.ts";
import { wording } from "../../support/wording/wording.ts";

const stateDirectory = mkdtempSync(join(tmpdir(), "gcm-progress-"));
afterAll(() => rmSync(stateDirectory, { recursive: true }));

test("the log of the recovery before may go while it is read", async () => {
  const progress = new RestoreProgress({ stateDirectory } as StatePaths, systemClock, null);
  const log = recoveryLogOf(stateDirectory);
  const said = new Set<string | null>();
  for (let round = 0; round < 200; round += 1) {
    writeFileSync(log, "LOG:  redo done at 0/1000000\n");
    const described = progress.describe("recovering");
    rmSync(log);
    said.add(await described);
  }
  said.delete(wording("writing-recovered-data-to-disk"));
  expect([...said]).toEqual([wording("starting-postgresql")]);
});

test("a backup's size is read from its description, if that is sound", async () => {
  const backup = join(stateDirectory, "backup");
  expect(await recordedBackupBytes(backup)).toBeNull();
  writeFileSync(`${backup}.json`, "{");
  expect(await recordedBackupBytes(backup)).toBeNull();
  writeFileSync(`${backup}.json`, JSON.stringify({ name: "backup", startWal: "", endedAtMs: 1, bytes: 7 }));
  expect(await recordedBackupBytes(`${backup}/`)).toBe(7);
});
