/**
 * The supervisor's main thread, which keeps working when a disk hangs. It handles the requests from the
 * socket, tests the disks, answers load balancers, and can stop PostgreSQL with signals. All other work on
 * files is done by the disk thread.
 *
 * Requests are passed to the disk thread in the order of their arrival, and only the disk thread's answers
 * confirm that something was done. So no answer of the main thread's own can serve as a pledge, as a WAL
 * position, or as a timestamp for a lease.
 */

import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/message-of.ts";
import type { DiskStatus } from "../../cluster/observation.ts";
import { Chore } from "../process/chore.ts";
import { clientSocketOf } from "../process/client-socket.ts";
import { hostTime } from "../process/host-time.ts";
import { OrphanUndertaker } from "../process/orphans.ts";
import { parentOf } from "../process/process-table.ts";
import { MemberLines } from "../socket/member-lines.ts";
import {
  type Answer,
  isOfFront,
  type KindIn,
  type SupervisorEvent,
  type SupervisorRequest,
  type SupervisorResponse,
} from "../socket/protocol.ts";
import { DiskWatch } from "../status/disk-watch.ts";
import { HealthResponder } from "../status/health-responder.ts";
import type { KnownAlone } from "../status/view-alone.ts";
import { DiskLink } from "./disk-link.ts";
import { OrderlyEnd } from "./orderly-end.ts";
import { ServerGuard } from "./server-guard.ts";
import type { DiskFacts, DiskNews, SupervisorSettings } from "./thread-protocol.ts";

export interface FrontOptions {
  /** The URL of the disk thread's entry file. */
  readonly diskThread: string;
  readonly clock: Clock;
  readonly onEvent: (event: SupervisorEvent) => void;
  /**
   * Called when this supervisor is to make way. With `granted`, the next supervisor may take over. With
   * `covered`, the data volume was mounted over this supervisor's directory.
   */
  readonly onTurn: (why: "granted" | "covered") => void;
}

/**
 * How long a `look` request, which is the member's status probe, may wait for the disk thread. The member
 * gives up after two seconds, and must learn about a stalled disk before then.
 */
const LOOK_PATIENCE_MS = 1_500;
const LOOK_AGAIN_MS = 100;
/**
 * A disk is considered stalled once its test has been pending for this time. An overdue `look` request is
 * refused only if a disk is stalled, because otherwise the host is merely busy.
 */
const STALLED_MS = 1_000;
/**
 * How long a health check waits for fresh facts from the disk thread. A load balancer gives a health check
 * half a second.
 */
const FACTS_PATIENCE_MS = 200;
/**
 * The maximum number of requests that may wait for the disk thread. Further requests are refused, except for
 * `stop` and `look`.
 */
const WAITING_MAX = 1_000;
/** How long the supervisor waits for the disk tests to stop when it exits, in case a disk hangs. */
const DISKS_STOP_MS = 500;

/**
 * The interval of the check for orphaned processes. It is longer than the probe interval of an idle member,
 * so that the check usually runs together with one of the member's probes.
 */
const ORPHANS_MS = 2_200;

/**
 * The handlers of the messages in the lane `front`, which the main thread handles. `connectionId` is the
 * number of the connection.
 */
const HANDLERS: {
  readonly [Kind in KindIn<"front">]: (
    front: Front,
    request: SupervisorRequest<Kind>,
    line: number,
  ) => Answer<Kind>;
} = {
  "end-host": (front, { begin }) => {
    if (begin !== undefined) front.beginEnd(begin);
    front.isHostStopping = front.isOver;
    return { ending: front.ending?.report ?? null };
  },
  "cancel-end": (front) => ({ wasEnding: front.cancelEnd() }),
  "follow-end": ({ ending, isHostStopping }, { word }) => {
    ending?.hear(word);
    return { ending: ending?.report ?? null, isHostStopping };
  },
  "list-shared-ports": ({ health }) => ({ sharedPorts: health.sharedPorts }),
  "share-health": (front, { place, calmMs }, line) => {
    front.health.share(place, line, calmMs);
    front.pace(calmMs ?? 0);
    return { sharedPorts: front.health.sharedPorts, hearsLooks: true };
  },
};

