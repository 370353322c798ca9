import { assert, defined } from "../../base/assert.ts";
import type { LogIndex, MemberId } from "../../base/ids.ts";
import { beatTicks } from "./followers.ts";
import { next, previous } from "./log.ts";
import type { Entry, Message } from "./message.ts";
import type { Progress } from "./progress.ts";
import { hasQuorum, quorumIndex, votersOf } from "./quorum.ts";
import { confirmReads, takesRound } from "./reads.ts";
import { becomeFollower } from "./roles.ts";
import type { EngineState, LeaderRole } from "./state.ts";
import { continueTransfer, tickTransfer } from "./transfer.ts";

/** Replication of the log: the leader's side first, then the follower's (Raft §5.3, §5.4.2). */

type Append = Extract<Message, { type: "append" }>;
type AppendResponse = Extract<Message, { type: "append-response" }>;
type Heartbeat = Extract<Message, { type: "heartbeat" }>;
type HeartbeatResponse = Extract<Message, { type: "heartbeat-response" }>;

// --- The leader -------------------------------------------------------------------------------------------------

/**
 * Time passes for a leader: it steps down if it hears no quorum, and sends heartbeats when they are due.
 *
 * @param trueTicks the ticks that really passed: after a long pause there may be another leader, so this one must not
 *   continue.
 */
export function tickLeader(state: EngineState, leader: LeaderRole, trueTicks: number, ticks: number): void {
  for (const progress of leader.progress.values()) progress.quietTicks += trueTicks;
  if (!hearsQuorum(state, leader)) {
    becomeFollower(state, state.term, null);
    return;
  }
  tickTransfer(state, leader, trueTicks);
  leader.heartbeatElapsed += ticks;
  if (leader.heartbeatElapsed >= beatTicks(state, leader)) beat(state, leader);
}

/** A leader that hears no quorum must step down (CheckQuorum, thesis §6.2). */
function hearsQuorum(state: EngineState, leader: LeaderRole): boolean {
  const { quorumTicks = state.activeTicks } = state.timing;
  const isHeard = (id: MemberId) => (leader.progress.get(id)?.quietTicks ?? quorumTicks) < quorumTicks;
  return hasQuorum(state.membership.latest.config, (id) => id === state.id || isHeard(id));
}

/** Sends a round of heartbeats for waiting reads. */
export function beatForReads(state: EngineState, leader: LeaderRole): void {
  if (takesRound(state, leader)) beat(state, leader);
  // Also without an answer: a group of one confirms itself, and the group may shrink while a read waits.
  confirmReads(state, leader);
}

function beat(state: EngineState, leader: LeaderRole): void {
  leader.heartbeatElapsed = 0;
  leader.round += 1;
  for (const [id, progress] of leader.progress) {
    // At most what the follower is known to have. Otherwise it could not tell whether its entry is the committed one.
    const commit = Math.min(state.log.commitIndex, progress.matchIndex) as LogIndex;
    state.sendAtOnce(id, { type: "heartbeat", commit, round: leader.round });
  }
}

/** Sends each follower the next entries. Called once per `ready`, so that many proposals travel in one message. */
export function replicate(state: EngineState, leader: LeaderRole): void {
  for (const [id, progress] of leader.progress) {
    while (sendAppend(state, id, progress)) {
      // Until there is nothing more to send, or the window is full.
    }
  }
}

/** @returns true if more can be sent at once. */
function sendAppend(state: EngineState, id: MemberId, progress: Progress): boolean {
  const { log, limits } = state;
  const isPaused = progress.isPaused(limits);
  // A full window of lost messages would wait for ever. So an answered heartbeat allows an empty append.
  if (progress.state === "snapshot" || (isPaused && !(progress.mustAsk && progress.state === "replicate"))) {
    return false;
  }
  const previousIndex = previous(progress.nextIndex);
  const previousTerm = log.termAt(previousIndex);
  if (previousTerm === null) {
    wantSnapshot(state, id, progress);
    return false;
  }
  const countMax = Math.min(limits.appendEntriesMax, sendableTo(state, id) - previousIndex);
  const entries =
    countMax > 0 && !isPaused ? log.slice(progress.nextIndex, countMax, limits.appendBytesMax) : [];
  const toldCommit = Math.min(log.commitIndex, previousIndex + entries.length) as LogIndex;
  const isCommitNews = progress.state === "replicate" && toldCommit > progress.toldCommit;
  if (entries.length === 0 && !isCommitNews && !progress.mustAsk && progress.state === "replicate")
    return false;
  state.sendAtOnce(id, {
    type: "append",
    previous: { index: previousIndex, term: previousTerm },
    entries,
    commit: log.commitIndex,
  });
  progress.toldCommit = toldCommit;
  progress.sent(entries);
  return entries.length > 0;
}

