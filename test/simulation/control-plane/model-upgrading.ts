/**
 * A model of a supervisor's part in a major upgrade (`supervisor/major-upgrade/host-upgrade.ts`). The new data has the records of the old, and one more
 * that all hosts share. The record of the step, and the new data, are on the disk.
 */
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import {
  locksData,
  type UpgradeReport,
  type UpgradeStep,
} from "../../../src/cluster/major-upgrade/major-upgrade.ts";
import type { Action } from "../../../src/decision/plan.ts";
import { withNewData, withPledge, withWalEpoch } from "../../../src/supervisor/safety/fencing-state.ts";
import type {
  DataDirectory,
  SupervisorReport,
  SupervisorRequest,
  SupervisorResponse,
} from "../../../src/supervisor/socket/protocol.ts";
import { type Host, isAlive } from "./host.ts";
import type { MemberProcess } from "./member-process.ts";
import type { DataFiles } from "./model-postgres.ts";
import type { World } from "./world.ts";

export const OLD_MAJOR = 17;
export const NEW_MAJOR = 18;
const UPGRADED = "upgraded by ";
/** Each half of a step takes up to so long. */
export const HALF_STEP_MS = 200;
/** As `READ_UPGRADED_DATA` has it. */
const READ_DEADLINE_MS = 10_000;

export function majorOf(system: string | null): number {
  return system?.startsWith(UPGRADED) === true ? NEW_MAJOR : OLD_MAJOR;
}

type Begin = SupervisorRequest<"begin-upgrade-step">;
type Result = Pick<UpgradeReport, "state" | "problem" | "facts" | "made">;

const failed = (problem: string): Result => ({ state: "failed", problem });

export class ModelUpgrading {
  readonly #world: World;
  readonly #host: Host;
  report: UpgradeReport | null = null;
  /** The new data beside the old, whose files it shares. */
  linked: DataFiles | null = null;
  /** This step fails when it is run next. */
  failing: UpgradeStep | null = null;
  /** While `pg_upgrade` works on the data: what that was before. */
  #lent: DataDirectory | null = null;
  /** A relink goes on when the member brings the primary's new data. */
  #onBundle: ((files: DataFiles) => void) | null = null;

  constructor(world: World, host: Host) {
    this.#world = world;
    this.#host = host;
    host.supervisor.onEnd = () => {
      if (this.report?.state !== "working") return;
      if (this.report.step === "complete") this.report = null;
      else this.#end(failed("its supervisor was ended"));
    };
  }

  /** A look, with what an upgrade needs of it. */
  added(look: SupervisorReport): SupervisorReport {
    const { reach: _reach, ...withoutWal } = look;
    return {
      ...(this.#lent === null ? look : withoutWal),
      postgresVersion: `${majorOf(this.#host.postgres.system)}.6`,
      dataDirectory: this.#lent ?? this.#control(look.dataDirectory),
      ...(this.report === null ? {} : { upgrade: this.report }),
    };
  }

  /** A standby ends with a restartpoint at the last checkpoint that it has replayed. */
  #control(directory = this.#host.supervisor.look().dataDirectory): DataDirectory {
    const { isShutDownInRecovery, isFinal, wal, replay } = this.#host.postgres;
    if (directory.kind !== "present" || isFinal || !isShutDownInRecovery) return directory;
    const last = wal.findLastIndex(({ isShutdown }, at) => isShutdown === true && at < replay.at);
    return { ...directory, state: "shut down in recovery", checkpointLsn: Math.max(0, last) as Lsn };
  }

  /** @returns false: that is for the rest of the supervisor. */
  answer(asked: SupervisorRequest, respond: (response: SupervisorResponse) => void): boolean {
    const refusal = this.#carryOut(asked);
    if (refusal === undefined) return false;
    const { name, supervisor } = this.#host;
    this.#world.note(`${name} ${asked.kind} ${"step" in asked ? asked.step : ""} ${refusal ?? ""}`);
    respond(
      refusal === null
        ? { ok: true, look: this.added(supervisor.look()) }
        : { ok: false, code: "unavailable", message: refusal },
    );
    return true;
  }

