/**
 * Decides what a member does about an epoch that has ended: it pledges, stops a primary that is not appointed,
 * and cuts its standby off from an earlier primary before it follows the next one.
 */

import { formatLsn, type Position } from "../../base/lsn.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { PostgresStatus, StandbyStatus } from "../../cluster/observation.ts";
import { type EpochState, epochFieldsOf } from "../../cluster/safety/epoch-state.ts";
import type { MemberView } from "../member-view.ts";
import { type Action, act, type Plan, wait } from "../plan.ts";
import { isLeasedEpoch } from "./quorum.ts";
import { isConfigured } from "./rule-settings.ts";

/**
 * Pledges for a fenced epoch, and stops a PostgreSQL that runs as primary without being appointed. This takes
 * precedence over starting, following and promoting.
 *
 * @param isOwnDataUnknown true if the member's data is unknown, and no operator has decided about it.
 */
export function decideFencing(view: MemberView, isOwnDataUnknown: boolean): Plan | null {
  const { reign } = view.state;
  const mayBePrimary =
    view.postgres.kind === "primary" ||
    isPromoting(view.postgres) ||
    isUnresponsivePrimary(view) ||
    isStartingPrimary(view);
  if (reign?.fence && view.promises.pledgedEpoch < reign.epoch) {
    const pledge: Action = { kind: "pledge", epoch: reign.epoch };
    if (mayBePrimary) return act("pledging", stopFencedPrimary(reign), pledge);
    return shouldDelayPledge(view, reign) ? wait("draining", null, "urgent") : act("pledging", pledge);
  }
  if (mayBePrimary && !isAppointed(view)) return act("superseded", { kind: "stop", mode: "immediate" });
  // If this member is the primary, but its data is not the data with which it served, it pledges because its
  // epoch is over.
  if (reign?.primaryId === view.selfId && isOwnDataUnknown && view.promises.pledgedEpoch < reign.epoch)
    return act("pledging", { kind: "pledge", epoch: reign.epoch });
  return null;
}

/**
 * Checks whether this member is the primary of the present epoch, that epoch is not fenced, and its
 * PostgreSQL was promoted in that epoch.
 */
export function isAppointed({ state: { reign }, selfId, promises }: MemberView): boolean {
  return (
    reign !== null && reign.primaryId === selfId && reign.fence === null && promises.walEpoch === reign.epoch
  );
}

/**
 * Checks whether the standby was signalled to promote. Such a server will become primary for the epoch of
 * that signal, even if it is configured to follow another server afterwards.
 */
function isPromoting(postgres: PostgresStatus): boolean {
  return postgres.kind === "standby" && postgres.isPromoting === true;
}

/**
 * Checks whether the server was promoted and does not answer. If it is only frozen, it would continue as a
 * primary.
 */
function isUnresponsivePrimary({ postgres, hasStandbySignal }: MemberView): boolean {
  return postgres.kind === "unresponsive" && !hasStandbySignal;
}

/**
 * Checks whether the server is a primary that is restarting in place, and so would accept writes as soon as
 * it runs.
 */
function isStartingPrimary({ postgres, hasStandbySignal, instance }: MemberView): boolean {
  return postgres.kind === "starting" && !hasStandbySignal && instance != null;
}

/** How long a fenced primary gets to send its last WAL, if it acknowledged commits without standbys. */
const FENCED_WAL_SEND_MS_MAX = 1_500;

/**
 * Returns the action that stops a fenced primary. If standbys have every commit, the stop is immediate. A
 * primary that acknowledged commits without standbys shuts down cleanly, because any WAL that its standbys
 * have not received is lost.
 */
function stopFencedPrimary(reign: EpochState): Action {
  return isLeasedEpoch(reign)
    ? { kind: "stop", mode: "fast", withinMs: FENCED_WAL_SEND_MS_MAX }
    : { kind: "stop", mode: "immediate" };
}

/**
 * Checks whether this standby should delay its pledge to accept no more WAL of the fenced epoch. If the
 * primary acknowledges commits under a lease, the epoch ends when the primary stops, and not through the
 * standbys' pledges. So standbys keep receiving WAL until that stop, for a limited time, and fewer commits
 * are lost.
 */
