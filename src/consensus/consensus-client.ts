/**
 * The main thread's side of consensus. It starts the Raft worker thread, forwards requests to it, and serves
 * the cluster state, the Raft status and the observations from the worker's latest reports.
 */

import type { Clock } from "../base/clock.ts";
import type { LogIndex, MemberId } from "../base/ids.ts";
import type { Log, LogFields } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import type { Command, Outcome } from "../cluster/command.ts";
import type {
  BarrierResult,
  ConfigTarget,
  Consensus,
  ProposeResult,
  RaftStatus,
  StateBackup,
  StoredEvent,
} from "../cluster/consensus.ts";
import type { RunningFormerMember } from "../cluster/members/former-clusters.ts";
import type { MemberStatus, Observation } from "../cluster/observation.ts";
import { type ClusterState, memberName } from "../cluster/state.ts";
import type { ConnectionFailures } from "../cluster/status/connection-failures.ts";
import { type KnownAddresses, knownAddresses, setKnownAddresses } from "../peer/known-addresses.ts";
import type { PeerCredentials } from "../peer/transport-options.ts";
import { applyStateDelta } from "./state-delta.ts";
import { withSharedTimes } from "./status/observation-times.ts";
import { isSignificantChange, statusContentOf } from "./status/status-content.ts";
import {
  EXIT_CONSENSUS_BROKEN,
  EXIT_REMOVED,
  type FromWorker,
  type RequestId,
  type ToWorker,
  type WorkerStart,
} from "./worker-protocol.ts";

export interface ConsensusOptions {
  /**
   * The member's SQLite database. The member must already have formed or joined a cluster
   * (`store/identity.ts`).
   */
  readonly databasePath: string;
  readonly memberId: MemberId;
  readonly credentials: PeerCredentials;
  /** The host:port on which connections from other members are accepted. */
  readonly listen: string;
  readonly clock: Clock;
  /** The seed of Raft's random election timeouts. It must differ between members and between starts. */
  readonly seed: number;
  /** Overrides limits of the Raft engine, for tests. */
  readonly limits?: WorkerStart["limits"];
  readonly log: Log;
  /**
   * Called when the member must exit immediately with this exit code. The worker writes nothing afterwards.
   */
  readonly onFatal: (exitCode: number, message: string) => void;
  /**
   * The start completes only when the Raft log is applied up to this index, so that a joining member serves
   * nobody from the old entries that it replays. The default is 0.
   */
  readonly readyFromIndex?: LogIndex;
  /** Aborts the wait for the first cluster state. */
  readonly signal?: AbortSignal;
}

/** `Consensus` with the additions that the member's process needs, such as renewing its certificate. */
export interface MemberConsensus extends Consensus {
  /** Uses this certificate for new connections. Established connections continue. */
  renewCredentials(credentials: PeerCredentials): void;
  /** Replaces the known IP addresses of host names, in this thread and in the worker. */
  setAddresses(addresses: KnownAddresses): void;
  /**
   * The running members of the clusters from which this cluster was recovered, as far as this member has
   * contact with them.
   */
  readonly formerMembers: readonly RunningFormerMember[];
  /** Null while no connection to another member fails. */
  readonly connectionFailures: ConnectionFailures | null;
  /**
   * The id of the newest event that was in this member's store before this process had contact with any other
   * member. 0 if there was no event.
   */
  readonly eventIdAtStart: number;
}

/** The Raft worker could not start. The message gives the reason and the remedy. */
export class ConsensusStartError extends Error {
  override readonly name = "ConsensusStartError";
}

/**
 * Starts the Raft worker, and resolves once the cluster state is known. A member with a Raft log knows the
 * state immediately. A joining member waits until the leader has sent the state up to its admission.
 *
 * @throws {ConsensusStartError} if the database or the port cannot be used.
 */
export async function startConsensus(options: ConsensusOptions): Promise<MemberConsensus> {
  const client = new ConsensusClient(options);
  try {
    await client.start(options);
    return client;
  } catch (error) {
    client.terminate();
    throw error;
  }
}

/**
 * The number of round trips that measure the offset between the two threads' clocks. The fastest round trip
 * is used.
 */
