/**
 * Has commands committed: it proposes them to the leader until they were applied here or their time is up. A command takes effect once,
 * however often it is proposed, because it keeps its number in this member's session.
 */

import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import { messageOf } from "../../base/message-of.ts";
import type { Command } from "../../cluster/command.ts";
import type { ClientSession, EntryData } from "../../cluster/command-codec.ts";
import type { ProposeResult } from "../../cluster/consensus.ts";
import { PeerError } from "../../peer/peer-error.ts";
import type { EntryId } from "../../raft/engine/message.ts";
import type { CommandReply } from "../../store/command-reply.ts";

/** The state keeps a thousand unacknowledged answers per client. A client that is this far ahead of its oldest command waits. */
const WINDOW = 900;

/** The leader's answer to a proposal. */
export type Acceptance =
  | { readonly ok: true; readonly id: EntryId }
  | {
      readonly ok: false;
      readonly reason: string;
      /** The command will never be accepted. */
      readonly isFinal: boolean;
      /** It was refused because too many others wait. */
      readonly isOverloaded?: boolean;
    };

export interface ProposalPorts {
  /** Null: this member leads. `undefined`: no leader is known. */
  leader(): MemberId | null | undefined;
  /** Proposes to this member's own Raft. */
  proposeHere(data: EntryData): Acceptance;
  /** Proposes to the leader, over the network. Rejects with a `PeerError`. */
  proposeThere(leader: MemberId, data: EntryData, deadlineMs: number): Promise<Acceptance>;
  newClientId(): string;
  nowMs(): number;
}

/** More commands at a time are refused. */
export const PROPOSALS_MAX = 1000;

/** The time between two attempts, if no event causes one earlier. */
const RETRY_MS = 50;

/** If a leader does not answer in this time, it is asked again. */
const ASK_MS = 1000;

/** The time limit for opening a session. After it the next command tries again. */
const OPEN_DEADLINE_MS = 5000;

interface Proposal {
  readonly request:
    | { readonly kind: "command"; readonly command: Command }
    | { readonly kind: "open-session" };
  readonly key: string;
  readonly done: (result: ProposeResult) => void;
  readonly endsAtMs: number;
  readonly deadline: ReturnType<typeof setTimeout>;
  state: "waiting" | { readonly asking: MemberId } | { readonly accepted: EntryId };
  /** The number in the session, if the command has one. All attempts keep it. */
  numbered: { readonly session: ProposerSession; readonly sequence: number } | null;
  /** Distinguishes the answer to the present attempt from a late one. */
  attempt: number;
  retry: ReturnType<typeof setTimeout> | null;
  /** How many attempts a leader may have received. Each may take effect. */
  outCount: number;
  /** Why it was not applied yet. */
  reason: string;
}

export class Proposals {
  readonly #ports: ProposalPorts;
  readonly #countMax: number;
  /** By the id of the command, or of the session. */
  readonly #open = new Map<string, Proposal[]>();
  #count = 0;
  #session: ProposerSession;

  constructor(ports: ProposalPorts, countMax = PROPOSALS_MAX) {
    this.#ports = ports;
    this.#countMax = countMax;
    this.#session = new ProposerSession(ports.newClientId());
  }

  /** Calls `done` once, within `deadlineMs`. */
  add(command: Command, deadlineMs: number, done: (result: ProposeResult) => void): void {
    if (this.#count >= this.#countMax) {
      done({ kind: "overloaded", reason: `${this.#count} changes are already waiting on this member` });
      return;
    }
    this.#add({ kind: "command", command }, command.id, deadlineMs, done);
  }

