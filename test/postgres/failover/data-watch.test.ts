/** What a member's data was is compared with what is there, while the same data is noted again. */

import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { existsSync, readFileSync, renameSync, utimesSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { RecordedData } from "../../../src/cluster/failover/recorded-data.ts";
import { DATA_MARKER_FILE } from "../../../src/postgres/data-conventions.ts";
import { readMarker } from "../../../src/postgres/data-directory.ts";
import { readDataDirectoryState } from "../../../src/postgres/failover/data-trace.ts";
import { DataWatch, type DataWatchOptions } from "../../../src/supervisor/failover/data-watch.ts";
import type { UnexpectedData } from "../../../src/supervisor/local-data.ts";
import { FencingStore } from "../../../src/supervisor/safety/fencing-store.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { realClock, stderrLog } from "../../support/postgres/postgres-clock.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

let farm: PostgresFarm;
let server: TestServer;

beforeAll(async () => {
  const [installation] = postgresMajors();
  if (installation === undefined) throw new Error("there is no PostgreSQL");
  farm = await PostgresFarm.create(installation);
  server = await farm.addPrimary("m1");
  await server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
});
afterAll(() => farm.remove());

/** What the supervisor has noted; somebody may note something else at any time. */
class Notes {
  noted: RecordedData | null = null;
  other: UnexpectedData | null = null;
  readonly needsClone = null;
  readonly isDistrusted = false;

  saveDataFacts(noted: RecordedData): void {
    this.noted = noted;
  }

  forgetCleanStop(): void {
    throw new Error("no server starts or exits in these tests");
  }
}

function watch(data: Notes, changes: Partial<DataWatchOptions> = {}): DataWatch {
  return new DataWatch({
    runningPid: () => null,
    paths: server.paths,
    installation: farm.installation,
    fencing: new FencingStore(server.paths.promisesFile),
    data,
    isChanging: () => false,
    isRunning: () => false,
    remainsStandby: () => false,
    hasUnmanagedServer: () => false,
    isFollowing: () => false,
    isOnlyDataMember: () => false,
    stopImmediately: () => Promise.reject(new Error("no server runs")),
    clock: realClock,
    log: stderrLog,
    ...changes,
  });
}

const changeControlFile = () => {
  const now = new Date();
  utimesSync(join(server.paths.dataDirectory, "global", "pg_control"), now, now);
};

test("a note that is written meanwhile makes no other data of it", async () => {
  const notes = new Notes();
  const watching = watch(notes);
  const look = () => watching.look();
  await look();
  const { noted } = notes;
  if (noted?.page == null) throw new Error("its WAL has pages");
  expect(noted.walEpoch).toBe(epoch(1));

  changeControlFile();
  const looked = look();
  notes.saveDataFacts({
    ...noted,
    page: { lsn: (noted.page.lsn - 8_192) as Lsn, hash: "of the page before" },
  });
  await looked;
  expect(notes.other).toBeNull();

  notes.saveDataFacts({ ...noted, page: { ...noted.page, hash: "of other data" } });
  changeControlFile();
  await look();
  expect(notes.other?.why).toContain(wording("is-other-than-this-member"));
});

test.each([
  ["the control file", 0],
  ["the WAL", 1],
])("a failed sync of %s stops the server", async (_file, successes) => {
  let stops = 0;
  const stopImmediately = async () => {
    stops += 1;
  };
  const watching = watch(new Notes(), { isRunning: () => true, stopImmediately });
  await watching.look();
  await using file = await open(server.paths.promisesFile);
  using sync = spyOn(Object.getPrototypeOf(file), "sync").mockRejectedValue(
    new Error("EIO: i/o error, fsync"),
  );
  for (let count = 0; count < successes; count += 1) sync.mockResolvedValueOnce(undefined);
  watching.recordIfDue();
  await untilTrue("the server is stopped", async () => stops > 0);
  expect([stops, sync.mock.calls.length]).toEqual([1, successes + 1]);
});

test("a copy that is under way is other data only until it is complete, and nothing is written for it", async () => {
  const { dataDirectory, stateDirectory, promisesFile } = server.paths;
  const notes = new Notes();
  const watching = watch(notes);
  await watching.look();
  const written = () => [readMarker(dataDirectory), readFileSync(promisesFile, "utf8"), notes.noted];
  const before = written();
  expect(readFileSync(promisesFile, "utf8")).toContain(`"dataId":"${readMarker(dataDirectory)?.dataId}"`);

  const [marker, away] = [join(dataDirectory, DATA_MARKER_FILE), join(stateDirectory, "away")];
  renameSync(marker, away);
  await watching.checkFully();
  const { other } = notes;
  const wasMarked = existsSync(marker);
  renameSync(away, marker);
  expect({ why: other?.why, wasMarked }).toEqual({
    why: wording("it-has-no-guacamole-json"),
    wasMarked: false,
  });
  expect(written()).toEqual(before);
  await watching.checkFully();
  expect(notes.other).toBeNull();
});

test("a standby that does not run is not noted: told to promote just before, it may still end as a primary", async () => {
  writeFileSync(join(server.paths.dataDirectory, "standby.signal"), "");
  await server.ask({ kind: "start", epoch: epoch(1) });
  await server.probed("standby");
  await server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
  const notes = new Notes();
  await watch(notes).look();
  expect(notes.noted).toBeNull();
});

test("data is read again if its control file changes meanwhile, as when a clone starts", async () => {
  const { dataDirectory, stateDirectory } = server.paths;
  const { binDirectory } = farm.installation;
  const other = await farm.addPrimary("m2");
  await other.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });
  const script = `#!/bin/sh
    "${binDirectory}/pg_controldata" "$@"
    cp "${other.paths.dataDirectory}/global/pg_control" "${dataDirectory}/global"`;
  writeFileSync(join(stateDirectory, "pg_controldata"), script, { mode: 0o755 });
  const before = await readDataDirectoryState(binDirectory, dataDirectory);
  const read = await readDataDirectoryState(stateDirectory, dataDirectory);
  expect(read).not.toEqual(before);
  expect(read).toEqual(await readDataDirectoryState(binDirectory, dataDirectory));
});

