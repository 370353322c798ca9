/** Decides to which standbys a pooler or a Kubernetes Service sends read-only clients. */

import type { MemberId } from "../../base/ids.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import { type ObservationView, respondedAtMs } from "../../cluster/monitoring/current-status.ts";
import { acceptsSessions } from "../../cluster/observation.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { restartStepOf, standbyNameOf } from "../../cluster/state.ts";
import { refusesSomeReaders } from "../../cluster/status/fitness.ts";

const UNRESPONSIVE_MS_MIN = 3_000;
/**
 * An allowance for the age of relayed statuses: a Raft follower learns about the other members only twice a
 * second.
 */
const RELAY_DELAY_MS = 1_000;

/**
 * Checks whether read-only clients may be sent to a standby.
 * @param isPrimaryUnavailable true while the primary is unavailable, so that no standby can be expected to
 * stream.
 */
export function servesReaders(view: ObservationView, member: Member, isPrimaryUnavailable: boolean): boolean {
  const { state } = view;
  const observation = view.observations.get(member.id);
  if (observation === undefined || !shouldRun(member) || member.isLeaving || member.data !== "ready")
    return false;
  const { status } = observation;
  if (isMemberUnresponsive(view, member.id)) return false;
  if (restartStepOf(state, member.id) !== null || delayOf(state.spec, member.name) !== null) return false;
  if (member.tags.isNoLoadBalance === true || status.isNoLoadBalance === true) return false;
  const { postgres } = status;
  if (postgres.kind !== "standby" || postgres.late !== undefined || postgres.isPaused === true) return false;
  if (!acceptsSessions(postgres) || postgres.isClosed === true || refusesSomeReaders(view, status))
    return false;
  return (
    isPrimaryUnavailable ||
    postgres.walReceiver?.status === "streaming" ||
    !isMissingFromPrimary(view, member)
  );
}

/**
 * Checks whether the primary itself reports that it runs without this standby. A standby is the first to
 * notice a dead primary, so a lost stream alone must not send its readers to the primary. A primary that has
 * become unresponsive since its report cannot take the readers either.
 */
function isMissingFromPrimary(view: ObservationView, { id }: Member): boolean {
  const { state, observations } = view;
  if (state.reign === null || isMemberUnresponsive(view, state.reign.primaryId)) return false;
  const primary = observations.get(state.reign.primaryId)?.status.postgres;
  return (
    primary?.kind === "primary" && primary.standbys.every(({ name }) => name !== standbyNameOf(state, id))
  );
}

/**
 * Checks whether another member has been unresponsive for too long. The result is false for a member from
 * which nothing was ever received.
 */
export function isMemberUnresponsive(
  { state, selfId, observations, nowMs }: ObservationView,
  id: MemberId,
): boolean {
  const limitMs = Math.max(UNRESPONSIVE_MS_MIN, failureTimeoutsOf(state.spec).hostMs + RELAY_DELAY_MS);
  const observation = observations.get(id);
  return id !== selfId && observation !== undefined && nowMs - respondedAtMs(observation) > limitMs;
}
