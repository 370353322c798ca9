/**
 * Tracks what a member must remember about a clone from a backup: the backups that it has listed, when the
 * clone last made progress, and the outcome of its single attempt.
 */
import { messageOf } from "../../base/message-of.ts";
import { toolFields } from "../../cluster/backup/backup-tool.ts";
import type { WorkProgress } from "../../cluster/observation.ts";
import { FROM_BACKUP, type SeenBackups } from "../../cluster/replication/backup-clone.ts";
import type { MemberView } from "../../decision/member-view.ts";
import type { Action, Plan } from "../../decision/plan.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import { ActionFailed } from "../execute.ts";
import type { LocalPostgres } from "../ports.ts";

const FRESH_MS = 60_000;

type Seen = Pick<MemberView, "backups" | "backupAttempt" | "backupCloneProblem" | "leavingCohortMs">;

export class BackupCloneWatch {
  readonly #nowMs: () => number;
  #listed: { readonly backups: SeenBackups; readonly atMs: number } | null = null;
  #attempt: { readonly work: WorkProgress; readonly sinceMs: number; readonly movedAtMs: number } | null =
    null;
  #problem: string | null = null;
  #leavingSinceMs: number | null = null;
  #told: string | null = null;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /**
   * Records the progress of the supervisor's current work. The supervisor is the source, so that a clone is
   * also watched if it started before the member was restarted.
   */
  noteWork(work: WorkProgress | null): void {
    const [last, nowMs] = [this.#attempt, this.#nowMs()];
    if (work?.kind !== "clone" || !work.phase.startsWith(FROM_BACKUP)) this.#attempt = null;
    else if (work.phase !== last?.work.phase || work.doneBytes !== last.work.doneBytes || work.stillMs === 0)
      this.#attempt = { work, sinceMs: last?.sinceMs ?? nowMs, movedAtMs: nowMs };
  }

  /**
   * Returns the part of the member's view that is about cloning from a backup.
   * @param isActing true while a plan is being executed. The list of backups from which that plan was made
   * does not expire meanwhile.
   */
  seen(isActing: boolean): Seen {
    const nowMs = this.#nowMs();
    if (!isActing && nowMs - (this.#listed?.atMs ?? nowMs) > FRESH_MS) this.#listed = null;
    const attempt = this.#attempt;
    return {
      backupAttempt: attempt && {
        step: attempt.work.phase.slice(FROM_BACKUP.length),
        workedMs: attempt.movedAtMs - attempt.sinceMs,
        stillMs: nowMs - attempt.movedAtMs,
      },
      backups: this.#listed?.backups ?? null,
      backupCloneProblem: this.#problem,
      leavingCohortMs: nowMs - (this.#leavingSinceMs ?? nowMs),
    };
  }

  /**
   * Records the member's latest plan. A member gets another attempt from a backup only after it has streamed
   * or served again.
   */
  notePlan({ reason, detail }: Plan): void {
    if (reason === "giving-up-backup") this.#problem = detail;
    if (reason === "leaving-cohort") this.#leavingSinceMs ??= this.#nowMs();
    if (reason !== "streaming" && reason !== "serving") return;
    this.#listed = null;
    this.#problem = null;
    this.#leavingSinceMs = null;
    this.#told = null;
  }

  /**
   * Executes an action by calling `perform`, and records the outcome of a clone from a backup. The action
   * `list-backups` is executed by this method itself.
   */
  async perform(action: Action, local: LocalPostgres, perform: () => Promise<void>): Promise<void> {
    if (action.kind === "list-backups") {
      this.#listed = { backups: await listBackups(local), atMs: this.#nowMs() };
      return;
    }
    if (action.kind !== "clone") return perform();
    const { backup, whyNoBackup } = action;
    if (whyNoBackup !== undefined) this.#tell(local, `is not cloned from a backup: ${whyNoBackup}`);
    if (backup === undefined) return perform();
    this.#tell(local, `is cloned from backup ${backup.name}`);
    // The primary is asked to switch to a new WAL segment, so that the current one is archived. If several
    // timelines started in that segment, only the archive can provide its WAL.
    local.closePrimaryWal?.();
    try {
      await perform();
      this.#problem = `the clone from backup ${backup.name} did not start streaming`;
    } catch (error) {
      // Only `program-failed` is recorded. A pledge, a stop, or an unreachable primary is no evidence against
      // the backup.
      if (error instanceof ActionFailed && error.code === "program-failed")
        this.#problem = error.message.replace(/^clone: /, "").replace(/\s+/g, " ");
      throw error;
    }
  }

  #tell({ tellCloning }: LocalPostgres, words: string): void {
    if (words !== this.#told) tellCloning?.(words);
    this.#told = words;
  }
}

async function listBackups({ supervisor, toolInUse }: LocalPostgres): Promise<SeenBackups> {
  const backupTool = toolInUse?.();
  if (backupTool == null) return { problem: "guacamole.toml on this host has no backup location" };
  try {
    const answer = await ask(supervisor, { kind: "list-backups", ...toolFields(backupTool) });
    return answer.look.clonesFromBackups === true
      ? { report: answer.backups }
      : { problem: "this host's supervisor runs an older release" };
  } catch (error) {
    return { problem: `the backups cannot be listed: ${messageOf(error).replace(/\s+/g, " ")}` };
  }
}
