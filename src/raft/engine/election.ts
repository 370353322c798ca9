import type { MemberId, Term } from "../../base/ids.ts";
import type { Message } from "./message.ts";
import { voteOutcome, votersOf } from "./quorum.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./roles.ts";
import type { EngineState } from "./state.ts";

/** Elections: asking for votes, giving them, counting them (Raft §5.2, §5.4.1; pre-vote: thesis §9.6). */

type VoteRequest = Extract<Message, { type: "pre-vote" | "vote" }>;
type VoteResponse = Extract<Message, { type: "pre-vote-response" | "vote-response" }>;

/** Time passes for a member that does not lead. After the election timeout it asks whether it could win (Raft §5.2). */
export function tickElection(state: EngineState, ticks: number): void {
  state.quietTicks += ticks;
  state.electionElapsed += ticks;
  if (state.electionElapsed >= state.patienceTicks && state.isPromotable) startPreVote(state);
}

/** The connection to the leader broke, so its silence is no rest. */
export function endSlack(state: EngineState): void {
  state.quietTicks = Math.max(0, state.quietTicks);
  state.electionElapsed = Math.max(0, state.electionElapsed);
}

/**
 * This member has proof that its leader's process has ended. It is loyal no more, and campaigns without a timeout. All voters learn that
 * within a moment, so they take turns, a heartbeat apart, and the first waits until the others have their proof, too.
 */
export function giveUpLeader(state: EngineState): void {
  const { heartbeatTicks, electionTicksMin } = state.timing;
  const voters = votersOf(state.membership.latest.config);
  const turn = voters.filter((id) => id !== state.leaderId && id < state.id).length;
  state.leaderId = null;
  state.quietTicks = Math.max(state.quietTicks, electionTicksMin);
  state.electionElapsed = state.patienceTicks - Math.ceil((turn + 1 / 3) * heartbeatTicks);
}

/** Asks whether a campaign would succeed. An only voter knows that, and continues at once. */
export function startPreVote(state: EngineState): void {
  becomePreCandidate(state);
  askForVotes(state, "pre-vote", false);
  countVotes(state);
}

/** @param isTransfer the leader wants this election, so voters may ignore that they have just heard it. */
export function startVote(state: EngineState, isTransfer: boolean): void {
  becomeCandidate(state);
  askForVotes(state, "vote", isTransfer);
}

/**
 * Leader stickiness (thesis §4.2.3): a member that heard a leader within the minimum election timeout does not vote
 * for another. PreVote alone does not stop a removed member whose log is up to date.
 */
export function isLoyal(state: EngineState): boolean {
  return state.role.kind === "leader" || state.quietTicks < state.timing.electionTicksMin;
}

/**
 * Any member may ask, and every member answers, whatever its own configuration says: it may be outdated (thesis
 * §4.1).
 */
export function handleVoteRequest(state: EngineState, message: VoteRequest): void {
  const isFree =
    state.vote === message.from ||
    (state.vote === null && state.leaderId === null) ||
    (message.type === "pre-vote" && message.term > state.term);
  const isGranted = isFree && state.log.isUpToDate(message.last);
  if (message.type === "pre-vote") {
    // A granted pre-vote repeats the requested term. With the sender's own, lower term it would be dropped as old,
    // and a member with an old term could never help to finish an election.
    const term: Term = isGranted ? message.term : state.term;
    state.send(message.from, { type: "pre-vote-response", isGranted }, term);
    return;
  }
  state.send(message.from, { type: "vote-response", isGranted });
  if (!isGranted) return;
  state.vote = message.from;
  state.resetPatience();
}

/** A vote or pre-vote has arrived. It is ignored if it belongs to an election that is over. */
export function handleVoteResponse(state: EngineState, message: VoteResponse): void {
  const { role } = state;
  const isAwaited =
    message.type === "vote-response"
      ? role.kind === "candidate"
      : role.kind === "pre-candidate" && (!message.isGranted || message.term === state.term + 1);
  if (isAwaited) recordVote(state, message.from, message.isGranted);
}

/** Only the first answer of each voter counts. */
export function recordVote(state: EngineState, from: MemberId, isGranted: boolean): void {
  const { role } = state;
  if (role.kind !== "candidate" && role.kind !== "pre-candidate") return;
  if (!role.votes.has(from)) role.votes.set(from, isGranted);
  countVotes(state);
}

function askForVotes(state: EngineState, type: VoteRequest["type"], isTransfer: boolean): void {
  const term = (type === "pre-vote" ? state.term + 1 : state.term) as Term;
  for (const id of votersOf(state.membership.latest.config)) {
    if (id !== state.id) state.send(id, { type, last: state.log.last, isTransfer }, term);
  }
}

function countVotes(state: EngineState): void {
  const { role } = state;
  if (role.kind !== "candidate" && role.kind !== "pre-candidate") return;
  const outcome = voteOutcome(state.membership.latest.config, role.votes);
  if (outcome === "pending") return;
  if (outcome === "lost") becomeFollower(state, state.term, null);
  else if (role.kind === "pre-candidate") startVote(state, false);
  else becomeLeader(state);
}
