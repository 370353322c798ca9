/**
 * Runs everything that consensus needs in a separate thread: the Raft engine, its clock, its database and its
 * sockets. The main thread can therefore hang for seconds while heartbeats are still sent.
 *
 * An incoming event, such as a message, a proposal or a tick, only changes the engine's memory and schedules
 * an *iteration* (`#turn`). The iteration writes all accumulated changes in one transaction, sends the
 * resulting messages, and reports to the main thread. The main thread always receives a new cluster state
 * before the result of the command that caused it.
 *
 * A failed write or an exception in Raft stops the worker, which then sends and writes nothing more, and the
 * process must exit.
 *
 * This file connects the worker's components and runs the iterations. Each component has a separate file.
 */

import { dirname } from "node:path";
import type { LogIndex, MemberId } from "../base/ids.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { patienceOf } from "../cluster/failover/patience.ts";
import { DEFAULT_SPEC, type Timing } from "../cluster/spec/spec.ts";
import { ERASED_METHOD } from "../peer/say-erased.ts";
import { PeerTransport } from "../peer/transport.ts";
import type { Message } from "../raft/engine/message.ts";
import { type NodeStatus, RaftNode } from "../raft/node.ts";
import type { Applied } from "../raft/ports.ts";
import { commandReply } from "../store/command-reply.ts";
import { openDatabase } from "../store/database.ts";
import { type StoreIdentity, verifyIdentity } from "../store/identity.ts";
import { SqliteLogStore } from "../store/sqlite-log-store.ts";
import { DiskFullError, REJOIN, StoreError } from "../store/store-error.ts";
import { FormerWatch } from "./former-watch.ts";
import { GuardedStore } from "./guarded-store.ts";
import { IncomingCalls } from "./incoming-calls.ts";
import { lastWorkOf } from "./last-work.ts";
import type { LeaderContact } from "./leadership/leader-contact.ts";
import type { LeaderWatch } from "./leadership/leader-watch.ts";
import { type StepDownPorts, stepDownThen } from "./leadership/step-down.ts";
import { LifeEvidence } from "./life-evidence.ts";
import { loggedRules } from "./logged-rules.ts";
import { peersOf } from "./peer-list.ts";
import { PendingConfigChange } from "./pending-config-change.ts";
import { ProposalQueue } from "./proposals/proposal-queue.ts";
import type { Proposals } from "./proposals/proposals.ts";
import type { Reads } from "./reads.ts";
import {
  otherDiskMessage,
  type Replacement,
  removalMessage,
  replacementMessage,
  whyRemoved,
  writeRemovalNote,
  writeReplacementNote,
} from "./removal-note.ts";
import { RequestHandler } from "./request-handler.ts";
import { seededRandom } from "./seeded-random.ts";
import type { SnapshotTraffic } from "./snapshots/snapshot-traffic.ts";
import type { StatusExchange } from "./status/status-exchange.ts";
import { StatusPublisher } from "./status-publisher.ts";
import { type DueTicks, followerTicks, type TickTiming, ticksOf } from "./tick-schedule.ts";
import { TickTimer } from "./tick-timer.ts";
import {
  makeContact,
  makeExchange,
  makeProposals,
  makeReads,
  makeSnapshots,
  makeWatch,
  type WorkerCore,
} from "./worker-parts.ts";
import {
  EXIT_CONSENSUS_BROKEN,
  EXIT_DISK_FAILED,
  EXIT_DISK_FULL,
  EXIT_DIVERGED,
  type FromWorker,
  type ToWorker,
  type WorkerStart,
} from "./worker-protocol.ts";

/**
 * The number of applied entries that a member with a full disk retains in its Raft log. A follower that is
 * further behind gets a snapshot.
 */
const TRAILING_ON_FULL_DISK = 64;

/**
 * How long the main thread has to exit after this member was removed. The main thread may still be starting,
 * and must stop PostgreSQL.
 */
const RETIRE_MS_MAX = 30_000;

export interface WorkerPorts {
  post(message: FromWorker): void;
  /** Returns the time of this thread's monotonic clock. */
  nowMs(): number;
  wallMs(): number;
  /** Kills the process after `graceMs`, in case the main thread hangs and does not exit. */
  killProcess(graceMs?: number): void;
}

