/**
 * Runs this host's steps of a major upgrade, one at a time, and keeps a record of the current step on disk.
 *
 * The new data is created beside the old data, and shares its files through hard links. A server that started
 * on one of them would corrupt the other. So from the step `upgrade` or `relink` on, no server starts on this
 * host until the member says which of the two is the cluster's data.
 */

import { randomUUID } from "node:crypto";
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { unreachable } from "../../base/assert.ts";
import type { Epoch, TimelineId } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import type { PiecePosition } from "../../cluster/major-upgrade/calls.ts";
import { locksData, type UpgradeReport } from "../../cluster/major-upgrade/major-upgrade.ts";
import { UPGRADED_DATA_ID_PREFIX } from "../../cluster/member.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { shellCommand } from "../../postgres/backup/pgbackrest.ts";
import { markDataDirectory, readMarker } from "../../postgres/data-directory.ts";
import { removeCarriedOverLinks, requireMovable } from "../../postgres/major-upgrade/carried-over-entries.ts";
import { removeConfigurations } from "../../postgres/major-upgrade/pg-upgrade.ts";
import { analyzePartitioned, superuserEnvironmentOf } from "../../postgres/major-upgrade/survey-server.ts";
import { runProgram } from "../../system/program.ts";
import { CANCELLED, type HostJob } from "../host-jobs.ts";
import { killServersIn } from "../process/leftover-program.ts";
import { withNewData, withPledge, withWalEpoch } from "../safety/fencing-state.ts";
import type { DataDirectory, SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused, unavailable } from "../socket/refused.ts";
import { checkHost } from "./check-step.ts";
import { relinkStandby, upgradePrimary } from "./data-steps.ts";
import { FilePieceReceiver } from "./piece-exchange.ts";
import { runTrialUpgrade } from "./trial-steps.ts";
import { type StepResult, serverOf, type UpgradeJob } from "./upgrade-job.ts";
import {
  killAllServersIn,
  removeNewData,
  removeSlots,
  separateWalDirectoryOf,
  setControlFileAside,
  swapInNewData,
  type UpgradePaths,
  upgradePathsOf,
} from "./upgrade-paths.ts";

/** From this major version on, `pg_upgrade` preserves most planner statistics. */
const KEEPS_STATISTICS_FROM_MAJOR = 18;
const JOBS_MAX = 4;

export interface HostUpgradeDependencies extends Omit<UpgradeJob, "request" | "signal" | "program"> {
  /** Called when a step has finished or failed. */
  readonly onStepFinished: () => void;
}

/** The record of the current step, which is stored on this host's disk. */
interface UpgradeRecord {
  readonly report: UpgradeReport;
  readonly to: number;
  /**
   * The hash of the old data's control file at the end of the step. Any server that is started on the old
   * data changes that file.
   */
  readonly controlHash?: string;
  /** Set while the new data directory is replacing the old one. */
  readonly switching?: {
    readonly epoch: Epoch;
    readonly dataId: string;
    readonly walDirectory: string | null;
  };
}

/**
 * The size of one piece of a file that is sent to a standby. It is small, because heartbeats share the
 * connection between the members.
 */
const PIECE_BYTES = 512 * 1024;

export class HostUpgrade {
  readonly #dependencies: HostUpgradeDependencies;
  readonly #upgradePaths: UpgradePaths;
  readonly #pieces = new FilePieceReceiver();
  readonly #job: HostJob<UpgradeRecord>;
  #dataBeforeUpgrade: DataDirectory | null = null;

  constructor(parts: HostUpgradeDependencies) {
    this.#dependencies = parts;
    this.#upgradePaths = upgradePathsOf(parts.paths);
    this.#job = parts.jobs.add("upgrade", () => this.#recoverInterruptedStep());
  }

  get report(): UpgradeReport | null {
    return this.#job.stored?.report ?? null;
  }

