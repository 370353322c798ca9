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
import type { PiecePlace } from "../../cluster/major-upgrade/calls.ts";
import { holdsData, type UpgradeReport } from "../../cluster/major-upgrade/major-upgrade.ts";
import { UPGRADED_DATA } from "../../cluster/member.ts";
import { unlessMissingSync } from "../../disk/missing.ts";
import { shellCommand } from "../../postgres/backup/pgbackrest.ts";
import { markDataDirectory, readMarker } from "../../postgres/data-directory.ts";
import { removeLent, requireMovable } from "../../postgres/major-upgrade/own-entries.ts";
import { removeConfigurations } from "../../postgres/major-upgrade/pg-upgrade.ts";
import { analyzePartitioned, superuserAt } from "../../postgres/major-upgrade/survey-server.ts";
import { runProgram } from "../../system/program.ts";
import { withNewData, withPledge, withWal } from "../failover/fencing-state.ts";
import { CANCELLED, type HostJob } from "../host-jobs.ts";
import { killServersIn } from "../process/left-program.ts";
import type { DataDirectory, SupervisorRequest } from "../socket/protocol.ts";
import { RequestRefused, unavailable } from "../socket/refused.ts";
import { check } from "./check-step.ts";
import { relinkOwn, upgrade } from "./data-steps.ts";
import { PieceExchange } from "./piece-exchange.ts";
import { rehearse } from "./trial-steps.ts";
import { type StepResult, serverOf, type UpgradeJob } from "./upgrade-job.ts";
import {
  endServersIn,
  presentWalOf,
  putInPlace,
  removeNewData,
  removeSlots,
  setControlAside,
  type UpgradePlaces,
  upgradePlaces,
} from "./upgrade-places.ts";

/** From this major version on, `pg_upgrade` preserves most planner statistics. */
const KEEPS_STATISTICS_FROM = 18;
const JOBS_MAX = 4;

export interface UpgradingParts extends Omit<UpgradeJob, "request" | "signal" | "program"> {
  /** Called when a step has finished or failed. */
  readonly onNews: () => void;
}

/** The record of the current step, which is stored on this host's disk. */
interface Kept {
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

export class Upgrading {
  readonly #parts: UpgradingParts;
  readonly #places: UpgradePlaces;
  readonly #pieces = new PieceExchange();
  readonly #job: HostJob<Kept>;
  #lent: DataDirectory | null = null;

  constructor(parts: UpgradingParts) {
    this.#parts = parts;
    this.#places = upgradePlaces(parts.paths);
    this.#job = parts.jobs.add("upgrade", () => this.#recover());
  }

  get report(): UpgradeReport | null {
    return this.#job.stored?.report ?? null;
  }

  /**
   * While `pg_upgrade` works on the data, the state that the data directory had before. Null at all other
   * times.
   */
  get lent(): DataDirectory | null {
    return this.#lent;
  }

  #recover(): void {
    const kept = this.#job.stored;
    if (kept?.switching !== undefined) this.#putInPlace(kept.switching);
    if (kept?.report.state !== "working") return;
    // A killed process holds its files for a moment, and must not be mistaken for this member's server.
    while (killServersIn(this.#workedOn(kept.report))) Bun.sleepSync(1);
    if (kept.report.step === "upgrade") setControlAside(this.#parts.paths.dataDirectory, false);
    // An interrupted `complete` step is forgotten, so that the statistics are gathered again.
    if (kept.report.step === "complete") this.#job.save(null);
    else
      this.#job.saveResult({
        ...kept,
        report: { ...kept.report, state: "failed", problem: "its supervisor was ended" },
      });
  }

  /** @throws {RequestRefused} while the upgrade needs the old data to stay unchanged. */
  requireFree(): void {
    if (holdsData(this.report))
      throw unavailable("the data is locked until the major version upgrade is committed or undone");
  }

