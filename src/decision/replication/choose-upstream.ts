import type { MemberId } from "../../base/ids.ts";
import type { Observation, StandbyStatus } from "../../cluster/observation.ts";
import { preferredUpstreams } from "../../cluster/replication/upstreams.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { streamingStandbysOf, withoutStuckStandbys } from "../../cluster/safety/writable.ts";
import { synchronousStandbysOf } from "../../cluster/spec/spec.ts";
import { isNeededByEpoch, memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";

/**
 * Chooses the member from which a standby streams: its configured upstream if that member can supply WAL, and
 * otherwise the primary.
 *
 * The standby always streams from the primary while the epoch (the primary's term of office) lists it as a
 * synchronous standby, or while too few synchronous standbys store WAL. Its acknowledgements are needed then,
 * and only the primary receives acknowledgements.
 */
export function chooseUpstream(view: MemberView, reign: EpochState): MemberId {
  const { state, selfId, avoidedUpstreamId = null } = view;
  const member = memberById(state, selfId);
  const lacksReadyData = member?.data !== "ready";
  if (
    member === undefined ||
    lacksReadyData ||
    state.following != null ||
    isNeededByEpoch(state, selfId) ||
    areTooFewSyncStandbysStreaming(view, reign)
  )
    return reign.primaryId;
  const usableUpstreamId = preferredUpstreams(state, reign.primaryId, member).find((id) => {
    const observation = view.observations.get(id);
    return (
      id !== avoidedUpstreamId && observation !== undefined && streamingStandbyOf(observation, reign) !== null
    );
  });
  return usableUpstreamId ?? reign.primaryId;
}

function areTooFewSyncStandbysStreaming({ state, primary }: MemberView, reign: EpochState): boolean {
  const primaryPostgres = primary?.status.postgres;
  if (primaryPostgres?.kind !== "primary") return false;
  const workingIds = streamingStandbysOf(state, reign.cohort, withoutStuckStandbys(primaryPostgres));
  return workingIds.length < synchronousStandbysOf(state.spec);
}

/**
 * Returns the status of a standby that streams WAL of this epoch on the epoch's timeline, so that other
 * members can stream from it. Null if the observed member is not such a standby.
 */
export function streamingStandbyOf(
  { status, isConnected }: Observation,
  reign: EpochState,
): StandbyStatus | null {
  const { postgres, promises } = status;
  if (!isConnected || postgres.kind !== "standby") return null;
  const isStreamingEpoch =
    promises.walEpoch === reign.epoch &&
    promises.pledgedEpoch < reign.epoch &&
    postgres.timeline === reign.lineage?.timeline &&
    postgres.walReceiver?.status === "streaming";
  return isStreamingEpoch ? postgres : null;
}
