/**
 * The supervisor's main thread, which keeps working when a disk hangs. It handles the requests from the
 * socket, tests the disks, answers load balancers, and can stop PostgreSQL with signals. All other work on
 * files is done by the disk thread.
 *
 * Requests are passed to the disk thread in the order of their arrival, and only the disk thread's answers
 * confirm that something was done. So no answer of the main thread's own can serve as a pledge (a standby's
 * record on disk that it accepts no more WAL from the current primary), as a WAL position, or as a timestamp
 * for a lease.
 */

import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import { clientSocketOf } from "../process/client-socket.ts";
import { hostTime } from "../process/host-time.ts";
import { OrphanReaper } from "../process/orphans.ts";
import { PeriodicTask } from "../process/periodic-task.ts";
import { parentOf } from "../process/process-table.ts";
import { MemberConnections } from "../socket/member-connections.ts";
import {
  type Answer,
  isForMainThread,
  type KindsInLanes,
  type SupervisorEvent,
  type SupervisorRequest,
  type SupervisorResponse,
} from "../socket/protocol.ts";
import { DiskWatch } from "../status/disk-watch.ts";
import { HealthResponder } from "../status/health-responder.ts";
import type { SupervisorFacts } from "../status/view-without-member.ts";
import { DiskThreadLink } from "./disk-thread-link.ts";
import { HostShutdown } from "./host-shutdown.ts";
import { ServerGuard } from "./server-guard.ts";
import type { DiskFacts, DiskThreadUpdate, SupervisorSettings } from "./thread-protocol.ts";

export interface MainThreadOptions {
  /** The URL of the disk thread's entry file. */
  readonly diskThread: string;
  readonly clock: Clock;
  readonly onEvent: (event: SupervisorEvent) => void;
  /**
   * Called when this supervisor is to be replaced. With `granted`, the next supervisor may take over. With
   * `covered`, the data volume was mounted over this supervisor's directory, or the data has moved.
   */
  readonly onReplaced: (why: "granted" | "covered") => void;
}

/**
 * How long a `look` request, which is the member's status probe, may wait for the disk thread. The member
 * gives up after two seconds, and must learn about a stalled disk before then.
 */
const PROBE_TIMEOUT_MS = 1_500;
const STALL_RECHECK_MS = 100;
/**
 * A disk is considered stalled once its test has been pending for this time. An overdue status request
 * (`look`) is refused only if a disk is stalled, because otherwise the host is merely busy.
 */
const DISK_STALLED_AFTER_MS = 1_000;
/**
 * How long a health check waits for fresh facts from the disk thread. A load balancer gives a health check
 * half a second.
 */
const DISK_FACTS_TIMEOUT_MS = 200;
/**
 * The maximum number of requests that may wait for the disk thread. Further requests are refused, except for
 * `stop` and the status request `look`.
 */
const PENDING_REQUESTS_MAX = 1_000;
/** How long the supervisor waits for the disk tests to stop when it exits, in case a disk hangs. */
const DISK_TESTS_STOP_MS_MAX = 500;

/**
 * The interval of the check for orphaned processes. It is longer than the probe interval of an idle member,
 * so that the check usually runs together with one of the member's probes.
 */
const ORPHAN_CHECK_INTERVAL_MS = 2_200;

/**
 * The handlers of the messages that run on the main thread (scheduling lane `front`). `connectionId` is the
 * number of the connection.
 */
const HANDLERS: {
  readonly [Kind in KindsInLanes<"front">]: (
    mainThread: MainThread,
    request: SupervisorRequest<Kind>,
    connectionId: number,
  ) => Answer<Kind>;
} = {
  "end-host": (mainThread, { begin }) => {
    if (begin !== undefined) mainThread.beginShutdown(begin);
    mainThread.isHostStopping = mainThread.isOver;
    return { ending: mainThread.shutdown?.report ?? null };
  },
  "cancel-end": (mainThread) => ({ wasEnding: mainThread.cancelShutdown() }),
  "follow-end": ({ shutdown, isHostStopping }, { word }) => {
    shutdown?.recordMemberReport(word);
    return { ending: shutdown?.report ?? null, isHostStopping };
  },
  "list-shared-ports": ({ health }) => ({ sharedPorts: health.sharedPorts }),
  "share-health": (mainThread, { place, calmMs }, connectionId) => {
    mainThread.health.reopenSharedPorts(place, connectionId, calmMs);
    mainThread.setIdleInterval(calmMs ?? 0);
    return { sharedPorts: mainThread.health.sharedPorts };
  },
};