export class Front {
  readonly link: DiskLink;
  readonly health: HealthResponder;
  readonly lines = new MemberLines();
  /**
   * True once `guacamole shutdown --final` has received its result. The member then exits, and after it this
   * process, so that no mount stays in use.
   */
  isHostStopping = false;
  readonly #options: FrontOptions;
  readonly #guard: ServerGuard;
  #disks: DiskWatch | null = null;
  /** The periodic task that reaps orphaned processes. It is started only in a container. */
  readonly orphans: Chore;
  /** The `look` requests that the disk thread has not answered yet, oldest first. */
  readonly #looks = new Set<{ readonly sinceMs: number }>();
  #waiting = 0;
  #isEnding = false;
  #ending: OrderlyEnd | null = null;
  #isFinal = false;
  /**
   * True if the main thread has reported PostgreSQL's exit itself. The disk thread's report of the same exit
   * is then dropped, because the member counts every exit that it receives.
   */
  #hasToldOfEnd = false;
  #facts: DiskFacts | null = null;
  /**
   * The pending request for facts from the disk thread. The promise resolves when the facts arrive, or after
   * `FACTS_PATIENCE_MS`. It stays set until the facts arrive, so that requests do not pile up.
   */
  #asking: Promise<void> | null = null;

  constructor(options: FrontOptions) {
    const { clock } = options;
    this.#options = options;
    this.link = new DiskLink(options.diskThread, (news) => this.#hear(news));
    const { log } = this.link;
    const undertaker = new OrphanUndertaker(process.pid, log);
    this.orphans = new Chore(ORPHANS_MS, clock, () => undertaker.look());
    this.#guard = new ServerGuard({
      clock,
      hostTime: hostTime(),
      log,
      isDiskStalled: () => this.#stalledDisk !== undefined,
      onUntoldEnd: () => this.#tellOfEnd(),
    });
    this.health = new HealthResponder({
      clock,
      log,
      known: (server, wantsExisting) => this.#known(server, wantsExisting),
      server: () => this.#guard.awakeName,
    });
  }

  /**
   * Starts the supervisor's work on the disk thread, and the disk tests.
   * @returns the path of the socket, which is free to be bound.
   * @throws {Error} the same errors as `runSupervisor`.
   */
  async begin(settings: SupervisorSettings): Promise<string> {
    const { paths, socketPath } = await this.link.call("begin", settings);
    this.#disks = new DiskWatch(paths, this.#options.clock, () => this.#options.onEvent({ kind: "disks" }));
    this.#disks.noteServer(this.#guard.server !== null);
    this.#disks.start();
    if (settings.isContainer) this.orphans.start();
    return socketPath;
  }

  /**
   * Paces the disk tests by the probe interval of an idle member, which the message `share-health` supplies.
   */
  pace(calmMs: number): void {
    this.#disks?.pace(calmMs);
  }

  /** The orderly shutdown of this host, or null if the host is not shutting down. */
  get ending(): OrderlyEnd | null {
    return this.#ending;
  }

  /** True if the host's shutdown is final, and has stopped PostgreSQL. */
  get isOver(): boolean {
    return this.#isFinal && this.#ending?.report.step === "stopped";
  }

  /** Starts the orderly shutdown of this host. A shutdown that is already under way keeps its deadline. */
  beginEnd({ withinMs, drainMs, isFinal }: NonNullable<SupervisorRequest<"end-host">["begin"]>): OrderlyEnd {
    this.#isFinal ||= isFinal === true;
    this.#ending ??= new OrderlyEnd(
      {
        clock: this.#options.clock,
        log: this.link.log,
        guard: this.#guard,
        ask: (request) => this.handle(request, null),
        hasMember: () => this.lines.hasMember,
        tellMember: () => this.#options.onEvent({ kind: "ending" }),
      },
      withinMs,
      drainMs,
    );
    return this.#ending;
  }

  /** Cancels the shutdown of this host. @returns whether a shutdown was under way. */
  cancelEnd(): boolean {
    const ending = this.#ending;
    [this.#ending, this.#isFinal, this.isHostStopping] = [null, false, false];
    ending?.cancel();
    return ending !== null;
  }

  /** Makes the supervisor refuse all further requests except `look` and `stop`. */
  refuseWork(): void {
    this.#isEnding = true;
  }

  /**
   * Shuts the supervisor down, and leaves PostgreSQL running. A lease is enforced until the promise resolves.
   */
  async end(): Promise<void> {
    await this.#disks?.stop(DISKS_STOP_MS);
    await this.link.call("end", null);
    this.#guard.watch(null);
  }

  /**
   * Handles one request. The promise never rejects.
   *
   * @param connectionId the number of the connection, or null if the supervisor makes the request itself.
   * @returns null if this supervisor exits instead of answering.
   */
  async handle(request: SupervisorRequest, line: number | null): Promise<SupervisorResponse | null> {
    if (request.kind === "look") return this.#look(request, line);
    if (this.#isEnding && request.kind !== "stop")
      return { ok: false, code: "unavailable", message: "the supervisor is shutting down" };
    if (this.#ending !== null && line !== null) {
      const refusal = this.#ending.refusalOf(request);
      if (refusal !== null) return refusal;
      const before = this.lines.isCurrentMember(line) ? this.#ending.before(request) : null;
      if (before !== null) await before;
    }
    // This is the first request that a member sends on each connection, so it identifies the connection as
    // the member's.
    if (request.kind === "install-certificates" && line !== null) this.lines.claim(line);
    // The cast is needed because the compiler cannot see that the request and the handler belong to the same
    // kind of message.
    const answer =
      isOfFront(request) && line !== null ? HANDLERS[request.kind](this, request as never, line) : {};
    let isAnswered = false;
    if (request.kind === "stop" && (line === null || this.lines.isCurrentMember(line)))
      void this.#guard.backUp(request, () => isAnswered);
    if (request.kind !== "stop" && this.#waiting >= WAITING_MAX)
      return { ok: false, code: "unavailable", message: "too many requests wait for the supervisor's disk" };
    // The stop must wait for logical consumers, because this process exits with its host, and could not keep
    // a consumer's connection open (`ConsumerWatch` in `fast-stop.ts`).
    const isLastStop = request.kind === "stop" && this.#ending !== null;
    const response = await this.#forward(isLastStop ? { ...request, awaitsConsumers: true } : request, line);
    isAnswered = true;
    return response?.ok ? { ...response, ...answer } : response;
  }

  get #diskStatus(): readonly DiskStatus[] {
    return this.#disks?.status ?? [];
  }

  get #stalledDisk(): DiskStatus | undefined {
    return this.#diskStatus.find(({ pendingMs }) => (pendingMs ?? 0) >= STALLED_MS);
  }

  /**
   * Reports PostgreSQL's exit to the member, but only if a disk is stalled. Otherwise the disk thread's
   * report is better, because it says how PostgreSQL exited.
   * @returns whether the exit was reported.
   */
  #tellOfEnd(): boolean {
    if (this.#stalledDisk === undefined) return false;
    this.#hasToldOfEnd = true;
    this.#options.onEvent({ kind: "postmaster-exited", code: null, signal: null });
    return true;
  }

  #pass(event: SupervisorEvent): void {
    if (event.kind === "postmaster-exited" && this.#hasToldOfEnd) this.#hasToldOfEnd = false;
    else this.#options.onEvent(event);
  }

  async #forward(request: SupervisorRequest, line: number | null): Promise<SupervisorResponse | null> {
    this.#waiting += 1;
    try {
      const response = await this.link.call("request", { request, line, disks: this.#diskStatus });
      if (response?.ok !== true) return response;
      const { hasStandbySignal = true, promises } = response.look;
      if (!("isUnchanged" in response)) this.#facts = { ...this.#facts, hasStandbySignal, promises };
      return { ...response, look: { ...response.look, disks: this.#diskStatus } };
    } catch (error) {
      return { ok: false, code: "unavailable", message: messageOf(error) };
    } finally {
      this.#waiting -= 1;
    }
  }

  async #look(request: SupervisorRequest, line: number | null): Promise<SupervisorResponse | null> {
    this.health.hearLook(line);
    this.#disks?.offer();
    this.orphans.offer();
    const atOnce = this.#stalledAnswer();
    if (atOnce !== null) return atOnce;
    const look = { sinceMs: this.#options.clock.nowMs() };
    this.#looks.add(look);
    const given = Promise.withResolvers<SupervisorResponse>();
    const consider = (): void => {
      const stalled = this.#stalledAnswer();
      if (stalled === null) timer = setTimeout(consider, LOOK_AGAIN_MS);
      else given.resolve(stalled);
    };
    let timer = setTimeout(consider, LOOK_PATIENCE_MS);
    const answered = this.#forward(request, line).finally(() => {
      clearTimeout(timer);
      this.#looks.delete(look);
    });
    return Promise.race([answered, given.promise]);
  }

  /**
   * Returns the refusal of a `look` request that names the stalled disk. Returns null if no `look` request is
   * overdue, or if no disk is stalled.
   */
  #stalledAnswer(): SupervisorResponse | null {
    const [oldest] = this.#looks;
    if (oldest === undefined || this.#options.clock.nowMs() - oldest.sinceMs < LOOK_PATIENCE_MS) return null;
    const stalled = this.#stalledDisk;
    if (stalled === undefined) return null;
    const message = `the supervisor is blocked on the disk of its ${stalled.place} directory`;
    return { ok: false, code: "unavailable", message, disks: this.#diskStatus };
  }

  async #known(server: string | null, wantsExisting: boolean): Promise<Omit<KnownAlone, "silentMs">> {
    this.#asking ??= this.#askForFacts(wantsExisting);
    await this.#asking;
    if (this.#facts === null) throw new Error("the disk thread has told nothing yet");
    const { existingServes, ...facts } = this.#facts;
    const postmaster = this.#guard.server?.pid;
    const epoch = this.#guard.standingLease?.epoch;
    return {
      ...facts,
      ...(existingServes === undefined ? {} : { existingServes: () => existingServes }),
      isSameServer: server !== null && server === this.#guard.awakeName,
      diskWaitMs: Math.max(
        0,
        ...this.#diskStatus.map(({ place, pendingMs }) => (place === "state" ? 0 : (pendingMs ?? 0))),
      ),
      leasedEpoch: epoch !== undefined && epoch > facts.promises.pledgedEpoch ? epoch : null,
      isSending: (pid, withinMs) =>
        postmaster !== undefined &&
        parentOf(pid) === postmaster &&
        (clientSocketOf(pid)?.muteMs ?? 0) < withinMs,
    };
  }

  async #askForFacts(wantsExisting: boolean): Promise<void> {
    const told = this.link
      .call("facts", { wantsExisting })
      .then((facts) => {
        this.#facts = facts;
      })
      .finally(() => {
        this.#asking = null;
      });
    await Promise.race([told, this.#options.clock.sleep(FACTS_PATIENCE_MS)]);
  }

  #hear(news: DiskNews): void {
    if (news.kind === "event") this.#pass(news.event);
    else if (news.kind === "server") {
      this.#guard.watch(news.server);
      this.#disks?.noteServer(news.server !== null);
    } else if (news.kind === "lease") this.#guard.enforce(news.lease);
    else if (news.kind === "stop-advances") this.#guard.noteAdvance();
    else this.#options.onTurn(news.kind);
  }
}