test("a copy of an idle server that lacks one small commit is other data, although more was written on it by hand", async () => {
  const idle = await farm.addPrimary("m3");
  const { dataDirectory, stateDirectory, notedDataFile } = idle.paths;
  const emit = (bytes: number) => `SELECT pg_logical_emit_message(true, 'test', repeat('x', ${bytes}))`;
  for (const text of ["SELECT pg_switch_wal()", emit(8_300), "CHECKPOINT"]) idle.sql(text);
  const copy = join(stateDirectory, "copy");
  idle.runAsOwner(["cp", "-a", dataDirectory, copy]);
  const committed = Number(idle.sql(`${emit(20)} - '0/0'`));
  await untilTrue("the commit is noted", async () => {
    await idle.look();
    if (!existsSync(notedDataFile)) return false;
    const { tail } = JSON.parse(readFileSync(notedDataFile, "utf8")) as RecordedData;
    return tail !== undefined && tail.lsn + tail.bytes > committed;
  });
  await idle.ask({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });
  expect((await idle.look()).foundRestore).toBeUndefined();

  const byHand = `cd "${copy}" && rm postmaster.pid && mv postgresql.conf kept && : > postgresql.conf &&
    echo "${emit(30_000)}" | "${idle.binDirectory}/postgres" --single -D . postgres && mv kept postgresql.conf &&
    mv "${dataDirectory}" "${copy}.own" && mv "${copy}" "${dataDirectory}"`;
  idle.runAsOwner(["sh", "-c", byHand]);
  expect((await idle.look()).foundRestore?.foundBy).toContain(wording("is-other-than-this-member-had"));
});
