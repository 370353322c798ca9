import { assert, defined } from "../../base/assert.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import { heartbeatIntervalTicks } from "./followers.ts";
import { indexAfter, previous } from "./log.ts";
import type { Entry, Message } from "./message.ts";
import type { Progress } from "./progress.ts";
import { hasQuorum, quorumIndex, votersOf } from "./quorum.ts";
import { assignReadsToNextRound, confirmReads } from "./reads.ts";
import { becomeFollower } from "./roles.ts";
import type { EngineState, LeaderRole } from "./state.ts";
import { continueTransfer, tickTransfer } from "./transfer.ts";

/**
 * Replicates the log (Raft §5.3, §5.4.2). This file has the leader's side first, and then the follower's
 * side.
 *
 * A follower accepts an append only if its log has the entry that precedes the new ones. So two logs that
 * share an entry are equal up to that entry. An entry is committed once a quorum has it on disk, together
 * with an entry of the leader's own term. A committed entry is never overwritten.
 */

type Append = Extract<Message, { type: "append" }>;
type AppendResponse = Extract<Message, { type: "append-response" }>;
type Heartbeat = Extract<Message, { type: "heartbeat" }>;
type HeartbeatResponse = Extract<Message, { type: "heartbeat-response" }>;

// --- The leader -------------------------------------------------------------------------------------------------

/**
 * Advances the leader's timers. The leader steps down if no quorum has responded recently, and otherwise
 * sends heartbeats when they are due.
 *
 * @param trueTicks the ticks that really passed. After a long pause of its process there may be another
 * leader, so this leader must not continue.
 */
export function tickLeader(state: EngineState, leader: LeaderRole, trueTicks: number, ticks: number): void {
  for (const progress of leader.progress.values()) progress.ticksSinceResponse += trueTicks;
  if (!isQuorumResponding(state, leader)) {
    becomeFollower(state, state.term, null);
    return;
  }
  tickTransfer(state, leader, trueTicks);
  leader.heartbeatElapsed += ticks;
  if (leader.heartbeatElapsed >= heartbeatIntervalTicks(state, leader)) sendHeartbeats(state, leader);
}

/**
 * Checks whether a quorum has responded within `Timing.quorumTicks`. Otherwise the leader must step down
 * (CheckQuorum, thesis §6.2).
 */
function isQuorumResponding(state: EngineState, leader: LeaderRole): boolean {
  const { quorumTicks = state.followerTimeoutTicks } = state.timing;
  const isResponding = (id: MemberId) =>
    (leader.progress.get(id)?.ticksSinceResponse ?? quorumTicks) < quorumTicks;
  return hasQuorum(state.membership.latest.config, (id) => id === state.id || isResponding(id));
}

/** Sends a round of heartbeats if waiting reads need one, and completes the reads that are confirmed. */
export function sendHeartbeatsForReads(state: EngineState, leader: LeaderRole): void {
  if (assignReadsToNextRound(state, leader)) sendHeartbeats(state, leader);
  // Reads are checked even if no response has arrived, because the only voter of a group confirms its own
  // reads, and the group may shrink while a read waits.
  confirmReads(state, leader);
}

function sendHeartbeats(state: EngineState, leader: LeaderRole): void {
  leader.heartbeatElapsed = 0;
  leader.round += 1;
  for (const [id, progress] of leader.progress) {
    // A heartbeat's commit index is capped at the index that the follower is known to have. Above that index,
    // the follower could not know whether its entry is the committed one.
    const commit = Math.min(state.log.commitIndex, progress.matchIndex) as LogIndex;
    state.sendAtOnce(id, { type: "heartbeat", commit, round: leader.round });
  }
}

/**
 * Sends each follower its next entries. This runs once per call of `Engine.ready`, so that many proposals
 * travel in one message.
 */
export function replicate(state: EngineState, leader: LeaderRole): void {
  for (const [id, progress] of leader.progress) {
    while (sendAppend(state, id, progress)) {
      // The loop runs until there is nothing more to send, or the follower's window is full.
    }
  }
}

/**
 * Sends the follower one append if one is due, or requests a snapshot if the entries were compacted away.
 * @returns true if the append had entries, so that more may be sent at once.
 */
function sendAppend(state: EngineState, id: MemberId, progress: Progress): boolean {
  const { log, limits } = state;
  const isPaused = progress.isPaused(limits);
  // If all messages of a full window were lost, the leader would wait for ever. So an answered heartbeat
  // allows one empty append even though the window is full.
  if (
    progress.state === "snapshot" ||
    (isPaused && !(progress.mustSendAppend && progress.state === "replicate"))
  ) {
    return false;
  }
  const previousIndex = previous(progress.nextIndex);
  const previousTerm = log.termAt(previousIndex);
  if (previousTerm === null) {
    requestSnapshot(state, id, progress);
    return false;
  }
  const countMax = Math.min(limits.appendEntriesMax, lastSendableIndex(state, id) - previousIndex);
  const entries =
    countMax > 0 && !isPaused ? log.slice(progress.nextIndex, countMax, limits.appendBytesMax) : [];
  const sentCommitIndex = Math.min(log.commitIndex, previousIndex + entries.length) as LogIndex;
  const hasNewCommitIndex = progress.state === "replicate" && sentCommitIndex > progress.sentCommitIndex;
  if (
    entries.length === 0 &&
    !hasNewCommitIndex &&
    !progress.mustSendAppend &&
    progress.state === "replicate"
  )
    return false;
  state.sendAtOnce(id, {
    type: "append",
    previous: { index: previousIndex, term: previousTerm },
    entries,
    commit: log.commitIndex,
  });
  progress.sentCommitIndex = sentCommitIndex;
  progress.sent(entries);
  return entries.length > 0;
}

