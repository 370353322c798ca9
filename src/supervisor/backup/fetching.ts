/**
 * Fetches WAL from the archive for a standby that was away for so long that the primary has removed that WAL.
 *
 * PostgreSQL's `restore_command` cannot be used for this, because it would fetch WAL at any moment, even
 * after the standby's pledge: its record on disk that it accepts no more WAL of an epoch (one primary's term
 * of office). Instead the files are first fetched into a staging directory. They are moved into `pg_wal` only
 * while no server is running and no pledge was given for the epoch. The next start replays them like WAL that
 * the server already had, and the standby's position is trusted only after that (invariants F1, F3 and F12 in
 * `roadmap/0002-failover.md`).
 */
import { existsSync, mkdirSync, readdirSync, renameSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { MachineRequest } from "../../cluster/machine-request.ts";
import { freeBytesIn, usedBytesIn } from "../../disk/disk-space.ts";
import { syncDirectory, syncPath } from "../../disk/durable-file.ts";
import { setArchiveStatusFile } from "../../postgres/backup/archive-status.ts";
import {
  hasAllRecordsOf,
  segmentsBetween,
  whyFetchedSegmentIsInvalid,
} from "../../postgres/backup/archived-wal.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { withReplaySpool } from "../../postgres/backup/replay-spool.ts";
import { type ControlData, walSizesOf } from "../../postgres/control-data.ts";
import { tablespacesOf } from "../../postgres/tablespaces.ts";
import { parseWalSegment, type WalSegment, type WalSizes } from "../../postgres/wal/wal-segments.ts";
import type { JobProgramOptions } from "../../system/program.ts";
import type { SupervisorComponents } from "../components.ts";
import { refusePledged } from "../safety/fencing-state.ts";
import { RequestRefused, refuseIf, unavailable } from "../socket/refused.ts";

export type FetchRequest = Extract<MachineRequest, { kind: "fetch-wal" }>;

const PROGRESS_PHASE = "fetching WAL from the archive";
/**
 * The staging directory is inside `pg_wal`, so that the files only have to be renamed. PostgreSQL ignores
 * subdirectories of `pg_wal`.
 */
const STAGING_DIRECTORY = "guacamole-fetched";

export class StandbyWalFetcher {
  readonly #parts: SupervisorComponents;
  readonly #walDirectory: string;
  readonly #stagingDirectory: string;

  constructor(parts: SupervisorComponents) {
    this.#parts = parts;
    this.#walDirectory = join(parts.paths.dataDirectory, "pg_wal");
    this.#stagingDirectory = join(this.#walDirectory, STAGING_DIRECTORY);
  }

  /**
   * Fetches the requested WAL and moves it into `pg_wal`. A running standby is stopped once all files have
   * arrived.
   * @throws {RequestRefused} `pledged` if a pledge or a stop interrupts the work.
   */
  async fetch(request: FetchRequest): Promise<void> {
    const { fencing, data, task, stopStandby: endStandby, log } = this.#parts;
    refuseIf(refusePledged(fencing.current, request.epoch));
    data.requireManagedData("complete");
    const control = await data.readControl();
    if (control === null) throw unavailable("the control file cannot be read");
    const segments = segmentsBetween(request, request.fromLsn, request.toLsn, control.walSegmentBytes);
    const fetch = async ({ signal }: JobProgramOptions) => {
      task.begin("start", PROGRESS_PHASE);
      const totalBytes = segments.length * control.walSegmentBytes;
      await this.#requireWorthFetching(totalBytes);
      mkdirSync(this.#stagingDirectory, { recursive: true, mode: 0o700 });
      log.info("supervisor.wal.fetching", { files: segments.length, first: segments[0]?.name });
      for (const [index, segment] of segments.entries()) {
        await this.#fetchSegment(segment, control, request, signal);
        const doneBytes = (index + 1) * control.walSegmentBytes;
        task.reportProgress("start", PROGRESS_PHASE, { doneBytes, totalBytes });
      }
      syncDirectory(this.#stagingDirectory);
      await endStandby();
      for (const segment of segments) await this.#requireNothingLost(segment, walSizesOf(control));
      // The rest is synchronous, so no pledge and no server start can come between these checks and the
      // renames.
      data.requireStopped();
      refuseIf(refusePledged(fencing.current, request.epoch));
      for (const { name } of segments) {
        setArchiveStatusFile(this.#walDirectory, name, "done");
        renameSync(join(this.#stagingDirectory, name), join(this.#walDirectory, name));
      }
      syncDirectory(this.#walDirectory);
      log.info("supervisor.wal.fetched", { files: segments.length });
    };
    // The staging directory is removed after the task has ended, because a pledge that aborted the task must
    // not wait for the removal of thousands of files.
    await withReplaySpool(this.#parts.paths.dataDirectory, () =>
      task
        .run(request.epoch, fetch)
        .finally(() => rm(this.#stagingDirectory, { recursive: true, force: true })),
    );
  }

  /**
   * Checks that fetching `bytes` of WAL is worthwhile.
   * @throws {RequestRefused} if there is too little free space, or if the WAL is larger than the data
   * directory and its tablespaces, so that a clone would copy less.
   */
  async #requireWorthFetching(bytes: number): Promise<void> {
    const { dataDirectory } = this.#parts.paths;
    let dataBytes = 0;
    for (const path of [dataDirectory, ...tablespacesOf(dataDirectory)]) dataBytes += await usedBytesIn(path);
    const why =
      (await freeBytesIn(this.#walDirectory)) < 2 * bytes
        ? "there is not enough free space for the WAL"
        : bytes > dataBytes
          ? "the missing WAL is larger than the data, so a clone copies less"
          : null;
    if (why !== null) throw new RequestRefused("program-failed", `not fetched from the archive: ${why}`);
  }

  async #fetchSegment(
    segment: WalSegment,
    control: ControlData,
    { restoreCommand, ancestors }: FetchRequest,
    signal: AbortSignal,
  ): Promise<void> {
    const { dataDirectory } = this.#parts.paths;
    const { name: wal, startLsn } = segment;
    const path = `pg_wal/${STAGING_DIRECTORY}/${wal}`;
    const file = join(dataDirectory, path);
    const isFetched = await fetchFromArchive({
      dataDirectory,
      restoreCommand,
      wal,
      path,
      signal,
      isSequential: true,
    });
    if (signal.aborted) throw new RequestRefused("pledged", "it was cancelled");
    const form = walSizesOf(control);
    const local = this.#localSegmentAt(startLsn, form.segmentBytes);
    const localFile = local && join(this.#walDirectory, local.name);
    const switchLsn = ancestors.find(({ timeline }) => timeline === local?.timeline)?.endLsn;
    const why =
      isFetched && existsSync(file)
        ? await whyFetchedSegmentIsInvalid(
            file,
            segment,
            control.systemIdentifier,
            localFile,
            form,
            switchLsn,
          )
        : "restore_command does not return it";
    if (why !== null) throw new RequestRefused("program-failed", `${wal}: ${why}`);
    await syncPath(file);
  }

  /**
   * Call it after the standby has stopped, when its last WAL page is final.
   * @throws {RequestRefused} if the fetched file lacks records of the local file that it would replace.
   */
  async #requireNothingLost(segment: WalSegment, form: WalSizes): Promise<void> {
    if (await hasAllRecordsOf(this.#stagingDirectory, this.#walDirectory, segment, form)) return;
    throw new RequestRefused("program-failed", `${segment.name}: it lacks records that this member has`);
  }

  /**
   * Returns the local file of the newest timeline for the segment that starts at `startLsn`, or null if there
   * is none.
   */
  #localSegmentAt(startLsn: number, segmentBytes: number): WalSegment | null {
    const names = readdirSync(this.#walDirectory).filter(
      (name) => parseWalSegment(name, segmentBytes)?.startLsn === startLsn,
    );
    const newest = names.sort().at(-1);
    return newest === undefined ? null : parseWalSegment(newest, segmentBytes);
  }
}
