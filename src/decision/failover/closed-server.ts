/**
 * Decides when a server is *closed*: it admits no application, because it may show commits that its standbys have
 * not confirmed, and that a failover can undo (`roadmap/0031-closed-servers.md`). Such commits become visible when
 * a primary's data is started again, and when the session of a waiting commit is terminated.
 */
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { PrimaryStatus } from "../../cluster/observation.ts";
import { type EpochState, epochFieldsOf } from "../../cluster/safety/epoch-state.ts";
import { isWritable } from "../../cluster/safety/writable.ts";
import type { MemberView } from "../member-view.ts";
import { type Action, act, type Plan } from "../plan.ts";
import { isSyncStandbyUnableToLogIn } from "../replication/decide-evictions.ts";

/** A commit that has waited this long for a standby that cannot get in is not about to be confirmed by another one. */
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
 * Stops an isolated primary whose clients cannot leave otherwise, or that serves nobody anyway, and else returns null.
 * Only a closed port sends every driver on to its next host. The shutdown is clean, so that the primary can resume with
 * its unlogged tables if nobody has replaced it.
 *
 * @param settings the settings that the primary has otherwise.
 */
export function decideIsolatedStop(
  view: MemberView,
  reign: EpochState,
  settings: ManagedSettings,
): Plan | null {
  if (view.hasStuckClients !== true && settings.isClosed !== true) return null;
  // A fast shutdown of an open server would let some sessions outlive the waiting ones for a moment.
  if (view.isClosed === undefined) return act("cut-off", { kind: "stop", mode: "immediate" });
  return act("cut-off", ...closeAndEndSessions(reign, settings, null), { kind: "stop", mode: "fast" });
}

/**
 * Ends all sessions if waiting commits keep out the standby that they wait for, and else returns null. They can do
 * so with a lock on a catalog, or by taking the connections of a rewind that no clone can replace.
 */
export function decideDeadlock(
  view: MemberView,
  reign: EpochState,
  postgres: PrimaryStatus,
  settings: ManagedSettings,
): Plan | null {
  const { lockWait, state, observations, selfId } = view;
  if ((postgres.commitWaitMs ?? 0) < DEADLOCK_MS) return null;
  if (lockWait?.awaitsStandby === true && isSyncStandbyUnableToLogIn(state, observations, selfId))
    return view.isClosed === undefined
      ? act("configuring", { kind: "stop", mode: "immediate" })
      : act("configuring", ...closeAndEndSessions(reign, settings, lockWait.holderPid));
  const isRewindKeptOut = [...observations.values()].some(
    ({ isConnected, status }) => isConnected && status.copyTrouble?.needsConnection === true,
  );
  // The commits of sessions that were spared go on waiting, which is no reason to begin again.
  const hasClients = view.isClosed === false || (view.isClosed === true && view.refusal?.cause === "full");
  return isRewindKeptOut && hasClients && !isWritable(state, selfId, postgres)
    ? act("configuring", ...closeAndEndSessions(reign, settings, null))
    : null;
}

function closeAndEndSessions(
  reign: EpochState,
  settings: ManagedSettings,
  lockHolderPid: number | null,
): readonly Action[] {
  return [
    { kind: "configure", ...epochFieldsOf(reign), settings: { ...settings, isClosed: true } },
    { kind: "reload" },
    { kind: "end-sessions", lockHolderPid },
  ];
}
