import type { MemberId } from "../../base/ids.ts";
import type { Observation, StandbyStatus } from "../../cluster/observation.ts";
import { preferredUpstreams } from "../../cluster/replication/upstreams.ts";
import { synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import { isNamedByReign, memberById, type Reign } from "../../cluster/state.ts";
import { streamingOf } from "../../cluster/status/writable.ts";
import type { MemberView } from "../member-view.ts";

/**
 * Chooses the member from which a standby streams: its configured upstream if that member can supply WAL, and
 * otherwise the primary.
 *
 * The standby always streams from the primary while the epoch lists it as a synchronous standby, or while too
 * few synchronous standbys stream. Its acknowledgements are needed then, and only the primary receives
 * acknowledgements.
 */
export function chooseUpstream(view: MemberView, reign: Reign): MemberId {
  const { state, selfId, avoidedUpstreamId = null } = view;
  const member = memberById(state, selfId);
  const isNew = member?.data !== "ready";
  if (
    member === undefined ||
    isNew ||
    state.following != null ||
    isNamedByReign(state, selfId) ||
    isNeeded(view, reign)
  )
    return reign.primaryId;
  const able = preferredUpstreams(state, reign.primaryId, member).find((id) => {
    const observation = view.observations.get(id);
    return id !== avoidedUpstreamId && observation !== undefined && standbyOf(observation, reign) !== null;
  });
  return able ?? reign.primaryId;
}

function isNeeded({ state, primary }: MemberView, reign: Reign): boolean {
  const seen = primary?.status.postgres;
  if (seen?.kind !== "primary") return false;
  return streamingOf(state, reign.cohort, seen).length < synchronousStandbysOf(state.spec);
}

/**
 * Returns the status of a standby that streams WAL of this epoch on the epoch's timeline, so that other
 * members can stream from it. Null if the observed member is not such a standby.
 */
export function standbyOf({ status, isConnected }: Observation, reign: Reign): StandbyStatus | null {
  const { postgres, promises } = status;
  if (!isConnected || postgres.kind !== "standby") return null;
  const follows =
    promises.walEpoch === reign.epoch &&
    promises.pledgedEpoch < reign.epoch &&
    postgres.timeline === reign.lineage?.timeline &&
    postgres.walReceiver?.status === "streaming";
  return follows ? postgres : null;
}
