/**
 * Gets this member's commands committed. Each command is proposed to the Raft leader repeatedly, until this
 * member has applied it or its deadline has passed.
 *
 * A command takes effect at most once, however often it is proposed, because all attempts carry the same
 * sequence number of this member's client session. If a leader may have received an attempt, a missed
 * deadline is reported as `unknown`, never as a failure.
 */

import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import type { Command } from "../../cluster/command.ts";
import type { ClientSession, EntryData } from "../../cluster/command-codec.ts";
import type { ProposeResult } from "../../cluster/consensus.ts";
import { PeerError } from "../../peer/peer-error.ts";
import type { EntryId } from "../../raft/engine/message.ts";
import type { CommandReply } from "../../store/command-reply.ts";

/**
 * How far a new sequence number may be ahead of the session's oldest pending command. Further commands wait,
 * because the state machine retains only a thousand unacknowledged results per client.
 */
const SEQUENCE_WINDOW = 900;

/** The leader's answer to a proposal. */
export type ProposalVerdict =
  | { readonly ok: true; readonly id: EntryId }
  | {
      readonly ok: false;
      readonly reason: string;
      /** True if the command will never be accepted, so that retrying is useless. */
      readonly isFinal: boolean;
      /** True if the command was refused because too many other commands are pending. */
      readonly isOverloaded?: boolean;
    };

export interface ProposalPorts {
  /** Returns the leader's id, null if this member is the leader, or `undefined` if no leader is known. */
  leader(): MemberId | null | undefined;
  /** Proposes to this member's own Raft engine. */
  proposeLocally(data: EntryData): ProposalVerdict;
  /** Proposes to the leader over the network. Rejects with a `PeerError`. */
  proposeToLeader(leader: MemberId, data: EntryData, deadlineMs: number): Promise<ProposalVerdict>;
  newClientId(): string;
  nowMs(): number;
}

/** The largest number of pending proposals. Further commands are refused. */
export const PROPOSALS_MAX = 1000;

/** The delay between two attempts, unless an event triggers the next attempt earlier. */
const RETRY_DELAY_MS = 50;

/** If the leader does not answer within this time, the command is proposed again. */
const LEADER_ANSWER_TIMEOUT_MS = 1000;

/**
 * The time limit for opening a session. After it has passed, the next command tries to open the session
 * again.
 */
const OPEN_SESSION_DEADLINE_MS = 5000;

interface Proposal {
  readonly request:
    | { readonly kind: "command"; readonly command: Command }
    | { readonly kind: "open-session" };
  readonly key: string;
  readonly done: (result: ProposeResult) => void;
  readonly endsAtMs: number;
  readonly deadlineTimer: ReturnType<typeof setTimeout>;
  /**
   * Whether the proposal waits for its next attempt, was sent to a leader that has not answered yet, or was
   * appended to the leader's log.
   */
  state: "waiting" | { readonly asking: MemberId } | { readonly accepted: EntryId };
  /**
   * The command's session and sequence number, which all attempts share. Null until the command has been
   * given a number.
   */
  sessionSequence: { readonly session: ProposerSession; readonly sequence: number } | null;
  /** The number of the current attempt. A late answer to an earlier attempt is ignored. */
  attempt: number;
  retryTimer: ReturnType<typeof setTimeout> | null;
  /** The number of attempts that a leader may have received. Any of them may still take effect. */
  deliveredAttempts: number;
  /** Why the command has not been applied yet. */
  reason: string;
}

export class Proposals {
  readonly #ports: ProposalPorts;
  readonly #countMax: number;
  /** The pending proposals, by the command's id, or by the client id of the session that is being opened. */
  readonly #pendingProposals = new Map<string, Proposal[]>();
  #pendingCount = 0;
  #session: ProposerSession;

  constructor(ports: ProposalPorts, countMax = PROPOSALS_MAX) {
    this.#ports = ports;
    this.#countMax = countMax;
    this.#session = new ProposerSession(ports.newClientId());
  }

  /** Proposes a command, and calls `done` exactly once, within `deadlineMs`. */
  add(command: Command, deadlineMs: number, done: (result: ProposeResult) => void): void {
    if (this.#pendingCount >= this.#countMax) {
      done({
        kind: "overloaded",
        reason: `${this.#pendingCount} changes are already waiting on this member`,
      });
      return;
    }
    this.#add({ kind: "command", command }, command.id, deadlineMs, done);
  }