const CLOCK_MEASUREMENTS = 5;
/**
 * The largest number of pending requests to the worker. Further requests are refused, so that a hanging
 * worker does not fill the memory.
 */
const PENDING_REQUESTS_MAX = 4096;
/** A worker that does not close within this time is terminated. */
const CLOSE_DEADLINE_MS = 3000;
const SHUTTING_DOWN = "this member is shutting down";

interface PendingRequest {
  readonly onAnswer: (message: FromWorker) => void;
  /** Settles the request if the worker ends first. A loop that waited for it could otherwise never stop. */
  readonly onTermination: () => void;
}

class ConsensusClient implements MemberConsensus {
  formerMembers: readonly RunningFormerMember[] = [];
  connectionFailures: ConnectionFailures | null = null;
  eventIdAtStart = 0;
  readonly #options: ConsensusOptions;
  readonly #worker: Worker;
  /**
   * Maps each listener to whether it also wants to be called when only other members' progress, such as their
   * LSNs, has changed.
   */
  readonly #listeners = new Map<(isSignificant: boolean) => void, boolean>();
  readonly #pendingRequests = new Map<RequestId, PendingRequest>();
  readonly #observations = new Map<MemberId, Observation>();
  readonly #started = Promise.withResolvers<void>();
  readonly #closed = Promise.withResolvers<void>();
  #callHandler: ((from: MemberId, method: string, payload: unknown) => Promise<unknown>) | null = null;
  #state: ClusterState | null = null;
  #raft: RaftStatus | null = null;
  #observationsMessage: (FromWorker & { type: "observations" }) | null = null;
  #appliedIndex = 0 as LogIndex;
  /** The offset that converts a time of the worker's clock to a time of `clock`, by addition. */
  #clockOffsetMs = 0;
  #nextRequestId = 1;
  /**
   * The kinds of change of which the listeners have not been notified yet. `news` is a significant change.
   * `own` is a status of this member without a significant change. `move` means that only other members'
   * progress, such as their LSNs, has changed.
   */
  readonly #pendingChanges = new Set<"news" | "own" | "move">();
  #ownStatusContent = "";
  /**
   * The queued messages for the worker. They are posted as one batch, because a batch costs as much as a
   * single message.
   */
  #queuedMessages: ToWorker[] = [];
  #isTerminated = false;

