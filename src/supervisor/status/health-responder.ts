/**
 * Answers load balancers where the member does not: PostgreSQL and this process outlive it, and no restart, upgrade, crash or freeze of the
 * member takes a healthy server out of a load balancer.
 *
 * Both listen on the same ports, the member first: it gets the connections as long as it is heard. When it ends, the kernel gives them to
 * whoever is left, so no moment is without an answer. The next member comes second, and gets none until it says that it knows enough to
 * answer: this one listens anew then, and is the second again.
 */

import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { HEALTH_CHECKS, statusCodeOf } from "../../cluster/status/health.ts";
import type { HealthNotice, HealthPlace, PortCertificate } from "../../cluster/status/health-notice.ts";
import { steerConnections } from "../process/libc.ts";
import { NextRelease } from "../process/next-release.ts";
import { ConnectionLimit } from "./connection-limit.ts";
import { type KnownAlone, viewAlone } from "./view-alone.ts";

interface SharedPortOptions {
  readonly hostname: string;
  readonly port: number;
  /** Null: without TLS. */
  readonly certificates: readonly PortCertificate[] | null;
  readonly answer: (request: Request) => Response | Promise<Response>;
}

interface SharedPort {
  close(): void;
}

/** Who gets the connections to a port that two processes listen on: whoever came first, or second. One that is alone gets all. */
type Listener = "first" | "second";

export interface HealthResponderOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** `server`: the PostgreSQL that the member saw last. `wantsExisting`: it is not taken over yet. */
  readonly known: (server: string | null, wantsExisting: boolean) => Promise<Omit<KnownAlone, "silentMs">>;
  /** Names the PostgreSQL that runs; null: none does. */
  readonly server: () => string | null;
}

/** While the member is gone or silent. */
const TICK_MS = 100;
/** A member that speaks is heard again within this time beyond its pace, so nothing wakes this process in between. */
const FIRST_TICK_MS = 300;
/** Beyond its pace. The most impatient load balancers give a server up after three checks of half a second: the third is to be answered. */
const SILENCE_MS = 700;
/** A tick is so late because this process stood still itself: what the member said meanwhile has not been read yet. */
const OWN_PAUSE_MS = 300;

interface Told {
  /** Parsed only for an answer: few notices are ever needed. */
  readonly read: () => HealthNotice;
  /** The PostgreSQL that ran then. */
  readonly server: string | null;
}

export class HealthResponder {
  readonly #options: HealthResponderOptions;
  #place: HealthPlace | null = null;
  #ports: readonly SharedPort[] = [];
  /** The connection over which the member speaks; null: it is gone. */
  #line: number | null = null;
  #told: Told | null = null;
  #heardAtMs = 0;
  /** How often the member looks. 0: its looks do not count, and it sends notices several times a second. */
  #calmMs = 0;
  #tickAtMs = 0;
  readonly #next = new NextRelease();
  #given: Listener = "first";
  #problem: string | null = null;
  #timer: Timer | undefined;
  readonly #connectionLimit: ConnectionLimit;

