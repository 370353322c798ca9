/**
 * What the supervisor does whatever its disks do. Requests go to the disk thread in the order in which they came, and only its answers say
 * that something was done. So nothing that is said here can count as a pledge, a position or a stamp for a lease.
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
  /** As for `DiskLink`. */
  readonly diskThread: string;
  readonly clock: Clock;
  readonly onEvent: (event: SupervisorEvent) => void;
  readonly onTurn: (why: "granted" | "covered") => void;
}

/** A member gives a look two seconds, and is to hear of the disks before. */
const LOOK_PATIENCE_MS = 1_500;
const LOOK_AGAIN_MS = 100;
/** A look is given up only if the test of a disk has waited for so long, too. Otherwise the host is just busy. */
const STALLED_MS = 1_000;
/** A load balancer gives a check half a second. */
const FACTS_PATIENCE_MS = 200;
/** More requests than this are not kept for a thread that waits for a disk. */
const WAITING_MAX = 1_000;
/** A disk that hangs does not hold up the end of the tests for longer. */
const DISKS_STOP_MS = 500;

/** How often orphans are looked for. Longer than a calm pace, so that the member's looks see to it. */
const ORPHANS_MS = 2_200;

/** The handlers of the lane `front`. `line`: the number of the connection. */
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
  /** `guacamole shutdown --final` has its result. The member ends now, and then this process, so that no mount is in use. */
  isHostStopping = false;
  readonly #options: FrontOptions;
  readonly #guard: ServerGuard;
  #disks: DiskWatch | null = null;
  /** Started only in a container. */
  readonly orphans: Chore;
  /** The looks that the disk thread has not answered, oldest first. */
  readonly #looks = new Set<{ readonly sinceMs: number }>();
  #waiting = 0;
  #isEnding = false;
  #ending: OrderlyEnd | null = null;
  #isFinal = false;
  /** The end of PostgreSQL was told from here, and a member counts each that it hears of. */
  #hasToldOfEnd = false;
  #facts: DiskFacts | null = null;
  /** Resolves when the facts are new, or have been waited for long enough. It stays until they come, so that no questions pile up. */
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

  /** @returns the path of the socket, which is free. @throws {Error} as `runSupervisor` does. */
  async begin(settings: SupervisorSettings): Promise<string> {
    const { paths, socketPath } = await this.link.call("begin", settings);
    this.#disks = new DiskWatch(paths, this.#options.clock, () => this.#options.onEvent({ kind: "disks" }));
    this.#disks.noteServer(this.#guard.server !== null);
    this.#disks.start();
    if (settings.isContainer) this.orphans.start();
    return socketPath;
  }

  /** As in `share-health`. */
  pace(calmMs: number): void {
    this.#disks?.pace(calmMs);
  }

  /** Null: this host does not end. */
  get ending(): OrderlyEnd | null {
    return this.#ending;
  }

  /** The host really stops, and nothing runs here any more. */
  get isOver(): boolean {
    return this.#isFinal && this.#ending?.report.step === "stopped";
  }

  /** One that is under way keeps its deadline. */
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

  /** @returns whether there was one. */
  cancelEnd(): boolean {
    const ending = this.#ending;
    [this.#ending, this.#isFinal, this.isHostStopping] = [null, false, false];
    ending?.cancel();
    return ending !== null;
  }

  /** From now on a member can only look, and stop PostgreSQL. */
  refuseWork(): void {
    this.#isEnding = true;
  }

  /** PostgreSQL lives on. A lease is enforced until this resolves. */
  async end(): Promise<void> {
    await this.#disks?.stop(DISKS_STOP_MS);
    await this.link.call("end", null);
    this.#guard.watch(null);
  }

  /**
   * Never rejects.
   *
   * @param line the number of the connection. Null: the supervisor asks itself.
   * @returns null if this supervisor ends instead.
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
    // The first request of a member on each connection.
    if (request.kind === "install-certificates" && line !== null) this.lines.claim(line);
    // The compiler does not see that the request and the handler are of the same message.
    const answer =
      isOfFront(request) && line !== null ? HANDLERS[request.kind](this, request as never, line) : {};
    let isAnswered = false;
    if (request.kind === "stop" && (line === null || this.lines.isCurrentMember(line)))
      void this.#guard.backUp(request, () => isAnswered);
    if (request.kind !== "stop" && this.#waiting >= WAITING_MAX)
      return { ok: false, code: "unavailable", message: "too many requests wait for the supervisor's disk" };
    // This process ends with its host, and could not keep a consumer's connection open (`ConsumerWatch` in `fast-stop.ts`).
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

  /** Only if a disk is to blame: the disk thread's own word says how PostgreSQL ended. @returns whether it was told. */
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

  /** Null: no look is overdue, or no disk is to blame. */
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
