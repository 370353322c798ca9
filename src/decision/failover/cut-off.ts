/**
 * A primary that is cut off: no commit can be acknowledged there, and nobody can tell it that another member has taken over. Clients that
 * still reach it would wait for as long as that lasts. So it takes no more writes, and disconnects the clients that use it: their next
 * connection finds another primary where there is one. PostgreSQL keeps running (F9), answers reads, and takes writes again as soon as it
 * hears a majority or a standby.
 *
 * Where refused ports show that nobody can take over, clients have nowhere to go, and the primary only waits. A firewall can refuse too, so
 * that conclusion can be wrong. It then costs waiting, and never a commit: the pledges alone keep a replaced primary from acknowledging (F5).
 *
 * New sessions are read-only instead of being refused: libpq tries its next host for `target_session_attrs=read-write` then, and does not
 * after a refusal by pg_hba.conf.
 */
import { patienceOf, quorumMsOf } from "../../cluster/failover/patience.ts";
import type { ManagedSettings } from "../../cluster/managed-settings.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { FENCE_MARK, FENCE_MARK_FEATURE_LEVEL, READ_ONLY } from "../../cluster/status/read-only.ts";
import type { MemberView } from "../member-view.ts";
import type { Plan } from "../plan.ts";
import { needsLease } from "./quorum.ts";

/** However little the patience, two elections are waited for, but at most for so long. */
const LEADERLESS_MS_MAX = 4_000;
/**
 * Where the host does not let us close a waiting client's connection, its session is ended, and its commit becomes visible although the
 * successor may not have it. So load balancers first hear that this is no primary, and get this time to send readers elsewhere.
 */
const ANNOUNCED_MS = 1_000;

/**
 * The settings of a primary, with or without writers.
 *
 * @param settings those that it has while it takes writes.
 */
export function settingsIfCutOff(view: MemberView, settings: ManagedSettings): ManagedSettings {
  const { leaderlessMs = null, unwitnessedMs = null, state } = view;
  if (leaderlessMs === null || unwitnessedMs === null || mayAcknowledge(state)) return settings;
  const mark = state.featureLevel >= FENCE_MARK_FEATURE_LEVEL ? { [FENCE_MARK]: "on" } : {};
  const parameters = { ...settings.parameters, [READ_ONLY]: "on", ...mark };
  const readOnly: ManagedSettings = { ...settings, parameters };
  // A member that has just started does not know for how long; it goes on with what the one before it found.
  const isReadOnly = view.settingsHash === view.hashSettings(readOnly);
  return isReadOnly || cutOffMs(view) >= 0 ? readOnly : settings;
}

/** For how long the primary counts as cut off. Negative: not yet. */
function cutOffMs(view: MemberView): number {
  const { state, leaderlessMs, unwitnessedMs } = view;
  const electionsMs = Math.min(2 * state.spec.timing.electionMsMax, LEADERLESS_MS_MAX);
  const patience = patienceOf(state.spec);
  // A primary that leads Raft has been alone for a while when it steps down.
  const ledAloneMs = quorumMsOf(state.spec.timing) - state.spec.timing.electionMsMin;
  return Math.min(
    (leaderlessMs ?? 0) - Math.max(electionsMs, patience.hostMs - ledAloneMs),
    (unwitnessedMs ?? 0) - patience.cutOffMs,
    // Members that come back have closed ports one moment, and no leader yet the next. So the patience begins when the proof ends.
    takeoverPossibleMs(view) - patience.cutOffMs,
  );
}

/** For how long no refused ports have shown that the other voters are too few for a majority. Infinite: they never did. */
function takeoverPossibleMs({ otherVoters = [] }: MemberView): number {
  const majority = Math.floor((otherVoters.length + 1) / 2) + 1;
  const refusalsNeeded = Math.max(1, otherVoters.length - majority + 1);
  const agesMs = otherVoters.flatMap(({ refusedAgoMs }) => refusedAgoMs ?? []);
  return agesMs.sort((one, other) => one - other)[refusalsNeeded - 1] ?? Number.POSITIVE_INFINITY;
}

/**
 * Commits are acknowledged without standbys, or nobody takes over: while automatic failover is paused, clients have nowhere else to go, and
 * their commits go on when a standby is back. A lease ends PostgreSQL itself.
 */
function mayAcknowledge(state: ClusterState): boolean {
  const { reign, pauses = [] } = state;
  if (reign === null || pauses.length > 0 || needsLease(state)) return true;
  return reign.cohort.k === 0 || reign.pendingCohort?.k === 0;
}

/** Whether the clients that use this primary are to be disconnected now. */
export function mustSendClientsAway(view: MemberView, { reason }: Plan): boolean {
  return reason === "cut-off" && cutOffMs(view) >= ANNOUNCED_MS;
}
