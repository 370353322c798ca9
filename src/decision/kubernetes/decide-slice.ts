/** Decides what the leader writes into the EndpointSlice of a Service (`roadmap/0027-kubernetes.md`). */
import type { MemberId } from "../../base/ids.ts";
import type { Member } from "../../cluster/member.ts";
import { memberById } from "../../cluster/state.ts";
import { type ReaderView, servesReaders } from "../replication/serves-readers.ts";

export type ServiceRole = "primary" | "standbys";

export interface SliceView extends ReaderView {
  /** The Raft term in which this member leads. */
  readonly term: number;
  /** The appointed primary acknowledges commits. */
  readonly isWritable: boolean;
}

export interface SliceEndpoint {
  /** The member, and its pod. */
  readonly name: string;
  readonly ip: string;
}

/** Who wrote a slice last, and what it knew. */
export interface Stamp {
  readonly clusterId: string;
  readonly writer: string;
  readonly epoch: number;
  readonly term: number;
}

export interface Slice {
  /** Null: no member has written it. */
  readonly stamp: Stamp | null;
  /** By name. */
  readonly endpoints: readonly SliceEndpoint[];
}

export type SliceDecision =
  | { readonly reason: "as-wanted" | "newer-leader" }
  | { readonly reason: "other-cluster"; readonly writer: string }
  | { readonly reason: "differs"; readonly slice: Slice };

/** The write must be conditional on the version that was read: then no older view replaces a newer one. */
export function decideSlice(view: SliceView, role: ServiceRole, found: Slice): SliceDecision {
  const { state, selfId, term } = view;
  const { clusterId } = state;
  const epoch = state.reign?.epoch ?? state.following?.epoch ?? null;
  const { stamp } = found;
  const isOurs = stamp?.clusterId === clusterId;
  // Also if its writer's name is a member's: this cluster may have formed on empty volumes, while the data lives on elsewhere.
  if (stamp !== null && !isOurs) return { reason: "other-cluster", writer: stamp.writer };
  if (isOurs && (stamp.term > term || stamp.epoch > (epoch ?? stamp.epoch)))
    return { reason: "newer-leader" };
  const endpoints = role === "primary" ? primaryEndpoints(view, found) : standbyEndpoints(view, found);
  const isCurrent = isOurs && stamp.term === term && stamp.epoch === (epoch ?? stamp.epoch);
  if (isCurrent && JSON.stringify(endpoints) === JSON.stringify(found.endpoints))
    return { reason: "as-wanted" };
  const writer = memberById(state, selfId)?.name ?? "";
  const next = { clusterId, writer, epoch: epoch ?? (isOurs ? stamp.epoch : 0), term };
  return { reason: "differs", slice: { stamp: next, endpoints } };
}

/** Once named, the primary stays until it is fenced: while its commits wait, new sessions wait too, and can read. */
function primaryEndpoints(view: SliceView, found: Slice): readonly SliceEndpoint[] {
  const { reign, clusterId } = view.state;
  if (reign === null || reign.fence !== null) return [];
  const isNamed = found.stamp?.clusterId === clusterId && found.stamp.epoch === reign.epoch;
  const isServing = view.isWritable || (isNamed && found.endpoints.length > 0);
  return isServing ? endpointOf(view, reign.primaryId, found) : [];
}

function standbyEndpoints(view: SliceView, found: Slice): readonly SliceEndpoint[] {
  const { reign, members } = view.state;
  // While the primary changes no standby streams, and readers stay.
  const isChanging = reign !== null && (reign.fence !== null || reign.lineage === null);
  const isReader = (member: Member) =>
    member.id !== reign?.primaryId && servesReaders(view, member, isChanging);
  return members
    .filter(isReader)
    .flatMap(({ id }) => endpointOf(view, id, found))
    .toSorted((one, other) => (one.name < other.name ? -1 : 1));
}

/** A new leader may never have heard a member whose PostgreSQL serves. Then the address of the leader before holds. */
function endpointOf(
  { state, observations }: SliceView,
  id: MemberId,
  found: Slice,
): readonly SliceEndpoint[] {
  const name = memberById(state, id)?.name ?? "";
  const status = observations.get(id)?.status;
  if (status === undefined) return found.endpoints.filter((each) => each.name === name);
  return status.pod === undefined ? [] : [{ name, ip: status.pod.ip }];
}