/**
 * Returns the last index that this follower may receive. A learner gets only committed entries. A learner
 * with a longer log than all voters would refuse its vote to every one of them, and the leader that sent the
 * extra entries may be gone for good.
 */
function lastSendableIndex({ log, membership }: EngineState, id: MemberId): LogIndex {
  return votersOf(membership.latest.config).includes(id) ? log.last.index : log.commitIndex;
}

/**
 * Requests a snapshot for the follower, unless the follower is unresponsive. A transfer to an unresponsive
 * follower would fail again and again.
 */
function requestSnapshot(state: EngineState, id: MemberId, progress: Progress): void {
  if (progress.ticksSinceResponse >= state.timing.electionTicksMin) return;
  progress.startSnapshot();
  state.snapshotsWanted.push(id);
}

/** Handles the end of a snapshot transfer, whether it succeeded or failed. The next probe finds out which. */
export function endSnapshot(state: EngineState, leader: LeaderRole, id: MemberId): void {
  leader.progress.get(id)?.endSnapshot(indexAfter(state.log.floor.index));
}

/**
 * Handles a follower's response to an append. The follower reports either its last matching entry, or where
 * its log differs. After a rejection the leader retries with earlier entries (Raft §5.3).
 */
export function handleAppendResponse(state: EngineState, leader: LeaderRole, message: AppendResponse): void {
  const progress = leader.progress.get(message.from);
  if (progress === undefined) return;
  progress.recordResponse();
  if (message.rejection !== null) {
    const { index, term } = message.rejection;
    progress.rejected(message.index, state.log.findLastPossibleMatch(index, term).index);
    return;
  }
  assert(
    message.index <= state.log.last.index,
    "a follower that matches holds nothing that its leader lacks",
  );
  if (progress.recordAccepted(message.index, state.log.floor.index)) advanceCommit(state, leader);
  continueTransfer(state, leader, message.from);
}

/**
 * Handles a follower's response to a heartbeat. The leader resumes sending appends if the follower lacks
 * entries, or if the leader does not know yet where the two logs agree.
 */
export function handleHeartbeatResponse(
  state: EngineState,
  leader: LeaderRole,
  message: HeartbeatResponse,
): void {
  const progress = leader.progress.get(message.from);
  if (progress === undefined) return;
  progress.recordResponse();
  progress.answeredRound = Math.max(progress.answeredRound, message.round);
  confirmReads(state, leader);
  if (progress.state === "probe" || progress.matchIndex < state.log.last.index) progress.resume();
}

/**
 * Advances the leader's commit index. An entry is committed once a quorum has it *and* it is of the leader's
 * own term, and all older entries are committed with it. Counting the copies of an older term's entry would
 * commit an entry that a later leader may overwrite (Raft figure 8).
 *
 * The leader counts its own copy only once that copy is on disk.
 */
export function advanceCommit(state: EngineState, leader: LeaderRole): void {
  const index = quorumIndex(state.membership.latest.config, (id) =>
    id === state.id ? state.log.stableIndex : (leader.progress.get(id)?.matchIndex ?? (0 as LogIndex)),
  );
  if (index <= state.log.commitIndex || state.log.termAt(index) !== state.term) return;
  state.commitTo(index);
  while (leader.uncommitted[0] !== undefined && leader.uncommitted[0].last <= index) {
    leader.uncommittedBytes -= leader.uncommitted[0].bytes;
    leader.uncommitted.shift();
  }
}

// --- The follower -----------------------------------------------------------------------------------------------

/** Handles an append on a follower. The caller has checked that the sender is the leader of this term. */
export function handleAppend(state: EngineState, message: Append): void {
  const { log } = state;
  const respond = (index: LogIndex): void =>
    state.send(message.from, { type: "append-response", index, rejection: null });
  // The message is stale, or starts below the floor of this log. That is not a conflict, because committed
  // entries agree with every leader's log.
  if (message.previous.index < log.commitIndex) {
    respond(log.commitIndex);
    return;
  }
  if (!log.hasEntry(message.previous)) {
    const rejection = log.findLastPossibleMatch(message.previous.index, message.previous.term);
    state.send(message.from, { type: "append-response", index: message.previous.index, rejection });
    return;
  }
  const firstNewOffset = offsetOfFirstNewEntry(state, message.entries);
  if (firstNewOffset < message.entries.length) state.append(message.entries.slice(firstNewOffset));
  const lastIndex = (message.previous.index + message.entries.length) as LogIndex;
  // The commit index advances only to the message's last entry, not to this log's last entry, because later
  // entries of this log may come from another leader.
  state.commitTo(Math.min(message.commit, lastIndex) as LogIndex);
  respond(lastIndex);
}

/**
 * Handles a heartbeat on a follower. The heartbeat's commit index can be used as it is, because the leader
 * caps it at the index that this follower is known to have.
 */
export function handleHeartbeat(state: EngineState, message: Heartbeat): void {
  state.commitTo(message.commit);
  state.send(message.from, { type: "heartbeat-response", round: message.round });
}

/**
 * Returns the offset in `entries` of the first entry that the log does not have, or the length of `entries`
 * if the log has them all. The log may be truncated only from the first entry that *conflicts*, because a
 * stale, shorter message must not remove entries that were acknowledged since.
 */
function offsetOfFirstNewEntry(state: EngineState, entries: readonly Entry[]): number {
  const at = entries.findIndex((entry) => !state.log.hasEntry(entry));
  if (at < 0) return entries.length;
  const { index } = defined(entries[at], "an entry that was found exists");
  assert(index > state.log.commitIndex, "a committed entry is never overwritten");
  assert(index <= indexAfter(state.log.last.index), "an append message has no gap");
  return at;
}
