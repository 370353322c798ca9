/**
 * Runs on the leader, and starts backups and restore tests (the two kinds of `Job`) when they are due. The
 * loop sleeps while the spec has no schedule and no unscheduled run is pending.
 */

import { messageOf } from "../../base/message-of.ts";
import { err } from "../../base/result.ts";
import { schedulesOf } from "../../cluster/backup/backups-spec.ts";
import { type DueRun, JOBS, type Job, SCHEDULE_AUTHOR } from "../../cluster/backup/job-records.ts";
import type { Change } from "../../cluster/command.ts";
import { currentStatusOf } from "../../cluster/monitoring/current-status.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { memberById } from "../../cluster/state.ts";
import { archiveGapNeedingBackup, decideJob, isJobPending } from "../../decision/backup/decide-job.ts";
import type { ChoiceOrRefusal } from "../../decision/refused.ts";
import type { PlannedJob } from "../../job-launch/dispatcher.ts";
import type { BackupChoice } from "../../job-launch/plan-backup.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { isReadyLeader, propose, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface JobLoopOptions extends ThisMember {
  /** Chooses the member that runs a job, in the same way as for an API request. Planning changes nothing. */
  readonly planJob: (job: Job, request: BackupChoice) => Promise<ChoiceOrRefusal<PlannedJob>>;
}

/** How soon a job that is running or has to wait is checked again. */
const RECHECK_MS = 1_000;
/**
 * The longest sleep between two checks. The wall clock may be adjusted meanwhile, and gaps in the archive
 * show only in the members' statuses.
 */
const CHECK_INTERVAL_MS_MAX = 10_000;
/**
 * How long a gap in the archive must last before it causes a backup. The archive check retries after 10 s, so
 * a brief outage of the archive causes no backup.
 */
const ARCHIVE_GAP_GRACE_MS = 25_000;
const DEADLINE_MS = 5_000;

export class JobLoop extends LoopBase<JobLoopOptions> implements SideLoop {
  readonly name = "schedule";
  /**
   * The WAL file at which the archive has a gap, and since when this loop has seen that gap. Null if there is
   * no gap.
   */
  #archiveGap: { readonly wal: string; readonly sinceMs: number } | null = null;
  /**
   * For each job, the id of the last operation that this process has dispatched to the member that runs it.
   */
  readonly #dispatchedOperationIds = new Map<Job, string>();
  /**
   * The jobs that are being planned or dispatched in the background. That may take a minute, and must block
   * neither the other job nor the member's shutdown.
   */
  readonly #dispatchingJobs = new Set<Job>();

  wakeKey(): string {
    return this.#shouldSchedule() ? `${this.options.consensus.appliedIndex}` : "";
  }