  constructor(options: ConsensusOptions) {
    this.#options = options;
    this.#worker = new Worker(new URL("./raft-worker.ts", import.meta.url).href);
    this.#worker.onmessage = ({ data }: MessageEvent<readonly FromWorker[]>) => {
      for (const message of data) this.#receive(message);
    };
    this.#worker.onerror = (event) => {
      this.#fatal(EXIT_CONSENSUS_BROKEN, `the Raft worker failed: ${event.message}`);
    };
  }

  async start(options: ConsensusOptions): Promise<void> {
    const { databasePath, credentials, listen, seed, limits = {}, signal } = options;
    signal?.throwIfAborted();
    const abort = () => this.#started.reject(signal?.reason);
    signal?.addEventListener("abort", abort, { once: true });
    try {
      // The start can be aborted, or fail, while the worker still loads.
      await Promise.race([this.#measureClockOffset(), this.#started.promise]);
      this.setAddresses(knownAddresses());
      this.#post({ type: "start", start: { databasePath, credentials, listen, seed, limits } });
      await this.#started.promise;
    } finally {
      signal?.removeEventListener("abort", abort);
    }
  }

  terminate(): void {
    this.#isTerminated = true;
    this.#worker.terminate();
    for (const { onTermination } of this.#pendingRequests.values()) onTermination();
    this.#pendingRequests.clear();
  }

  get state(): ClusterState {
    if (this.#state === null) throw new ConsensusStartError("the cluster state is not known yet");
    return this.#state;
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex;
  }

  get raft(): RaftStatus {
    if (this.#raft === null) throw new ConsensusStartError("the Raft worker has not reported yet");
    return this.#raft;
  }

  get observations(): ReadonlyMap<MemberId, Observation> {
    this.#refreshObservationTimes();
    const ownObservation = this.#observations.get(this.#options.memberId);
    // This member's last contact with itself is always the current time.
    if (ownObservation !== undefined) {
      this.#observations.set(this.#options.memberId, {
        ...ownObservation,
        heardAtMs: this.#options.clock.nowMs(),
      });
    }
    return this.#observations;
  }

  onChange(listener: (isSignificant: boolean) => void, wantsProgress = false): () => void {
    this.#listeners.set(listener, wantsProgress);
    return () => this.#listeners.delete(listener);
  }

  propose(command: Command, deadlineMs: number): Promise<ProposeResult> {
    if (this.#isTerminated) return Promise.resolve({ kind: "not-proposed", reason: SHUTTING_DOWN });
    if (this.#pendingRequests.size >= PENDING_REQUESTS_MAX) {
      return Promise.resolve({ kind: "overloaded", reason: "too many requests are waiting for Raft" });
    }
    return new Promise((resolve) => {
      const requestId = this.#registerRequest(
        (message) => {
          if (message.type === "proposed") resolve(message.result);
        },
        () => resolve({ kind: "unknown", reason: SHUTTING_DOWN }),
      );
      this.#post({ type: "propose", requestId, command, deadlineMs });
    });
  }

  publish(status: MemberStatus): void {
    const { clock, memberId } = this.#options;
    const nowMs = clock.nowMs();
    this.#observations.set(memberId, { status, statusAtMs: nowMs, heardAtMs: nowMs, isConnected: true });
    const [previousContent, content] = [this.#ownStatusContent, statusContentOf(status)];
    this.#ownStatusContent = content;
    const statusOrSequence = content === previousContent ? status.sequence : status;
    this.#post({ type: "publish", status: statusOrSequence, atMs: nowMs - this.#clockOffsetMs });
    this.#notify(isSignificantChange(previousContent, content) ? "news" : "own");
  }

  call(to: MemberId | null, method: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    const refusal = this.#whyRequestIsRefused();
    if (refusal !== null) return Promise.reject(new Error(refusal));
    return new Promise((resolve, reject) => {
      const requestId = this.#registerRequest(
        (message) => {
          if (message.type !== "called") return;
          if (message.answer.ok) resolve(message.answer.value);
          else reject(new Error(message.answer.message));
        },
        () => reject(new Error(SHUTTING_DOWN)),
      );
      this.#post({ type: "call", requestId, to, method, payload, deadlineMs });
    });
  }

  onCall(handler: (from: MemberId, method: string, payload: unknown) => Promise<unknown>): void {
    this.#callHandler = handler;
  }

  renewCredentials(credentials: PeerCredentials): void {
    this.#post({ type: "renew", credentials });
  }

  setAddresses(addresses: KnownAddresses): void {
    setKnownAddresses(addresses);
    this.#post({ type: "addresses", addresses });
  }

  changeConfig(target: ConfigTarget): void {
    this.#post({ type: "change-config", target });
  }

  barrier(deadlineMs: number): Promise<BarrierResult> {
    const refusal = this.#whyRequestIsRefused();
    if (refusal !== null) return Promise.resolve({ kind: "unknown", reason: refusal });
    return new Promise((resolve) => {
      const requestId = this.#registerRequest(
        (message) => {
          if (message.type === "barred") resolve(message.result);
        },
        () => resolve({ kind: "unknown", reason: SHUTTING_DOWN }),
      );
      this.#post({ type: "barrier", requestId, deadlineMs });
    });
  }

  backup(): Promise<StateBackup> {
    const refusal = this.#whyRequestIsRefused();
    if (refusal !== null) return Promise.reject(new Error(refusal));
    return new Promise((resolve, reject) => {
      const requestId = this.#registerRequest(
        (message) => {
          if (message.type !== "backed-up") return;
          if (message.result.ok) resolve(message.result.backup);
          else reject(new Error(message.result.message));
        },
        () => reject(new Error(SHUTTING_DOWN)),
      );
      this.#post({ type: "backup", requestId });
    });
  }

  transferLeadership(to: MemberId): void {
    this.#post({ type: "transfer", to });
  }

  readEvents(afterId: number, countMax: number): Promise<readonly StoredEvent[]> {
    const refusal = this.#whyRequestIsRefused();
    if (refusal !== null) return Promise.reject(new Error(refusal));
    return new Promise((resolve, reject) => {
      const requestId = this.#registerRequest(
        (message) => {
          if (message.type === "events") resolve(message.events);
        },
        () => reject(new Error(SHUTTING_DOWN)),
      );
      this.#post({ type: "read-events", requestId, afterId, countMax });
    });
  }

  outcomeOf(commandId: string): Promise<Outcome | null> {
    if (this.#whyRequestIsRefused() !== null) return Promise.resolve(null);
    return new Promise((resolve) => {
      const requestId = this.#registerRequest(
        (message) => {
          if (message.type === "outcome") resolve(message.outcome);
        },
        () => resolve(null),
      );
      this.#post({ type: "outcome-of", requestId, commandId });
    });
  }

  async close(): Promise<void> {
    if (this.#isTerminated) return;
    this.#post({ type: "close" });
    const deadline = setTimeout(() => this.#closed.resolve(), CLOSE_DEADLINE_MS);
    await this.#closed.promise;
    clearTimeout(deadline);
    this.terminate();
  }

  /**
   * Measures the offset of the worker's clock, because each thread's monotonic clock starts with that thread.
   * The fastest round trip gives the most accurate offset.
   */
  async #measureClockOffset(): Promise<void> {
    const { clock } = this.#options;
    let fastestRoundTripMs = Number.POSITIVE_INFINITY;
    for (let round = 0; round < CLOCK_MEASUREMENTS; round += 1) {
      const sentMs = clock.nowMs();
      const workerMs = await new Promise<number>((resolve, reject) => {
        const requestId = this.#registerRequest(
          (message) => {
            if (message.type === "clock") resolve(message.nowMs);
          },
          () => reject(new Error(SHUTTING_DOWN)),
        );
        this.#post({ type: "clock", requestId });
      });
      const receivedMs = clock.nowMs();
      if (receivedMs - sentMs >= fastestRoundTripMs) continue;
      fastestRoundTripMs = receivedMs - sentMs;
      this.#clockOffsetMs = (sentMs + receivedMs) / 2 - workerMs;
    }
  }

  /** Adds the member's name to a log line of the worker, which identifies members only by their ids. */
  #withPeerName(fields: LogFields = {}): LogFields {
    const id = fields["peerId"] ?? fields["leaderId"] ?? fields["memberId"] ?? fields["to"] ?? fields["from"];
    if (typeof id !== "string") return fields;
    return { peer: this.#state === null ? id : memberName(this.#state, id as MemberId), ...fields };
  }

  #receive(message: FromWorker): void {
    if (this.#isTerminated) return;
    switch (message.type) {
      case "log":
        this.#options.log[message.level](message.event, this.#withPeerName(message.fields));
        return;
      case "failed":
        this.#started.reject(new ConsensusStartError(message.message));
        return;
      case "listening":
        this.eventIdAtStart = message.lastEventId;
        this.#options.log.info("peer.listening", { listen: this.#options.listen, port: message.port });
        return;
      case "fatal":
        this.#fatal(message.exitCode, message.message);
        return;
      case "formers":
        this.formerMembers = message.formers;
        return;
      case "connection-failures":
        this.connectionFailures = Object.keys(message.failures).length === 0 ? null : message.failures;
        return;
      case "removed":
        this.#fatal(EXIT_REMOVED, message.message);
        return;
      case "closed":
        this.#closed.resolve();
        return;
      case "incoming":
        this.#answerIncomingCall(message);
        return;
      case "state":
        this.#state = applyStateDelta(this.#state, message.parts);
        this.#appliedIndex = message.appliedIndex;
        break;
      case "raft": {
        const { leadingSinceMs } = message.raft;
        this.#appliedIndex = message.appliedIndex;
        this.#raft = {
          ...message.raft,
          leadingSinceMs: leadingSinceMs === null ? null : leadingSinceMs + this.#clockOffsetMs,
        };
        break;
      }
      case "observations":
        this.#updateObservations(message);
        this.#notify(message.isNews ? "news" : "move");
        return;
      default: {
        const { requestId } = message;
        const request = this.#pendingRequests.get(requestId);
        this.#pendingRequests.delete(requestId);
        request?.onAnswer(message);
        return;
      }
    }
    const isReady = this.#appliedIndex >= (this.#options.readyFromIndex ?? 0);
    if (this.#state !== null && this.#raft !== null && isReady) this.#started.resolve();
    this.#notify("news");
  }

  #updateObservations(message: FromWorker & { type: "observations" }): void {
    const { memberId } = this.#options;
    const ids = new Set(message.observations.map(({ status }) => status.memberId));
    for (const id of this.#observations.keys()) {
      if (!ids.has(id) && id !== memberId) this.#observations.delete(id);
    }
    this.#observationsMessage = message;
    this.#refreshObservationTimes();
  }

  /**
   * Updates each observation's time of last contact and time of status from the memory that is shared with
   * the worker. New times notify no listener, so a caller with a deadline must read the observations again
   * when the deadline is reached.
   */
  #refreshObservationTimes(): void {
    if (this.#observationsMessage === null) return;
    const { observations, times } = this.#observationsMessage;
    observations.forEach((observation, index) => {
      this.#observations.set(
        observation.status.memberId,
        withSharedTimes(observation, times, index, this.#clockOffsetMs),
      );
    });
  }

  /** Schedules one notification of the listeners for all changes in the same iteration of the event loop. */
  #notify(change: "news" | "own" | "move"): void {
    const pendingChanges = this.#pendingChanges;
    const isScheduled = pendingChanges.size > 0;
    pendingChanges.add(change);
    if (isScheduled) return;
    (change === "own" ? queueMicrotask : setImmediate)(() => {
      const [hasSignificantChange, isForAllListeners] = [
        pendingChanges.has("news"),
        pendingChanges.has("news") || pendingChanges.has("own"),
      ];
      pendingChanges.clear();
      if (this.#isTerminated) return;
      for (const [listener, wantsProgress] of [...this.#listeners])
        if (isForAllListeners || wantsProgress) listener(hasSignificantChange);
    });
  }

  #answerIncomingCall({ requestId, from, method, payload }: FromWorker & { type: "incoming" }): void {
    const handler = this.#callHandler;
    const answerPromise =
      handler === null
        ? Promise.reject(new Error("this member is not ready to answer yet"))
        : handler(from, method, payload);
    answerPromise.then(
      (value) => this.#post({ type: "answer", requestId, answer: { ok: true, value: value ?? null } }),
      (error: unknown) => {
        const text = messageOf(error);
        this.#post({ type: "answer", requestId, answer: { ok: false, message: text } });
      },
    );
  }

  /** Returns why no request can be sent to the worker at the moment, or null if one can. */
  #whyRequestIsRefused(): string | null {
    if (this.#isTerminated) return SHUTTING_DOWN;
    return this.#pendingRequests.size < PENDING_REQUESTS_MAX
      ? null
      : "overloaded: too many requests are already waiting for Raft";
  }

  #registerRequest(onAnswer: PendingRequest["onAnswer"], onTermination: () => void): RequestId {
    const requestId = this.#nextRequestId;
    this.#nextRequestId += 1;
    this.#pendingRequests.set(requestId, { onAnswer, onTermination });
    return requestId;
  }

  #post(message: ToWorker): void {
    if (this.#isTerminated) return;
    if (this.#queuedMessages.length === 0) queueMicrotask(() => this.#flushMessages());
    this.#queuedMessages.push(message);
  }

  #flushMessages(): void {
    const messages = this.#queuedMessages;
    this.#queuedMessages = [];
    if (!this.#isTerminated) this.#worker.postMessage(messages);
  }

  #fatal(exitCode: number, message: string): void {
    if (this.#isTerminated) return;
    this.terminate();
    this.#options.log.error("consensus.fatal", { exitCode, message });
    this.#started.reject(new ConsensusStartError(message));
    this.#options.onFatal(exitCode, message);
  }
}