  /**
   * While `pg_upgrade` works on the data, the state that the data directory had before. Null at all other
   * times.
   */
  get lent(): DataDirectory | null {
    return this.#dataBeforeUpgrade;
  }

  #recoverInterruptedStep(): void {
    const record = this.#job.stored;
    if (record?.switching !== undefined) this.#swapDirectories(record.switching);
    if (record?.report.state !== "working") return;
    // A killed process holds its files for a moment, and must not be mistaken for this member's server.
    while (killServersIn(this.#serverDirectoriesOf(record.report))) Bun.sleepSync(1);
    if (record.report.step === "upgrade") setControlFileAside(this.#dependencies.paths.dataDirectory, false);
    // An interrupted `complete` step is forgotten, so that the statistics are gathered again.
    if (record.report.step === "complete") this.#job.save(null);
    else
      this.#job.saveResult({
        ...record,
        report: { ...record.report, state: "failed", problem: "its supervisor was ended" },
      });
  }

  /** @throws {RequestRefused} while the upgrade needs the old data to stay unchanged. */
  requireDataUnlocked(): void {
    if (locksData(this.report))
      throw unavailable("the data is locked until the major version upgrade is committed or undone");
  }

  /**
   * Starts a step, and returns without waiting for it. A step that was already started is not started again.
   */
  async begin(request: SupervisorRequest<"begin-upgrade-step">): Promise<void> {
    const { operationId, epoch, step, to } = request;
    const { data, fencing, postmaster } = this.#dependencies;
    const inspected = await data.inspect();
    const { report } = this;
    if (!this.#job.admit(operationId, report?.operationId === operationId && report.step === step)) return;
    this.requireDataUnlocked();
    if (report?.state === "working") throw unavailable(`the step '${report.step}' still runs`);
    const workingReport: UpgradeReport = { operationId, epoch, step, state: "working" };
    if (locksData(workingReport)) {
      data.requireStopped();
      if (fencing.current.pledgedEpoch < epoch || fencing.current.newestEpoch > epoch)
        throw new RequestRefused("stale-epoch", "this member is not fenced for this upgrade");
    }
    this.#job.save({ report: workingReport, to });
    if (step === "upgrade") {
      this.#dataBeforeUpgrade = inspected;
      postmaster.isUsedByPgUpgrade = true;
    }
    this.#job.start(operationId, ({ signal }) =>
      this.#runAndRecordStep(
        { ...this.#dependencies, request, signal, program: this.#job.program(signal) },
        workingReport,
      ),
    );
  }

