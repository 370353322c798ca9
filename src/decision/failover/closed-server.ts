/**
 * Decides when a server is *closed*: it admits no application, because it may show commits that its standbys have
 * not confirmed, and that a failover can undo (`roadmap/0031-closed-servers.md`). Such commits become visible when
 * a primary's data is started again, and when the session of a waiting commit is terminated.
 */
import { wantsCancelsHeld } from "../../cluster/failover/held-cancels.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { PrimaryStatus } from "../../cluster/observation.ts";
import { type EpochState, epochFieldsOf } from "../../cluster/safety/epoch-state.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan } from "../plan.ts";
import { isSyncStandbyUnableToLogIn } from "../replication/decide-evictions.ts";

/** A commit that has waited this long beside a locked-out standby is not about to be confirmed by another one. */
const DEADLOCK_MS = 1_000;

/** Checks whether the server would show commits that may be unconfirmed, so that it must be closed. */
export function mayShowUnconfirmedCommits(view: MemberView): boolean {
  const { isClosed, postgres, promises } = view;
  // New and restored data belong to no epoch, and so have no commit that waited here.
  if (isClosed === undefined || promises.walEpoch === 0) return false;
  if (postgres.kind === "primary") return isClosed && !areCommitsConfirmed(view, postgres);
  if (postgres.kind === "stopped" && !view.hasStandbySignal) return !hasSuccessorAllWal(view);
  return isClosed;
}

/** Checks whether enough standbys have flushed the WAL that the primary had when it was seen closed. */
function areCommitsConfirmed(
  { state, selfId }: MemberView,
  { isClosed: _, ...primary }: PrimaryStatus,
): boolean {
  const { sinceLsn } = primary.synchronous;
  const standbys = primary.standbys.filter(({ flushedLsn }) => (flushedLsn ?? 0) >= sinceLsn);
  return isWritable(state, selfId, { ...primary, standbys });
}

/** Checks whether this primary has shut down cleanly, and its successor has its last record, as in a switchover. */
function hasSuccessorAllWal({ state: { reign }, selfId, postgres }: MemberView): boolean {
  if (postgres.kind !== "stopped" || postgres.isFinal !== true || reign?.primaryId === selfId) return false;
  return reign?.appointedAt?.timeline === postgres.timeline && reign.appointedAt.lsn > postgres.checkpointLsn;
}

/**
 * Checks whether the next start would lack guacamole's module. libpq takes the refusal of such a server for final,
 * and does not try its next host.
 */
export function lacksModule({ state, cancelHold }: MemberView): boolean {
  return !wantsCancelsHeld(state) || cancelHold?.problem !== undefined;
}

/**
 * Plans the termination of waiting commits where waiting does not help, and otherwise returns null. That is so for
 * clients that cannot leave an isolated primary, and for a commit whose lock keeps out the standby that it waits for.
 *
 * @param settings the settings that the primary has otherwise.
 */
export function decideClosing(
  view: MemberView,
  reign: EpochState,
  postgres: PrimaryStatus,
  settings: ManagedSettings,
  isCutOff: boolean,
): Plan | null {
  const stuckClients = isCutOff ? view.stuckClients : undefined;
  const lockHolderPid = deadlockedPidOf(view, postgres);
  if (stuckClients === undefined && lockHolderPid === null) return null;
  const reason = isCutOff ? "cut-off" : "configuring";
  // An immediate stop shows the commits to nobody either, and sends every driver to its next host.
  if (view.isClosed === undefined || stuckClients?.canRedirect === false)
    return act(reason, { kind: "stop", mode: "immediate" });
  return act(
    reason,
    { kind: "configure", ...epochFieldsOf(reign), settings: { ...settings, isClosed: true } },
    { kind: "reload" },
    { kind: "end-sessions", lockHolderPid },
  );
}

function deadlockedPidOf(view: MemberView, { commitWaitMs }: PrimaryStatus): number | null {
  const { lockWait, state, observations, selfId } = view;
  if (lockWait?.awaitsStandby !== true || (commitWaitMs ?? 0) < DEADLOCK_MS) return null;
  return isSyncStandbyUnableToLogIn(state, observations, selfId) ? lockWait.holderPid : null;
}