  /** Handles the result of an entry that this member has applied, whichever member proposed the entry. */
  replied(reply: CommandReply): void {
    switch (reply.kind) {
      case "applied":
        for (const proposal of this.#pendingProposals.get(reply.commandId) ?? [])
          this.#finish(proposal, { kind: "applied", outcome: reply.outcome });
        return;
      case "session-opened":
        this.#onSessionOpened(reply.client);
        return;
      case "session-unknown":
        this.#onSessionUnknown(reply.client, reply.commandId);
        return;
      case "session-full":
        for (const proposal of this.#pendingProposals.get(reply.commandId) ?? [])
          this.#retryLater(proposal, "too many answers wait to be acknowledged");
        return;
      case "sequence-acknowledged":
        // The entry is a late duplicate of a command whose result nobody waits for.
        return;
    }
  }

  /**
   * Retries proposals after a change of Raft's status, because an accepted entry may have been lost, or there
   * may be a new leader. Must be called after `replied`.
   */
  onRaftStatusChanged(term: Term, leaderId: MemberId | null, appliedIndex: LogIndex): void {
    for (const proposal of this.#allPending()) {
      const { state } = proposal;
      if (state !== "waiting" && "accepted" in state) {
        // The entry was accepted, but no result has come. A new leader may have truncated it, another entry
        // may have been applied at its index, or it may have arrived inside a snapshot. In each case the
        // command is proposed again.
        const hasNewerLeader = term > state.accepted.term && leaderId !== null;
        if (hasNewerLeader || appliedIndex >= state.accepted.index) proposal.state = "waiting";
      } else if (state !== "waiting" && leaderId !== null && leaderId !== state.asking) {
        proposal.deliveredAttempts += 1;
        proposal.state = "waiting";
      }
      if (proposal.state === "waiting" && leaderId !== null) this.#attempt(proposal);
    }
  }

  /** Settles all pending proposals, because the worker is stopping. */
  close(): void {
    for (const proposal of this.#allPending()) {
      proposal.reason = "this member is shutting down";
      this.#expire(proposal);
    }
  }

  #add(request: Proposal["request"], key: string, deadlineMs: number, done: Proposal["done"]): void {
    const proposal: Proposal = {
      request,
      key,
      done,
      endsAtMs: this.#ports.nowMs() + deadlineMs,
      deadlineTimer: setTimeout(() => this.#expire(proposal), deadlineMs),
      state: "waiting",
      sessionSequence: null,
      attempt: 0,
      retryTimer: null,
      deliveredAttempts: 0,
      reason: "no Raft leader is known",
    };
    this.#pendingProposals.set(key, [...(this.#pendingProposals.get(key) ?? []), proposal]);
    this.#pendingCount += 1;
    this.#attempt(proposal);
  }

  // --- The session ------------------------------------------------------------------------------------------------

  #onSessionOpened(client: string): void {
    if (client !== this.#session.client) return;
    this.#session.setOpened();
    for (const proposal of this.#pendingProposals.get(client) ?? [])
      this.#finish(proposal, { kind: "applied", outcome: { ok: true } });
    for (const proposal of this.#allPending()) if (proposal.state === "waiting") this.#attempt(proposal);
  }

  /**
   * Handles a command whose session the state machine does not know, or has evicted. If a leader received the
   * command only once, it has not taken effect, and is proposed again in a new session. Otherwise an earlier
   * attempt may have taken effect, so the result is unknown.
   */
  #onSessionUnknown(client: string, commandId: string): void {
    if (client === this.#session.client) this.#session = new ProposerSession(this.#ports.newClientId());
    for (const proposal of this.#pendingProposals.get(commandId) ?? []) {
      if (proposal.sessionSequence?.session.client !== client) continue;
      proposal.sessionSequence = null;
      if (proposal.deliveredAttempts > 1) {
        const reason =
          "the change was submitted more than once, and the result of the earlier attempt is no longer known";
        this.#finish(proposal, { kind: "unknown", reason });
        continue;
      }
      proposal.deliveredAttempts = 0;
      this.#attempt(proposal);
    }
  }

  /** Returns the entry to propose, or a sentence that explains why the proposal must wait. */
  #prepareEntry(proposal: Proposal): EntryData | string {
    const { request } = proposal;
    if (request.kind === "open-session") return { kind: "open-session", client: proposal.key };
    if (proposal.sessionSequence === null) {
      const session = this.#session;
      if (!session.isOpened) {
        if (!this.#pendingProposals.has(session.client))
          this.#add({ kind: "open-session" }, session.client, OPEN_SESSION_DEADLINE_MS, () => undefined);
        if (!session.isOpened) return "this member's Raft session is still being opened";
      }
      const sequence = session.allocateSequence();
      if (sequence === null) return "too many other changes are waiting on this member";
      proposal.sessionSequence = { session, sequence };
    }
    const { session, sequence } = proposal.sessionSequence;
    return { kind: "command", command: request.command, session: session.use(sequence) };
  }

  // --- One attempt after the other --------------------------------------------------------------------------------

  #attempt(proposal: Proposal): void {
    if (proposal.retryTimer !== null) clearTimeout(proposal.retryTimer);
    proposal.retryTimer = null;
    proposal.attempt += 1;
    const { attempt } = proposal;
    const leader = this.#ports.leader();
    if (leader === undefined) {
      this.#retryLater(proposal, "no Raft leader is known");
      return;
    }
    const data = this.#prepareEntry(proposal);
    // Opening the session may already have started another attempt, or finished the proposal.
    if (proposal.attempt !== attempt || !this.#isPending(proposal)) return;
    if (typeof data === "string") {
      this.#retryLater(proposal, data);
      return;
    }
    if (leader === null) {
      this.#onLeaderAnswer(proposal, this.#ports.proposeLocally(data));
      return;
    }
    proposal.state = { asking: leader };
    const remainingMs = Math.max(1, proposal.endsAtMs - this.#ports.nowMs());
    this.#ports.proposeToLeader(leader, data, Math.min(remainingMs, LEADER_ANSWER_TIMEOUT_MS)).then(
      (acceptance) => {
        if (proposal.attempt === attempt) this.#onLeaderAnswer(proposal, acceptance);
      },
      (error: unknown) => {
        if (proposal.attempt === attempt) this.#onAttemptFailed(proposal, error);
      },
    );
  }

  #onAttemptFailed(proposal: Proposal, error: unknown): void {
    const reason = messageOf(error);
    const kind = error instanceof PeerError ? error.kind : "lost";
    if (kind === "lost" || kind === "deadline") proposal.deliveredAttempts += 1;
    else if (kind === "overloaded" && proposal.deliveredAttempts === 0) {
      this.#finish(proposal, { kind: "overloaded", reason });
      return;
    }
    this.#retryLater(proposal, reason);
  }

  #onLeaderAnswer(proposal: Proposal, acceptance: ProposalVerdict): void {
    if (acceptance.ok) {
      proposal.deliveredAttempts += 1;
      proposal.reason = "the change is not committed to the Raft log yet";
      proposal.state = { accepted: acceptance.id };
      return;
    }
    const { reason } = acceptance;
    // If a leader may have received an earlier attempt, the command may still take effect, so it must not be
    // reported as refused.
    if (proposal.deliveredAttempts > 0) this.#retryLater(proposal, reason);
    else if (acceptance.isFinal) this.#finish(proposal, { kind: "not-proposed", reason });
    else if (acceptance.isOverloaded === true) this.#finish(proposal, { kind: "overloaded", reason });
    else this.#retryLater(proposal, reason);
  }

  #retryLater(proposal: Proposal, reason: string): void {
    proposal.state = "waiting";
    proposal.reason = reason;
    if (!this.#isPending(proposal)) return;
    if (proposal.retryTimer !== null) clearTimeout(proposal.retryTimer);
    proposal.retryTimer = setTimeout(() => this.#attempt(proposal), RETRY_DELAY_MS);
  }

  #expire(proposal: Proposal): void {
    const { deliveredAttempts, reason, state } = proposal;
    const isAsking = state !== "waiting" && "asking" in state;
    this.#finish(proposal, { kind: deliveredAttempts > 0 || isAsking ? "unknown" : "not-proposed", reason });
  }

  #finish(proposal: Proposal, result: ProposeResult): void {
    if (!this.#isPending(proposal)) return;
    clearTimeout(proposal.deadlineTimer);
    if (proposal.retryTimer !== null) clearTimeout(proposal.retryTimer);
    proposal.sessionSequence?.session.releaseSequence(proposal.sessionSequence.sequence);
    const others = (this.#pendingProposals.get(proposal.key) ?? []).filter((other) => other !== proposal);
    if (others.length === 0) this.#pendingProposals.delete(proposal.key);
    else this.#pendingProposals.set(proposal.key, others);
    this.#pendingCount -= 1;
    proposal.done(result);
  }

  #isPending(proposal: Proposal): boolean {
    return this.#pendingProposals.get(proposal.key)?.includes(proposal) ?? false;
  }

  #allPending(): readonly Proposal[] {
    return [...this.#pendingProposals.values()].flat();
  }
}

// This member's client session in the replicated state machine (Raft thesis §6.3). It numbers the commands,
// and tracks which results have arrived. Each process has one session at a time. The state machine evicts a
// session once 256 other sessions have been used after it.

class ProposerSession {
  readonly client: string;
  readonly #pendingSequences = new Set<number>();
  #nextSequence = 1;
  #isOpened = false;

  constructor(client: string) {
    this.client = client;
  }

  /** True once the state machine has registered the session, so that commands can use it. */
  get isOpened(): boolean {
    return this.#isOpened;
  }

  setOpened(): void {
    this.#isOpened = true;
  }

  /** Returns the sequence number for a new command, or null if too many earlier commands are pending. */
  allocateSequence(): number | null {
    const [oldest = this.#nextSequence] = this.#pendingSequences;
    if (this.#nextSequence - oldest >= SEQUENCE_WINDOW) return null;
    const sequence = this.#nextSequence;
    this.#nextSequence += 1;
    this.#pendingSequences.add(sequence);
    return sequence;
  }

  /** Records that nobody waits for the result of this sequence number any more. */
  releaseSequence(sequence: number): void {
    this.#pendingSequences.delete(sequence);
  }

  /** Returns the session fields for the command with this sequence number. */
  use(sequence: number): ClientSession {
    // The numbers are added to the set in ascending order, so its first element is the oldest.
    const [oldest = sequence] = this.#pendingSequences;
    return { client: this.client, sequence, acknowledged: Math.min(oldest, sequence) - 1 };
  }
}
