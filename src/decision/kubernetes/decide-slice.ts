/**
 * Decides what the Raft leader writes into the EndpointSlice of a Service (`roadmap/0027-kubernetes.md`).
 *
 * Each write annotates the slice with the cluster's id, the Raft term and the epoch (one primary's term of
 * office). A leader does not overwrite a slice of another cluster, or one with a later term or epoch. So a
 * slice never goes back to an older primary, however late a former leader's write arrives.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import type { ObservationView } from "../../cluster/monitoring/current-status.ts";
import { memberById } from "../../cluster/state.ts";
import { servesReaders } from "../replication/serves-readers.ts";

export type ServiceRole = "primary" | "standbys";

export interface SliceView extends ObservationView {
  /** The Raft term in which this member leads. */
  readonly term: number;
  /** Whether the current epoch's primary acknowledges commits. */
  readonly isWritable: boolean;
}

export interface SliceEndpoint {
  /** The name of the member, which is also the name of its pod. */
  readonly name: string;
  readonly ip: string;
}

/** The annotations that show which member last wrote a slice, and in which cluster, epoch and Raft term. */
export interface SliceWriterAnnotations {
  readonly clusterId: string;
  readonly writer: string;
  readonly epoch: number;
  readonly term: number;
}

export interface Slice {
  /** The annotations that show who last wrote the EndpointSlice. Null if no member has written it. */
  readonly stamp: SliceWriterAnnotations | null;
  /** The endpoints, sorted by name. */
  readonly endpoints: readonly SliceEndpoint[];
}

export type SliceDecision =
  | { readonly reason: "as-wanted" | "newer-leader" }
  | { readonly reason: "other-cluster"; readonly writer: string }
  | { readonly reason: "differs"; readonly slice: Slice };

/**
 * Compares the slice that was read with the desired one. The caller must make its write conditional on the
 * version that was read, so that an older view never replaces a newer one.
 */
export function decideSlice(view: SliceView, role: ServiceRole, currentSlice: Slice): SliceDecision {
  const { state, selfId, term } = view;
  const { clusterId } = state;
  const epoch = state.reign?.epoch ?? state.following?.epoch ?? null;
  const { stamp } = currentSlice;
  const isOurs = stamp?.clusterId === clusterId;
  // Another cluster's slice is not overwritten even if its writer has the name of one of this cluster's
  // members. This cluster may have formed on empty volumes, while the real data still exists elsewhere.
  if (stamp !== null && !isOurs) return { reason: "other-cluster", writer: stamp.writer };
  if (isOurs && (stamp.term > term || stamp.epoch > (epoch ?? stamp.epoch)))
    return { reason: "newer-leader" };
  const endpoints =
    role === "primary" ? primaryEndpoints(view, currentSlice) : standbyEndpoints(view, currentSlice);
  const isCurrent = isOurs && stamp.term === term && stamp.epoch === (epoch ?? stamp.epoch);
  if (isCurrent && JSON.stringify(endpoints) === JSON.stringify(currentSlice.endpoints))
    return { reason: "as-wanted" };
  const writer = memberById(state, selfId)?.name ?? "";
  const nextStamp = { clusterId, writer, epoch: epoch ?? (isOurs ? stamp.epoch : 0), term };
  return { reason: "differs", slice: { stamp: nextStamp, endpoints } };
}

/**
 * The primary is listed once it acknowledges commits, and then stays listed until it is fenced. While its
 * commits wait for standbys, new sessions can still connect and read, and their commits wait too.
 */
function primaryEndpoints(view: SliceView, currentSlice: Slice): readonly SliceEndpoint[] {
  const { reign, clusterId } = view.state;
  if (reign === null || reign.fence !== null) return [];
  const isStampedInEpoch =
    currentSlice.stamp?.clusterId === clusterId && currentSlice.stamp.epoch === reign.epoch;
  const isServing = view.isWritable || (isStampedInEpoch && currentSlice.endpoints.length > 0);
  return isServing ? endpointOf(view, reign.primaryId, currentSlice) : [];
}

function standbyEndpoints(view: SliceView, currentSlice: Slice): readonly SliceEndpoint[] {
  return standbysForReaders(view)
    .flatMap(({ id }) => endpointOf(view, id, currentSlice))
    .toSorted((one, other) => (one.name < other.name ? -1 : 1));
}

/** Returns the members that belong in the standbys' Service. */
export function standbysForReaders(view: ObservationView): readonly Member[] {
  const { reign, members } = view.state;
  // No standby streams while the primary changes, but the standbys stay listed so that readers can continue.
  const isPrimaryChanging = reign !== null && (reign.fence !== null || reign.lineage === null);
  const shouldGetReaders = (member: Member) =>
    member.id !== reign?.primaryId && servesReaders(view, member, isPrimaryChanging);
  const serving = members.filter(shouldGetReaders);
  // A former primary that still has to disconnect its clients gets readers only if no other standby serves
  // them. To connect again once is better for them than to find no server.
  const undisturbed = serving.filter(
    ({ id }) => view.observations.get(id)?.status.pod?.mayGetWriters !== true,
  );
  return undisturbed.length > 0 ? undisturbed : serving;
}

/**
 * Returns a member's endpoint. A new leader may have no status yet of a member whose PostgreSQL is serving.
 * In that case the address that the previous leader wrote is retained.
 */
function endpointOf(
  { state, observations }: SliceView,
  id: MemberId,
  currentSlice: Slice,
): readonly SliceEndpoint[] {
  const name = memberById(state, id)?.name ?? "";
  const status = observations.get(id)?.status;
  if (status === undefined) return currentSlice.endpoints.filter((each) => each.name === name);
  return status.pod === undefined ? [] : [{ name, ip: status.pod.ip }];
}
