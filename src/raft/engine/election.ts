import type { MemberId, Term } from "../../base/ids.ts";
import type { Message } from "./message.ts";
import { voteOutcome, votersOf } from "./quorum.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from "./roles.ts";
import type { EngineState } from "./state.ts";

/**
 * Raft elections: requesting, granting and counting votes (Raft §5.2 and §5.4.1, and thesis §9.6 for
 * PreVote).
 *
 * A member whose election timeout has expired first runs a pre-vote, which changes no term. The member starts
 * a real election only if a quorum would vote for it. Each member votes at most once per term, and only for a
 * candidate whose log is at least as up to date as its own. So a term has at most one leader, and that leader
 * has every committed entry.
 */

type VoteRequest = Extract<Message, { type: "pre-vote" | "vote" }>;
type VoteResponse = Extract<Message, { type: "pre-vote-response" | "vote-response" }>;

/**
 * Advances the timers of a member that is not the leader. When the election timeout expires, the member
 * starts a pre-vote if it may campaign (Raft §5.2). Any other member only forgets its leader, because a host
 * learns from the lack of a leader that it may be cut off.
 */
export function tickElection(state: EngineState, ticks: number): void {
  state.ticksSinceLeaderContact += ticks;
  state.electionElapsed += ticks;
  if (state.electionElapsed < state.electionTimeoutTicks) return;
  if (state.mayCampaign) startPreVote(state);
  else state.leaderId = null;
}

/**
 * Cancels the extra time (`Timing.slackTicks`) that a follower grants an idle leader. It is called when the
 * connection to the leader breaks, because missing heartbeats then cannot be explained by an idle group.
 */
export function cancelIdleTimeoutExtension(state: EngineState): void {
  state.ticksSinceLeaderContact = Math.max(0, state.ticksSinceLeaderContact);
  state.electionElapsed = Math.max(0, state.electionElapsed);
}

/**
 * Handles proof that the leader's process has exited. This member drops its leader stickiness, and campaigns
 * without waiting for the election timeout.
 *
 * All voters get the proof at almost the same moment. So they campaign in the order of their ids, one
 * heartbeat interval apart. The first voter waits a third of an interval, so that the others have their proof
 * by then and will vote.
 */
export function handleLeaderExit(state: EngineState): void {
  const { heartbeatTicks, electionTicksMin } = state.timing;
  const voters = votersOf(state.membership.latest.config);
  const campaignRank = voters.filter((id) => id !== state.leaderId && id < state.id).length;
  state.leaderId = null;
  state.ticksSinceLeaderContact = Math.max(state.ticksSinceLeaderContact, electionTicksMin);
  state.electionElapsed = state.electionTimeoutTicks - Math.ceil((campaignRank + 1 / 3) * heartbeatTicks);
}

/**
 * Starts a pre-vote, which asks the voters whether they would elect this member. The only voter of a group
 * needs no answers, and starts the real election at once.
 */
export function startPreVote(state: EngineState): void {
  becomePreCandidate(state);
  askForVotes(state, "pre-vote", false);
  countVotes(state);
}

/**
 * Starts a real election in the next term.
 * @param isTransfer true if the leader has requested this election, so that voters ignore leader stickiness.
 */
export function startVote(state: EngineState, isTransfer: boolean): void {
  becomeCandidate(state);
  askForVotes(state, "vote", isTransfer);
}

/**
 * Checks whether leader stickiness (thesis §4.2.3) forbids this member to vote. A leader, and a member that
 * has had contact with a leader within the minimum election timeout, votes for no other member. PreVote alone
 * does not stop a removed member whose log is up to date from disrupting the group.
 */
export function isLeaderSticky(state: EngineState): boolean {
  return state.role.kind === "leader" || state.ticksSinceLeaderContact < state.timing.electionTicksMin;
}

/**
 * Answers a request for a vote or a pre-vote. Any member may ask and every member answers, whatever the
 * answering member's configuration says, because that configuration may be outdated (thesis §4.1).
 */
export function handleVoteRequest(state: EngineState, message: VoteRequest): void {
  const isFree =
    state.vote === message.from ||
    (state.vote === null && state.leaderId === null) ||
    (message.type === "pre-vote" && message.term > state.term);
  const isGranted = isFree && state.log.isUpToDate(message.last);
  if (message.type === "pre-vote") {
    // The response to a granted pre-vote carries the requested term. If it carried this member's lower term,
    // the candidate would drop it as stale, and a member with an old term could never help to finish an
    // election.
    const term: Term = isGranted ? message.term : state.term;
    state.send(message.from, { type: "pre-vote-response", isGranted }, term);
    return;
  }
  state.send(message.from, { type: "vote-response", isGranted });
  if (!isGranted) return;
  state.vote = message.from;
  state.resetElectionTimeout();
}

/**
 * Handles the response to a vote or pre-vote request. A response that belongs to an earlier election is
 * ignored.
 */
export function handleVoteResponse(state: EngineState, message: VoteResponse): void {
  const { role } = state;
  const isForCurrentElection =
    message.type === "vote-response"
      ? role.kind === "candidate"
      : role.kind === "pre-candidate" && (!message.isGranted || message.term === state.term + 1);
  if (isForCurrentElection) recordVote(state, message.from, message.isGranted);
}

/**
 * Records a voter's answer, and acts on the election's outcome if that is decided. Only the first answer of
 * each voter is counted.
 */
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
