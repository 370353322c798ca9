import { randomUUID } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import type { Epoch } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import type { TimelineEpoch } from "../../cluster/failover/timelines.ts";
import { type BackupToClone, FROM_BACKUP } from "../../cluster/replication/backup-clone.ts";
import { AWAITS_CHECKPOINT } from "../../cluster/replication/copies.ts";
import { removeDurably, writeDurably } from "../../disk/durable-file.ts";
import type { ReplicationConnection } from "../../postgres/conninfo.ts";
import { ownDirectory } from "../../postgres/data-directory.ts";
import { initdbWorkDirectory, runInitdb } from "../../postgres/initdb.ts";
import { askPrimary, type PrimaryFacts } from "../../postgres/replication/ask-primary.ts";
import { askSource } from "../../postgres/replication/ask-source.ts";
import { type CloneRun, runBaseBackup, tryBaseBackup } from "../../postgres/replication/clone.ts";
import { inMemberDatabase } from "../../postgres/site/guest-psql.ts";
import { replaceSourceFiles } from "../../postgres/site/source-files.ts";
import { homeOf, placesForCopies, removeCopies, tablespacesOf } from "../../postgres/tablespaces.ts";
import type { JobProgram } from "../../system/program.ts";
import { requireSuccess } from "../current-task.ts";
import { refusePledged, withNewData, withNewest, withWal } from "../failover/fencing-state.ts";
import type { HostJob } from "../host-jobs.ts";
import { readJson } from "../json-file.ts";
import type { Parts } from "../parts.ts";
import { prepareMajor } from "../site/check-major.ts";
import type { SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused, refuseIf, unavailable } from "../socket/refused.ts";
import type { StatePaths } from "../state-directory.ts";
import { swapData } from "../swap-data.ts";
import { BackupCopies, type BackupCopyRun, leaveEmptyAside, PrimaryAway } from "./backup-copy.ts";
import { isReachable, removeData, whyNoRoomBeside } from "./clone-room.ts";
import { dropCopiedLogs, logsOf, putLogsBack } from "./own-logs.ts";
import { keptWalOf, separateWalOf, walWorkDirectory } from "./separate-wal.ts";

/** A primary that is away for a moment does not cost hours of replay. */
const ASKS_MAX = 10;
const ASK_AGAIN_MS = 1_000;

/** Creates data where there is none: with initdb, or as a clone of a running server or of a backup. */
export class Cloning {
  readonly #parts: Parts;
  readonly #paths: StatePaths;
  readonly #backupCopies: BackupCopies;
  readonly #job: HostJob<CloneMark>;
  readonly #onReplaced: () => void;

  /** @param onReplaced called once a copy is in place, and again after a crash. */
  constructor(parts: Parts, onReplaced: () => void) {
    this.#onReplaced = onReplaced;
    this.#parts = parts;
    this.#paths = parts.paths;
    this.#backupCopies = new BackupCopies(parts);
    this.#job = parts.jobs.add("clone", () => this.#recover());
  }