export class MainThread {
  readonly link: DiskThreadLink;
  readonly health: HealthResponder;
  readonly memberConnections = new MemberConnections();
  /**
   * True once `guacamole shutdown --final` has received its result. The member then exits, and after it this
   * process, so that no mount stays in use.
   */
  isHostStopping = false;
  readonly #options: MainThreadOptions;
  readonly #guard: ServerGuard;
  #disks: DiskWatch | null = null;
  /** The periodic task that reaps orphaned processes. It is started only in a container. */
  readonly orphanCheck: PeriodicTask;
  /** The status requests (`look`) that the disk thread has not answered yet, oldest first. */
  readonly #pendingProbes = new Set<{ readonly sinceMs: number }>();
  #pendingRequestCount = 0;
  #isExiting = false;
  #shutdown: HostShutdown | null = null;
  #isShutdownFinal = false;
  /**
   * True if the main thread has reported PostgreSQL's exit itself. The disk thread's report of the same exit
   * is then dropped, because the member counts every exit that it receives.
   */
  #hasReportedExit = false;
  #diskFacts: DiskFacts | null = null;
  /**
   * The pending request for facts from the disk thread. The promise resolves when the facts arrive, or after
   * `DISK_FACTS_TIMEOUT_MS`. It stays set until the facts arrive, so that requests do not pile up.
   */
  #diskFactsRequest: Promise<void> | null = null;