  async #runAndRecordStep(job: UpgradeJob, workingReport: UpgradeReport): Promise<void> {
    const { log, clock, paths, postmaster, data, onStepFinished } = this.#dependencies;
    const { step } = workingReport;
    log.info("supervisor.upgrade.begun", { step, to: job.request.to });
    let result: UpgradeReport;
    try {
      result = { ...workingReport, state: "done", ...(await this.#runStep(job)) };
    } catch (error) {
      result = { ...workingReport, state: "failed", problem: messageOf(error) };
    }
    try {
      if (result.state === "failed") await killAllServersIn(this.#serverDirectoriesOf(workingReport), clock);
      if (step === "upgrade") setControlFileAside(paths.dataDirectory, false);
      removeConfigurations(paths.stateDirectory);
      const controlHashField = locksData(workingReport) ? { controlHash: this.#controlHash() } : {};
      if (this.report === workingReport)
        this.#job.save({ report: result, to: job.request.to, ...controlHashField });
    } catch (error) {
      // The result could not be saved, for example on a full disk. The record on disk still says `working`,
      // which the next supervisor also treats as a failure.
      result = { ...workingReport, state: "failed", problem: result.problem ?? messageOf(error) };
      if (this.report === workingReport) this.#job.stored = { report: result, to: job.request.to };
    }
    this.#dataBeforeUpgrade = null;
    postmaster.isUsedByPgUpgrade = false;
    data.invalidateControl();
    log.info("supervisor.upgrade.ended", { step, state: result.state, problem: result.problem ?? null });
    onStepFinished();
  }

  async #runStep(job: UpgradeJob): Promise<StepResult> {
    const { step } = job.request;
    switch (step) {
      case "check":
        await removeNewData(job.paths, null);
        return checkHost(job);
      case "rehearse":
        return runTrialUpgrade(job);
      case "upgrade":
        return upgradePrimary(job);
      case "relink":
        return relinkStandby(job, (path) => this.#pieces.read(path, job.signal));
      case "complete":
        return gatherPlannerStatistics(job);
      default:
        return unreachable(step);
    }
  }

  /** Returns the data directories in which this step starts servers. */
  #serverDirectoriesOf({ step }: UpgradeReport): readonly string[] {
    const memberDirectories = step === "upgrade" ? [this.#dependencies.paths.dataDirectory] : [];
    const { newDirectory, rehearsalDirectory: standInDirectory } = this.#upgradePaths;
    const standInNames = unlessMissingSync(() => readdirSync(standInDirectory)) ?? [];
    return [...memberDirectories, newDirectory, ...standInNames.map((name) => join(standInDirectory, name))];
  }

  /**
   * Receives a piece of the primary's data on a standby's host.
   * @returns the position of the next piece that the step needs.
   */
  takePiece({ operationId, piece }: SupervisorRequest<"take-piece">): Promise<PiecePosition | null> {
    const isWorking = () => this.report?.operationId === operationId && this.report.state === "working";
    if (piece !== undefined && isWorking()) this.#pieces.deliver(piece);
    return this.#pieces.nextRequested(isWorking, this.#dependencies.clock);
  }

  /** Reads a piece of the upgraded data on the primary's host. @returns the piece in base64. */
  async readPiece({ operationId, path, offset }: SupervisorRequest<"read-upgraded">): Promise<string> {
    const { report } = this;
    if (report?.operationId !== operationId || report.step !== "upgrade" || report.state !== "done")
      throw unavailable("this host has no data of that upgrade");
    const file = path === "" ? this.#upgradePaths.bundleFile : join(this.#upgradePaths.newDirectory, path);
    return Buffer.from(
      await Bun.file(file)
        .slice(offset, offset + PIECE_BYTES)
        .arrayBuffer(),
    ).toString("base64");
  }

  /**
   * Removes the new data, so that the old data remains the member's data. If the step has locked the old
   * data, the call waits for the removal, because a server is waiting to start. Otherwise the removal runs in
   * the background.
   */
  async discardNewData({ operationId, isRollback }: SupervisorRequest<"discard-upgrade">): Promise<void> {
    const record = this.#job.stored;
    if (record?.report.operationId !== operationId || record.switching !== undefined) return;
    const { paths } = this.#dependencies;
    this.#job.abort(CANCELLED);
    if (locksData(record.report)) {
      await this.#job.ended();
      if (this.#job.stored?.report.operationId !== operationId) return;
      if (isRollback === true) removeSlots(paths.dataDirectory);
      await removeNewData(paths, record.to);
      return this.#job.save(null);
    }
    this.#job.stored = null;
    this.#job.start(undefined, async () => {
      await removeNewData(paths, null);
      if (this.#job.stored === null) this.#job.save(null);
    });
  }

  /**
   * Switches to the new data, which has become the cluster's data. The request names the first epoch of the
   * new data.
   */
  async switchToNewData({ operationId, epoch }: SupervisorRequest<"switch-upgrade">): Promise<void> {
    const { data, paths, log } = this.#dependencies;
    const record = this.#job.stored;
    if (record?.report.operationId !== operationId) return;
    let { switching } = record;
    if (switching === undefined) {
      const { newDirectory } = this.#upgradePaths;
      data.requireStopped();
      const isNewDataIntact =
        record.report.state === "done" &&
        existsSync(newDirectory) &&
        record.controlHash === this.#controlHash();
      if (!isNewDataIntact) {
        const why = `${newDirectory} is gone, or a server was started on the old data, whose files it shares`;
        log.error("supervisor.upgrade.given-up", { why });
        await this.discardNewData({ kind: "discard-upgrade", operationId });
        throw unavailable(why);
      }
      requireMovable(paths.dataDirectory);
      removeCarriedOverLinks(newDirectory);
      // The old major version's binaries may be gone by now, as in a newer container image, so this code
      // needs none of them.
      const oldData = data.contents();
      const marker =
        oldData.kind === "foreign" && oldData.isOfOtherMajor ? readMarker(paths.dataDirectory) : null;
      markDataDirectory(newDirectory, marker?.clusterId ?? data.requireManagedData("replace"));
      switching = {
        epoch,
        dataId: UPGRADED_DATA_ID_PREFIX + randomUUID(),
        walDirectory: separateWalDirectoryOf(paths),
      };
      this.#job.save({ ...record, switching });
    }
    this.#swapDirectories(switching);
  }

  /** Replaces the old data with the new data. After a crash, the replacement continues where it stopped. */
  #swapDirectories({ epoch, dataId, walDirectory }: NonNullable<UpgradeRecord["switching"]>): void {
    const { paths, data, fencing, installation, inherited, log } = this.#dependencies;
    const { dataDirectory } = paths;
    const { bundleFile } = this.#upgradePaths;
    const beforeOldLeaves = () => {
      inherited.forget();
      // Without its control file no server can start on the old data, whose files another major version is
      // about to write.
      setControlFileAside(dataDirectory, true);
    };
    swapInNewData(paths, walDirectory, beforeOldLeaves);
    installation.follow(dataDirectory);
    const fencingState = withPledge(
      withWalEpoch(fencing.current, { epoch, timelines: [{ timeline: 1 as TimelineId, epoch }] }),
      epoch,
    );
    fencing.save(fencingState.dataId === dataId ? fencingState : withNewData(fencingState, dataId));
    data.invalidateControl();
    data.acceptAsOwnData();
    rmSync(bundleFile, { force: true });
    this.#job.save(null);
    log.info("supervisor.upgrade.in-place", { major: installation.major });
  }

  #controlHash(): string {
    return Bun.SHA256.hash(
      readFileSync(join(this.#dependencies.paths.dataDirectory, "global", "pg_control")),
      "hex",
    );
  }
}

// The step `complete`, which is the remaining work on the first primary of another major version.

/**
 * Gathers planner statistics after an upgrade. pgBackRest's stanza is upgraded by `StanzaLoop` instead, which
 * also runs in a standby cluster.
 */
async function gatherPlannerStatistics(job: UpgradeJob): Promise<StepResult> {
  if (job.request.isRollback === true) return { notes: [] };
  const problem = await analyze(job);
  if (problem !== null) throw new Error(problem);
  return { notes: ["Its tables are analyzed"] };
}

/** Analyzes all tables. @returns a description of the problem, or null on success. */
async function analyze(job: UpgradeJob): Promise<string | null> {
  const server = serverOf(job);
  const command = [
    join(server.binDirectory, "vacuumdb"),
    ...[`--host=${server.socketDirectory}`, `--port=${server.port}`, "--username=postgres"],
    ...["--all", "--analyze-in-stages", `--jobs=${Math.min(JOBS_MAX, availableParallelism())}`],
    ...(job.installation.major >= KEEPS_STATISTICS_FROM_MAJOR ? ["--missing-stats-only"] : []),
  ];
  const result = await runProgram({ command, environment: superuserEnvironmentOf(server), ...job.program });
  if (!result.ok)
    return `planner statistics are missing until this command succeeds: ${shellCommand(command)} (${result.error.message})`;
  return analyzePartitioned(server).then(
    () => null,
    (error: unknown) =>
      `partitioned tables have no statistics until you run ANALYZE for them (${messageOf(error)})`,
  );
}
