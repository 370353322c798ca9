/**
 * Carries out the actions of a plan. This file makes no decisions: those belong in `decision/`. Each action
 * must be safe to run twice.
 */
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import type { Action } from "../decision/plan.ts";
import type { SupervisorErrorCode, SupervisorRequest } from "../supervisor/socket/protocol.ts";
import type { LocalPostgres } from "./ports.ts";

/**
 * The error of an action that the supervisor refused or that failed there. The member's next check shows the
 * resulting state.
 */
export class ActionFailed extends Error {
  override readonly name = "ActionFailed";
  readonly action: Action["kind"];
  readonly code: SupervisorErrorCode;

  constructor(action: Action["kind"], code: SupervisorErrorCode, message: string) {
    super(`${action}: ${message}`);
    this.action = action;
    this.code = code;
  }
}

/**
 * Checks whether the error shows that WAL could not be fetched from the archive. A fetch that was refused
 * because of a pledge or a newer epoch is no evidence about the archive.
 */
export function isArchiveFetchFailure(error: unknown): boolean {
  if (!(error instanceof ActionFailed) || error.action !== "fetch-wal") return false;
  return error.code !== "pledged" && error.code !== "stale-epoch";
}

const SECOND_MS = 1_000;
const HOUR_MS = 3_600_000;
/** How long a clean stop may make no progress before it becomes an immediate stop. */
const STOP_NO_PROGRESS_MS_MAX = 10 * SECOND_MS;

/**
 * Carries out one action.
 * @throws {ActionFailed} if the supervisor refused the action or failed at it. Errors of the connections to
 * the supervisor and to PostgreSQL are passed on.
 */
export async function performAction(action: Action, postgres: LocalPostgres): Promise<void> {
  switch (action.kind) {
    case "provision":
      return postgres.probe.provision(10 * SECOND_MS);
    // Only the resulting list matters, so `BackupCloneWatch` makes this request and stores the answer.
    case "list-backups":
      return;
    case "drain-poolers":
      return postgres.drainPoolers?.(action);
    case "feed-upgrade":
      return postgres.feedUpgrade?.(action);
    case "free-replay":
      return unblockReplay(postgres);
    case "end-sessions":
      return endSessions(action, postgres);
    case "checkpoint":
      if (action.isInNewSegment === true) await postgres.probe.switchWal(10 * SECOND_MS);
      return checkpoint(action, postgres);
    default: {
      const ask = (supervisorAction: SupervisorAction) =>
        postgres.supervisor.request(requestOf(supervisorAction, postgres));
      let response = await ask(action);
      // The supervisor stops only a standby in order to clone it, so the member stops any other server and
      // asks again.
      if (!response.ok && response.code === "running" && action.kind === "clone") {
        const stopped = await ask({ kind: "stop", mode: "fast" });
        response = stopped.ok ? await ask(action) : stopped;
      }
      if (!response.ok) throw new ActionFailed(action.kind, response.code, response.message);
      if (action.kind === "stop" && action.freesReplay === true)
        postgres.tellReplayFreed?.({ how: "restart", sessions: [] });
    }
  }
}

/**
 * Returns a function that carries out the actions of one plan, and must be called with each action in order.
 * It skips actions that were already sent along with a `configure`. If an optional checkpoint (one with
 * `attemptMs`) fails, the failure is only logged.
 */
export function createPlanExecutor(
  actions: readonly Action[],
  postgres: LocalPostgres,
  log: Log,
): (action: Action) => Promise<void> {
  let alreadyPerformed: readonly Action[] = [];
  return async (action) => {
    if (alreadyPerformed.includes(action)) return;
    try {
      if (action.kind !== "configure") await performAction(action, postgres);
      else alreadyPerformed = await configure(action, actions.slice(actions.indexOf(action) + 1), postgres);
    } catch (error) {
      if (action.kind !== "checkpoint" || action.attemptMs === undefined) throw error;
      log.warn("member.checkpoint-skipped", { error: messageOf(error) });
    }
  };
}

