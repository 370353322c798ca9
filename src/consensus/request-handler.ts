/**
 * Handles the requests that the Raft worker receives from its main thread and from other members' workers.
 */

import type { LogIndex, MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import type { Outcome } from "../cluster/command.ts";
import type { ConfigTarget, StoredEvent } from "../cluster/consensus.ts";
import type { MemberStatus } from "../cluster/observation.ts";
import type { PeerCredentials } from "../peer/transport-options.ts";
import type { IncomingCalls } from "./incoming-calls.ts";
import type { ProposalQueue } from "./proposals/proposal-queue.ts";
import type { Proposals } from "./proposals/proposals.ts";
import type { Reads } from "./reads.ts";
import type { SnapshotTraffic } from "./snapshots/snapshot-traffic.ts";
import {
  DIVERGED_METHOD,
  PROPOSE_METHOD,
  parseDivergence,
  parseProposal,
  READ_INDEX_METHOD,
} from "./worker-calls.ts";
import type { FromWorker, ToWorker } from "./worker-protocol.ts";

export interface RequestPorts {
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly desk: ProposalQueue;
  readonly snapshots: SnapshotTraffic;
  readonly incoming: IncomingCalls;
  post(message: FromWorker): void;
  /** Schedules an iteration of the worker, because Raft has new work. */
  planTurn(): void;
  publishStatus(status: MemberStatus | number, atMs: number): void;
  call(to: MemberId | null, method: string, payload: unknown, deadlineMs: number): Promise<unknown>;
  renewCredentials(credentials: PeerCredentials): void;
  setConfigTarget(target: ConfigTarget): void;
  transferLeadership(to: MemberId): void;
  readEvents(afterId: number, countMax: number): readonly StoredEvent[];
  outcomeOf(commandId: string): Outcome | null;
  close(): void;
  leaderId(): MemberId | null;
  /** Checks whether `id` is a member of the cluster, as far as this member knows. */
  isMember(id: MemberId): boolean;
  stateHashAt(index: LogIndex): string | null;
  failAsDiverged(index: LogIndex): void;
}

export class RequestHandler {
  readonly #ports: RequestPorts;

  constructor(ports: RequestPorts) {
    this.#ports = ports;
  }

  /**
   * Handles a message from the main thread. `raft-worker.ts` itself handles `clock`, `addresses` and `start`.
   */
  handleMainThreadMessage(message: ToWorker): void {
    const { proposals, reads, snapshots, incoming, post } = this.#ports;
    switch (message.type) {
      case "propose": {
        const { requestId, command, deadlineMs } = message;
        proposals.add(command, deadlineMs, (result) => post({ type: "proposed", requestId, result }));
        break;
      }
      case "renew":
        this.#ports.renewCredentials(message.credentials);
        return;
      case "barrier": {
        const { requestId, deadlineMs } = message;
        reads.add(deadlineMs, (result) => post({ type: "barred", requestId, result }));
        return;
      }
      case "publish":
        this.#ports.publishStatus(message.status, message.atMs);
        break;
      case "call":
        this.#callMember(message);
        return;
      case "answer":
        incoming.answer(message.requestId, message.answer);
        return;
      case "change-config":
        this.#ports.setConfigTarget(message.target);
        break;
      case "transfer":
        this.#ports.transferLeadership(message.to);
        break;
      case "read-events": {
        const { requestId, afterId, countMax } = message;
        post({ type: "events", requestId, events: this.#ports.readEvents(afterId, countMax) });
        return;
      }
      case "outcome-of": {
        const { requestId, commandId } = message;
        post({ type: "outcome", requestId, outcome: this.#ports.outcomeOf(commandId) });
        return;
      }
      case "backup":
        post({ type: "backed-up", requestId: message.requestId, result: snapshots.backup() });
        return;
      case "close":
        this.#ports.close();
        return;
      case "addresses":
      case "clock":
      case "start":
        return;
    }
    this.#ports.planTurn();
  }

  /**
   * Handles a call from another member. An error is the fault of the request, so it is returned to the caller
   * and does not stop the worker.
   */
  async handleMemberCall(from: MemberId, method: string, payload: unknown): Promise<unknown> {
    const { desk: proposalQueue, reads, snapshots, incoming, planTurn: scheduleIteration } = this.#ports;
    // Snapshot calls are accepted before the check of membership, like Raft's messages, because a member that
    // was down may not know its leader yet.
    const snapshotAnswer = snapshots.onCall(from, method, payload);
    if (snapshotAnswer !== null) return await snapshotAnswer;
    if (!this.#ports.isMember(from)) throw new Error(`${from} is not a member of this cluster`);
    switch (method) {
      case PROPOSE_METHOD: {
        const data = parseProposal(payload);
        if (data === null) throw new Error("a proposal without a command");
        const acceptance = proposalQueue.submit(data);
        scheduleIteration();
        return acceptance;
      }
      case READ_INDEX_METHOD:
        return await reads.indexForOther();
      case DIVERGED_METHOD:
        this.#onDivergenceReport(from, payload);
        return null;
      default:
        return await incoming.forwardCall(from, method, payload);
    }
  }

  #callMember({ requestId, to, method, payload, deadlineMs }: ToWorker & { type: "call" }): void {
    const { post } = this.#ports;
    this.#ports.call(to, method, payload, deadlineMs).then(
      (value) => post({ type: "called", requestId, answer: { ok: true, value } }),
      (error: unknown) => {
        const message = messageOf(error);
        post({ type: "called", requestId, answer: { ok: false, message } });
      },
    );
  }

  /**
   * Stops this member if the leader reports another hash for an index than this member's state has there.
   * Reports from other members are ignored, and so are reports on an index whose hash this member does not
   * have.
   */
  #onDivergenceReport(from: MemberId, payload: unknown): void {
    const report = parseDivergence(payload);
    if (report === null || from !== this.#ports.leaderId()) return;
    const ownHash = this.#ports.stateHashAt(report.index);
    if (ownHash !== null && ownHash !== report.hash) this.#ports.failAsDiverged(report.index);
  }
}