function shouldDelayPledge({ primary, fenceKnownMs, postgres }: MemberView, reign: EpochState): boolean {
  if (!isLeasedEpoch(reign) || primary === null) return false;
  const { promises, postgres: primaryPostgres, disks = [] } = primary.status;
  // The primary's member also stops PostgreSQL when a stalled disk has blocked Raft on that host, so this
  // case needs no connection to the member.
  const waitsForDisk = primaryPostgres.kind === "unknown" && disks.length > 0;
  const mayWrite = waitsForDisk || (primary.isConnected && primaryPostgres.kind === "primary");
  const isPrimaryDraining = promises.pledgedEpoch < reign.epoch && mayWrite;
  const isReceiving = postgres.kind === "standby" && postgres.walReceiver !== null;
  return isPrimaryDraining && isReceiving && (fenceKnownMs ?? 0) < 2 * FENCED_WAL_SEND_MS_MAX;
}

type UnknownStatus = Extract<PostgresStatus, { kind: "unknown" }>;

/**
 * Stops a superseded primary while its supervisor is blocked on a disk, which the supervisor can still do in
 * that state. Otherwise a primary whose WAL is on another disk would keep acknowledging commits after its
 * epoch, until its lease expires. The shutdown is immediate, because a checkpoint needs the stalled disk.
 */
export function decideStalledSupervisor(view: MemberView, postgres: UnknownStatus): Plan | null {
  const { reign } = view.state;
  if (view.waitsForDisk !== true || reign === null || reign.epoch < view.promises.walEpoch) return null;
  const isSuperseded =
    reign.primaryId === view.selfId ? reign.fence !== null : postgres.bySql?.kind === "primary";
  return isSuperseded
    ? { ...act("superseded", { kind: "stop", mode: "immediate" }), detail: postgres.detail }
    : null;
}

/**
 * Disconnects the standby from an earlier primary before it follows or is rewound. Returns null once no such
 * connection is left.
 *
 * The choice between following and rewinding is based on the present end of the standby's WAL, so that end
 * must not change. A standby that has not pledged may still receive WAL from an earlier primary, on a
 * timeline with the same number as the present one. That WAL would later be mistaken for the present
 * primary's.
 *
 * @param disconnectedSettings returns this standby's settings without an upstream.
 */
export function disconnectFromFormerPrimary(
  view: MemberView,
  reign: EpochState,
  postgres: StandbyStatus,
  disconnectedSettings: () => ManagedSettings,
): Plan | null {
  if (view.promises.walEpoch === reign.epoch) return null;
  const settings = disconnectedSettings();
  const isPledged = view.promises.pledgedEpoch >= view.promises.walEpoch;
  if (!isPledged && !isConfigured(view, settings)) return configureAndReload(reign, settings);
  // A delayed standby never finishes replaying its own WAL, and receives none meanwhile, so there is no WAL
  // receiver to wait for.
  const isDelayedReplay = postgres.late !== undefined && postgres.isReplayingOwnWal === true;
  if (postgres.walReceiver === null || isDelayedReplay) return null;
  // The WAL receiver may have connected once more between the reload and its exit, so it needs another
  // reload.
  if (!isPledged && postgres.walReceiver.status === "waiting") return act("configuring", { kind: "reload" });
  return postgres.isReplayingOwnWal === true
    ? wait("configuring", `it replays its own WAL first, now at ${formatLsn(postgres.replayedLsn)}`, "urgent")
    : wait("configuring", "the old WAL receiver is still stopping", "urgent");
}

/**
 * Writes a standby's settings and reloads PostgreSQL. `fork` is the position at which the primary's history
 * left the standby's timeline.
 */
export function configureAndReload(
  reign: EpochState,
  settings: ManagedSettings,
  fork: Position | null = null,
): Plan {
  const configure: Action = { kind: "configure", ...epochFieldsOf(reign), settings, ...(fork && { fork }) };
  return act("configuring", configure, { kind: "reload" });
}
