/**
 * Runs on the leader, and starts backups and restore tests (the two kinds of `Job`) when they are due. The
 * loop sleeps while the spec has no schedule and no unscheduled run is pending.
 */

import { messageOf } from "../../base/message-of.ts";
import { err } from "../../base/result.ts";
import { schedulesOf } from "../../cluster/backup/backups-spec.ts";
import { type DueRun, JOBS, type Job, SCHEDULE } from "../../cluster/backup/job-records.ts";
import type { Change } from "../../cluster/command.ts";
import { heardStatus } from "../../cluster/monitoring/hearing.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { memberById } from "../../cluster/state.ts";
import { decideJob, gapOf, isOwed } from "../../decision/backup/decide-job.ts";
import type { Decided } from "../../decision/refused.ts";
import type { PlannedJob } from "../../job-launch/dispatcher.ts";
import type { BackupChoice } from "../../job-launch/plan-backup.ts";
import { leads, type OwnMember, propose } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface JobLoopOptions extends OwnMember {
  /** Chooses the member that runs a job, in the same way as for an API request. Planning changes nothing. */
  readonly planJob: (job: Job, request: BackupChoice) => Promise<Decided<PlannedJob>>;
}

/** How soon a job that is running or has to wait is checked again. */
const HELD_MS = 1_000;
/**
 * The longest sleep between two checks. The wall clock may be adjusted meanwhile, and gaps in the archive
 * show only in the members' statuses.
 */
const LOOK_MS_MAX = 10_000;
/**
 * How long a gap in the archive must last before it causes a backup. The archive check retries after 10 s, so
 * a brief outage of the archive causes no backup.
 */
const GAP_MS = 25_000;
const DEADLINE_MS = 5_000;

export class JobLoop extends LoopBase<JobLoopOptions> implements SideLoop {
  readonly name = "schedule";
  /**
   * The WAL file at which the archive has a gap, and since when this loop has seen that gap. Null if there is
   * no gap.
   */
  #gap: { readonly wal: string; readonly sinceMs: number } | null = null;
  /**
   * For each job, the id of the last operation that this process has dispatched to the member that runs it.
   */
  readonly #passed = new Map<Job, string>();
  /**
   * The jobs that are being planned or dispatched in the background. That may take a minute, and must block
   * neither the other job nor the member's shutdown.
   */
  readonly #busy = new Set<Job>();

  wakesOn(): string {
    return this.#isInCharge() ? `${this.options.consensus.appliedIndex}` : "";
  }