  #shouldSchedule(): boolean {
    const { state } = this.options.consensus;
    const { backups } = state.spec;
    const isScheduled = backups !== undefined && JOBS.some((job) => schedulesOf(backups, job).length > 0);
    const hasJobsToRun = isScheduled || JOBS.some((job) => state.jobs?.[job]?.isOwed === true);
    if (!hasJobsToRun || state.following != null || !isReadyLeader(this.options)) return false;
    return isScheduled || JOBS.some((job) => isJobPending({ state, statuses: this.#statuses() }, job));
  }

  #statuses(): readonly MemberStatus[] {
    const { consensus, selfId, clock } = this.options;
    const { state, observations } = consensus;
    const contactView = { selfId, state, observations, nowMs: clock.nowMs() };
    return state.members.flatMap(({ id }) => currentStatusOf(contactView, id) ?? []);
  }

  iterate(): IterationPause {
    if (!this.#shouldSchedule()) return { until: () => this.#shouldSchedule() };
    const { consensus, clock } = this.options;
    const [{ state }, statuses] = [consensus, this.#statuses()];
    const view = {
      state,
      statuses,
      lastingGap: this.#persistentArchiveGap(statuses),
      nowWallMs: clock.wallMs(),
    };
    const pauses = JOBS.map((job) => {
      // The backup goes first: a restore test that is due at the same time waits for the backup.
      if (
        this.#dispatchingJobs.has(job) ||
        (this.#dispatchingJobs.has("backup") && !this.#runningOperationOf("backup"))
      )
        return RECHECK_MS;
      const decision = decideJob(view, job);
      if (decision.kind === "begin") this.#runInBackground(job, () => this.#startRun(job, decision.run));
      else if (this.#needsDispatch(job, statuses)) this.#runInBackground(job, () => this.#dispatchAgain(job));
      return decision.kind === "hold" && decision.reason === "not-due"
        ? decision.untilMs - view.nowWallMs
        : RECHECK_MS;
    });
    return Math.min(CHECK_INTERVAL_MS_MAX, ...pauses);
  }

  #persistentArchiveGap(statuses: readonly MemberStatus[]): string | null {
    const { consensus, clock } = this.options;
    const wal = archiveGapNeedingBackup({ state: consensus.state, statuses });
    if (wal !== (this.#archiveGap?.wal ?? null))
      this.#archiveGap = wal === null ? null : { wal, sinceMs: clock.nowMs() };
    return this.#archiveGap !== null && clock.nowMs() - this.#archiveGap.sinceMs >= ARCHIVE_GAP_GRACE_MS
      ? wal
      : null;
  }

  #runInBackground(job: Job, work: () => Promise<void>): void {
    this.#dispatchingJobs.add(job);
    void this.driver.trackBackgroundWork(work()).finally(() => this.#dispatchingJobs.delete(job));
  }

  /**
   * Records a due run as an operation, and dispatches it. If no member can run the job, the operation is
   * still recorded and then fails, so that there is an event, a warning and a retry.
   */
  async #startRun(job: Job, run: DueRun): Promise<void> {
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
    await this.#dispatch(job, operationId, planned);
  }

  #runningOperationOf(job: Job) {
    const { jobs, operations } = this.options.consensus.state;
    return operations.find(({ id, status }) => id === jobs?.[job]?.turn?.operationId && status === "running");
  }

  /**
   * Checks whether the job's operation is recorded but may never have been dispatched. A former leader may
   * have stopped between the commit and its request to the member.
   */
  #needsDispatch(job: Job, statuses: readonly MemberStatus[]): boolean {
    const operation = this.#runningOperationOf(job);
    if (operation?.phase !== "starting" || this.#dispatchedOperationIds.get(job) === operation.id)
      return false;
    return statuses.some(({ memberId }) => memberId === operation.memberId);
  }

  async #dispatchAgain(job: Job): Promise<void> {
    const { consensus, planJob } = this.options;
    const [operation, type] = [this.#runningOperationOf(job), consensus.state.jobs?.[job]?.turn?.type];
    if (operation === undefined) return;
    const member = memberById(consensus.state, operation.memberId);
    await this.#dispatch(job, operation.id, await planJob(job, { member, type }));
  }

  async #dispatch(job: Job, operationId: string, planned: ChoiceOrRefusal<PlannedJob>): Promise<void> {
    this.#dispatchedOperationIds.set(job, operationId);
    // An exception in this process also fails the operation, which would otherwise wait for a member that was
    // never asked.
    const toFailure = (error: unknown) => err({ detail: messageOf(error) });
    const dispatchResult = planned.ok ? await planned.value.begin({ operationId }).catch(toFailure) : planned;
    if (dispatchResult.ok) return;
    // If the operation's failure is not committed, the next iteration dispatches the operation again.
    this.#dispatchedOperationIds.delete(job);
    await this.#propose({
      kind: "finish-operation",
      operationId,
      status: "failed",
      message: dispatchResult.error.detail,
    });
  }

  async #propose(change: Change): Promise<void> {
    const result = await propose(this.options, change, DEADLINE_MS, SCHEDULE_AUTHOR);
    if (result.kind !== "applied") throw new Error(result.reason);
    if (!result.outcome.ok) throw new Error(result.outcome.code);
  }
}
