/**
 * How a member's process reaches the supervisor and PostgreSQL beside it. Each question takes a while on its way there and
 * back; between the two, and between two questions, anything may happen.
 */

import type { ProbePort, SupervisorPort } from "../../../src/agent/ports.ts";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import type { LeavingClients } from "../../../src/cluster/failover/closed-server.ts";
import { REPLAYING_OWN_WAL, type SharedLimitValues } from "../../../src/cluster/observation.ts";
import type {
  ChangeIndicators,
  CheckResult,
  HealthCheckRequest,
  ProbedStatus,
  ReplicationProbeResult,
} from "../../../src/cluster/probed-server.ts";
import { renderSynchronousStandbyNames } from "../../../src/cluster/safety/synchronous-standby-names.ts";
import { deadlineMsOf, type MessageKind } from "../../../src/supervisor/socket/messages.ts";
import type {
  RequestOfKind,
  SupervisorEvent,
  SupervisorReport,
  SupervisorRequest,
  SupervisorResponse,
} from "../../../src/supervisor/socket/protocol.ts";
import type { Host } from "./host.ts";
import type { Invariants } from "./invariants.ts";
import type { MemberProcess } from "./member-process.ts";
import {
  hidesStartingReplay,
  hidesUnreplayedWal,
  insteadOfRequest,
  MemberSabotage,
} from "./member-sabotage.ts";
import type { ModelPostgres } from "./model-postgres.ts";
import { type ChangeRequest, isMachineRequest, type Performed } from "./model-supervisor.ts";
import type { World } from "./world.ts";

/** What waits for a server that does not answer looks again so often. */
const AGAIN_MS = 50;

const NEWS_MS_MAX = 4;

/** Most questions take a moment, some do not. */
function delayMs({ chance, theme, isHealed }: World): number {
  const dice = chance.share();
  if (theme === "looks" && !isHealed) return chance.share() * (dice < 0.5 ? 1 : 400);
  if (dice < 0.85) return chance.share();
  return chance.share() * (dice < 0.97 ? 60 : 400);
}

const LOST_MEMORY = { cause: "memory", why: "could not open shared memory segment" } as const;

const LIMIT = { running: 100, wanted: 100 };

/** Only `max_connections` ever changes. */
function parametersOf({ maxConnections: { running, wanted } }: ModelPostgres): Partial<CheckResult> {
  const limits: SharedLimitValues = {
    max_connections: { running, wanted },
    max_locks_per_transaction: LIMIT,
    max_prepared_transactions: LIMIT,
    max_wal_senders: LIMIT,
    max_worker_processes: LIMIT,
  };
  return { pendingRestart: running === wanted ? [] : ["max_connections"], limits };
}

export class ModelSupervisorPort implements SupervisorPort {
  readonly #world: World;
  readonly #invariants: Invariants;
  readonly #host: Host;
  readonly #process: MemberProcess;
  readonly #sabotage: MemberSabotage;
  readonly #listeners = new Set<(event: SupervisorEvent) => void>();
  /** When the last request arrives. They all go through one socket, so none overtakes another. */
  #arrivesAtMs = 0;
  /** The same for what comes back: news and answers. */
  #heardAtMs = 0;
  #hasSentAll = false;

  constructor(world: World, invariants: Invariants, host: Host, process: MemberProcess) {
    this.#world = world;
    this.#invariants = invariants;
    this.#host = host;
    this.#process = process;
    this.#sabotage = new MemberSabotage(world, host);
  }

  onEvent(listener: (event: SupervisorEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  tell(event: SupervisorEvent): void {
    if (!this.#host.supervisor.isRunning) return;
    this.#say(this.#world.chance.share() * NEWS_MS_MAX, () => {
      this.#process.enter(() => {
        for (const listener of this.#listeners) listener(event);
      });
    });
  }

