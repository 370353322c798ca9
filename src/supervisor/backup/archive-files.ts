/**
 * Works on single files of the archive through the cluster's `restore_command` and `archive_command`. It
 * checks whether the archive has a file, and archives a file in place of PostgreSQL's archiver.
 */
import { existsSync, readFileSync, rmSync, statSync } from "node:fs";
import { copyFile, mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { isSameJson } from "../../base/json-hash.ts";
import type { Log } from "../../base/log.ts";
import {
  type ArchiveAttemptResult,
  type ArchiveComparison,
  timelineOfWal,
} from "../../cluster/backup/archive.ts";
import { directoryArchiveCommands } from "../../cluster/backup/archive-setting.ts";
import { directoryOfPlainCopy } from "../../cluster/parameters/judge-commands.ts";
import type { Ancestor } from "../../cluster/safety/timelines.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { whyFetchedSegmentIsInvalid } from "../../postgres/backup/archived-wal.ts";
import { fetchFromArchive } from "../../postgres/backup/fetch-from-archive.ts";
import { runArchiveCommand } from "../../postgres/backup/run-archive-command.ts";
import { haveSameWal, isTruncatedCopyOf } from "../../postgres/wal/compare-wal.ts";
import {
  isPlaceholderHistory,
  newestTimelineWithHistory,
  parseTimelineHistory,
} from "../../postgres/wal/timeline-history.ts";
import { parseWalSegment, type WalSizes } from "../../postgres/wal/wal-segments.ts";
import type { LocalData } from "../local-data.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";

export interface ArchiveFilesOptions {
  readonly paths: StatePaths;
  readonly data: LocalData;
  readonly log: Log;
}

type FetchRequest = Omit<SupervisorRequest<"ask-archive">, "kind">;
type OfferRequest = Omit<SupervisorRequest<"archive-wal">, "kind">;

interface WalIdentity extends WalSizes {
  readonly systemIdentifier: string;
}

/**
 * The directory for the copy of a WAL file that is archived again. PostgreSQL ignores subdirectories of
 * `pg_wal`. The copy needs its original name, because backup tools take a file's name from its path.
 */
const REARCHIVE_DIRECTORY = "pg_wal/guacamole-offered";

export class ArchiveFiles {
  readonly #options: ArchiveFilesOptions;
  #fetchCount = 0;
  #isRearchiving = false;

  constructor(options: ArchiveFilesOptions) {
    this.#options = options;
  }

  /**
   * Fetches a file from the archive, and compares it with the local file. `cut-short` means that the archive
   * has only the first part of the file.
   *
   * @param path the path of the local file, relative to the data directory.
   */
  compare(request: FetchRequest, path = `pg_wal/${request.wal}`): Promise<ArchiveComparison | "cut-short"> {
    const { wal } = request;
    const { dataDirectory } = this.#options.paths;
    return this.#withFetched(request, (fetched, walIdentity) => {
      if (fetched === null) return "absent";
      const localFile = join(dataDirectory, path);
      // PostgreSQL never removes history files, so this file belongs to a timeline that this server was never
      // on.
      if (wal.endsWith(".history") && !existsSync(localFile)) return "other";
      // The archive has a placeholder, because this server's timeline was skipped while the server was lost
      // as a primary. That does no harm, since recoveries learn of that timeline from the history file of the
      // next one.
      if (
        isPlaceholderHistory(fetched) &&
        wal.endsWith(".history") &&
        timelineOfWal(wal) < (newestTimelineWithHistory(dataDirectory) ?? 0)
      )
        return "same";
      // The sizes must match, because a recovery refuses a short file even if only the zeros after a WAL
      // switch are missing.
      if (
        statSync(localFile).size === statSync(fetched).size &&
        haveSameWal(localFile, fetched, wal, walIdentity)
      )
        return "same";
      return isTruncatedCopyOf(fetched, localFile) ? "cut-short" : "other";
    });
  }

  /**
   * Fetches a file and validates it without a local copy. Returns what is wrong, or null if the archive
   * returned that file of this cluster.
   */
  check({ ancestors, ...request }: Omit<SupervisorRequest<"check-wal">, "kind">): Promise<string | null> {
    return this.#withFetched(request, (fetched, walIdentity) =>
      fetched === null
        ? "the command fails, or returns no file"
        : whyWalFileIsInvalid(fetched, request.wal, ancestors, walIdentity),
    );
  }

  /**
   * Archives a file, unless the archive already has it or has different contents under its name. The result
   * reflects what `restore_command` returns afterwards.
   *
   * @param path the file's path relative to the data directory. PostgreSQL must not recycle the file during
   * the call.
   * @param prepare is called before `archive_command`, if that command is run.
   */
  async offer(request: OfferRequest, path: string, prepare = () => {}): Promise<ArchiveAttemptResult> {
    const { wal } = request;
    const { paths, log } = this.#options;
    const before = await this.compare(request, path);
    if (before === "same" || before === "other") return before;
    // An `archive_command` that is a plain `cp` refuses to overwrite the torn file that it left itself. Its
    // text names the archive directory, so `guacamole wal archive` can be used to replace the torn file.
    const directory = before === "cut-short" ? directoryOfPlainCopy(request.archiveCommand) : null;
    const archiveCommand =
      directory === null ? request.archiveCommand : directoryArchiveCommands(directory).archive_command;
    prepare();
    const { dataDirectory, postgresLogFile: logFile } = paths;
    const failure = await runArchiveCommand({ dataDirectory, archiveCommand, wal, path, logFile });
    // The archive is checked even if the command failed, because another member may have archived the file
    // first.
    const after = await this.compare(request, path);
    if (after === "same") log.info("supervisor.wal.archived", { wal, before });
    else log.warn("supervisor.wal.not-archived", { wal, after, failure });
    return after === "absent" ? "refused" : after;
  }

  /**
   * Like `offer`, for a file in `pg_wal` that PostgreSQL considers archived, or that PostgreSQL's archiver
   * cannot archive. A copy of the file is archived.
   */
  async rearchiveCopy(request: SupervisorRequest<"offer-wal">): Promise<ArchiveAttemptResult> {
    const { wal, ancestors } = request;
    const { dataDirectory } = this.#options.paths;
    const path = `${REARCHIVE_DIRECTORY}/${wal}`;
    const [localFile, copy] = [join(dataDirectory, "pg_wal", wal), join(dataDirectory, path)];
    if (!existsSync(localFile)) return "not-here";
    if (this.#isRearchiving) throw unavailable("another file is being archived");
    this.#isRearchiving = true;
    try {
      if (!(await this.#isArchiveReachable(request))) return "away";
      await rm(join(dataDirectory, REARCHIVE_DIRECTORY), { recursive: true, force: true });
      // With `archive-push-queue-max`, pgBackRest measures its queue in `archive_status` beside the file.
      await mkdir(join(dataDirectory, REARCHIVE_DIRECTORY, "archive_status"), {
        mode: 0o700,
        recursive: true,
      });
      // A checkpoint may recycle the file at any moment, by renaming and later overwriting it. So the copy is
      // valid only if the file still has its name after the copying.
      await unlessMissing(copyFile(localFile, copy));
      if (!existsSync(localFile) || !existsSync(copy) || isPlaceholderHistory(copy)) return "not-here";
      const isComplete =
        wal.endsWith(".partial") ||
        (await whyWalFileIsInvalid(copy, wal, ancestors, await this.#readWalIdentity())) === null;
      return isComplete ? await this.offer(request, path) : "not-here";
    } finally {
      await rm(join(dataDirectory, REARCHIVE_DIRECTORY), { recursive: true, force: true }).finally(() => {
        this.#isRearchiving = false;
      });
    }
  }

  /**
   * Checks that the archive returns at least one of the files in `probes`. An archive that is not mounted on
   * this host seems to lack every file, and `archive_command` would write into the bare mount point.
   */
  async #isArchiveReachable({ probes, ...request }: SupervisorRequest<"offer-wal">): Promise<boolean> {
    if (probes === undefined) return true;
    for (const wal of probes) if ((await this.check({ ...request, wal })) === null) return true;
    return false;
  }

  /**
   * Fetches a file to a temporary path, and passes that path to `inspect`, or null if the archive does not
   * return the file. The file is removed afterwards.
   */
  async #withFetched<T>(
    { wal, restoreCommand }: FetchRequest,
    inspect: (fetched: string | null, walIdentity: WalIdentity) => T | Promise<T>,
  ): Promise<T> {
    const { dataDirectory } = this.#options.paths;
    const system = await this.#readWalIdentity();
    // PostgreSQL removes `xlogtemp` files when it starts. The counter keeps concurrent requests apart.
    this.#fetchCount += 1;
    const path = `pg_wal/xlogtemp.${process.pid}${String(this.#fetchCount).padStart(8, "0")}`;
    const fetched = join(dataDirectory, path);
    try {
      const isFetched = await fetchFromArchive({ dataDirectory, restoreCommand, wal, path });
      return await inspect(isFetched && existsSync(fetched) ? fetched : null, system);
    } finally {
      rmSync(fetched, { force: true });
    }
  }

  async #readWalIdentity(): Promise<WalIdentity> {
    const control = await this.#options.data.readControl();
    if (control === null) throw unavailable("the control file cannot be read");
    const { walSegmentBytes: segmentBytes, walPageBytes: pageBytes, systemIdentifier } = control;
    return { segmentBytes, pageBytes, systemIdentifier };
  }
}

/**
 * Returns why the file is not the complete WAL file of that name on the history with these ancestors, or null
 * if it is.
 */
async function whyWalFileIsInvalid(
  file: string,
  wal: string,
  ancestors: readonly Ancestor[],
  walIdentity: WalIdentity,
): Promise<string | null> {
  const segment = parseWalSegment(wal, walIdentity.segmentBytes);
  if (segment !== null)
    return await whyFetchedSegmentIsInvalid(file, segment, walIdentity.systemIdentifier, null, walIdentity);
  if (isPlaceholderHistory(file) && ancestors.some(({ timeline }) => timeline === timelineOfWal(wal)))
    return null;
  const parents = ancestors.filter(({ timeline }) => timeline < timelineOfWal(wal));
  const isSame = isSameJson(parseTimelineHistory(readFileSync(file, "utf8")), parents);
  return isSame ? null : "it is not the history file of this cluster's timeline";
}