  constructor(options: MainThreadOptions) {
    const { clock } = options;
    this.#options = options;
    this.link = new DiskThreadLink(options.diskThread, (update) => this.#handleUpdate(update));
    const { log } = this.link;
    const reaper = new OrphanReaper(process.pid, log);
    this.orphanCheck = new PeriodicTask(ORPHAN_CHECK_INTERVAL_MS, clock, () => reaper.reap());
    this.#guard = new ServerGuard({
      clock,
      hostTime: hostTime(),
      log,
      isDiskStalled: () => this.#stalledDisk !== undefined,
      onUnreportedExit: () => this.#reportExitIfStalled(),
    });
    this.health = new HealthResponder({
      clock,
      log,
      known: (server, wantsExisting) => this.#factsForHealthCheck(server, wantsExisting),
      server: () => this.#guard.runningServerId,
    });
  }

  /**
   * Starts the supervisor's work on the disk thread, and the disk tests.
   * @returns the path of the socket, which is free to be bound.
   * @throws {Error} the same errors as `runSupervisor`.
   */
  async start(settings: SupervisorSettings): Promise<string> {
    const { paths, socketPath } = await this.link.call("begin", settings);
    this.#disks = new DiskWatch(paths, this.#options.clock, () => this.#options.onEvent({ kind: "disks" }));
    this.#disks.recordServerChange(this.#guard.server !== null);
    this.#disks.start();
    if (settings.isContainer) this.orphanCheck.start();
    return socketPath;
  }

  /**
   * Paces the disk tests by the probe interval of an idle member, which the message `share-health` supplies.
   */
  setIdleInterval(idleIntervalMs: number): void {
    this.#disks?.setIdleInterval(idleIntervalMs);
  }

  /** The orderly shutdown of this host, or null if the host is not shutting down. */
  get shutdown(): HostShutdown | null {
    return this.#shutdown;
  }

  /**
   * True if the host's shutdown was requested as final, so that the supervisor exits too, and has stopped
   * PostgreSQL.
   */
  get isOver(): boolean {
    return this.#isShutdownFinal && this.#shutdown?.report.step === "stopped";
  }

  /** Starts the orderly shutdown of this host. A shutdown that is already under way keeps its deadline. */
  beginShutdown({
    withinMs,
    drainMs,
    isFinal,
  }: NonNullable<SupervisorRequest<"end-host">["begin"]>): HostShutdown {
    this.#isShutdownFinal ||= isFinal === true;
    this.#shutdown ??= new HostShutdown(
      {
        clock: this.#options.clock,
        log: this.link.log,
        guard: this.#guard,
        ask: (request) => this.handle(request, null),
        hasMember: () => this.memberConnections.hasMember,
        notifyMember: () => this.#options.onEvent({ kind: "ending" }),
      },
      withinMs,
      drainMs,
    );
    return this.#shutdown;
  }

  /** Cancels the shutdown of this host. @returns whether a shutdown was under way. */
  cancelShutdown(): boolean {
    const shutdown = this.#shutdown;
    [this.#shutdown, this.#isShutdownFinal, this.isHostStopping] = [null, false, false];
    shutdown?.cancel();
    return shutdown !== null;
  }

  /** Makes the supervisor refuse all further requests except `stop` and the status request `look`. */
  refuseFurtherRequests(): void {
    this.#isExiting = true;
  }

  /**
   * Shuts the supervisor down, and leaves PostgreSQL running. A lease is enforced until the promise resolves.
   */
  async close(): Promise<void> {
    await this.#disks?.stop(DISK_TESTS_STOP_MS_MAX);
    await this.link.call("end", null);
    this.#guard.watch(null);
  }

  /**
   * Handles one request. The promise never rejects.
   *
   * @param connectionId the number of the connection, or null if the supervisor makes the request itself.
   * @returns null if this supervisor exits instead of answering.
   */
  async handle(request: SupervisorRequest, connectionId: number | null): Promise<SupervisorResponse | null> {
    if (request.kind === "look") return this.#handleProbe(request, connectionId);
    if (this.#isExiting && request.kind !== "stop")
      return { ok: false, code: "unavailable", message: "the supervisor is shutting down" };
    if (this.#shutdown !== null && connectionId !== null) {
      const refusal = this.#shutdown.refusalOf(request);
      if (refusal !== null) return refusal;
      const prerequisite = this.memberConnections.isCurrentMember(connectionId)
        ? this.#shutdown.prerequisiteOf(request)
        : null;
      if (prerequisite !== null) await prerequisite;
    }
    // This is the first request that a member sends on each connection, so it identifies the connection as
    // the member's.
    if (request.kind === "install-certificates" && connectionId !== null)
      this.memberConnections.claim(connectionId);
    // The cast is needed because the compiler cannot see that the request and the handler belong to the same
    // kind of message.
    const answer =
      isForMainThread(request) && connectionId !== null
        ? HANDLERS[request.kind](this, request as never, connectionId)
        : {};
    let isAnswered = false;
    if (
      request.kind === "stop" &&
      (connectionId === null || this.memberConnections.isCurrentMember(connectionId))
    )
      void this.#guard.backUp(request, () => isAnswered);
    if (request.kind !== "stop" && this.#pendingRequestCount >= PENDING_REQUESTS_MAX)
      return { ok: false, code: "unavailable", message: "too many requests wait for the supervisor's disk" };
    // The stop must wait for logical consumers, because this process exits with its host, and could not keep
    // a consumer's connection open (`ConsumerWatch` in `fast-stop.ts`).
    const isStopForShutdown = request.kind === "stop" && this.#shutdown !== null;
    const response = await this.#forwardToDiskThread(
      isStopForShutdown ? { ...request, awaitsConsumers: true } : request,
      connectionId,
    );
    isAnswered = true;
    return response?.ok ? { ...response, ...answer } : response;
  }

  get #diskStatus(): readonly DiskStatus[] {
    return this.#disks?.status ?? [];
  }

  get #stalledDisk(): DiskStatus | undefined {
    return this.#diskStatus.find(({ pendingMs }) => (pendingMs ?? 0) >= DISK_STALLED_AFTER_MS);
  }

  /**
   * Reports PostgreSQL's exit to the member, but only if a disk is stalled. Otherwise the disk thread's
   * report is better, because it says how PostgreSQL exited.
   * @returns whether the exit was reported.
   */
  #reportExitIfStalled(): boolean {
    if (this.#stalledDisk === undefined) return false;
    this.#hasReportedExit = true;
    this.#options.onEvent({ kind: "postmaster-exited", code: null, signal: null });
    return true;
  }

  #forwardEvent(event: SupervisorEvent): void {
    if (event.kind === "postmaster-exited" && this.#hasReportedExit) this.#hasReportedExit = false;
    else this.#options.onEvent(event);
  }

  async #forwardToDiskThread(
    request: SupervisorRequest,
    connectionId: number | null,
  ): Promise<SupervisorResponse | null> {
    this.#pendingRequestCount += 1;
    try {
      const response = await this.link.call("request", {
        request,
        connectionId,
        disks: this.#diskStatus,
        isShuttingDown: this.#shutdown !== null,
      });
      if (response?.ok !== true) return response;
      const { hasStandbySignal, promises } = response.look;
      if (!("isUnchanged" in response)) this.#diskFacts = { ...this.#diskFacts, hasStandbySignal, promises };
      return { ...response, look: { ...response.look, disks: this.#diskStatus } };
    } catch (error) {
      return { ok: false, code: "unavailable", message: messageOf(error) };
    } finally {
      this.#pendingRequestCount -= 1;
    }
  }

  async #handleProbe(
    request: SupervisorRequest,
    connectionId: number | null,
  ): Promise<SupervisorResponse | null> {
    this.health.recordObservationRequest(connectionId);
    this.#disks?.startTestsIfDue();
    this.orphanCheck.runIfDue();
    const immediateRefusal = this.#stalledDiskRefusal();
    if (immediateRefusal !== null) return immediateRefusal;
    const pendingProbe = { sinceMs: this.#options.clock.nowMs() };
    this.#pendingProbes.add(pendingProbe);
    const stallRefusal = Promise.withResolvers<SupervisorResponse>();
    const refuseIfStalled = (): void => {
      const stalled = this.#stalledDiskRefusal();
      if (stalled === null) timer = setTimeout(refuseIfStalled, STALL_RECHECK_MS);
      else stallRefusal.resolve(stalled);
    };
    let timer = setTimeout(refuseIfStalled, PROBE_TIMEOUT_MS);
    const answered = this.#forwardToDiskThread(request, connectionId).finally(() => {
      clearTimeout(timer);
      this.#pendingProbes.delete(pendingProbe);
    });
    return Promise.race([answered, stallRefusal.promise]);
  }

  /**
   * Returns the refusal of a status request (`look`), which names the stalled disk. Returns null if no status
   * request is overdue, or if no disk is stalled.
   */
  #stalledDiskRefusal(): SupervisorResponse | null {
    const [oldest] = this.#pendingProbes;
    if (oldest === undefined || this.#options.clock.nowMs() - oldest.sinceMs < PROBE_TIMEOUT_MS) return null;
    const stalled = this.#stalledDisk;
    if (stalled === undefined) return null;
    const message = `the supervisor is blocked on the disk of its ${stalled.place} directory`;
    return { ok: false, code: "unavailable", message, disks: this.#diskStatus };
  }

  async #factsForHealthCheck(
    server: string | null,
    wantsExisting: boolean,
  ): Promise<Omit<SupervisorFacts, "silentMs">> {
    this.#diskFactsRequest ??= this.#askForFacts(wantsExisting);
    await this.#diskFactsRequest;
    if (this.#diskFacts === null) throw new Error("the disk thread has told nothing yet");
    const { existingServes, ...facts } = this.#diskFacts;
    const postmaster = this.#guard.server?.pid;
    const epoch = this.#guard.validLease?.epoch;
    return {
      ...facts,
      ...(existingServes === undefined ? {} : { existingServes: () => existingServes }),
      isSameServer: server !== null && server === this.#guard.runningServerId,
      diskWaitMs: Math.max(
        0,
        ...this.#diskStatus.map(({ place, pendingMs }) => (place === "state" ? 0 : (pendingMs ?? 0))),
      ),
      leasedEpoch: epoch !== undefined && epoch > facts.promises.pledgedEpoch ? epoch : null,
      isSending: (pid, withinMs) =>
        postmaster !== undefined &&
        parentOf(pid) === postmaster &&
        (clientSocketOf(pid)?.unresponsiveMs ?? 0) < withinMs,
    };
  }

  async #askForFacts(wantsExisting: boolean): Promise<void> {
    const received = this.link
      .call("facts", { wantsExisting })
      .then((facts) => {
        this.#diskFacts = facts;
      })
      .finally(() => {
        this.#diskFactsRequest = null;
      });
    await Promise.race([received, this.#options.clock.sleep(DISK_FACTS_TIMEOUT_MS)]);
  }

  #handleUpdate(update: DiskThreadUpdate): void {
    if (update.kind === "event") this.#forwardEvent(update.event);
    else if (update.kind === "server") {
      this.#guard.watch(update.server);
      this.#disks?.recordServerChange(update.server !== null);
    } else if (update.kind === "lease") this.#guard.enforceLease(update.lease);
    else if (update.kind === "stop-advances") this.#guard.recordStopProgress();
    else this.#options.onReplaced(update.kind);
  }
}
