/**
 * The calls of a Raft snapshot transfer. The leader offers a snapshot, the follower reads it in chunks, and
 * then the follower reports the result.
 */
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import { asRecord } from "../../base/records.ts";
import type { ClusterConfig, SnapshotMeta } from "../../raft/engine/message.ts";

export const OFFER_METHOD = "snapshot.offer";
/**
 * The call that reads one chunk over the bulk connection. Its payload is `{ id, offset }`, and its answer is
 * raw bytes.
 */
export const READ_METHOD = "snapshot.read";
/** The call by which the follower reports that it has finished. Its payload is `{ id, error }`. */
export const DONE_METHOD = "snapshot.done";

export const CHUNK_BYTES = 256 * 1024;
/** A larger snapshot is refused. */
export const SNAPSHOT_BYTES_MAX = 1024 * 1024 * 1024;

export interface SnapshotOffer {
  /** The SHA-256 of the file, in hexadecimal. The same state gives the same id on every member. */
  readonly id: string;
  readonly bytes: number;
  /** The term of the leader that offers the snapshot. */
  readonly term: Term;
  readonly meta: SnapshotMeta;
}

/** Validates an offer that came over the network. Returns null if it is invalid. */
export function parseOffer(value: unknown): SnapshotOffer | null {
  const { id, bytes, term, meta } = asRecord(value);
  if (typeof id !== "string" || !/^[0-9a-f]{64}$/.test(id)) return null;
  if (!isCount(bytes) || bytes === 0 || bytes > SNAPSHOT_BYTES_MAX || !isCount(term)) return null;
  const { index: metaIndex, term: metaTerm, config } = asRecord(meta);
  const { index: configIndex, config: members } = asRecord(config);
  if (!isCount(metaIndex) || !isCount(metaTerm) || !isCount(configIndex)) return null;
  const { voters, outgoing, learners, learnersNext } = asRecord(members);
  if (!isIdList(voters) || !isIdList(outgoing) || !isIdList(learners) || !isIdList(learnersNext)) return null;
  const clusterConfig: ClusterConfig = { voters, outgoing, learners, learnersNext };
  return {
    id,
    bytes,
    term: term as Term,
    meta: {
      index: metaIndex as LogIndex,
      term: metaTerm as Term,
      config: { index: configIndex as LogIndex, config: clusterConfig },
    },
  };
}

/** Parses the payload of `READ_METHOD`. Returns null if it is invalid. */
export function parseChunkRequest(value: unknown): { readonly id: string; readonly offset: number } | null {
  const { id, offset } = asRecord(value);
  return typeof id === "string" && isCount(offset) ? { id, offset } : null;
}

/** Parses the payload of `DONE_METHOD`. Returns null if it is invalid. */
export function parseDoneReport(
  value: unknown,
): { readonly id: string; readonly error: string | null } | null {
  const { id, error } = asRecord(value);
  if (typeof id !== "string") return null;
  return { id, error: typeof error === "string" ? error : null };
}

function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

function isIdList(value: unknown): value is readonly MemberId[] {
  return Array.isArray(value) && value.every((id) => typeof id === "string");
}
