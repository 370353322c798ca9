import type { MemberId } from "../../base/ids.ts";
import { hasQuorum } from "./quorum.ts";
import type { ReadId } from "./read-state.ts";
import type { EngineState, LeaderRole } from "./state.ts";

/**
 * Linearizable reads without a log entry (ReadIndex, thesis §6.4). A leader may answer a read from its state
 * machine if it was still the leader after the read arrived, and if it knows which entries are committed.
 *
 * Each read therefore waits until a quorum has answered a heartbeat round that *starts* after the read
 * arrived. Rounds are numbered within a term, so a response to an older round cannot confirm a read. (In etcd
 * #20418, a repeated read used the old number and returned stale data.)
 */

export type ReadAnswer =
  | { readonly ok: true }
  | {
      readonly ok: false;
      readonly reason: "not-leader" | "overloaded";
      readonly leaderId: MemberId | null;
    };

/** Queues a linearizable read. Only the leader accepts reads. The result is part of a later `Ready`. */
export function startRead(state: EngineState, id: ReadId): ReadAnswer {
  const { role, leaderId, limits } = state;
  if (role.kind !== "leader") return { ok: false, reason: "not-leader", leaderId };
  if (role.reads.length >= limits.readsMax) return { ok: false, reason: "overloaded", leaderId };
  role.reads.push({ id, confirmedBy: null });
  return { ok: true };
}

/**
 * Assigns the waiting reads to the next heartbeat round, and returns true if the caller must start that round
 * now. Reads use one round at a time, so the reads that arrive during a round share the next one.
 */
export function assignReadsToNextRound(state: EngineState, leader: LeaderRole): boolean {
  const { reads } = leader;
  // A leader does not know which entries are committed until an entry of its own term is committed (Raft §8).
  if (reads.length === 0 || state.log.commitIndex < leader.termStart) return false;
  if (reads[0]?.confirmedBy !== null) return false;
  for (const read of reads) {
    read.confirmedBy = { index: state.log.commitIndex, round: leader.round + 1 };
  }
  return true;
}

/** Completes the waiting reads whose heartbeat round a quorum has answered. */
export function confirmReads(state: EngineState, leader: LeaderRole): void {
  const { config } = state.membership.latest;
  for (;;) {
    const read = leader.reads[0];
    const readRound = read?.confirmedBy ?? null;
    if (read === undefined || readRound === null) return;
    const isConfirmed = hasQuorum(config, (id) => {
      return id === state.id || (leader.progress.get(id)?.answeredRound ?? 0) >= readRound.round;
    });
    if (!isConfirmed) return;
    leader.reads.shift();
    state.readStates.push({ id: read.id, index: readRound.index });
  }
}

/** Fails all waiting reads, because this member has lost the leadership. */
export function failReads(state: EngineState, leader: LeaderRole): void {
  for (const { id } of leader.reads) state.readStates.push({ id, index: null });
}
