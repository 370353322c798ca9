/**
 * This host's part in a major upgrade: one step at a time, with a record on the disk. The new data is made beside the old, and shares its
 * files. So from the step `upgrade` or `relink` on no server starts here, until the member says which of the two is the cluster's.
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

/** From this major on `pg_upgrade` brings most statistics along. */
const KEEPS_STATISTICS_FROM = 18;
const JOBS_MAX = 4;

export interface UpgradingParts extends Omit<UpgradeJob, "request" | "signal" | "program"> {
  /** A step has ended. */
  readonly onNews: () => void;
}

interface Kept {
  readonly report: UpgradeReport;
  readonly to: number;
  /** The old data's control file when the step ended. Any server that is started there changes it. */
  readonly controlHash?: string;
  /** The directories are changing places. */
  readonly switching?: {
    readonly epoch: Epoch;
    readonly dataId: string;
    readonly walDirectory: string | null;
  };
}

/** Heartbeats share the connection between members. */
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

  /** While `pg_upgrade` works on the data: what that was before. */
  get lent(): DataDirectory | null {
    return this.#lent;
  }

  #recover(): void {
    const kept = this.#job.stored;
    if (kept?.switching !== undefined) this.#putInPlace(kept.switching);
    if (kept?.report.state !== "working") return;
    // A killed process holds its files for a moment, and must not be taken for this member's server.
    while (killServersIn(this.#workedOn(kept.report))) Bun.sleepSync(1);
    if (kept.report.step === "upgrade") setControlAside(this.#parts.paths.dataDirectory, false);
    // Statistics are simply made again.
    if (kept.report.step === "complete") this.#job.save(null);
    else
      this.#job.saveResult({
        ...kept,
        report: { ...kept.report, state: "failed", problem: "its supervisor was ended" },
      });
  }

  /** @throws {RequestRefused} while the old data must stay as it is. */
  requireFree(): void {
    if (holdsData(this.report))
      throw unavailable("the data is locked until the major version upgrade is committed or undone");
  }

  /** Returns at once. A step that was begun is not begun again. */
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
      // As on a full disk. The record there still says that it works, which the next supervisor takes for a failure too.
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

  /** The data directories in which this step starts servers. */
  #workedOn({ step }: UpgradeReport): readonly string[] {
    const own = step === "upgrade" ? [this.#parts.paths.dataDirectory] : [];
    const { newDirectory, rehearsalDirectory } = this.#places;
    const rehearsed = unlessMissingSync(() => readdirSync(rehearsalDirectory)) ?? [];
    return [...own, newDirectory, ...rehearsed.map((name) => join(rehearsalDirectory, name))];
  }

  /** On a standby's host. @returns the next piece that it wants. */
  takePiece({ operationId, piece }: SupervisorRequest<"take-piece">): Promise<PiecePlace | null> {
    const isWorking = () => this.report?.operationId === operationId && this.report.state === "working";
    if (piece !== undefined && isWorking()) this.#pieces.give(piece);
    return this.#pieces.next(isWorking, this.#parts.clock);
  }

  /** On the primary's host. @returns base64. */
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

  /** The old data stays the member's. Only a server that waits for it waits for the removal. */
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

  /** The new data is the cluster's, and begins in this epoch. */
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
      // The old major's programs may be gone by now, as with a newer image, and none of them is needed.
      const old = data.contents();
      const marker = old.kind === "foreign" && old.isOfOtherMajor ? readMarker(paths.dataDirectory) : null;
      markDataDirectory(newDirectory, marker?.clusterId ?? data.requireOurs("replace"));
      switching = { epoch, dataId: UPGRADED_DATA + randomUUID(), walDirectory: presentWalOf(paths) };
      this.#job.save({ ...kept, switching });
    }
    this.#putInPlace(switching);
  }

  /** After a crash it continues where it stopped. */
  #putInPlace({ epoch, dataId, walDirectory }: NonNullable<Kept["switching"]>): void {
    const { paths, data, fencing, installation, inherited, log } = this.#parts;
    const { dataDirectory } = paths;
    const { bundleFile } = this.#places;
    const beforeOldLeaves = () => {
      inherited.forget();
      // Its files are about to be written by another major.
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

// What is left to do on the first primary of another major.

/** pgBackRest's stanza is left to `StanzaLoop`, which also serves a site that follows. */
async function complete(job: UpgradeJob): Promise<StepResult> {
  if (job.request.isRollback === true) return { notes: [] };
  const problem = await analyze(job);
  if (problem !== null) throw new Error(problem);
  return { notes: ["Its tables are analyzed"] };
}

/** @returns the problem. */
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