/**
 * The last entry that this follower may get. A learner gets only committed entries. With a longer log than all voters
 * it could only refuse its vote to them, and the leader that sent the entries may be gone for good.
 */
function sendableTo({ log, membership }: EngineState, id: MemberId): LogIndex {
  return votersOf(membership.latest.config).includes(id) ? log.last.index : log.commitIndex;
}

/** Not for a silent follower: the transfer would fail again and again. */
function wantSnapshot(state: EngineState, id: MemberId, progress: Progress): void {
  if (progress.quietTicks >= state.timing.electionTicksMin) return;
  progress.needSnapshot();
  state.snapshotsWanted.push(id);
}

/** The transfer of the snapshot has ended, successfully or not. A probe finds out which. */
export function endSnapshot(state: EngineState, leader: LeaderRole, id: MemberId): void {
  leader.progress.get(id)?.endSnapshot(next(state.log.floor.index));
}

/**
 * A follower reports its last matching entry, or where its log differs. Then the leader compares earlier entries
 * (Raft §5.3).
 */
export function handleAppendResponse(state: EngineState, leader: LeaderRole, message: AppendResponse): void {
  const progress = leader.progress.get(message.from);
  if (progress === undefined) return;
  progress.heard();
  if (message.rejection !== null) {
    const { index, term } = message.rejection;
    progress.rejected(message.index, state.log.findAgreement(index, term).index);
    return;
  }
  assert(
    message.index <= state.log.last.index,
    "a follower that matches holds nothing that its leader lacks",
  );
  if (progress.accepted(message.index, state.log.floor.index)) advanceCommit(state, leader);
  continueTransfer(state, leader, message.from);
}

/** A follower has answered a heartbeat: the leader continues to send if it lacks entries or its log is unknown. */
export function handleHeartbeatResponse(
  state: EngineState,
  leader: LeaderRole,
  message: HeartbeatResponse,
): void {
  const progress = leader.progress.get(message.from);
  if (progress === undefined) return;
  progress.heard();
  progress.answeredRound = Math.max(progress.answeredRound, message.round);
  confirmReads(state, leader);
  if (progress.state === "probe" || progress.matchIndex < state.log.last.index) progress.resume();
}

/**
 * An entry is committed once a quorum has it *and* it is of the leader's own term. Older entries are committed with
 * it. Counting copies of older entries alone would commit entries that a later leader may overwrite (Raft figure 8).
 *
 * The leader counts its own copy only once it is on disk.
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

/** The caller has checked that the sender leads this term. */
export function handleAppend(state: EngineState, message: Append): void {
  const { log } = state;
  const respond = (index: LogIndex): void =>
    state.send(message.from, { type: "append-response", index, rejection: null });
  // An old message, or one from below the floor. This is no conflict: committed entries agree with every leader's
  // log.
  if (message.previous.index < log.commitIndex) {
    respond(log.commitIndex);
    return;
  }
  if (!log.holds(message.previous)) {
    const rejection = log.findAgreement(message.previous.index, message.previous.term);
    state.send(message.from, { type: "append-response", index: message.previous.index, rejection });
    return;
  }
  const news = firstNews(state, message.entries);
  if (news < message.entries.length) state.append(message.entries.slice(news));
  const lastIndex = (message.previous.index + message.entries.length) as LogIndex;
  // Not up to this log's last entry: entries after those of the message may be from another leader.
  state.commitTo(Math.min(message.commit, lastIndex) as LogIndex);
  respond(lastIndex);
}

/** The leader is alive, and says how far this member may apply: never further than what it is known to have. */
export function handleHeartbeat(state: EngineState, message: Heartbeat): void {
  state.commitTo(message.commit);
  state.send(message.from, { type: "heartbeat-response", round: message.round });
}

/**
 * The index from which `entries` are new. The log may be truncated only from the first entry that *conflicts*: an
 * old, shorter message must not remove entries that were acknowledged since.
 */
function firstNews(state: EngineState, entries: readonly Entry[]): number {
  const at = entries.findIndex((entry) => !state.log.holds(entry));
  if (at < 0) return entries.length;
  const { index } = defined(entries[at], "an entry that was found exists");
  assert(index > state.log.commitIndex, "a committed entry is never overwritten");
  assert(index <= next(state.log.last.index), "an append message has no gap");
  return at;
}
