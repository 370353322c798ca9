/**
 * Decides when a former primary disconnects the writers that the primary's Service has sent to it too late
 * (`roadmap/0027-kubernetes.md`).
 *
 * A Service follows its EndpointSlice with a delay, and never moves an open connection. So writers can reach a
 * former primary that is back as a standby, and their pools keep such connections although every write fails.
 * The server cannot tell these stray writers from readers. It therefore waits until the Service has followed,
 * and then ends the sessions that began before.
 */
import type { Slice } from "./decide-slice.ts";

/** A Service may follow its slice 15 s late. The rest is for connections that are being opened then. */
export const SERVICE_LAG_MS_MAX = 17_000;
/** kube-proxy normally follows within a second, and its writers should not wait for the slowest Service. */
const USUAL_LAG_MS_MAX = 3_000;

/** The record that a member keeps from its appointment as primary until no stray writer can be left. */
export interface WritersRecord {
  /** The address at which the writers arrive. A pod that replaces this one has another. */
  readonly podIp: string;
  /** When the Service had stopped sending writers here, by this host's wall clock. Null until then. */
  readonly followedAtMs: number | null;
}

/** For how long the primary's slice has been seen without this pod. */
export interface SliceAbsence {
  readonly absentMs: number;
  /** When the last read found the slice without this pod. Null if that read found the pod, or failed. */
  readonly seenAtMs: number | null;
}

export const NO_ABSENCE: SliceAbsence = { absentMs: 0, seenAtMs: null };

/**
 * Adds a read of the primary's slice. The time around a failed read does not count, because kube-proxy
 * may not have reached the API either.
 * @param slice null if the read has failed.
 */
export function updateAbsence(
  { absentMs, seenAtMs }: SliceAbsence,
  slice: Slice | null,
  podIp: string,
  nowMs: number,
): SliceAbsence {
  if (slice === null) return { absentMs, seenAtMs: null };
  if (slice.endpoints.some(({ ip }) => ip === podIp)) return NO_ABSENCE;
  return { absentMs: absentMs + nowMs - (seenAtMs ?? nowMs), seenAtMs: nowMs };
}

export interface StrayWritersView {
  readonly podIp: string;
  /** Whether this member is the appointed primary, fenced or not. */
  readonly isAppointed: boolean;
  readonly record: WritersRecord | null;
  readonly absence: SliceAbsence;
  /** Whether this member belongs in the standbys' Service. */
  readonly getsReaders: boolean;
  /** Whether the clients were disconnected after the usual lag. */
  readonly hasDisconnectedEarly: boolean;
  readonly nowWallMs: number;
}

/** `record` is what the member must remember from now on. */
export type StrayWritersDecision =
  | { readonly reason: "no-writers"; readonly record: null }
  | {
      readonly reason: "is-primary" | "service-may-lag" | "usual-lag-is-over";
      readonly record: WritersRecord;
    }
  | { readonly reason: "service-has-followed"; readonly record: WritersRecord & { followedAtMs: number } };

export function decideStrayWriters(view: StrayWritersView): StrayWritersDecision {
  const { podIp, record } = view;
  if (view.isAppointed) return { reason: "is-primary", record: { podIp, followedAtMs: null } };
  if (record?.podIp !== podIp) return { reason: "no-writers", record: null };
  const { absentMs } = view.absence;
  if (record.followedAtMs === null && absentMs < SERVICE_LAG_MS_MAX) {
    const isEarlyTurn = absentMs >= USUAL_LAG_MS_MAX && !view.hasDisconnectedEarly && !view.getsReaders;
    return { reason: isEarlyTurn ? "usual-lag-is-over" : "service-may-lag", record };
  }
  // The time is fixed once, so that neither a retry nor a restart of the member affects later sessions.
  const followedAtMs = record.followedAtMs ?? view.nowWallMs;
  return { reason: "service-has-followed", record: { podIp, followedAtMs } };
}
