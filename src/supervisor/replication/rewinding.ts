/**
 * Rewinds a member's diverged data with `pg_rewind`.
 *
 * The diverged WAL is saved first, and the disk space is checked. The data directory is flagged as
 * inconsistent before `pg_rewind` starts. The flag is cleared only if the rewind succeeds or has provably
 * changed nothing, so data from an interrupted rewind is never started.
 */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import type { ClusterId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { messageOf } from "../../base/message-of.ts";
import { REWIND_DATABASES } from "../../cluster/hba/hba-own.ts";
import { NO_SPACE_FOR_REWIND } from "../../cluster/replication/copy-status.ts";
import { isServerUnavailableMessage } from "../../cluster/status/connection-shortage.ts";
import { firstSpaceShortage, type SpaceNeed } from "../../disk/disk-space.ts";
import { isPresent, unlessMissing } from "../../disk/missing.ts";
import { syncArchiveStatusFiles } from "../../postgres/backup/archive-status.ts";
import type { ReplicationConnection } from "../../postgres/conninfo.ts";
import type { ControlData } from "../../postgres/control-data.ts";
import {
  ensureStandbySignal,
  markDataDirectory,
  removeStandbySignal,
} from "../../postgres/data-directory.ts";
import { syncData } from "../../postgres/file-system-sync.ts";
import { psql } from "../../postgres/psql.ts";
import {
  preserveCommonWal,
  removeCommonWalLinks,
  restoreCommonWal,
} from "../../postgres/replication/common-wal.ts";
import {
  mayWorkInOtherDatabase,
  removeAbandonedSegments,
  runRewind,
} from "../../postgres/replication/rewind.ts";
import { runScratch } from "../../postgres/scratch-server.ts";
import { saveLocalConfigFiles } from "../../postgres/site/source-files.ts";
import { markBriefSegmentsDone } from "../../postgres/wal/brief-segment-files.ts";
import { newestTimelineWithHistory, readAncestors } from "../../postgres/wal/timeline-history.ts";
import type { JobProgramOptions, ProgramFailure } from "../../system/program.ts";
import { endAsyncArchiving } from "../backup/archive-spool.ts";
import type { UnarchivedWal } from "../backup/unarchived-wal.ts";
import type { SupervisorComponents } from "../components.ts";
import { requireSuccess } from "../current-task.ts";
import type { SpareWal } from "../failover/spare-wal.ts";
import type { HostJob } from "../host-jobs.ts";
import { refusePledged, withNewestEpoch, withWalEpoch } from "../safety/fencing-state.ts";
import type { DataDirectory, SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused, refuseIf, unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { dropCopiedLogs, putLogsAside, putLogsBack } from "./preserve-logs.ts";
import { separateWalOf } from "./separate-wal.ts";
import { settingInFiles, trimForRewind } from "./trim-wal.ts";

const LISTING_MS_MAX = 10_000;
const MB = 2 ** 20;
/** A login that is about to be refused takes a reserved connection for a moment, so a rewind asks this often. */
const LOGIN_ATTEMPTS_MAX = 5;

/**
 * Selects the sizes and paths of the source's files. The query uses only functions that `pg_rewind` needs
 * too. It lists the directories level by level, so its `LIMIT` can only leave out files of tables.
 */
const SOURCE_FILES_QUERY = `WITH RECURSIVE files (path, size, isdir) AS (
  VALUES ('.', 0::bigint, true)
  UNION ALL SELECT path || '/' || name, file.size, file.isdir
    FROM files, pg_ls_dir(CASE WHEN files.isdir THEN path END, true, false) AS name, pg_stat_file(path || '/' || name, true) AS file
    WHERE name !~ '^pgsql_tmp|^pg_(replslot|subtrans|dynshmem|notify|serial|snapshots|stat_tmp)$'
) SELECT size, path FROM files WHERE NOT isdir AND (size > 0 OR path ~ '^./pg_wal/[^/]+$') LIMIT 100000`;

/** Turns a diverged data directory into a copy of its source again, and saves the diverged WAL. */
export class Rewinding {
  readonly #parts: SupervisorComponents;
  readonly #paths: StatePaths;
  readonly #job: HostJob<never>;
  readonly #unarchivedWal: UnarchivedWal;
  readonly #spareWal: SpareWal;

  constructor(parts: SupervisorComponents, spareWal: SpareWal, unarchivedWal: UnarchivedWal) {
    this.#unarchivedWal = unarchivedWal;
    this.#spareWal = spareWal;
    this.#parts = parts;
    this.#paths = parts.paths;
    this.#job = parts.jobs.add("rewind", () => this.#recover());
  }

  /** Removes the hard links to common WAL that a finished or interrupted rewind has left behind. */
  #recover(): void {
    for (const directory of this.#commonWalDirectories()) removeCommonWalLinks(directory);
  }

  async rewind(request: RewindRequest): Promise<void> {
    const { fencing, configuration, data, task } = this.#parts;
    refuseIf(refusePledged(fencing.current, request.epoch));
    data.requireStopped();
    configuration.requireCertificates();
    const clusterId = data.requireManagedData("rewind");
    data.requireTrusted("not rewound");
    data.refuseUnexpectedData("not rewound");
    fencing.save(withNewestEpoch(fencing.current, request.epoch));
    configuration.apply();
    await task
      .run(request.epoch, (program) => this.#rewind(request, clusterId, program), this.#job)
      // The spare segments that were set aside are removed, because the server's start may need their disk
      // space.
      .finally(() => this.#spareWal.deleteMovedSegments());
  }

  async #rewind(request: RewindRequest, clusterId: ClusterId, program: JobProgramOptions): Promise<void> {
    const { fencing, configuration, data, task, installation, log } = this.#parts;
    task.begin("rewind", "saving the diverged WAL");
    endAsyncArchiving(this.#paths.spoolDirectory, log);
    try {
      const control = await data.requireControl();
      await data.completeFirstWalSegment();
      const divergence = { timeline: request.forkTimeline, lsn: request.forkLsn };
      const kept = await data.saveDivergedWal(divergence, request.forkCare);
      await trimForRewind(this.#parts, control, divergence);
      await this.#spareWal.putAsideForRewind(control);
      const [firstDatabase, secondDatabase] = REWIND_DATABASES;
      const sourceIn = (database: string) =>
        configuration.connection(request.source, "guacamole_rewind", database);
      const sourceFiles = await listSourceFiles(this.#parts, sourceIn(firstDatabase), program.signal);
      const needs = await spaceNeedsOfRewind(this.#paths, sourceFiles ?? new Map());
      await this.#unarchivedWal.protectFromRewind(
        (name) => sourceFiles?.has(`pg_wal/${name}`) ?? true,
        needs,
      );
      await requireSpaceForRewind(needs);
      const usesSyncfs = await this.#usesSyncfs();
      data.requireStopped();
      const keptDirectory = this.#preserveCommonWal(request, control);
      log.info("supervisor.rewind.started", { epoch: request.epoch, kept });
      const directory = await data.inspect();
      data.distrust("a rewind was interrupted, so the data directory is inconsistent", directory);
      const areLogsAside = putLogsAside(this.#paths.dataDirectory, this.#paths.keptLogsDirectory, log);
      const isOutside = request.source.outside !== undefined;
      const restoreLocalFiles = isOutside ? saveLocalConfigFiles(this.#paths.dataDirectory) : null;
      task.reportProgress("rewind", "comparing", null);
      let isModified = false;
      const directories = {
        binDirectory: installation.binDirectory,
        dataDirectory: this.#paths.dataDirectory,
      };
      const rewindViaDatabase = (database: string) =>
        runRewind({
          ...directories,
          configFile: this.#paths.configFile,
          source: sourceIn(database),
          isSyncedLater: usesSyncfs,
          program,
          onProgress: (phase, progress) => task.reportProgress("rewind", phase, progress),
          onModifying: () => {
            isModified = true;
            task.passPointOfNoReturn();
          },
        });
      if (installation.major === 15 && control.timeline > control.checkpointTimeline) {
        isModified = true;
        await this.#checkpointOnOwnTimeline(program, directory);
      }
      let rewound = await rewindViaDatabase(firstDatabase);
      for (let attempts = 1; attempts < LOGIN_ATTEMPTS_MAX; attempts += 1) {
        if (rewound.ok || !isServerUnavailableMessage(rewound.error.stderr)) break;
        rewound = await rewindViaDatabase(firstDatabase);
      }
      if (!rewound.ok && mayWorkInOtherDatabase(rewound.error.stderr))
        rewound = await rewindViaDatabase(secondDatabase);
      // The sync method is chosen again, because the rewind may have added a tablespace on another disk.
      if (rewound.ok && usesSyncfs)
        rewound = await syncData(directories, await configuration.chooseSyncMethod(), program);
      data.invalidateControl();
      // The data is known to be unchanged only if the output of `pg_rewind` was read to its end.
      const isUnmodified = ({ exitCode, wasCancelled }: ProgramFailure) =>
        !isModified && (exitCode !== undefined || wasCancelled);
      if (!rewound.ok && !isUnmodified(rewound.error)) {
        await data.repairShortSegments(true);
        data.distrustNow(`a rewind failed: ${rewound.error.message}`, directory);
        requireSuccess(rewound);
      }
      if (rewound.ok) restoreLocalFiles?.();
      // `pg_rewind` copies the source's control file, but leaves unchanged pages as they are. It does not
      // check that both servers use data checksums.
      if (rewound.ok && !control.hasChecksums && (await data.requireControl()).hasChecksums) {
        const why = "the source has data checksums, and the pages that a rewind keeps here have none";
        data.distrustNow(why, directory);
        throw unavailable(why);
      }
      if (rewound.ok)
        await this.#settleWal(keptDirectory).catch((error: unknown) => {
          data.distrustNow(`a rewind failed: ${messageOf(error)}`, directory);
          throw error;
        });
      if (rewound.ok && areLogsAside) dropCopiedLogs(this.#paths.dataDirectory, log);
      ensureStandbySignal(this.#paths.dataDirectory);
      markDataDirectory(this.#paths.dataDirectory, clusterId);
      if (rewound.ok) fencing.save(withWalEpoch(fencing.current, request));
      data.acceptAsOwnData();
      requireSuccess(rewound);
    } finally {
      putLogsBack(this.#paths.keptLogsDirectory, this.#paths.dataDirectory, log);
      this.#recover();
    }
  }

  /**
   * Runs a single-user server, whose recovery ends with a checkpoint. The `pg_rewind` of PostgreSQL 15 takes the
   * data's timeline from its last checkpoint, and so fails on data that has changed its timeline since. That
   * checkpoint is WAL which no primary wrote, so the data is unusable unless the rewind then succeeds.
   */
  async #checkpointOnOwnTimeline(program: JobProgramOptions, directory: DataDirectory): Promise<void> {
    const { configuration, data, installation, task } = this.#parts;
    const { dataDirectory } = this.#paths;
    task.passPointOfNoReturn();
    removeStandbySignal(dataDirectory);
    // The checkpoint must not remove the WAL since the last common checkpoint, which `pg_rewind` reads.
    const settings = { wal_keep_size: "1TB" };
    const scratch = { binDirectory: installation.binDirectory, dataDirectory, settings };
    const run = await runScratch(
      { ...scratch, commandLine: configuration.commandLine(), ...program },
      "SELECT",
    );
    data.invalidateControl();
    if (!run.ok) data.distrustNow(`a rewind failed: ${run.error.message}`, directory);
    requireSuccess(run);
  }

  /** Durably leaves in `pg_wal` only whole segments of the source's history, including the preserved ones. */
  async #settleWal(keptDirectory: string | null): Promise<void> {
    const { data } = this.#parts;
    const { dataDirectory } = this.#paths;
    const control = await data.requireControl();
    await data.repairShortSegments(true);
    if (keptDirectory !== null) this.#restoreCommonWal(keptDirectory, control.walSegmentBytes);
    removeAbandonedSegments(dataDirectory, control);
    const timeline = newestTimelineWithHistory(dataDirectory) ?? control.timeline;
    const history = { timeline, ancestors: readAncestors(dataDirectory, timeline) };
    markBriefSegmentsDone(join(dataDirectory, "pg_wal"), history, control.walSegmentBytes);
    syncArchiveStatusFiles(join(dataDirectory, "pg_wal"));
  }

  /**
   * Checks whether the rewound data is to be synced with `syncfs`. A rewind syncs as a start would, so an
   * operator's `recovery_init_sync_method = fsync` applies to both.
   */
  async #usesSyncfs(): Promise<boolean> {
    const { configuration } = this.#parts;
    if (!(await configuration.chooseSyncMethod())) return false;
    configuration.apply();
    return (await settingInFiles(this.#parts, "recovery_init_sync_method")) === "syncfs";
  }

  /**
   * Preserves the common WAL as hard links, and returns their directory. Returns null if that fails. A member
   * that lacks this WAL after the rewind is cloned again.
   */
  #preserveCommonWal({ forkTimeline, forkLsn }: RewindRequest, control: ControlData): string | null {
    const { dataDirectory } = this.#paths;
    const [keptDirectory] = this.#commonWalDirectories();
    try {
      if (keptDirectory === undefined) throw new Error("the target of the link pg_wal cannot be found");
      // This server may have left that timeline before its source did. Its last file of the timeline is then
      // incomplete, and must not pass for the source's complete segment in a recovery or in the archive.
      const ownEndLsns = [control.timeline, newestTimelineWithHistory(dataDirectory) ?? control.timeline]
        .flatMap((timeline) => readAncestors(dataDirectory, timeline))
        .flatMap(({ timeline, endLsn }) => (timeline === forkTimeline ? endLsn : []));
      preserveCommonWal({
        dataDirectory,
        hardLinkDirectory: keptDirectory,
        segmentBytes: control.walSegmentBytes,
        forkTimeline,
        forkLsn: Math.min(forkLsn, ...ownEndLsns) as Lsn,
      });
      return keptDirectory;
    } catch (error) {
      this.#parts.log.warn("supervisor.rewind.wal-not-kept", { why: messageOf(error) });
      return null;
    }
  }

  /**
   * Restores the preserved WAL. A failure is only logged, because the later check of how far the WAL reaches
   * finds the gap, and the member is then cloned again.
   */
  #restoreCommonWal(keptDirectory: string, segmentBytes: number): void {
    const { log } = this.#parts;
    try {
      const segments = restoreCommonWal({
        dataDirectory: this.#paths.dataDirectory,
        hardLinkDirectory: keptDirectory,
        segmentBytes,
      });
      if (segments > 0) log.info("supervisor.rewind.wal-put-back", { segments });
    } catch (error) {
      log.warn("supervisor.rewind.wal-not-put-back", { why: messageOf(error) });
    }
  }

  /**
   * Returns the directory for the hard links to common WAL, which is beside the WAL itself. The list is empty
   * if the separate WAL directory cannot be resolved.
   */
  #commonWalDirectories(): readonly string[] {
    const wal = separateWalOf(this.#paths.dataDirectory);
    if (!wal.ok) return [];
    return [wal.value === null ? this.#paths.commonWalDirectory : `${wal.value}.guacamole-common`];
  }
}

type RewindRequest = SupervisorRequest<"rewind">;

/**
 * Returns the sizes of the source's files by their paths in the data directory. Returns null if the source
 * cannot be queried, and `pg_rewind` then reports that problem itself.
 */
async function listSourceFiles(
  { installation: { binDirectory }, log }: SupervisorComponents,
  server: ReplicationConnection,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, number> | null> {
  const listing = await psql({
    binDirectory,
    session: { kind: "guest", server },
    script: [SOURCE_FILES_QUERY],
    signal,
    deadlineMs: LISTING_MS_MAX,
  });
  if (!listing.ok) {
    log.warn("supervisor.rewind.room-unknown", { why: listing.error.why });
    return null;
  }
  return new Map(
    listing.value.lines.map((line) => {
      const [, size, path = ""] = /^(\d+)\|\.\/(.*)/.exec(line) ?? [];
      return [path, Number(size)];
    }),
  );
}

/**
 * Returns the disk space that a rewind needs. `pg_rewind` removes files last, so each disk needs the space by
 * which the source's files exceed the local files of the same names.
 */
async function spaceNeedsOfRewind(
  paths: StatePaths,
  sourceFiles: ReadonlyMap<string, number>,
): Promise<readonly SpaceNeed[]> {
  const growthByDirectory = new Map<string, number>();
  for (const [path, size] of sourceFiles) {
    const [topDirectory = ""] = /^(?:pg_tblspc\/\d+|pg_wal|base)/.exec(path) ?? [];
    const localFile = await unlessMissing(stat(join(paths.dataDirectory, path)));
    const extraBytes = size - (localFile?.size ?? 0);
    if (extraBytes > 0)
      growthByDirectory.set(topDirectory, (growthByDirectory.get(topDirectory) ?? 0) + extraBytes);
  }
  // A tablespace that only the source has is left out, because its disk on this host is not known.
  return [...growthByDirectory]
    .map(([topDirectory, bytes]) => ({ place: join(paths.dataDirectory, topDirectory), bytes }))
    .filter(({ place }) => isPresent(place));
}

/**
 * Checks the disk space before a rewind. `pg_rewind` cannot continue after it has run out of space, and
 * leaves data that must be cloned.
 *
 * @throws {RequestRefused} if a disk lacks that space.
 */
async function requireSpaceForRewind(needs: readonly SpaceNeed[]): Promise<void> {
  const shortage = await firstSpaceShortage(needs);
  if (shortage === null) return;
  const sizes = `${Math.ceil(shortage.bytes / MB)} MB on the disk of ${shortage.place}, but only ${Math.floor(shortage.freeBytes / MB)} MB are free`;
  throw new RequestRefused("program-failed", `${NO_SPACE_FOR_REWIND}: it needs ${sizes}`);
}