  /**
   * Starts a step, and returns without waiting for it. A step that was already started is not started again.
   */
  async begin(request: SupervisorRequest<"begin-upgrade-step">): Promise<void> {
    const { operationId, epoch, step, to } = request;
    const { data, fencing, postmaster } = this.#parts;
    const before = await data.inspect();
    const { report } = this;
    if (!this.#job.admit(operationId, report?.operationId === operationId && report.step === step)) return;
    this.requireFree();
    if (report?.state === "working") throw unavailable(`the step '${report.step}' still runs`);
    const begun: UpgradeReport = { operationId, epoch, step, state: "working" };
    if (holdsData(begun)) {
      data.requireStopped();
      if (fencing.current.pledgedEpoch < epoch || fencing.current.newestEpoch > epoch)
        throw new RequestRefused("stale-epoch", "this member is not fenced for this upgrade");
    }
    this.#job.save({ report: begun, to });
    if (step === "upgrade") {
      this.#lent = before;
      postmaster.isLent = true;
    }
    this.#job.start(operationId, ({ signal }) =>
      this.#carryOut({ ...this.#parts, request, signal, program: this.#job.program(signal) }, begun),
    );
  }

  async #carryOut(job: UpgradeJob, begun: UpgradeReport): Promise<void> {
    const { log, clock, paths, postmaster, data, onNews } = this.#parts;
    const { step } = begun;
    log.info("supervisor.upgrade.begun", { step, to: job.request.to });
    let result: UpgradeReport;
    try {
      result = { ...begun, state: "done", ...(await this.#step(job)) };
    } catch (error) {
      result = { ...begun, state: "failed", problem: messageOf(error) };
    }
    try {
      if (result.state === "failed") await endServersIn(this.#workedOn(begun), clock);
      if (step === "upgrade") setControlAside(paths.dataDirectory, false);
      removeConfigurations(paths.stateDirectory);
      const linked = holdsData(begun) ? { controlHash: this.#controlHash() } : {};
      if (this.report === begun) this.#job.save({ report: result, to: job.request.to, ...linked });
    } catch (error) {
      // The result could not be saved, for example on a full disk. The record on disk still says `working`,
      // which the next supervisor also treats as a failure.
      result = { ...begun, state: "failed", problem: result.problem ?? messageOf(error) };
      if (this.report === begun) this.#job.stored = { report: result, to: job.request.to };
    }
    this.#lent = null;
    postmaster.isLent = false;
    data.forgetControl();
    log.info("supervisor.upgrade.ended", { step, state: result.state, problem: result.problem ?? null });
    onNews();
  }

  async #step(job: UpgradeJob): Promise<StepResult> {
    const { step } = job.request;
    switch (step) {
      case "check":
        await removeNewData(job.paths, null);
        return check(job);
      case "rehearse":
        return rehearse(job);
      case "upgrade":
        return upgrade(job);
      case "relink":
        return relinkOwn(job, (path) => this.#pieces.read(path, job.signal));
      case "complete":
        return complete(job);
      default:
        return unreachable(step);
    }
  }

  /** Returns the data directories in which this step starts servers. */
  #workedOn({ step }: UpgradeReport): readonly string[] {
    const own = step === "upgrade" ? [this.#parts.paths.dataDirectory] : [];
    const { newDirectory, rehearsalDirectory } = this.#places;
    const rehearsed = unlessMissingSync(() => readdirSync(rehearsalDirectory)) ?? [];
    return [...own, newDirectory, ...rehearsed.map((name) => join(rehearsalDirectory, name))];
  }

  /**
   * Receives a piece of the primary's data on a standby's host.
   * @returns the position of the next piece that the step needs.
   */
  takePiece({ operationId, piece }: SupervisorRequest<"take-piece">): Promise<PiecePlace | null> {
    const isWorking = () => this.report?.operationId === operationId && this.report.state === "working";
    if (piece !== undefined && isWorking()) this.#pieces.give(piece);
    return this.#pieces.next(isWorking, this.#parts.clock);
  }

  /** Reads a piece of the upgraded data on the primary's host. @returns the piece in base64. */
  async readPiece({ operationId, path, offset }: SupervisorRequest<"read-upgraded">): Promise<string> {
    const { report } = this;
    if (report?.operationId !== operationId || report.step !== "upgrade" || report.state !== "done")
      throw unavailable("this host has no data of that upgrade");
    const file = path === "" ? this.#places.bundleFile : join(this.#places.newDirectory, path);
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
  async discard({ operationId, isRollback }: SupervisorRequest<"discard-upgrade">): Promise<void> {
    const kept = this.#job.stored;
    if (kept?.report.operationId !== operationId || kept.switching !== undefined) return;
    const { paths } = this.#parts;
    this.#job.abort(CANCELLED);
    if (holdsData(kept.report)) {
      await this.#job.ended();
      if (this.#job.stored?.report.operationId !== operationId) return;
      if (isRollback === true) removeSlots(paths.dataDirectory);
      await removeNewData(paths, kept.to);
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
  async switch({ operationId, epoch }: SupervisorRequest<"switch-upgrade">): Promise<void> {
    const { data, paths, log } = this.#parts;
    const kept = this.#job.stored;
    if (kept?.report.operationId !== operationId) return;
    let { switching } = kept;
    if (switching === undefined) {
      const { newDirectory } = this.#places;
      data.requireStopped();
      const isSound =
        kept.report.state === "done" && existsSync(newDirectory) && kept.controlHash === this.#controlHash();
      if (!isSound) {
        const why = `${newDirectory} is gone, or a server was started on the old data, whose files it shares`;
        log.error("supervisor.upgrade.given-up", { why });
        await this.discard({ kind: "discard-upgrade", operationId });
        throw unavailable(why);
      }
      requireMovable(paths.dataDirectory);
      removeLent(newDirectory);
      // The old major version's binaries may be gone by now, as in a newer container image, so this code
      // needs none of them.
      const old = data.contents();
      const marker = old.kind === "foreign" && old.isOfOtherMajor ? readMarker(paths.dataDirectory) : null;
      markDataDirectory(newDirectory, marker?.clusterId ?? data.requireOurs("replace"));
      switching = { epoch, dataId: UPGRADED_DATA + randomUUID(), walDirectory: presentWalOf(paths) };
      this.#job.save({ ...kept, switching });
    }
    this.#putInPlace(switching);
  }

  /** Replaces the old data with the new data. After a crash, the replacement continues where it stopped. */
  #putInPlace({ epoch, dataId, walDirectory }: NonNullable<Kept["switching"]>): void {
    const { paths, data, fencing, installation, inherited, log } = this.#parts;
    const { dataDirectory } = paths;
    const { bundleFile } = this.#places;
    const beforeOldLeaves = () => {
      inherited.forget();
      // Without its control file no server can start on the old data, whose files another major version is
      // about to write.
      setControlAside(dataDirectory, true);
    };
    putInPlace(paths, walDirectory, beforeOldLeaves);
    installation.follow(dataDirectory);
    const begun = withPledge(
      withWal(fencing.current, { epoch, timelines: [{ timeline: 1 as TimelineId, epoch }] }),
      epoch,
    );
    fencing.keep(begun.dataId === dataId ? begun : withNewData(begun, dataId));
    data.forgetControl();
    data.trust();
    rmSync(bundleFile, { force: true });
    this.#job.save(null);
    log.info("supervisor.upgrade.in-place", { major: installation.major });
  }

  #controlHash(): string {
    return Bun.SHA256.hash(
      readFileSync(join(this.#parts.paths.dataDirectory, "global", "pg_control")),
      "hex",
    );
  }
}

// The step `complete`, which is the remaining work on the first primary of another major version.

/**
 * Gathers planner statistics after an upgrade. pgBackRest's stanza is upgraded by `StanzaLoop` instead, which
 * also runs in a standby cluster.
 */
async function complete(job: UpgradeJob): Promise<StepResult> {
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
    ...(job.installation.major >= KEEPS_STATISTICS_FROM ? ["--missing-stats-only"] : []),
  ];
  const done = await runProgram({ command, environment: superuserAt(server), ...job.program });
  if (!done.ok)
    return `planner statistics are missing until this command succeeds: ${shellCommand(command)} (${done.error.message})`;
  return analyzePartitioned(server).then(
    () => null,
    (error: unknown) =>
      `partitioned tables have no statistics until you run ANALYZE for them (${messageOf(error)})`,
  );
}