  #say(afterMs: number, hear: () => void): void {
    const { nowMs } = this.#world;
    this.#heardAtMs = Math.max(this.#heardAtMs, nowMs + afterMs);
    this.#world.later(this.#host, this.#heardAtMs - nowMs, hear);
  }

  request<Kind extends MessageKind>(request: RequestOfKind<Kind>): Promise<SupervisorResponse<Kind>> {
    const world = this.#world;
    const host = this.#host;
    const { boots } = host;
    if (isMachineRequest(request)) world.observer?.acts(host, request);
    return new Promise((resolve, reject) => {
      const fail = (why: string) => this.#process.enter(() => reject(new Error(why)));
      world.later(host, deadlineMsOf(request), () => fail("no answer in time"));
      const answer = () => {
        // What was asked before the power went is forgotten.
        if (host.boots !== boots || !host.isUp) return;
        const respond = (response: SupervisorResponse | null) => {
          this.#say(delayMs(world), () => {
            if (response === null) fail("the supervisor is not there");
            else this.#process.enter(() => resolve(response as SupervisorResponse<Kind>));
          });
        };
        if (host.supervisor.isRunning) this.#answer(request, respond);
        else respond(null);
      };
      this.#arrivesAtMs = Math.max(this.#arrivesAtMs, world.nowMs + delayMs(world));
      world.later(host, this.#arrivesAtMs - world.nowMs, answer);
    });
  }

  #answer(asked: SupervisorRequest, respond: (response: SupervisorResponse | null) => void): void {
    const { supervisor, pooler, upgrading, keeping } = this.#host;
    if (keeping?.answer(asked, respond) === true) return;
    if (pooler?.answer(asked, respond) === true || upgrading?.answer(asked, respond) === true) return;
    if (asked.kind === "hang-up") {
      // A copy of the model does not hang.
      if (asked.what === "receiver") this.#host.postgres.endReceiver();
      respond({ ok: true, look: this.#look() });
      return;
    }
    if (asked.kind === "look") {
      respond({
        ok: true,
        look: {
          ...this.#look(asked.isStarting),
          ...this.#wal(asked),
          ...this.#files(asked),
          ...this.#headway(asked),
          ...this.#troubles(asked),
        },
      });
      return;
    }
    if (asked.kind === "try-upstream") {
      respond({ ok: true, look: this.#look(), ...this.#tryUpstream(asked.source.host) });
      return;
    }
    if (asked.kind === "extend-lease") {
      const isReceipt = this.#world.sabotage === "count-a-lease-from-its-receipt";
      const stampMs = isReceipt ? supervisor.stampMs : asked.stampMs;
      supervisor.extendLease({ ...asked, stampMs }, this.#world.chance.is(0.5));
      respond({ ok: true, look: this.#look() });
      return;
    }
    if (asked.kind === "look-at-source") {
      this.#world.lookAtSource(this.#host, (sourceLook) =>
        respond({ ok: true, sourceLook, look: this.#look() }),
      );
      return;
    }
    if (asked.kind === "list-backups") {
      respond({
        ok: true,
        backups: this.#world.backups.list(),
        look: this.#look(),
      });
      return;
    }
    const request = insteadOfRequest(this.#world, this.#host, asked);
    if (!isMachineRequest(request)) throw new Error(`the loops never ask for ${request.kind}`);
    if (!supervisor.refusesWork(request)) this.#invariants.checkAction(this.#host, this.#process, request);
    if (this.#failsByBackup(request)) {
      supervisor.perform({ kind: "stop", mode: "fast", deadlineMs: 0 }, () => {});
      this.#world.note(`${this.#host.name} cannot use its backup`);
      respond({ ok: false, code: "program-failed", message: "the backup is of no use" });
      return;
    }
    this.#afterSentAll(request, () =>
      supervisor.perform(request, (result) => {
        respond(result === "ended-with-it" ? null : this.#performed(request, result));
      }),
    );
  }

  /** As `supervisor/replication/receiver-problem.ts` answers, after the test connection. */
  #tryUpstream(host: string) {
    const { postgres } = this.#host;
    const upstream = postgres.reach(host);
    if (upstream === null || upstream.isFrozen || !upstream.isOpen)
      return { upstreamProblem: "no connection" };
    return postgres.effective?.upstream?.host === host
      ? { receiverProblem: { error: null, needsRestart: postgres.outdatedServer === postgres.server } }
      : {};
  }

  /** The worst that the word can be: the server goes on committing after it. */
  #afterSentAll(request: ChangeRequest, perform: () => void): void {
    const { supervisor, postgres } = this.#host;
    const { server } = postgres;
    const isPlanned =
      request.kind === "stop" && request.whileAdvancing === true && postgres.kind === "primary";
    if (!isPlanned || supervisor.sentAllEarlyMs === null) {
      perform();
      return;
    }
    this.#hasSentAll = true;
    this.tell({ kind: "sent-all" });
    this.#world.later(this.#host, supervisor.sentAllEarlyMs, () => {
      this.#hasSentAll = false;
      if (postgres.server === server) perform();
    });
  }

  /** A backup of use gives the copy that the primary would: the clone ends with its stream (`supervisor/replication/catch-up.ts`). */
  #failsByBackup(request: ChangeRequest): boolean {
    if (request.kind !== "clone" || request.backup === undefined) return false;
    const { backups, hosts } = this.#world;
    const primary = hosts.find(({ address }) => address === request.source.host)?.postgres;
    return !this.#host.supervisor.refusesWork(request) && !backups.leadsTo(request.backup.name, primary);
  }

  #performed(request: ChangeRequest, result: Performed): SupervisorResponse {
    const { name } = this.#host;
    const why = request.kind === "clone" && request.replace !== null ? ` (${request.replace})` : "";
    const from = request.kind === "clone" && request.backup !== undefined ? " from a backup" : "";
    const told = `${name} ${request.kind}${"epoch" in request ? ` ${request.epoch}` : ""}${from}${why}`;
    this.#world.note(result === "refused" ? `${told}: refused` : told);
    if (result === "refused") return { ok: false, code: "unavailable", message: "it cannot be done" };
    if (request.kind === "promote") this.#invariants.toldToPromote(this.#host, request.epoch);
    if (request.kind === "clone") this.#sabotage.afterAClone();
    if (request.kind === "clone") this.#invariants.checkReplaced(this.#host, request.source.host);
    if (result === "ended-while-starting") this.#process.hearOfAnEnd();
    return { ok: true, look: this.#look() };
  }

  #wal({ wantsWal }: SupervisorRequest<"look">): Partial<SupervisorReport> {
    const { postgres } = this.#host;
    // Where nothing is ever forgotten, nobody needs to be told.
    if (!postgres.isRunning || !this.#world.keepsLittle) return {};
    if (!postgres.hasStandbySignal) return { walFromLsn: postgres.walFrom as Lsn };
    const from = this.#world.theme === "kept" ? { walFromLsn: postgres.walFrom as Lsn } : {};
    if (wantsWal !== true) return from;
    const isLie = this.#world.sabotage === "take-a-silence-for-wal-that-is-gone";
    return { ...from, walUntilLsn: (isLie ? 0 : postgres.wal.length) as Lsn };
  }

  /** As `supervisor/replication/standby-files.ts` reads a standby. */
  #files({ isStarting, endFrom, beyond }: SupervisorRequest<"look">): Partial<SupervisorReport> {
    const { postgres, supervisor } = this.#host;
    const { sabotage } = this.#world;
    if (postgres.kind !== "standby" || postgres.isDiskStuck) return {};
    const { at } = postgres.replay;
    if (beyond !== undefined) return this.#beyondGap();
    if (endFrom === undefined) {
      const isLate = postgres.effective?.late !== undefined;
      const isWaiting = at >= postgres.flushed || hidesStartingReplay(this.#world, this.#host);
      const replay = { segmentLsn: isWaiting ? null : (at as Lsn), isAsleep: isWaiting, isWaiting, isLate };
      return isStarting === true ? { replay } : {};
    }
    if (hidesStartingReplay(this.#world, this.#host)) return {};
    if (isStarting === true) postgres.flushed = postgres.wal.length;
    if (postgres.isSlowToRead && at < postgres.readable) return {};
    const readable = sabotage === "take-received-for-replayable" ? postgres.wal.length : postgres.readable;
    const end = sabotage === "take-what-is-replayed-for-the-end" ? at : (supervisor.lie ?? readable);
    const walEnd = { timeline: postgres.timeline as TimelineId, lsn: end as Lsn };
    const isPledged = supervisor.promises.pledgedEpoch >= supervisor.promises.walEpoch;
    return isStarting === true && isPledged ? { walEnd, ...this.#beyondGap() } : { walEnd };
  }

  #beyondGap(): Partial<SupervisorReport> {
    const { beyondGap, wal, readable } = this.#host.postgres;
    const isRemembered = beyondGap?.of === wal && this.#world.sabotage !== "forget-what-lies-beyond-a-gap";
    const end = Math.max(
      isRemembered && beyondGap.timeline === this.#host.postgres.timeline ? beyondGap.end : 0,
      wal.length,
    );
    return end > readable ? { walBeyondGap: { endLsn: end as Lsn } } : {};
  }

  /** As `supervisor/replication/standby-files.ts` and `supervisor/failover/vanished-wal.ts` read the files. */
  #troubles({ standsAt }: SupervisorRequest<"look">): Partial<SupervisorReport> {
    const { kind, vanished, stuckServer, server, readable } = this.#host.postgres;
    if (kind === "primary") return vanished === "no" ? {} : { vanishedWal: "segments" };
    if (kind !== "standby" || standsAt === undefined) return {};
    if (stuckServer === server) return { obstacle: { kind: "lost-timeline" } };
    return standsAt.replayedLsn === readable && standsAt.receivedLsn > readable
      ? { obstacle: { kind: "damaged-wal", atLsn: readable as Lsn } }
      : {};
  }

  #headway({ watches }: SupervisorRequest<"look">): Partial<SupervisorReport> {
    const { supervisor, postgres } = this.#host;
    if (this.#hasSentAll && postgres.kind === "primary") return { headway: { hasSentAll: true } };
    const isAtIt = watches !== undefined && supervisor.isSlowAt(watches, this.#world.nowMs);
    return isAtIt && supervisor.slowWork?.advances === true ? { headway: { advancedAgoMs: 0 } } : {};
  }

  #look(isStarting?: true): SupervisorReport {
    this.#sabotage.beforeALook(this.#invariants, this.#process);
    const look = this.#host.supervisor.look(isStarting);
    return this.#world.theme === "sites" ? look : (this.#host.upgrading?.added(look) ?? look);
  }
}

const REPEATED_MS = 2_000;

export class ModelProbePort implements ProbePort {
  readonly #world: World;
  readonly #invariants: Invariants;
  readonly #host: Host;
  readonly #process: MemberProcess;
  #endedAtMs = Number.NEGATIVE_INFINITY;

  constructor(world: World, invariants: Invariants, host: Host, process: MemberProcess) {
    this.#world = world;
    this.#invariants = invariants;
    this.#host = host;
    this.#process = process;
  }

  get signs(): ChangeIndicators {
    const { wal, isSick, isDiskStuck } = this.#host.postgres;
    const settings = JSON.stringify(parametersOf(this.#host.postgres));
    return {
      wal: `${wal.length}`,
      files: `${isSick}`,
      settings,
      isFlushOwed: isDiskStuck,
      isLoginTried: false,
      archives: false,
    };
  }

  readStatus(deadlineMs: number): Promise<ProbedStatus> {
    const { postgres } = this.#host;
    const mute: ProbedStatus = { kind: "unresponsive", detail: "no answer in time" };
    return this.#ask(deadlineMs, mute, () => {
      if (postgres.shutBy === "lock") return null;
      if (!postgres.isOpen) return { kind: "starting", detail: "it takes no connections" };
      if (postgres.isFrozen) return null;
      if (postgres.isSick && postgres.sickness?.isShutOut === true)
        return { kind: "closed", detail: LOST_MEMORY.why, outside: null, refusal: LOST_MEMORY };
      return postgres.isClosed
        ? { kind: "closed", detail: "nobody may log in", outside: this.#outside() }
        : this.#seen();
    });
  }

  check({ isPrimary, withParameters, writes }: HealthCheckRequest, deadlineMs: number): Promise<CheckResult> {
    const { postgres } = this.#host;
    let isConnected = false;
    const late = (): CheckResult => ({
      connection: isConnected ? "works" : "failed",
      write: isConnected && isPrimary ? "failed" : "unknown",
      detail: "no answer in time",
    });
    return this.#ask<CheckResult>(deadlineMs, late, () => {
      if (postgres.shutBy === "lock") return null;
      if (!postgres.isOpen)
        return { connection: "unknown", write: "unknown", detail: "it takes no connections" };
      if (postgres.isFrozen || this.#process.isStarved) return null;
      if (postgres.isSick)
        return { connection: "unknown", write: "unknown", detail: null, refusal: LOST_MEMORY };
      if (postgres.isClosed) return { connection: "unknown", write: "unknown", detail: null };
      isConnected = true;
      const parameters = withParameters ? parametersOf(postgres) : {};
      if (!isPrimary) return { connection: "works", write: "unknown", detail: null, ...parameters };
      if (postgres.isDiskStuck && writes !== false) return null;
      return { connection: "works", write: "works", detail: null, ...parameters };
    });
  }

  async provision(deadlineMs: number): Promise<void> {
    const { postgres } = this.#host;
    this.#world.observer?.acts(this.#host, { kind: "provision" });
    await this.#work(deadlineMs, () => {
      postgres.hasRoles = true;
    });
  }

  async switchWal(deadlineMs: number): Promise<void> {
    const { postgres } = this.#host;
    await this.#work(deadlineMs, () => {
      if (postgres.vanished !== "segments") return;
      postgres.vanished = "switched";
      postgres.doubt = { server: postgres.server, lsn: postgres.wal.length as Lsn };
    });
  }

  async unblockReplay(deadlineMs: number): Promise<void> {
    await this.#work(deadlineMs, () => {
      this.#host.postgres.pausedServer = 0;
    });
  }

  async endSessionsOf({ senderPids }: { senderPids: readonly number[] }, deadlineMs: number): Promise<void> {
    await this.#work(deadlineMs, () => this.#host.postgres.endSenders(senderPids));
  }

  /** As `LocalPostgres.isResponding` and `isRespondingAtFullSize`. */
  askForSign(address: string, deadlineMs: number, size: "small" | "full"): Promise<boolean> {
    // No port of the model is closed. A primary's probes draw no random number, so that fixed seeds keep their histories.
    if (this.#host.postgres.kind === "primary") return Promise.resolve(true);
    return this.#ask(deadlineMs, false, () => {
      const host = address.slice(0, address.lastIndexOf(":"));
      const server = this.#world.hosts.find(
        ({ postgres }) => postgres.getsSmallPackets && postgres.name === host,
      );
      const upstream = (size === "small" ? server?.postgres : null) ?? this.#host.postgres.reach(host);
      return upstream === null || upstream.isFrozen ? null : upstream.isRunning;
    });
  }

  async leavingClients(deadlineMs: number): Promise<LeavingClients> {
    // The member repeats it at each look, which a scenario tells once.
    if (this.#world.nowMs - this.#endedAtMs > REPEATED_MS)
      this.#world.observer?.acts(this.#host, { kind: "end-sessions" });
    this.#endedAtMs = this.#world.nowMs;
    await this.#work(deadlineMs, () => this.#invariants.letClientsGo(this.#host));
    return { pids: [], committingPids: [], isCrowded: false };
  }

  terminateReaders(): never {
    throw new Error("the model lists no sessions");
  }

  sparedProcesses(): never {
    throw new Error("the model has no sessions that hold a lock, or that cannot be disconnected");
  }

  async checkpoint(
    deadlineMs: number,
    _isBeforeStop?: boolean,
    moreMs?: () => Promise<number>,
  ): Promise<void> {
    const { postgres, supervisor } = this.#host;
    this.#world.observer?.acts(this.#host, { kind: "checkpoint" });
    const { server } = postgres;
    if (postgres.isCheckpointerBusy && this.#world.sabotage === "skip-the-first-rules-checkpoint") return;
    const isBusy = () => postgres.isCheckpointerBusy && postgres.isRunning && postgres.server === server;
    const isThrough = () => (isBusy() || supervisor.isSlowAt("checkpoint", this.#world.nowMs) ? null : true);
    for (let leftMs = deadlineMs; isThrough() === null && !(await this.#ask(leftMs, false, isThrough));) {
      leftMs = (await moreMs?.()) ?? 0;
      if (leftMs <= 0) throw new Error("no answer in time");
    }
    await this.#work(deadlineMs, () => postgres.checkpoint());
  }

  /** What writes waits for the disk; it fails when the server does, or when it took too long. */
  async #work(deadlineMs: number, work: () => void): Promise<void> {
    const { postgres } = this.#host;
    const { server } = postgres;
    const result = await this.#ask<"done" | "gone" | "late">(deadlineMs, "late", () => {
      if (!postgres.isOpen || postgres.isClosed || postgres.isSick || postgres.server !== server)
        return "gone";
      if (postgres.isFrozen || postgres.isDiskStuck) return null;
      work();
      return "done";
    });
    if (result !== "done") throw new Error(result === "gone" ? "the server ended" : "no answer in time");
  }

  /** Asks until there is an answer, or too late. */
  #ask<T>(deadlineMs: number, late: T | (() => T), answer: () => T | null): Promise<T> {
    const world = this.#world;
    const host = this.#host;
    const { boots } = host;
    return new Promise((resolve) => {
      const untilMs = world.nowMs + deadlineMs / host.clock.rate;
      const give = (result: T) => this.#process.enter(() => resolve(result));
      const attempt = () => {
        if (host.boots !== boots || !host.isUp) return;
        const result = answer();
        if (result !== null) world.later(host, delayMs(world), () => give(result));
        else if (world.nowMs < untilMs) world.later(host, AGAIN_MS, attempt);
        else give(typeof late === "function" ? (late as () => T)() : late);
      };
      world.later(host, delayMs(world), attempt);
    });
  }

  /** As `IDENTIFY_SYSTEM` has it. */
  #outside(): ReplicationProbeResult {
    const { postgres } = this.#host;
    const { at, isReplayingOwnWal } = postgres.replay;
    const isStandby = postgres.kind !== "primary";
    const lsn = isStandby ? (isReplayingOwnWal ? at : Math.max(postgres.flushed, at)) : postgres.wal.length;
    const rule = postgres.effective?.synchronousStandbyNames ?? null;
    return {
      isStandby,
      systemIdentifier: postgres.system,
      timeline: postgres.timeline as TimelineId,
      lsn: lsn as Lsn,
      synchronousStandbyNames: rule === null ? "" : renderSynchronousStandbyNames(rule.k, rule.names),
    };
  }

  #seen(): ProbedStatus {
    const { postgres, supervisor } = this.#host;
    const system = { systemIdentifier: postgres.system, timeline: postgres.timeline as TimelineId };
    if (postgres.kind !== "primary") {
      const replayedLsn = postgres.replay.at as Lsn;
      // As PostgreSQL has it: before a server has read its own WAL to the end, nobody there knows where that is.
      const { isReplayingOwnWal } = postgres.replay;
      const received = Math.max(supervisor.lie ?? postgres.flushed, replayedLsn);
      const isUnsaid = isReplayingOwnWal || hidesUnreplayedWal(this.#world, this.#host);
      const receivedLsn = isUnsaid ? replayedLsn : (received as Lsn);
      const walReceiver = supervisor.lie === null ? postgres.lookAtReceiver() : null;
      const isDelayed = postgres.effective?.late !== undefined;
      // The model's delayed standby finds the history file of every timeline at once.
      const known = { knownTimeline: Number.MAX_SAFE_INTEGER as TimelineId, upMs: 0 };
      const late = isDelayed
        ? ({ late: { untilMs: null, replayedAtMs: null, isWaiting: true, ...known } } as const)
        : {};
      const paused = postgres.isPaused ? ({ isPaused: true } as const) : {};
      const standby = {
        kind: "standby",
        ...system,
        receivedLsn,
        replayedLsn,
        walReceiver,
        ...late,
        ...paused,
      } as const;
      const isToldSo = this.#world.sabotage !== "take-what-is-replayed-for-the-end";
      return isReplayingOwnWal && isToldSo ? { ...standby, ...REPLAYING_OWN_WAL } : standby;
    }
    const rule = postgres.effective?.synchronousStandbyNames ?? null;
    const waiting = rule === null ? undefined : postgres.wal[postgres.acknowledgedUpTo()];
    return {
      kind: "primary",
      ...system,
      writtenLsn: postgres.wal.length as Lsn,
      ...(postgres.doubt?.server === postgres.server && { doubtedLsn: postgres.doubt.lsn }),
      checkpointTimeline: postgres.checkpointTimeline as TimelineId,
      isProvisioned: postgres.hasRoles,
      synchronousStandbyNames: rule === null ? "" : renderSynchronousStandbyNames(rule.k, rule.names),
      standbys: postgres.connections(),
      waitingCommits: waiting === undefined ? [] : [`${waiting.id}`],
    };
  }
}