/**
 * Sends a `configure` request. A reload and a promotion that directly follow it in the plan are sent in the
 * same request.
 * @returns those following actions, if the supervisor has carried them out.
 */
async function configure(
  action: Extract<Action, { kind: "configure" }>,
  [reload, promote]: readonly Action[],
  { supervisor }: LocalPostgres,
): Promise<readonly Action[]> {
  const bundledActions: Action[] = [];
  let request = action;
  if (reload?.kind === "reload") {
    bundledActions.push(reload);
    request = { ...request, reloads: true };
    if (promote?.kind === "promote" && promote.epoch === action.epoch) {
      const { kind: _kind, epoch: _epoch, timelines: _timelines, ...promotes } = promote;
      bundledActions.push(promote);
      request = { ...request, promotes };
    }
  }
  const response = await supervisor.request(request);
  if (!response.ok) throw new ActionFailed(action.kind, response.code, response.message);
  return response.wentOn === true ? bundledActions : [];
}

function checkpoint(
  { attemptMs, whileAdvancing }: Extract<Action, { kind: "checkpoint" }>,
  { probe, supervisor }: LocalPostgres,
): Promise<void> {
  if (attemptMs === undefined) return probe.checkpoint(HOUR_MS);
  const remainingMs = async () => {
    const answer = await supervisor.request({ kind: "look", watches: "checkpoint", isPatient: true });
    return attemptMs - ((answer.ok ? answer.look.headway?.advancedAgoMs : undefined) ?? attemptMs);
  };
  return probe.checkpoint(attemptMs, true, whileAdvancing ? remainingMs : undefined);
}

/**
 * Unblocks a standby's replay, by resuming it or by terminating the sessions that it waits for. Terminated
 * sessions are reported even if a later step fails.
 */
async function unblockReplay({ probe, tellReplayFreed }: LocalPostgres): Promise<void> {
  const sessions = new Set<string>();
  try {
    await probe.unblockReplay(SECOND_MS, (session) => {
      if (session === null) tellReplayFreed?.({ how: "resume", sessions: [] });
      else sessions.add(session);
    });
  } finally {
    if (sessions.size > 0) tellReplayFreed?.({ how: "terminate", sessions: [...sessions] });
  }
}

async function endSessions(
  { kind, lockHolderPid }: Extract<Action, { kind: "end-sessions" }>,
  { probe, supervisor }: LocalPostgres,
): Promise<void> {
  const sparedPids = await probe.sparedProcesses(lockHolderPid !== null, SECOND_MS);
  const response = await supervisor.request({ kind, sparedPids, lockHolderPid });
  if (!response.ok) throw new ActionFailed(kind, response.code, response.message);
}

type SupervisorAction = Exclude<
  Action,
  {
    kind:
      | "end-sessions"
      | "provision"
      | "checkpoint"
      | "free-replay"
      | "list-backups"
      | "drain-poolers"
      | "feed-upgrade";
  }
>;

function requestOf(action: SupervisorAction, { toolInUse }: LocalPostgres): SupervisorRequest {
  if (action.kind === "begin-upgrade-step") {
    const tool = toolInUse?.();
    return tool == null ? action : { ...action, tool };
  }
  if (action.kind !== "stop") return action;
  const { kind, mode, withinMs = STOP_NO_PROGRESS_MS_MAX, awaitsConsumers } = action;
  if (mode === "immediate") return { kind, mode, deadlineMs: 2 * SECOND_MS };
  const waitsWhileAdvancing = action.whileAdvancing === true || action.withinMs === undefined;
  return {
    kind,
    mode,
    deadlineMs: withinMs,
    ...(waitsWhileAdvancing ? { whileAdvancing: true } : {}),
    ...(awaitsConsumers ? { awaitsConsumers } : {}),
  };
}