  /** An entry was applied here, whoever proposed it. */
  replied(reply: CommandReply): void {
    switch (reply.kind) {
      case "applied":
        for (const proposal of this.#open.get(reply.commandId) ?? [])
          this.#finish(proposal, { kind: "applied", outcome: reply.outcome });
        return;
      case "session-opened":
        this.#opened(reply.client);
        return;
      case "session-unknown":
        this.#forgotten(reply.client, reply.commandId);
        return;
      case "session-full":
        for (const proposal of this.#open.get(reply.commandId) ?? [])
          this.#later(proposal, "too many answers wait to be acknowledged");
        return;
      case "sequence-acknowledged":
        // A late duplicate of a command that nobody waits for.
        return;
    }
  }

  /** Raft has changed: an accepted command may be lost, and there may be a new leader. Call it after `replied`. */
  raftChanged(term: Term, leaderId: MemberId | null, appliedIndex: LogIndex): void {
    for (const proposal of this.#all()) {
      const { state } = proposal;
      if (state !== "waiting" && "accepted" in state) {
        // Another entry has its index, another leader may have truncated it, or a snapshot contains it.
        const isOvertaken = term > state.accepted.term && leaderId !== null;
        if (isOvertaken || appliedIndex >= state.accepted.index) proposal.state = "waiting";
      } else if (state !== "waiting" && leaderId !== null && leaderId !== state.asking) {
        proposal.outCount += 1;
        proposal.state = "waiting";
      }
      if (proposal.state === "waiting" && leaderId !== null) this.#attempt(proposal);
    }
  }

  /** The worker ends. */
  close(): void {
    for (const proposal of this.#all()) {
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
      deadline: setTimeout(() => this.#expire(proposal), deadlineMs),
      state: "waiting",
      numbered: null,
      attempt: 0,
      retry: null,
      outCount: 0,
      reason: "no Raft leader is known",
    };
    this.#open.set(key, [...(this.#open.get(key) ?? []), proposal]);
    this.#count += 1;
    this.#attempt(proposal);
  }

  // --- The session ------------------------------------------------------------------------------------------------

  #opened(client: string): void {
    if (client !== this.#session.client) return;
    this.#session.opened();
    for (const proposal of this.#open.get(client) ?? [])
      this.#finish(proposal, { kind: "applied", outcome: { ok: true } });
    for (const proposal of this.#all()) if (proposal.state === "waiting") this.#attempt(proposal);
  }

  /**
   * The session is unknown (or forgotten). A command that was proposed once did not take effect; for the others the result is unknown.
   */
  #forgotten(client: string, commandId: string): void {
    if (client === this.#session.client) this.#session = new ProposerSession(this.#ports.newClientId());
    for (const proposal of this.#open.get(commandId) ?? []) {
      if (proposal.numbered?.session.client !== client) continue;
      proposal.numbered = null;
      if (proposal.outCount > 1) {
        const reason =
          "the change was submitted more than once, and the result of the earlier attempt is no longer known";
        this.#finish(proposal, { kind: "unknown", reason });
        continue;
      }
      proposal.outCount = 0;
      this.#attempt(proposal);
    }
  }

  /** The data to propose now, or as a text what has to happen first. */
  #dataOf(proposal: Proposal): EntryData | string {
    const { request } = proposal;
    if (request.kind === "open-session") return { kind: "open-session", client: proposal.key };
    if (proposal.numbered === null) {
      const session = this.#session;
      if (!session.isOpened) {
        if (!this.#open.has(session.client))
          this.#add({ kind: "open-session" }, session.client, OPEN_DEADLINE_MS, () => undefined);
        if (!session.isOpened) return "this member's Raft session is still being opened";
      }
      const sequence = session.take();
      if (sequence === null) return "too many other changes are waiting on this member";
      proposal.numbered = { session, sequence };
    }
    const { session, sequence } = proposal.numbered;
    return { kind: "command", command: request.command, session: session.use(sequence) };
  }

  // --- One attempt after the other --------------------------------------------------------------------------------

  #attempt(proposal: Proposal): void {
    if (proposal.retry !== null) clearTimeout(proposal.retry);
    proposal.retry = null;
    proposal.attempt += 1;
    const { attempt } = proposal;
    const leader = this.#ports.leader();
    if (leader === undefined) {
      this.#later(proposal, "no Raft leader is known");
      return;
    }
    const data = this.#dataOf(proposal);
    // Opening the session may have replaced this attempt by another one.
    if (proposal.attempt !== attempt || !this.#isOpen(proposal)) return;
    if (typeof data === "string") {
      this.#later(proposal, data);
      return;
    }
    if (leader === null) {
      this.#take(proposal, this.#ports.proposeHere(data));
      return;
    }
    proposal.state = { asking: leader };
    const leftMs = Math.max(1, proposal.endsAtMs - this.#ports.nowMs());
    this.#ports.proposeThere(leader, data, Math.min(leftMs, ASK_MS)).then(
      (acceptance) => {
        if (proposal.attempt === attempt) this.#take(proposal, acceptance);
      },
      (error: unknown) => {
        if (proposal.attempt === attempt) this.#failed(proposal, error);
      },
    );
  }

  #failed(proposal: Proposal, error: unknown): void {
    const reason = messageOf(error);
    const kind = error instanceof PeerError ? error.kind : "lost";
    if (kind === "lost" || kind === "deadline") proposal.outCount += 1;
    else if (kind === "overloaded" && proposal.outCount === 0) {
      this.#finish(proposal, { kind: "overloaded", reason });
      return;
    }
    this.#later(proposal, reason);
  }

  #take(proposal: Proposal, acceptance: Acceptance): void {
    if (acceptance.ok) {
      proposal.outCount += 1;
      proposal.reason = "the change is not committed to the Raft log yet";
      proposal.state = { accepted: acceptance.id };
      return;
    }
    const { reason } = acceptance;
    // A command that a leader may have received is not refused: its result will show.
    if (proposal.outCount > 0) this.#later(proposal, reason);
    else if (acceptance.isFinal) this.#finish(proposal, { kind: "not-proposed", reason });
    else if (acceptance.isOverloaded === true) this.#finish(proposal, { kind: "overloaded", reason });
    else this.#later(proposal, reason);
  }

  #later(proposal: Proposal, reason: string): void {
    proposal.state = "waiting";
    proposal.reason = reason;
    if (!this.#isOpen(proposal)) return;
    if (proposal.retry !== null) clearTimeout(proposal.retry);
    proposal.retry = setTimeout(() => this.#attempt(proposal), RETRY_MS);
  }

  #expire(proposal: Proposal): void {
    const { outCount, reason, state } = proposal;
    const isAsking = state !== "waiting" && "asking" in state;
    this.#finish(proposal, { kind: outCount > 0 || isAsking ? "unknown" : "not-proposed", reason });
  }

  #finish(proposal: Proposal, result: ProposeResult): void {
    if (!this.#isOpen(proposal)) return;
    clearTimeout(proposal.deadline);
    if (proposal.retry !== null) clearTimeout(proposal.retry);
    proposal.numbered?.session.settle(proposal.numbered.sequence);
    const others = (this.#open.get(proposal.key) ?? []).filter((other) => other !== proposal);
    if (others.length === 0) this.#open.delete(proposal.key);
    else this.#open.set(proposal.key, others);
    this.#count -= 1;
    proposal.done(result);
  }

  #isOpen(proposal: Proposal): boolean {
    return this.#open.get(proposal.key)?.includes(proposal) ?? false;
  }

  #all(): readonly Proposal[] {
    return [...this.#open.values()].flat();
  }
}

// This member's session in the replicated state (Raft thesis §6.3): the numbers of its commands, and which answers have arrived. There
// is one per process. The state forgets it when 256 others were used since.

class ProposerSession {
  readonly client: string;
  readonly #open = new Set<number>();
  #next = 1;
  #isOpened = false;

  constructor(client: string) {
    this.client = client;
  }

  /** The state knows the session, so it can be used. */
  get isOpened(): boolean {
    return this.#isOpened;
  }

  opened(): void {
    this.#isOpened = true;
  }

  /** A number for a new command. Null: too many others wait. */
  take(): number | null {
    const [oldest = this.#next] = this.#open;
    if (this.#next - oldest >= WINDOW) return null;
    const sequence = this.#next;
    this.#next += 1;
    this.#open.add(sequence);
    return sequence;
  }

  /** Nobody waits for this answer any more. */
  settle(sequence: number): void {
    this.#open.delete(sequence);
  }

  /** The session part of a command with this number. */
  use(sequence: number): ClientSession {
    // Numbers are added in order, so the first one is the oldest.
    const [oldest = sequence] = this.#open;
    return { client: this.client, sequence, acknowledged: Math.min(oldest, sequence) - 1 };
  }
}