  constructor(options: HealthResponderOptions) {
    this.#options = options;
    this.#connectionLimit = new ConnectionLimit({
      ports: () => this.sharedPorts,
      log: options.log,
      isDriven: true,
    });
  }

  /** Where this process listens now. */
  get sharedPorts(): readonly number[] {
    if (this.#ports.length === 0) return [];
    return [this.#place?.secure, this.#place?.plain].flatMap((each) => (each == null ? [] : [each.port]));
  }

  /** The member listens there, and answers from now on. */
  share(place: HealthPlace | null, line: number, calmMs = 0): void {
    this.#close();
    this.#calmMs = calmMs;
    this.#place = place;
    this.#line = place === null ? null : line;
    this.#noteHeard();
    this.#open();
    this.#steer();
  }

  hear(read: () => HealthNotice, line: number): void {
    if (line !== this.#line) return;
    this.#told = { read, server: this.#options.server() };
    this.#noteLife();
  }

  /** A look has come on this connection. */
  hearLook(line: number | null): void {
    if (line !== null && line === this.#line && this.#calmMs > 0) this.#noteLife();
  }

  #noteLife(): void {
    this.#noteHeard();
    this.#steer();
    this.#connectionLimit.look();
    if (this.#place !== null) void this.#next.look(this.#place.program);
  }

  /** A connection ended. */
  left(line: number): void {
    if (line !== this.#line) return;
    this.#line = null;
    this.#options.log.info("supervisor.health.answers", { why: "the member process has stopped" });
    this.#tick();
  }

  close(): void {
    clearTimeout(this.#timer);
    this.#line = null;
    this.#connectionLimit.stop();
    this.#close();
  }

  #noteHeard(): void {
    this.#heardAtMs = this.#options.clock.nowMs();
    this.#tickIn(this.#calmMs + FIRST_TICK_MS);
  }

  #tickIn(delayMs: number): void {
    clearTimeout(this.#timer);
    this.#tickAtMs = this.#options.clock.nowMs() + delayMs;
    this.#timer = setTimeout(() => this.#tick(), delayMs);
  }

  #tick(): void {
    const nowMs = this.#options.clock.nowMs();
    if (nowMs - this.#tickAtMs > OWN_PAUSE_MS)
      this.#heardAtMs = Math.max(this.#heardAtMs, nowMs - this.#calmMs - SILENCE_MS + OWN_PAUSE_MS);
    this.#steer();
    if (this.#place === null) return;
    this.#tickIn(TICK_MS);
    this.#connectionLimit.look();
    void this.#next.look(this.#place.program);
    if (this.#line !== null) return;
    if (this.#next.sharesPorts) {
      if (this.#ports.length === 0) this.#open();
      return;
    }
    this.#options.log.info("supervisor.health.lets-go", {
      why: "the member's new release cannot share its ports",
    });
    this.#close();
    this.#place = null;
  }

  /** A member that is there and says nothing gets no connection. Without one, whoever comes next has to ask for them. */
  #steer(): void {
    const isSilent =
      this.#line !== null && this.#options.clock.nowMs() - this.#heardAtMs > this.#calmMs + SILENCE_MS;
    const wanted = isSilent ? "second" : "first";
    if (wanted === this.#given || this.#ports.length === 0) return;
    giveConnectionsTo(wanted);
    this.#given = wanted;
    this.#options.log.info("supervisor.health.steered", { isMemberSilent: isSilent });
  }

  #open(): void {
    if (this.#place === null) return;
    const { secure, plain } = this.#place;
    const answer = (request: Request): Promise<Response> => this.#answer(request);
    const opened: SharedPort[] = [];
    try {
      if (secure !== null) opened.push(openSharedPort({ ...secure, answer }));
      if (plain !== null) opened.push(openSharedPort({ ...plain, certificates: null, answer }));
      giveConnectionsTo("first");
      this.#given = "first";
      this.#ports = opened;
      this.#problem = null;
    } catch (error) {
      for (const port of opened) port.close();
      // A member that runs as another system user shares no port with us: it is tried again once that is gone.
      const problem = messageOf(error);
      if (problem !== this.#problem) this.#options.log.info("supervisor.health.not-shared", { problem });
      this.#problem = problem;
    }
  }

  #close(): void {
    for (const port of this.#ports) port.close();
    this.#ports = [];
  }

  async #answer(request: Request): Promise<Response> {
    // Of a request without a host, as HAProxy sends it, the runtime gives the path alone.
    const { pathname, searchParams } = new URL(request.url, "http://localhost");
    const check = Object.hasOwn(HEALTH_CHECKS, pathname) ? HEALTH_CHECKS[pathname] : undefined;
    if (check === undefined || !["GET", "HEAD", "OPTIONS"].includes(request.method)) return memberIsAway();
    const headers = { "cache-control": "no-store", "x-content-type-options": "nosniff", connection: "close" };
    const silentMs = this.#options.clock.nowMs() - this.#heardAtMs;
    try {
      const told = this.#told && { ...this.#told.read(), server: this.#told.server };
      const isForeign = told?.view?.self?.postgres.kind === "foreign";
      const view =
        told?.view == null
          ? null
          : viewAlone(told.view, { ...(await this.#options.known(told.server, isForeign)), silentMs });
      const verdict = check(
        view,
        searchParams,
        "the member process is not responding; its supervisor sent this answer",
      );
      const status = statusCodeOf(verdict);
      if (request.method !== "GET") return new Response(null, { status, headers });
      return Response.json({ ...told?.body, reason: verdict.reason }, { status, headers });
    } catch (error) {
      // A member of another release told it otherwise.
      this.#options.log.warn("supervisor.health.not-understood", { error: String(error) });
      return memberIsAway();
    }
  }
}

/** As the member itself says it while it starts. */
function memberIsAway(): Response {
  const problem = {
    type: "urn:guacamole:problem:starting",
    title: "Not available now",
    status: 503,
    code: "starting",
    detail: "guacamole is stopped or still starting on this member. Nothing was done.",
    hint: "Try again in a moment, or ask another member.",
  };
  const headers = { "content-type": "application/problem+json", "retry-after": "1", connection: "close" };
  return new Response(`${JSON.stringify(problem)}\n`, { status: 503, headers });
}

/**
 * Listens on a port beside another process of the same system user (`SO_REUSEPORT`).
 *
 * @throws where another user's process is there, or one that does not share.
 */
function openSharedPort({ hostname, port, certificates, answer }: SharedPortOptions): SharedPort {
  const server = Bun.serve({
    hostname,
    port,
    reusePort: true,
    development: false,
    ...(certificates === null ? {} : { tls: [...certificates] }),
    fetch: answer,
  });
  return { close: () => void server.stop(false) };
}

/** For every port that this process shares. */
function giveConnectionsTo(listener: Listener): void {
  steerConnections(listener === "first" ? 0 : 1);
}