  #isInCharge(): boolean {
    const { state } = this.options.consensus;
    const { backups } = state.spec;
    const isScheduled = backups !== undefined && JOBS.some((job) => schedulesOf(backups, job).length > 0);
    const isWanted = isScheduled || JOBS.some((job) => state.jobs?.[job]?.isOwed === true);
    if (!isWanted || state.following != null || !leads(this.options)) return false;
    return isScheduled || JOBS.some((job) => isOwed({ state, statuses: this.#statuses() }, job));
  }

  #statuses(): readonly MemberStatus[] {
    const { consensus, selfId, clock } = this.options;
    const { state, observations } = consensus;
    const hearing = { selfId, state, observations, nowMs: clock.nowMs() };
    return state.members.flatMap(({ id }) => heardStatus(hearing, id) ?? []);
  }

  turn(): Pause {
    if (!this.#isInCharge()) return { until: () => this.#isInCharge() };
    const { consensus, clock } = this.options;
    const [{ state }, statuses] = [consensus, this.#statuses()];
    const view = { state, statuses, lastingGap: this.#lastingGap(statuses), nowWallMs: clock.wallMs() };
    const pauses = JOBS.map((job) => {
      // The backup goes first: a restore test that is due at the same time waits for the backup.
      if (this.#busy.has(job) || (this.#busy.has("backup") && !this.#runs("backup"))) return HELD_MS;
      const decision = decideJob(view, job);
      if (decision.kind === "begin") this.#beside(job, () => this.#begin(job, decision.run));
      else if (this.#isUnpassed(job, statuses)) this.#beside(job, () => this.#passAgain(job));
      return decision.kind === "hold" && decision.reason === "not-due"
        ? decision.untilMs - view.nowWallMs
        : HELD_MS;
    });
    return Math.min(LOOK_MS_MAX, ...pauses);
  }

  #lastingGap(statuses: readonly MemberStatus[]): string | null {
    const { consensus, clock } = this.options;
    const wal = gapOf({ state: consensus.state, statuses });
    if (wal !== (this.#gap?.wal ?? null)) this.#gap = wal === null ? null : { wal, sinceMs: clock.nowMs() };
    return this.#gap !== null && clock.nowMs() - this.#gap.sinceMs >= GAP_MS ? wal : null;
  }

  #beside(job: Job, work: () => Promise<void>): void {
    this.#busy.add(job);
    void this.driver.guard(work()).finally(() => this.#busy.delete(job));
  }

  /**
   * Records a due run as an operation, and dispatches it. If no member can run the job, the operation is
   * still recorded and then fails, so that there is an event, a warning and a retry.
   */
  async #begin(job: Job, run: DueRun): Promise<void> {
    const { consensus, selfId, planJob, newId, log } = this.options;
    const planned = await planJob(job, {
      type: run.type,
      avoid: consensus.state.jobs?.[job]?.turn?.failure?.member,
      prefersPrimary: ["gap", "major", "promotion"].includes(run.cause),
    });
    const operationId = newId();
    const memberId = planned.ok ? planned.value.member.id : selfId;
    await this.#propose({ kind: "begin-job", job, operationId, memberId, run });
    log.info("schedule.begun", { job, cause: run.cause, attempt: run.attempt, operation: operationId });
    await this.#pass(job, operationId, planned);
  }

  #runs(job: Job) {
    const { jobs, operations } = this.options.consensus.state;
    return operations.find(({ id, status }) => id === jobs?.[job]?.turn?.operationId && status === "running");
  }

  /**
   * Checks whether the job's operation is recorded but may never have been dispatched. A former leader may
   * have stopped between the commit and its request to the member.
   */
  #isUnpassed(job: Job, statuses: readonly MemberStatus[]): boolean {
    const operation = this.#runs(job);
    if (operation?.phase !== "starting" || this.#passed.get(job) === operation.id) return false;
    return statuses.some(({ memberId }) => memberId === operation.memberId);
  }

  async #passAgain(job: Job): Promise<void> {
    const { consensus, planJob } = this.options;
    const [operation, type] = [this.#runs(job), consensus.state.jobs?.[job]?.turn?.type];
    if (operation === undefined) return;
    const member = memberById(consensus.state, operation.memberId);
    await this.#pass(job, operation.id, await planJob(job, { member, type }));
  }

  async #pass(job: Job, operationId: string, planned: Decided<PlannedJob>): Promise<void> {
    this.#passed.set(job, operationId);
    // An exception in this process also fails the operation, which would otherwise wait for a member that was
    // never asked.
    const fault = (error: unknown) => err({ detail: messageOf(error) });
    const passed = planned.ok ? await planned.value.begin({ operationId }).catch(fault) : planned;
    if (passed.ok) return;
    // If the operation's failure is not committed, the next iteration dispatches the operation again.
    this.#passed.delete(job);
    await this.#propose({
      kind: "finish-operation",
      operationId,
      status: "failed",
      message: passed.error.detail,
    });
  }

  async #propose(change: Change): Promise<void> {
    const result = await propose(this.options, change, DEADLINE_MS, SCHEDULE);
    if (result.kind !== "applied") throw new Error(result.reason);
    if (!result.outcome.ok) throw new Error(result.outcome.code);
  }
}