  /** @returns why it is refused. Null: it is done. */
  #carryOut(asked: SupervisorRequest): string | null | undefined {
    if (asked.kind === "begin-upgrade-step") return this.#begin(asked);
    if (asked.kind === "switch-upgrade") return this.switch(asked);
    if (asked.kind === "discard-upgrade") return this.#discard(asked.operationId);
    return asked.kind === "start" && locksData(this.report) ? "a major upgrade holds the data" : undefined;
  }

  #begin(request: Begin): string | null {
    const { operationId, epoch, step } = request;
    const { report } = this;
    const { postgres, supervisor } = this.#host;
    if (report?.operationId === operationId && report.step === step) return null;
    if (locksData(report) || report?.state === "working") return "another step is in the way";
    const begun: UpgradeReport = { operationId, epoch, step, state: "working" };
    const { pledgedEpoch, newestEpoch } = supervisor.promises;
    if (locksData(begun) && postgres.isRunning) return "PostgreSQL runs";
    if (locksData(begun) && (pledgedEpoch < epoch || newestEpoch > epoch))
      return "another epoch has ended here";
    this.report = begun;
    if (!locksData(begun)) this.#besideServer();
    else if (!this.#hasEnded(request)) this.#later(() => this.#end(failed("it lacks the last checkpoint")));
    else if (step === "upgrade") this.#upgrade(request);
    else this.#relink(request);
    return null;
  }

  #hasEnded({ endLsn }: Begin): boolean {
    const control = this.#control();
    if (control.kind !== "present" || this.#host.supervisor.needsClone !== null) return false;
    return control.state.startsWith("shut down") && control.checkpointLsn === endLsn;
  }

  #besideServer(): void {
    const { postgres } = this.#host;
    const { server } = postgres;
    this.#later(() =>
      this.#end(
        postgres.isRunning && postgres.server === server
          ? { state: "done", facts: { slots: [], subscriptions: [], archive: "none", build: {} } }
          : failed("the server has ended"),
      ),
    );
  }

  /** `pg_upgrade` runs a server on the old data, which writes WAL that no standby gets. */
  #upgrade({ operationId }: Begin): void {
    const { name, postgres } = this.#host;
    const checkpoint = () => ({ id: -1, by: "pg_upgrade", server: 0, isShutdown: true }) as const;
    const old = postgres.files();
    this.#lent = this.#control();
    this.#later(() => {
      postgres.write(checkpoint());
      // The step may break off while that server runs.
      postgres.isFinal = this.#world.chance.is(0.5);
      const system = `${UPGRADED}${name} in ${operationId} at ${this.#world.nowMs}`;
      const history = { timeline: 1, ancestors: [], newestHistory: 1, checkpointTimeline: 1 };
      this.linked = { ...old, ...history, system, wal: [...old.wal, checkpoint()], walFrom: old.wal.length };
      this.#later(() => {
        postgres.isFinal = true;
        this.#end({
          state: "done",
          made: { systemIdentifier: system, bundleHash: system, tookMs: HALF_STEP_MS },
        });
      });
    });
  }

  #relink({ made }: Begin): void {
    this.#onBundle = (files) => {
      this.#onBundle = null;
      const { wal, corruption } = this.#host.postgres;
      // Its own files are linked, so what they lack is lacking in the new data.
      this.linked = { ...files, corruption, wal: [...wal, ...files.wal.slice(-1)] };
      this.#later(() =>
        this.#end(
          files.system === made?.bundleHash ? { state: "done", made } : failed("it is another bundle"),
        ),
      );
    };
  }

  /** As `agent/major-upgrade/feed-upgrade.ts`, with one piece. */
  feed(
    process: MemberProcess,
    { operationId, primaryId }: Extract<Action, { kind: "feed-upgrade" }>,
  ): Promise<void> {
    const world = this.#world;
    const from = world.hosts.find(({ id }) => id === primaryId);
    const isReached = from !== undefined && isAlive(from) && world.reaches(this.#host, from);
    const tookMs =
      world.chance.share() * (isReached || world.chance.is(0.5) ? HALF_STEP_MS : READ_DEADLINE_MS);
    const { report, linked } = (isReached && from.supervisor.isRunning ? from.upgrading : null) ?? {};
    const bundle = report?.operationId === operationId && report.state === "done" ? linked : null;
    return new Promise((resolve, reject) => {
      const arrive = () => {
        if (this.#onBundle !== null && bundle == null) return reject(new Error("the new data is not given"));
        if (bundle != null) this.#onBundle?.(bundle);
        resolve();
      };
      world.later(this.#host, tookMs, () => process.enter(arrive));
    });
  }

  /** Half a step later, unless the step has ended. */
  #later(happen: () => void): void {
    const { report } = this;
    this.#world.later(this.#host, this.#world.chance.share() * HALF_STEP_MS, () => {
      if (this.report === report) happen();
    });
  }

  #end(result: Result): void {
    const { report } = this;
    if (report === null) return;
    const isFailing = this.failing === report.step || this.#host.postgres.isDiskStuck;
    if (isFailing) this.failing = null;
    this.report = { ...report, ...(isFailing ? failed("a program has failed") : result) };
    this.#lent = null;
    this.#onBundle = null;
    this.#world.note(
      `${this.#host.name}'s step ${report.step} is ${this.report.state} ${this.report.problem ?? ""}`,
    );
    this.#host.process?.hearOfAStep();
  }

  #discard(operationId: string): null {
    if (this.report?.operationId !== operationId) return null;
    this.report = null;
    this.linked = null;
    this.#lent = null;
    this.#onBundle = null;
    return null;
  }

  /** At once, since a supervisor that ends in the middle of it goes on with it before anything else. */
  switch({
    operationId,
    epoch,
  }: Pick<SupervisorRequest<"switch-upgrade">, "operationId" | "epoch">): string | null {
    const { postgres, supervisor, name } = this.#host;
    const { report, linked } = this;
    if (report?.operationId !== operationId) return null;
    if (report.state !== "done" || linked === null) return "the upgraded data is not complete";
    if (postgres.isRunning || postgres.isDiskStuck) return "the directories cannot change places";
    // The first server on the new data ruins the old, so nothing ever takes that back.
    supervisor.aside = postgres.wal;
    postgres.mount(linked);
    postgres.isShutDownInRecovery = false;
    const timelines = [{ timeline: 1 as TimelineId, epoch }];
    const begun = withPledge(withWalEpoch(supervisor.promises, { epoch, timelines }), epoch);
    supervisor.promises = withNewData(begun, `data of ${name} in ${operationId}`);
    return this.#discard(operationId);
  }
}