export class ConsensusWorker {
  readonly #start: WorkerStart;
  readonly #ports: WorkerPorts;
  readonly #log: Log;
  readonly #identity: StoreIdentity;
  readonly #store: SqliteLogStore;
  readonly #guarded: GuardedStore;
  readonly #transport: PeerTransport;
  readonly #formers: FormerWatch;
  readonly #exchange: StatusExchange;
  readonly #desk: ProposalQueue;
  readonly #proposals: Proposals;
  readonly #reads: Reads;
  readonly #pendingChange = new PendingConfigChange();
  readonly #snapshots: SnapshotTraffic;
  readonly #incoming: IncomingCalls;
  readonly #news: StatusPublisher;
  readonly #watch: LeaderWatch;
  readonly #contact: LeaderContact;
  readonly #waker: TickTimer;
  readonly #questions: RequestHandler;
  #node: RaftNode;
  #timing: Timing;
  #ticks: TickTiming;
  #raft: NodeStatus;
  #leadingSinceMs: number | null = null;
  /** True if the leader has a significant status change that it has not yet sent to the followers. */
  #isDigestOwed = false;
  #isTurnPlanned = false;
  #isLeaving = false;
  #isEnded = false;

  /**
   * Opens the database and reads the Raft log.
   *
   * @throws {StoreError} if the database is unusable or belongs to another member, or if this member was
   * removed.
   */
  constructor(start: WorkerStart, ports: WorkerPorts, log: Log) {
    this.#start = start;
    this.#ports = ports;
    this.#log = log;
    const removed = whyRemoved(start.databasePath);
    if (removed !== null) throw new StoreError(removed);
    const database = openDatabase(start.databasePath);
    const identity = verifyIdentity(database);
    if (identity === null) {
      database.close();
      throw new StoreError(`${start.databasePath} belongs to no member yet: form or join first`);
    }
    this.#identity = identity;
    this.#store = new SqliteLogStore(database, loggedRules(log));
    this.#waker = this.#makeWaker();
    this.#guarded = new GuardedStore({
      store: this.#store,
      keepReserve: () => this.#store.keepReserve(),
      reuseSpace: () => this.#store.reuseSpace(),
      nowMs: () => this.#ports.nowMs(),
      log,
    });
    this.#transport = this.#makeTransport();
    this.#formers = this.#makeFormers();
    const core = this.#asCore();
    this.#exchange = makeExchange(core);
    this.#contact = makeContact(core);
    this.#incoming = new IncomingCalls((requestId, from, method, payload) =>
      this.#ports.post({ type: "incoming", requestId, from, method, payload }),
    );
    this.#timing = this.#store.state?.spec.timing ?? DEFAULT_SPEC.timing;
    this.#ticks = ticksOf(this.#timing);
    this.#snapshots = makeSnapshots(core);
    this.#node = this.#makeNode();
    this.#raft = this.#node.status();
    this.#desk = new ProposalQueue({
      state: () => this.#store.state,
      isDiskFull: () => this.#guarded.isFull,
      propose: (data) => this.#orFail(() => this.#node.propose([data])),
    });
    this.#proposals = makeProposals(core, this.#desk);
    this.#reads = makeReads(core);
    this.#news = new StatusPublisher({
      post: (message) => this.#ports.post(message),
      nowMs: () => this.#ports.nowMs(),
      state: () => this.#store.state,
      stateHash: () => this.#store.stateHash(),
      appliedIndex: () => this.#store.appliedIndex,
      isDiskFull: () => this.#guarded.isFull,
      board: this.#exchange.board,
    });
    this.#watch = makeWatch(core, this.#exchange);
    this.#questions = this.#makeQuestions();
  }

  /** Opens the peer port and starts to take part in Raft. Rejects if the port cannot be used. */
  async run(): Promise<void> {
    const port = await this.#transport.listen();
    this.#ports.post({ type: "listening", port, lastEventId: this.#store.lastEventId });
    this.#connectPeers();
    void this.#formers.look();
    this.#guard(() => {
      this.#node.campaign();
      this.#turn();
      this.#postRaft();
      this.#waker.sleep();
    });
  }

  /**
   * Handles a message from the main thread. `raft-worker.ts` itself handles `clock`, `addresses` and `start`.
   */
  receive(message: ToWorker): void {
    this.#guard(() => {
      if (this.#raft.role === "leader") this.#catchUp();
      this.#questions.fromMain(message);
    });
  }

  // --- Time -------------------------------------------------------------------------------------------------------

  #wake({ ticks, lostTicks }: DueTicks): void {
    if (ticks > 0) this.#node.tick(ticks + lostTicks, ticks);
    this.#turn();
    this.#snapshots.look();
    if (this.#leadingSinceMs !== null) {
      const status = this.#node.status();
      this.#watch.look(status, this.#leadingSinceMs);
      if (this.#news.hasNewsOfFollowers(status)) this.#postRaft();
    }
    this.#waker.sleep();
  }

  /**
   * Advances Raft's clock by the time that the thread has slept so far. Otherwise that time would be charged
   * to timeouts that the interrupting event starts.
   */
  #catchUp(): void {
    const ticks = this.#waker.takePassed();
    if (ticks > 0) this.#node.tick(ticks, ticks);
  }

  /**
   * Returns the number of ticks for which the thread may sleep. Returns null if this member has no leader, or
   * the leader's heartbeats are overdue.
   */
  #sleepTicks(): number | null {
    const isLed = this.#raft.role === "follower" && this.#raft.leaderId !== null;
    if (isLed) return followerTicks(this.#ticks, this.#contact.quietMs);
    const ticks = this.#node.ticksUntilBeat;
    return ticks !== null && this.#isDigestOwed ? Math.min(ticks, this.#ticks.heartbeatTicks) : ticks;
  }

  // --- One turn ---------------------------------------------------------------------------------------------------

  #planTurn(): void {
    if (this.#isTurnPlanned || this.#isEnded) return;
    this.#isTurnPlanned = true;
    setImmediate(() => {
      this.#isTurnPlanned = false;
      this.#guard(() => this.#turn());
    });
  }

  #inTurn(step: () => void): void {
    this.#guard(step);
    this.#planTurn();
  }

  #turn(): void {
    if (this.#isEnded) return;
    if (this.#pendingChange.attempt(this.#node, this.#raft)) this.#postRaft();
    this.#write(() => this.#node.process());
    this.#write(() => {
      if (this.#guarded.keepRoom(() => this.#node.compact(TRAILING_ON_FULL_DISK))) this.#postRaft();
    });
    this.#followTiming();
    this.#isDigestOwed = this.#raft.role === "leader" && this.#exchange.sendDigest(this.#timing.heartbeatMs);
    this.#postState();
    this.#news.postObservations();
    if (this.#raft.role === "leader") this.#waker.hurry();
    this.#transport.lookIfDue();
  }

  /** Runs a step that writes to the Raft log. Any error stops the worker. */
  #write(step: () => void): void {
    try {
      step();
    } catch (error) {
      if (error instanceof DiskFullError) {
        this.#fail(EXIT_DISK_FULL, `${error.message}. Then restart guacamole`, error);
      } else {
        this.#fail(EXIT_DISK_FAILED, `the Raft log could not be written to disk: ${messageOf(error)}`, error);
      }
      throw new EndedError("this member has ended");
    }
  }

  #onApplied(applied: readonly Applied[]): void {
    // The main thread must have the new state before it learns that a command was applied.
    this.#postState();
    for (const item of applied) this.#proposals.replied(commandReply(item));
  }

  #onStatus(status: NodeStatus): void {
    const before = this.#raft;
    this.#raft = status;
    const isLeading = status.role === "leader";
    if (isLeading !== (before.role === "leader")) {
      this.#leadingSinceMs = isLeading ? this.#ports.nowMs() : null;
      this.#watch.reset();
      if (!isLeading) {
        this.#pendingChange.drop();
        this.#snapshots.stopSending();
      }
    }
    if (status.leaderId !== before.leaderId || status.term !== before.term) {
      this.#snapshots.leaderChanged(status.leaderId, status.term);
    }
    if (status.leaderId !== before.leaderId || status.role !== before.role) {
      this.#log.info("raft.role", { role: status.role, term: status.term, leaderId: status.leaderId });
      this.#exchange.leaderChanged();
      this.#waker.sleep();
    }
    // A snapshot changes the state without applying any command, and waiting reads must see the new state.
    this.#postState();
    this.#proposals.raftChanged(status.term, status.leaderId, status.appliedIndex);
    this.#reads.raftChanged();
    // The proposals that were just retried are written in the next iteration.
    if (isLeading) this.#planTurn();
    this.#postRaft();
  }

  #onMessage(message: Message): void {
    const { type } = message;
    if ((type === "heartbeat" || type === "append") && message.term >= this.#raft.term) {
      this.#contact.heard();
      this.#waker.leaderHeard(this.#ports.nowMs());
      if (type === "heartbeat") this.#waker.sleep();
    } else this.#catchUp();
    this.#node.receive(message);
    this.#planTurn();
  }

  // --- The parts --------------------------------------------------------------------------------------------------

  #makeNode(): RaftNode {
    return new RaftNode({
      id: this.#identity.memberId,
      store: this.#guarded,
      transport: { send: (message) => this.#transport.send(message, this.#exchange.agesBeside(message)) },
      random: seededRandom(this.#start.seed),
      timing: this.#ticks,
      limits: this.#start.limits ?? {},
      onApplied: (applied) => this.#onApplied(applied),
      onReads: (reads) => this.#reads.confirmed(reads),
      onSnapshotNeeded: (to) => this.#snapshots.wanted(to),
      onStatus: (status) => this.#onStatus(status),
    });
  }

  #makeWaker(): TickTimer {
    return new TickTimer({
      nowMs: () => this.#ports.nowMs(),
      sleepTicks: () => this.#sleepTicks(),
      lateLimitMs: () => this.#timing.electionMsMin / 2,
      onWake: (due) => this.#guard(() => this.#wake(due)),
    });
  }

  #makeQuestions(): RequestHandler {
    return new RequestHandler({
      proposals: this.#proposals,
      reads: this.#reads,
      desk: this.#desk,
      snapshots: this.#snapshots,
      incoming: this.#incoming,
      post: (message) => this.#ports.post(message),
      planTurn: () => this.#planTurn(),
      publish: (status, atMs) => {
        // A follower's timer never fires while heartbeats arrive. The delay of this message from the main
        // thread therefore measures how late the worker wakes.
        const nowMs = this.#ports.nowMs();
        this.#waker.lateness.add(nowMs - atMs, nowMs, this.#timing.electionMsMin / 2);
        this.#exchange.publish(status, atMs);
      },
      renew: (credentials) => this.#transport.renew(credentials),
      call: (to, method, payload, deadlineMs) =>
        to === null
          ? this.#transport.callAll(method, payload, deadlineMs)
          : this.#transport.call(to, method, payload, deadlineMs),
      wantConfig: (target) => this.#pendingChange.want(target),
      transfer: (to) => {
        const answer = this.#node.transferLeadership(to);
        if (!answer.ok) this.#log.warn("raft.transfer-refused", { to, reason: answer.reason });
      },
      readEvents: (afterId, countMax) => this.#store.readEvents(afterId, countMax),
      outcomeOf: (commandId) => this.#store.outcomeOf(commandId),
      close: () => this.#close(),
      leaderId: () => this.#raft.leaderId,
      isMember: (id) => {
        const { state, appliedIndex } = this.#store;
        return peersOf(this.#identity, state, appliedIndex).some((peer) => peer.id === id);
      },
      stateHashAt: (index) => this.#store.stateHashAt(index),
      endDiverged: (index) => this.#endDiverged(index),
    });
  }

  #asCore(): WorkerCore {
    return {
      databasePath: this.#start.databasePath,
      identity: this.#identity,
      store: this.#store,
      guarded: this.#guarded,
      transport: this.#transport,
      lateness: this.#waker.lateness,
      log: this.#log,
      nowMs: () => this.#ports.nowMs(),
      node: () => this.#node,
      raft: () => this.#raft,
      heartbeatMs: () => this.#timing.heartbeatMs,
      planTurn: () => this.#planTurn(),
      turn: () => this.#turn(),
      guard: (step) => this.#guard(step),
      orFail: (step) => this.#orFail(step),
      endDiverged: (index) => this.#endDiverged(index),
    };
  }

  #makeTransport(): PeerTransport {
    const { clusterId, memberId, recoveryEpoch } = this.#identity;
    return new PeerTransport({
      identity: { clusterId, memberId, recoveryEpoch, ...this.#start.credentials },
      listen: this.#start.listen,
      log: this.#log,
      onStranger: (socket, stranger) => void this.#formers.meet(socket, stranger),
      patienceMs: () => (this.#store.state === null ? 0 : patienceOf(this.#store.state.spec).hostMs),
      isAtRest: () => this.#ticks.slackTicks > 0 && this.#sleepTicks() !== null,
      onLook: () => void this.#formers.look(),
      disk: {
        life: crypto.randomUUID(),
        logIndex: () => this.#node.status().lastIndex,
        knownOf: (id) => {
          const known = this.#store.state?.members.find((each) => each.id === id);
          return known?.logIndex ?? (0 as LogIndex);
        },
      },
      events: {
        onMessage: (message) => this.#guard(() => this.#onMessage(message)),
        onStatus: (from, status) => this.#inTurn(() => this.#exchange.takeStatus(from, status)),
        onDigest: (from, digest) => this.#inTurn(() => this.#exchange.takeDigest(from, digest)),
        onAges: (from, ages) => this.#inTurn(() => this.#exchange.takeAges(from, ages)),
        onMissed: (id, address) => void this.#contact.missed(id, address),
        onCall: (from, method, payload) => this.#questions.fromMember(from, method, payload),
        onBulkCall: (from, method, payload) => this.#snapshots.onBulkCall(from, method, payload),
        onRemoved: (_, index) => this.#guard(() => this.#leave(index)),
        onErased: (from) =>
          void this.#incoming
            .ask(from, ERASED_METHOD, null)
            .catch((error: unknown) => this.#log.warn("peer.erasure-not-noted", { why: messageOf(error) })),
        onOtherDisk: (told) => this.#guard(() => this.#retire(otherDiskMessage(told, this.#asNamed()))),
        onHeard: (from) => this.#exchange.board.heard(from, this.#ports.nowMs()),
        onConnected: (id, isConnected) => this.#guard(() => this.#onConnected(id, isConnected)),
        onHungUp: (id) => this.#exchange.board.noteHangUp(id),
      },
    });
  }

  #makeFormers(): FormerWatch {
    return new FormerWatch({
      clusterId: this.#identity.clusterId,
      selfId: this.#identity.memberId,
      workedAtMs: lastWorkOf(this.#store),
      evidence: new LifeEvidence(dirname(this.#start.databasePath), this.#log),
      state: () => this.#store.state,
      credentials: () => this.#transport.credentials(),
      isConnected: (id) => this.#transport.isConnected(id),
      hasLeader: () => this.#sleepTicks() !== null,
      nowMs: () => this.#ports.nowMs(),
      wallMs: () => this.#ports.wallMs(),
      onHeard: (formers) => this.#ports.post({ type: "formers", formers }),
      onReplaced: (replacement) => this.#guard(() => this.#giveWay(replacement)),
      log: this.#log,
    });
  }

  // --- Members ----------------------------------------------------------------------------------------------------

  /**
   * Applies a change of the spec's timing. This replaces the `RaftNode`, so it may be called only between two
   * calls of `process()`.
   */
  #followTiming(): void {
    const timing = this.#store.state?.spec.timing;
    if (timing === undefined || timing === this.#timing) return;
    const isSame = JSON.stringify(timing) === JSON.stringify(this.#timing);
    this.#timing = timing;
    if (isSame) return;
    this.#ticks = ticksOf(timing);
    this.#log.info("raft.timing-changed", { ...timing });
    // Replacing the `RaftNode` is as safe as a restart, because all state that Raft must not lose is on disk.
    this.#node = this.#makeNode();
    this.#reads.forgetQuestions();
    this.#node.campaign();
    this.#onStatus(this.#node.status());
    this.#waker.sleep();
  }

  #connectPeers(): void {
    const { state, appliedIndex } = this.#store;
    const removed = state?.removed ?? [];
    // `setRemoved` must come first, because it notifies removed members over the connections that `setPeers`
    // closes.
    this.#transport.setRemoved(new Map(removed.map(({ id }) => [id, appliedIndex])));
    this.#transport.setPeers(peersOf(this.#identity, state, appliedIndex));
    if (removed.some(({ id }) => id === this.#identity.memberId)) this.#leave(appliedIndex);
  }

  #onConnected(id: MemberId, isConnected: boolean): void {
    this.#exchange.connected(id, isConnected);
    const isLeaderLost = !isConnected && id === this.#raft.leaderId;
    if (isLeaderLost) this.#catchUp();
    if (isConnected) this.#snapshots.connected(id);
    else this.#node.reportUnreachable(id);
    if (isLeaderLost) {
      this.#contact.broke();
      this.#waker.sleep();
    }
    this.#planTurn();
  }

  // --- To the main thread -----------------------------------------------------------------------------------------

  #postRaft(): void {
    this.#postState();
    this.#news.postRaft(this.#node.status(), this.#leadingSinceMs, this.#pendingChange.refusal);
  }

  #postState(): void {
    const state = this.#news.postState();
    if (state === null) return;
    this.#exchange.keepOnly(new Set(state.members.map(({ id }) => id)));
    this.#connectPeers();
  }

  // --- The end ----------------------------------------------------------------------------------------------------

  #stepDownThen(finish: () => void): void {
    const ports: StepDownPorts = {
      node: () => this.#node,
      nowMs: () => this.#ports.nowMs(),
      planTurn: () => this.#planTurn(),
      guard: (step) => this.#guard(step),
    };
    stepDownThen(ports, finish);
  }

  #close(): void {
    this.#stepDownThen(() => {
      this.#end();
      this.#store.close();
      this.#ports.post({ type: "closed" });
    });
  }

  /** Records that this member was removed from its cluster, and shuts the member down. */
  #leave(index: LogIndex): void {
    if (this.#isLeaving) return;
    const { databasePath } = this.#start;
    writeRemovalNote(databasePath, index);
    this.#retire(removalMessage(index, dirname(databasePath)));
  }

  /** Records that a recovery has replaced this member's cluster, and shuts the member down. */
  #giveWay(replacement: Replacement): void {
    if (this.#isLeaving) return;
    const { databasePath } = this.#start;
    try {
      writeReplacementNote(databasePath, replacement);
    } catch (error) {
      // The member stops nevertheless. The recovered cluster will notify it again after its next start.
      this.#log.warn("member.replacement-not-kept", { problem: messageOf(error) });
    }
    this.#retire(replacementMessage(replacement, databasePath));
  }

  /** Stops taking part in Raft, and makes the main thread stop PostgreSQL and exit. */
  #retire(message: string): void {
    if (this.#isLeaving) return;
    this.#isLeaving = true;
    this.#log.warn("raft.removed", { message });
    // The shutdown runs outside the current iteration, because a leader may need further iterations to
    // transfer the leadership first.
    setImmediate(() =>
      this.#guard(() =>
        this.#stepDownThen(() => {
          this.#end();
          this.#ports.post({ type: "removed", message });
          this.#ports.killProcess(RETIRE_MS_MAX);
        }),
      ),
    );
  }

  #asNamed(): { readonly name: string; readonly dataDirectory: string } {
    const { memberId } = this.#identity;
    const name = this.#store.state?.members.find(({ id }) => id === memberId)?.name ?? memberId;
    return { name, dataDirectory: dirname(this.#start.databasePath) };
  }

  #endDiverged(index: LogIndex): void {
    const message = `the cluster state on this member differs from the majority's (at Raft log entry ${index}), so guacamole stops here. To recover, ${REJOIN}`;
    this.#fail(EXIT_DIVERGED, message, null);
  }

  /** Closes the database and releases its lock, after the worker has failed to start. */
  abandon(): void {
    this.#end();
    this.#store.close();
  }

  #end(): void {
    this.#proposals.close();
    this.#reads.close();
    this.#incoming.close();
    this.#isEnded = true;
    this.#waker.stop();
    this.#snapshots.close();
    this.#formers.close();
    this.#transport.close();
  }

  /** Runs a step, unless the worker has stopped. An exception in the step stops the worker. */
  #guard(step: () => void): void {
    if (this.#isEnded) return;
    try {
      this.#orFail(step);
    } catch (error) {
      if (!(error instanceof EndedError)) throw error;
    }
  }

  /**
   * Runs a step. An exception from Raft is a bug in guacamole, so it stops the worker and terminates the
   * process.
   */
  #orFail<Result>(step: () => Result): Result {
    try {
      return step();
    } catch (error) {
      if (error instanceof EndedError) throw error;
      this.#fail(EXIT_CONSENSUS_BROKEN, `Raft cannot continue: ${messageOf(error)}`, error);
      throw new EndedError("this member has ended");
    }
  }

  /**
   * Stops the worker because of a fatal error. Nothing is sent or written afterwards, and the process must
   * exit.
   */
  #fail(exitCode: number, message: string, error: unknown): void {
    this.#log.error("consensus.failed", {
      exitCode,
      message,
      stack: error instanceof Error ? (error.stack ?? null) : null,
    });
    this.#end();
    this.#ports.post({ type: "fatal", exitCode, message });
    this.#ports.killProcess();
  }
}

/** Thrown after the worker has stopped, only to unwind the stack. */
class EndedError extends Error {
  override readonly name = "EndedError";
}