  /** Completes or undoes interrupted work of an earlier supervisor. */
  #recover(): void {
    const { stored, damage } = this.#job;
    if (stored !== null) this.#putInPlace(stored);
    if (damage !== null) this.#distrust(damage);
    rmSync(initdbWorkDirectory(this.#paths.dataDirectory), { recursive: true, force: true });
    rmSync(this.#paths.cloneWorkDirectory, { recursive: true, force: true });
    const wal = separateWalOf(this.#paths.dataDirectory);
    if (wal.ok && wal.value !== null) rmSync(walWorkDirectory(wal.value), { recursive: true, force: true });
    this.#removeUnfinishedCopies();
    const { task, log } = this.#parts;
    task
      .enqueue(() => this.#backupCopies.recover())
      .catch((error: unknown) => log.warn("supervisor.clone.not-removed", { problem: messageOf(error) }));
  }

  get #inUse(): readonly string[] {
    return [this.#paths.dataDirectory, this.#paths.asideDirectory];
  }

  /** Only places that a clone has recorded are removed: a name proves nothing. */
  #removeUnfinishedCopies(): void {
    const read = readJson(this.#paths.clonePlacesFile);
    if (!read.ok)
      this.#parts.log.warn("supervisor.file.damaged", {
        message: read.error,
        taken: "copies of tablespaces stay",
      });
    else if (read.value === null) return;
    else removeCopies(read.value as readonly string[], this.#inUse);
    removeDurably(this.#paths.clonePlacesFile);
  }

  /** The present data is complete, so the replaced copy is removed. */
  async discardAside(): Promise<void> {
    this.#requireAsideOurs();
    const { asideDirectory, dataDirectory } = this.#paths;
    if (!existsSync(asideDirectory)) return;
    await removeData(asideDirectory, dataDirectory);
    await rm(asideDirectory, { recursive: true, force: true });
  }

  /** Somebody may have put other data under the name of guacamole's old copy. */
  #requireAsideOurs(): void {
    const { asideDirectory } = this.#paths;
    if (!existsSync(asideDirectory) || ownDirectory(asideDirectory) !== null) return;
    throw new RequestRefused(
      "not-empty",
      `${asideDirectory} is reserved for replaced data, but has other contents; nothing was touched. Rename it`,
    );
  }

  async initdb(request: SupervisorRequest<"initdb">): Promise<void> {
    const { task, data, installation } = this.#parts;
    const contents = data.contents();
    if (contents.kind !== "absent")
      throw data.refuseNotEmpty(contents.kind === "foreign" ? contents.detail : null);
    task.begin("initdb", "running initdb");
    await task.run(null, async (program) => {
      const made = await runInitdb({
        binDirectory: installation.binDirectory,
        dataDirectory: this.#paths.dataDirectory,
        clusterId: request.clusterId,
        options: request.options,
        program,
      });
      requireSuccess(made);
    });
  }

  /**
   * Copies a running server. A standby that runs here is stopped only when the copy is known to start. The copy is made after that, so it
   * has every commit that this standby has acknowledged (F1).
   */
  async clone(request: CloneRequest): Promise<void> {
    const { fencing, task, log } = this.#parts;
    this.#requireReplaceable(request);
    fencing.keep(withNewest(fencing.current, request.epoch));
    log.info("supervisor.clone.started", { epoch: request.epoch, replace: request.replace });
    await task.run(request.epoch, (program) => this.#clone(request, program), this.#job);
  }

  async #clone(request: CloneRequest, program: JobProgram): Promise<void> {
    const { signal } = program;
    const { data, task, log, endStandby } = this.#parts;
    const walDirectory = keptWalOf(this.#paths.dataDirectory, log);
    const workWal = walDirectory === null ? null : walWorkDirectory(walDirectory);
    // Until it is stopped, a running standby is reported as one.
    if (!data.isRunning) task.begin("clone", "connecting to the source server");
    const requireWanted = (): void => {
      if (signal.aborted) throw unavailable("the clone was cancelled");
    };
    let places: readonly string[] = [];
    try {
      this.#removeUnfinishedCopies();
      const { backup } = request;
      await prepareMajor(this.#parts, request, signal);
      const run =
        backup === undefined
          ? await this.#howToCopy(request, workWal, program)
          : await this.#howToCopyBackup(request, backup, workWal, signal);
      places = "backup" in run ? [] : run.tablespaces.map(([, place]) => place);
      if (places.length > 0) writeDurably(this.#paths.clonePlacesFile, `${JSON.stringify(places)}\n`);
      const mustRemoveFirst = await this.#mustRemoveFirst(request);
      if (data.isRunning) {
        // If the present data must be removed first, there may be no space even for the first bytes.
        if (!mustRemoveFirst && !("backup" in run)) requireSuccess(await tryBaseBackup(run));
        requireWanted();
        await endStandby();
      }
      data.requireStopped();
      task.begin("clone", backup === undefined ? AWAITS_CHECKPOINT : `${FROM_BACKUP}${backup.name}`);
      data.markOther();
      if (request.fork !== undefined) await data.keepFork(request.fork, request.forkCare);
      if (mustRemoveFirst) await this.#removeFirst(request, requireWanted);
      if ("backup" in run) await this.#backupCopies.copy(run);
      else requireSuccess(await runBaseBackup(run));
      if (!("backup" in run) && request.source.outside !== undefined) await replaceSourceFiles(run, log);
      dropCopiedLogs(this.#paths.cloneWorkDirectory, log);
      await this.discardAside();
      // A pledge or a stop may have come while the old copy was removed.
      requireWanted();
      if (backup !== undefined && data.contents().kind === "absent")
        leaveEmptyAside(this.#paths, request.clusterId);
      const { epoch, timelines, formerDataId } = request;
      const mark = {
        epoch,
        timelines,
        dataId: randomUUID(),
        formerDataId,
        ...(walDirectory === null ? {} : { walDirectory }),
      };
      this.#job.save(mark);
      this.#putInPlace(mark);
    } finally {
      // What appears under these names later is not this copy's.
      if (places.length > 0 && !places.some(existsSync)) removeDurably(this.#paths.clonePlacesFile);
    }
  }

  /** @throws {RequestRefused} if a clone must not, or cannot, replace the present data. */
  #requireReplaceable({ epoch, replace }: CloneRequest): void {
    const { fencing, configuration, data } = this.#parts;
    refuseIf(refusePledged(fencing.current, epoch));
    this.#requireAsideOurs();
    configuration.requireCertificates();
    const contents = data.contents();
    if (contents.kind !== "absent" && replace === null)
      throw data.refuseNotEmpty(contents.kind === "foreign" ? contents.detail : null);
    if (contents.kind === "foreign" && data.needsClone === null)
      throw new RequestRefused("foreign", `not replaced: ${contents.detail}`);
    data.requireRenamable();
  }

  async #howToCopy(
    { clusterId, source, epoch, rateMax }: CloneRequest,
    walDirectory: string | null,
    program: JobProgram,
  ): Promise<CloneRun> {
    const { installation, task, log } = this.#parts;
    const { dataDirectory, cloneWorkDirectory } = this.#paths;
    const asked = await inMemberDatabase((database) =>
      askSource(installation.binDirectory, this.#connection(source, database), program.signal),
    );
    if (!asked.ok) log.warn("supervisor.clone.source-not-asked", { epoch, why: asked.error });
    const { major, tablespaces } = asked.ok
      ? asked.value
      : { major: installation.major, tablespaces: tablespacesOf(dataDirectory).map(homeOf) };
    const programs = installation.ofMajor(major);
    if (!programs.ok) throw unavailable(programs.error);
    return {
      binDirectory: programs.value.binDirectory,
      workDirectory: cloneWorkDirectory,
      walDirectory,
      tablespaces: placesForCopies(tablespaces, this.#inUse),
      clusterId,
      source: this.#connection(source, null),
      rateMax: rateMax ?? null,
      program,
      onProgress: (progress, phase) => task.progressed("clone", phase, progress),
    };
  }

  async #howToCopyBackup(
    { clusterId, source }: CloneRequest,
    backup: BackupToClone,
    walDirectory: string | null,
    signal: AbortSignal,
  ): Promise<BackupCopyRun> {
    const { installation, task, clock } = this.#parts;
    const ask = (database: string) =>
      askPrimary(installation.binDirectory, this.#connection(source, database), signal);
    const askAgain = async (tries = ASKS_MAX): Promise<PrimaryFacts> => {
      const asked = await inMemberDatabase(ask);
      if (asked.ok) return asked.value;
      if (signal.aborted || (tries === 1 && !(await isReachable(source, clock))))
        throw new PrimaryAway("unavailable", asked.error);
      // `pg_basebackup` needs no database, and may get in.
      if (tries === 1)
        throw new RequestRefused("program-failed", `the primary cannot be queried: ${asked.error}`);
      await clock.sleep(ASK_AGAIN_MS);
      return askAgain(tries - 1);
    };
    const programs = installation.ofMajor((await askAgain()).major);
    if (!programs.ok) throw unavailable(programs.error);
    return {
      backup,
      clusterId,
      programs: programs.value,
      walDirectory,
      primary: this.#connection(source, null),
      askPrimary: () => askAgain(),
      clock,
      signal,
      onSyncing: (pid) => task.follow(pid),
      onProgress: (phase, progress) => task.progressed("clone", phase, progress),
    };
  }

  #connection(source: CloneRequest["source"], database: string | null): ReplicationConnection {
    return this.#parts.configuration.connection(source, "guacamole_clone", database);
  }

  /** The old data stays until the new data streams, if there is space for both. @throws {RequestRefused} if there is not, and it must stay. */
  async #mustRemoveFirst({ replace, mayRemoveFirst, source }: CloneRequest): Promise<boolean> {
    const { clock, data } = this.#parts;
    if (replace === null || data.contents().kind !== "ours") return false;
    const lack = await whyNoRoomBeside(this.#paths.dataDirectory);
    if (lack === null) return false;
    const isKept = `${lack}; the old data is not deleted to make room, because`;
    if (mayRemoveFirst !== true) throw unavailable(`${isKept} it may be needed for acknowledged commits`);
    if (this.#backupCopies.isRemoving)
      throw unavailable(`${isKept} the copy of a backup is still being removed`);
    if (!(await isReachable(source, clock)))
      throw unavailable(`${isKept} ${source.host}:${source.port} cannot be reached`);
    return true;
  }

  async #removeFirst({ replace }: CloneRequest, requireWanted: () => void): Promise<void> {
    const { data, log } = this.#parts;
    const { dataDirectory, asideDirectory } = this.#paths;
    const directory = await data.inspect();
    requireWanted();
    log.warn("supervisor.clone.removes-first", { replace });
    data.giveUpOn(replace ?? "", directory);
    await removeData(dataDirectory, asideDirectory);
    data.forgetControl();
  }

  /** The record is damaged, and the data directory may already contain the copy, of an unknown epoch. */
  #distrust(damage: string): void {
    removeDurably(this.#paths.clonePlacesFile);
    const half = { kind: "foreign", detail: "an incomplete clone" } as const;
    if (existsSync(this.#paths.dataDirectory))
      this.#parts.data.giveUpOn(`${damage}: a clone was about to replace the data directory`, half);
    this.#job.save(null);
  }

  /** Puts a complete clone in its place. After a crash it continues where it stopped. */
  #putInPlace(reign: CloneMark): void {
    const { fencing, data, installation, log } = this.#parts;
    const { dataDirectory, asideDirectory: keepOldAt, cloneWorkDirectory: incoming } = this.#paths;
    // The copy is complete, and its tablespaces are data from here on.
    removeDurably(this.#paths.clonePlacesFile);
    const beforeOldLeaves = () => rmSync(keepOldAt, { recursive: true, force: true });
    try {
      swapData({
        dataDirectory,
        incoming,
        keepOldAt,
        walDirectory: reign.walDirectory ?? null,
        beforeOldLeaves,
      });
    } catch (error) {
      // The old data may be started again, and the next supervisor must not replace it by a copy that is older by then.
      if (existsSync(incoming)) this.#job.save(null);
      throw error;
    }
    for (const logs of [logsOf(keepOldAt), this.#paths.keptLogsDirectory])
      putLogsBack(logs, dataDirectory, log);
    installation.follow(dataDirectory);
    this.#onReplaced();
    const following = withWal(fencing.current, reign);
    const isNew = reign.dataId !== undefined && reign.dataId !== following.dataId;
    fencing.keep(isNew ? withNewData(following, reign.dataId, reign.formerDataId) : following);
    data.forgetControl();
    data.trust();
    this.#job.save(null);
  }
}

type CloneRequest = SupervisorRequest<"clone">;

interface CloneMark {
  readonly epoch: Epoch;
  readonly timelines: readonly TimelineEpoch[];
  /** Absent: a supervisor of an older release made the copy. */
  readonly dataId?: string;
  readonly formerDataId?: string | undefined;
  /** Absent: the WAL is in the data directory. */
  readonly walDirectory?: string;
}
