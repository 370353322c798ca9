/**
 * Brings WAL that the primary has removed from the archive, for a standby that was away for long.
 *
 * PostgreSQL's own `restore_command` would do that at any moment, also after a pledge to receive nothing more. Here the files are brought
 * beside the WAL first, and are put in place while no server runs and no pledge of the epoch was given. The next start replays them as WAL
 * that the server had, and its position counts only after that (F1, F3, F12).
 */
import { existsSync, mkdirSync, readdirSync, renameSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { MachineRequest } from "../../cluster/machine-request.ts";
import { syncDirectory, syncPath } from "../../disk/durable-file.ts";
import { bytesIn, freeBytesIn } from "../../disk/room.ts";
import { setArchiveMark } from "../../postgres/backup/archive-status.ts";
import { hasAllRecordsOf, segmentsBetween, whyNotSegment } from "../../postgres/backup/archived-wal.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { type ControlData, formOf } from "../../postgres/control-data.ts";
import { parseWalSegment, type WalForm, type WalSegment } from "../../postgres/wal/wal-segments.ts";
import type { JobProgram } from "../../system/program.ts";
import { refusePledged } from "../failover/fencing-state.ts";
import type { Parts } from "../parts.ts";
import { RequestRefused, refuseIf, unavailable } from "../socket/refused.ts";

export type FetchRequest = Extract<MachineRequest, { kind: "fetch-wal" }>;

const PHASE = "fetching WAL from the archive";
/** In `pg_wal`, so that the files only have to be renamed. PostgreSQL leaves directories there alone. */
const PLACE = "guacamole-fetched";

export class Fetching {
  readonly #parts: Parts;
  readonly #walDirectory: string;
  readonly #place: string;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#walDirectory = join(parts.paths.dataDirectory, "pg_wal");
    this.#place = join(this.#walDirectory, PLACE);
  }

  /** A standby that runs is stopped when all files are here. @throws {RequestRefused} `pledged` if a pledge or a stop came first. */
  async fetch(request: FetchRequest): Promise<void> {
    const { fencing, data, task, endStandby, log } = this.#parts;
    refuseIf(refusePledged(fencing.current, request.epoch));
    data.requireOurs("complete");
    const control = await data.readControl();
    if (control === null) throw unavailable("the control file cannot be read");
    const segments = segmentsBetween(request, request.fromLsn, request.toLsn, control.walSegmentBytes);
    const fetch = async ({ signal }: JobProgram) => {
      task.begin("start", PHASE);
      const totalBytes = segments.length * control.walSegmentBytes;
      await this.#requireWorth(totalBytes);
      mkdirSync(this.#place, { recursive: true, mode: 0o700 });
      log.info("supervisor.wal.fetching", { files: segments.length, first: segments[0]?.name });
      for (const [index, segment] of segments.entries()) {
        await this.#bring(segment, control, request.restoreCommand, signal);
        const doneBytes = (index + 1) * control.walSegmentBytes;
        task.progressed("start", PHASE, { doneBytes, totalBytes });
      }
      syncDirectory(this.#place);
      await endStandby();
      for (const segment of segments) await this.#requireNothingLost(segment, formOf(control));
      // From here on nothing comes in between.
      data.requireStopped();
      refuseIf(refusePledged(fencing.current, request.epoch));
      for (const { name } of segments) {
        setArchiveMark(this.#walDirectory, name, "done");
        renameSync(join(this.#place, name), join(this.#walDirectory, name));
      }
      syncDirectory(this.#walDirectory);
      log.info("supervisor.wal.fetched", { files: segments.length });
    };
    // A pledge may have ended it, and must not wait for the removal of thousands of files.
    await task.run(request.epoch, fetch).finally(() => rm(this.#place, { recursive: true, force: true }));
  }

  /** @throws {RequestRefused} if there is no room, or a clone is less to copy. */
  async #requireWorth(bytes: number): Promise<void> {
    const why =
      (await freeBytesIn(this.#walDirectory)) < 2 * bytes
        ? "there is not enough free space for the WAL"
        : bytes > (await bytesIn(this.#parts.paths.dataDirectory))
          ? "the missing WAL is larger than the data, so a clone copies less"
          : null;
    if (why !== null) throw new RequestRefused("program-failed", `not fetched from the archive: ${why}`);
  }

  async #bring(
    segment: WalSegment,
    control: ControlData,
    restoreCommand: string,
    signal: AbortSignal,
  ): Promise<void> {
    const { dataDirectory } = this.#parts.paths;
    const { name: wal, startLsn } = segment;
    const path = `pg_wal/${PLACE}/${wal}`;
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
    const form = formOf(control);
    const own = this.#ownOf(startLsn, form.segmentBytes);
    const why =
      isFetched && existsSync(file)
        ? whyNotSegment(file, segment, control.systemIdentifier, own, form)
        : "restore_command does not return it";
    if (why !== null) throw new RequestRefused("program-failed", `${wal}: ${why}`);
    await syncPath(file);
  }

  /** The standby has stopped, so its last page is final. @throws {RequestRefused} if the fetched file would replace records that it lacks. */
  async #requireNothingLost(segment: WalSegment, form: WalForm): Promise<void> {
    if (await hasAllRecordsOf(this.#place, this.#walDirectory, segment, form)) return;
    throw new RequestRefused("program-failed", `${segment.name}: it lacks records that this member has`);
  }

  /** The newest file here with the same part of the WAL. */
  #ownOf(startLsn: number, segmentBytes: number): string | null {
    const names = readdirSync(this.#walDirectory).filter(
      (name) => parseWalSegment(name, segmentBytes)?.startLsn === startLsn,
    );
    const newest = names.sort().at(-1);
    return newest === undefined ? null : join(this.#walDirectory, newest);
  }
}
