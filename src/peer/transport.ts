/**
 * Manages the connections between members. Each member opens one connection to every other member, with
 * mutual TLS, and the certificate identifies the sender. Raft's messages are sent best effort. Invalid data
 * closes the connection that carried it, and affects nothing else.
 *
 * If a member is silent, a second connection is dialed while the first stays open. Whichever connection
 * answers first is used, and the member is reported as connected throughout.
 */

import type { LogIndex, MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import type { Message } from "../raft/engine/message.ts";
import type { Transport } from "../raft/ports.ts";
import { type Address, parseAddress } from "./address.ts";
import {
  Connection,
  type ConnectionEvents,
  type ConnectionLimits,
  DEFAULT_CONNECTION_LIMITS,
  LOOK_EVERY_MS,
} from "./connection.ts";
import { deliver } from "./deliver.ts";
import { dialMember, whoIs } from "./dial-member.ts";
import type { Frame } from "./frame.ts";
import { type Hello, PROTOCOL_VERSION, type Purpose } from "./hello.ts";
import { isExpectedAt, type Link, needsDial, newLink, type PeerAddress, REDIAL_MS_MIN } from "./link.ts";
import { LogLimiter } from "./log-limiter.ts";
import { LookTimer } from "./look-timer.ts";
import { MalformedError } from "./malformed.ts";
import { encodeMessage } from "./message-codec.ts";
import {
  ALIVE_METHOD,
  isAlive,
  OTHER_DISK_METHOD,
  parseOtherDisk,
  setBack,
  tellOtherDisk,
} from "./other-disk.ts";
import { PeerError } from "./peer-error.ts";
import {
  CLOSED_BY_OTHER,
  type Credentials,
  listenSecurely,
  type SecureListener,
  type SecureSocket,
} from "./secure-socket.ts";
import type { AgedStatus, Ages, DigestEntry } from "./status-codec.ts";
import { strangerAt } from "./stranger.ts";
import type { PeerProof, TransportOptions } from "./transport-options.ts";

/** A separate connection for the bytes of a snapshot, so that no other traffic waits behind them. */
export interface BulkConnection {
  /**
   * Calls a method of the peer. Resolves with a `Uint8Array` if the peer answered with raw bytes. Rejects
   * with a `PeerError`.
   */
  call(method: string, payload: unknown, deadlineMs: number): Promise<unknown>;
  close(): void;
}

const REDIAL_MS_MAX = 500;
const DIAL_DEADLINE_MS = 2000;
const HANDSHAKES = { deadlineMs: DIAL_DEADLINE_MS, countMax: 128 };
/** A member is pinged if nothing has arrived from it for this long after a Raft message was sent to it. */
const UNANSWERED_MS = 400;
/** A second connection is dialed if a ping is not answered within this time. */
const PONG_MS = 200;
/** The time limit for a removed member to receive the notice of its removal. */
const REMOVED_DEADLINE_MS = 1000;
/** The call that notifies a member that it was removed from the cluster. */
const REMOVED_METHOD = "peer.removed";

/**
 * The only Raft messages that may wait in a queue. All others are urgent, because a delayed vote costs an
 * election.
 */
const ORDINARY: ReadonlySet<Message["type"]> = new Set(["append", "append-response"]);

/** The callbacks of an outgoing bulk connection, on which only answers may arrive. */
const BULK_EVENTS: Pick<ConnectionEvents, "onFrame" | "onCall" | "onHeard"> = {
  onFrame: (_, { kind }) => {
    throw new MalformedError(`a ${kind} on a bulk connection`);
  },
  onCall: () => Promise.reject(new Error("whoever opened a bulk connection answers no calls on it")),
  onHeard: () => undefined,
};

export class PeerTransport implements Transport {
  readonly #options: TransportOptions;
  readonly #limits: ConnectionLimits;
  readonly #hello: Hello;
  readonly #onStranger: NonNullable<TransportOptions["onStranger"]>;
  #proof: PeerProof;
  readonly #links = new Map<MemberId, Link>();
  readonly #incoming = new Map<MemberId, Connection>();
  /** The connections on which other members download snapshots, at most one per member. */
  readonly #incomingBulk = new Map<MemberId, Connection>();
  /**
   * The connections whose peer may be a copied host or a restored disk (`other-disk.ts`). Their frames are
   * dropped.
   */
  readonly #doubted = new Set<Connection>();
  /**
   * The open connections that no `Link` holds: all incoming connections, and outgoing connections that were
   * replaced.
   */
  readonly #unlinked = new Set<Connection>();
  /** For each outgoing bulk connection or attempt, the function that closes it. */
  readonly #openBulk = new Set<() => void>();
  readonly #complaints = new LogLimiter();
  #removed: ReadonlyMap<MemberId, LogIndex> = new Map();
  #server: SecureListener | null = null;
  /** The port on which the transport listens. Null before `listen()`. */
  #port: number | null = null;
  #lookTimer: LookTimer | null = null;
  #looks = 0;
  #isClosed = false;

  constructor(options: TransportOptions) {
    this.#options = options;
    this.#limits = { ...DEFAULT_CONNECTION_LIMITS, ...options.limits };
    const { clusterId, memberId, recoveryEpoch } = options.identity;
    this.#proof = options.identity;
    this.#onStranger = options.onStranger ?? ((socket) => socket.destroy());
    this.#hello = { protocol: PROTOCOL_VERSION, clusterId, memberId, recoveryEpoch, purpose: "raft" };
  }

  /**
   * Starts to accept connections from other members. Resolves with the port.
   *
   * @throws if the address is invalid or in use.
   */
  listen(): Promise<number> {
    const { listen } = this.#options;
    const address = parseAddress(listen);
    if (!address.ok) return Promise.reject(new Error(address.error));
    try {
      this.#server = this.#open(address.value);
    } catch (error) {
      const isTaken = error instanceof Error && "code" in error && error.code === "EADDRINUSE";
      const said = messageOf(error);
      const reason = isTaken ? "the port is in use" : said;
      return Promise.reject(
        new Error(`cannot listen for other members on ${listen}: ${reason}`, { cause: error }),
      );
    }
    this.#port = this.#server.port;
    this.#lookTimer = new LookTimer(() => this.#look());
    return Promise.resolve(this.#port);
  }

  /**
   * Uses another certificate for all new connections, in both directions. Established connections continue,
   * because a certificate is checked only in the handshake.
   */
  renew(proof: PeerProof): void {
    this.#proof = proof;
    if (this.#port === null || this.#isClosed) return;
    // A listener's certificate cannot be changed, so the listener is replaced. Stopping it frees the port
    // immediately.
    this.#server?.stop();
    this.#server = null;
    this.#reopen();
  }

  /** Listens again on the same port. If that fails, each periodic check tries again. */
  #reopen(): void {
    const address = parseAddress(this.#options.listen);
    if (!address.ok || this.#port === null) return;
    try {
      this.#server = this.#open({ ...address.value, port: this.#port });
    } catch (error) {
      const reason = messageOf(error);
      this.#refused(`cannot listen with the new certificate: ${reason}`, { address: this.#options.listen });
    }
  }

  #open(address: Address): SecureListener {
    return listenSecurely(address, this.credentials(), HANDSHAKES, {
      onSecure: (socket) => this.#accept(socket),
      onRefused: (reason, from) => this.#refused(reason, { address: from }),
    });
  }

  /**
   * Sets the members to stay connected with. Connections to all other members are closed, except to a member
   * that was discovered at the address of one of `peers`.
   */
  setPeers(peers: readonly PeerAddress[]): void {
    if (this.#isClosed) return;
    const wanted = new Map(peers.map((peer) => [peer.id, peer]));
    wanted.delete(this.#hello.memberId);
    for (const link of this.#links.values()) {
      const isStillMet = link.isMet && !this.#removed.has(link.id) && isExpectedAt(link.peer.address, peers);
      if (!wanted.has(link.id) && !isStillMet) this.#forget(link);
    }
    for (const [id, peer] of wanted) {
      const link = this.#links.get(id);
      if (link === undefined) {
        const fresh = newLink(peer, false);
        this.#links.set(id, fresh);
        this.#dial(fresh);
        continue;
      }
      link.peer = peer;
      const isElsewhere = link.address !== peer.address && link.address !== peer.formerAddress;
      // A working connection is never replaced because of a new address. While this member catches up on the
      // Raft log, it applies addresses that the others gave up long ago.
      if (isElsewhere && link.outgoing === null) {
        link.address = peer.address;
        link.redialMs = REDIAL_MS_MIN;
        this.#dialNow(link);
      }
    }
  }

  /**
   * @param ages status ages to send with the message. Allowed only if `takesAges` is true for the receiver.
   */
  send(message: Message, ages: Ages | null = null): void {
    this.#route(message.to)?.sendRaft(encodeMessage(message), !ORDINARY.has(message.type), ages);
    const link = this.#links.get(message.to);
    if (link === undefined) return;
    const nowMs = performance.now();
    link.unansweredSinceMs ??= nowMs;
    if (nowMs - link.unansweredSinceMs >= UNANSWERED_MS) this.#probe(link);
  }

  takesAges(id: MemberId): boolean {
    return this.#route(id)?.hello?.takesAges === true;
  }

  /** Checks the connections if a check is due. Call this when the thread is awake anyway. */
  lookIfDue(): void {
    this.#lookTimer?.offer();
  }

  sendStatus(to: MemberId, status: AgedStatus): void {
    this.#route(to)?.sendLatest("status", status);
  }

  sendDigest(to: MemberId, digest: readonly DigestEntry[]): void {
    this.#route(to)?.sendLatest("digest", digest);
  }

  /** Calls another member. Rejects with a `PeerError`. */
  call(to: MemberId, method: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    const connection = this.#route(to);
    if (connection !== null) return connection.call(method, payload, deadlineMs);
    return Promise.reject(new PeerError("unreachable", "there is currently no connection to that member"));
  }

  /**
   * Calls all connected members, and resolves with the first successful answer. Rejects if no call succeeds.
   */
  callAll(method: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    const connected = [...this.#links.values()].filter(({ isConnected }) => isConnected);
    return Promise.any(connected.map(({ id }) => this.call(id, method, payload, deadlineMs)));
  }

  /** Opens a bulk connection to a member. If that fails, rejects with a `PeerError` within two seconds. */
  openBulk(to: MemberId): Promise<BulkConnection> {
    const link = this.#links.get(to);
    if (link === undefined || this.#isClosed) {
      return Promise.reject(new PeerError("unreachable", `no address of member ${to} is known`));
    }
    return new Promise((resolve, reject) => {
      let end = (): void => undefined;
      const ended = () => this.#openBulk.delete(end);
      end = dialMember({
        ...this.#dialOptions(link, "bulk"),
        events: {
          ...BULK_EVENTS,
          onOpen: (connection) => {
            ended();
            end = () => connection.close(null);
            this.#openBulk.add(end);
            resolve({
              call: (method, payload, deadlineMs) => connection.call(method, payload, deadlineMs),
              close: end,
            });
          },
          onFailed: (reason) => {
            ended();
            reject(new PeerError("unreachable", `no bulk connection to member ${to}: ${reason}`));
          },
          onClosed: ended,
        },
      });
      this.#openBulk.add(end);
    });
  }

  /**
   * Sets the removed members, each with the Raft log index that is reported to it for its removal. A removed
   * member is notified immediately if it is connected, and otherwise when it next connects.
   */
  setRemoved(removed: ReadonlyMap<MemberId, LogIndex>): void {
    const before = this.#removed;
    this.#removed = removed;
    for (const [id, index] of removed) {
      if (before.has(id)) continue;
      const connection = this.#route(id);
      if (connection !== null) tellRemoved(connection, index);
    }
  }

  isConnected(id: MemberId): boolean {
    return this.#links.get(id)?.isConnected ?? false;
  }

  /** Closes the listener and all connections. No callback is called afterwards. */
  close(): void {
    this.#isClosed = true;
    this.#lookTimer?.stop();
    this.#lookTimer = null;
    for (const link of this.#links.values()) this.#forget(link);
    for (const connection of [...this.#unlinked]) connection.close(null);
    for (const close of [...this.#openBulk]) close();
    this.#server?.stop();
  }

  credentials(): Credentials {
    const { certificatePem, privateKeyPem, authorityPem } = this.#proof;
    return { cert: certificatePem, key: privateKeyPem, ca: authorityPem };
  }

  /**
   * Returns the connection on which to send to a member. That is the outgoing connection, or the incoming one
   * if only the other member can connect.
   */
  #route(to: MemberId): Connection | null {
    const outgoing = this.#links.get(to)?.outgoing;
    if (outgoing?.isOpen === true) return outgoing;
    const incoming = this.#incoming.get(to);
    return incoming?.isOpen === true ? incoming : null;
  }

  // --- Incoming ---------------------------------------------------------------------------------------------------

  #accept(socket: SecureSocket): void {
    const who = whoIs(socket, this.#hello.clusterId);
    if (!who.ok || this.#isClosed) {
      if (!who.ok) this.#refused(who.error, { address: socket.remoteAddress });
      const stranger = this.#isClosed ? null : strangerAt(socket, this.#hello.clusterId);
      if (stranger === null) socket.destroy();
      else this.#onStranger(socket, stranger);
      return;
    }
    const events: ConnectionEvents = {
      ...this.#commonEvents(),
      onOpen: (opened, { purpose }) => {
        clearTimeout(timer);
        this.#admit(opened, purpose);
      },
      onCall: (from, method, payload) =>
        this.#incomingBulk.get(from.peerId) === from
          ? this.#options.events.onBulkCall(from.peerId, method, payload)
          : this.#onCall(from, method, payload),
      onClose: (closed, reason) => {
        clearTimeout(timer);
        this.#parted(closed, reason);
      },
    };
    const connection = new Connection(socket, who.value, this.#greeting("raft"), events, this.#limits);
    this.#unlinked.add(connection);
    // The hello has a deadline, so that neither a hanging member nor the holder of a stolen certificate can
    // accumulate silent connections.
    const timer = setTimeout(() => connection.close("no hello in time"), DIAL_DEADLINE_MS);
  }

  #admit(connection: Connection, purpose: Purpose): void {
    const { peerId } = connection;
    if (connection.hello?.isErased === true) {
      connection.close(null);
      this.#options.events.onErased?.(peerId);
      return;
    }
    const removedAt = this.#removed.get(peerId);
    if (removedAt !== undefined) {
      this.#refused(`it was removed from the cluster by entry ${removedAt}, and is told so`, { peerId });
      tellRemoved(connection, removedAt);
      return;
    }
    if (purpose === "raft" && this.#doubt(connection)) return;
    const kept = purpose === "bulk" ? this.#incomingBulk : this.#incoming;
    const older = kept.get(peerId);
    kept.set(peerId, connection);
    older?.close(null);
    if (purpose === "bulk") return;
    const link = this.#links.get(peerId);
    // The member is evidently running, so the next connection attempt need not wait.
    if (link !== undefined && needsDial(link)) this.#dialNow(link);
    // The member has replaced its connection. Whatever stalled the old one may have stalled the outgoing
    // connection too.
    else if (link !== undefined && older !== undefined) this.#probe(link);
  }

  /**
   * Checks whether a new incoming connection comes from a restored disk or a copied host:
   * 1. If the peer's Raft log is shorter than it is known to have been, the peer is refused.
   * 2. If another process of the same member is already connected, that process is asked whether it is alive.
   *    If it answers, the new peer is a copy, and is refused. Otherwise the member has restarted, and the new
   *    connection is admitted.
   *
   * @returns true if the connection must not be admitted, or not yet.
   */
  #doubt(newcomer: Connection): boolean {
    const { peerId, hello } = newcomer;
    const less = setBack(newcomer, this.#options.disk);
    const older = [this.#incoming.get(peerId), this.#links.get(peerId)?.outgoing].find(
      (each) => each?.isOpen === true && each.hello?.life !== hello?.life && each.hello?.life !== undefined,
    );
    if (less === null && (older == null || hello?.life === undefined)) return false;
    this.#doubted.add(newcomer);
    if (less !== null || older == null) {
      tellOtherDisk(newcomer, less ?? { hadIndex: null });
      return true;
    }
    void isAlive(older).then((isCopy) => {
      if (!newcomer.isOpen) return;
      if (isCopy) {
        tellOtherDisk(newcomer, { hadIndex: null });
        return;
      }
      older.close("another process of this member has taken its place");
      this.#doubted.delete(newcomer);
      this.#admit(newcomer, "raft");
    });
    return true;
  }

  #parted(connection: Connection, reason: string | null): void {
    const { peerId } = connection;
    this.#doubted.delete(connection);
    this.#unlinked.delete(connection);
    if (reason?.startsWith("refused: ") === true) this.#refused(reason.slice("refused: ".length), { peerId });
    if (reason?.startsWith("malformed") === true && this.#isNew(peerId, reason)) {
      this.#options.log.warn("peer.malformed", { peerId, reason });
    }
    if (this.#incomingBulk.get(peerId) === connection) this.#incomingBulk.delete(peerId);
    if (this.#incoming.get(peerId) !== connection) return;
    this.#incoming.delete(peerId);
    const link = this.#links.get(peerId);
    if (link === undefined || this.#isClosed) return;
    link.isDoubtful = true;
    this.#tell(link);
    if (reason === CLOSED_BY_OTHER) this.#options.events.onHungUp?.(peerId);
    link.outgoing?.ping();
  }

  #refused(reason: string, who: { readonly peerId: MemberId } | { readonly address: string }): void {
    const name = "peerId" in who ? who.peerId : who.address;
    if (this.#isNew(name, reason)) this.#options.log.warn("peer.refused", { reason, ...who });
  }

  #isNew(who: string, reason: string): boolean {
    return this.#complaints.isNew(who, reason, this.#looks * LOOK_EVERY_MS);
  }

  // --- Outgoing ---------------------------------------------------------------------------------------------------

  #dialNow(link: Link): void {
    if (link.dialing !== null || this.#isClosed) return;
    if (link.redialTimer !== null) clearTimeout(link.redialTimer);
    link.redialTimer = null;
    this.#dial(link);
  }

  /** Pings the outgoing connection, and dials a second connection if no answer arrives in time. */
  #probe(link: Link): void {
    if (link.outgoing === null || link.dialing !== null || link.redialTimer !== null) return;
    link.outgoing.ping();
    this.#dialIn(link, PONG_MS);
  }

  #dialIn(link: Link, delayMs: number): void {
    link.redialTimer = setTimeout(() => {
      link.redialTimer = null;
      if (needsDial(link) && link.dialing === null && this.#isCurrent(link)) this.#dial(link);
    }, delayMs);
  }

  #dial(link: Link): void {
    const [{ address }, beganAtMs] = [link, performance.now()];
    const failed = (reason: string, spentMs = 0): void => {
      if (!needsDial(link)) return;
      this.#complain(link, reason);
      this.#lost(link, spentMs);
      if (this.#isCurrent(link)) this.#options.events.onMissed?.(link.id, address);
    };
    const giveUp = dialMember({
      ...this.#dialOptions(link, "raft"),
      hello: () => {
        link.isGreeting = needsDial(link);
        return link.isGreeting ? this.#greeting("raft") : null;
      },
      events: {
        ...this.#commonEvents(),
        onOpen: (opened) => {
          link.dialing = null;
          link.isGreeting = false;
          if (!this.#isCurrent(link)) {
            opened.close(null);
            return;
          }
          const less = setBack(opened, this.#options.disk);
          if (less !== null || link.outgoing?.hello?.life !== opened.hello?.life)
            link.outgoing?.close("another process of this member has taken its place");
          if (less !== null) {
            this.#tell(link);
            this.#doubted.add(opened);
            tellOtherDisk(opened, less);
            return;
          }
          // Closing the replaced connection is up to the peer. If this side closed it, the peer could
          // conclude that this member's process has exited.
          if (link.outgoing !== null) this.#unlinked.add(link.outgoing);
          link.outgoing = opened;
          link.address = address;
          link.isDoubtful = false;
          link.redialMs = REDIAL_MS_MIN;
          link.complaints.clear();
          this.#options.log.info("peer.connected", { peerId: link.id, address: link.address });
          this.#tell(link);
        },
        onFailed: (reason, other) => {
          link.dialing = null;
          link.isGreeting = false;
          if (other !== null) this.#meet(other, address);
          failed(reason, performance.now() - beganAtMs);
        },
        onClosed: (closed, reason) => {
          this.#doubted.delete(closed);
          if (this.#unlinked.delete(closed)) return;
          if (link.outgoing === closed) link.outgoing = null;
          if (reason !== null && !link.isGreeting) failed(reason);
        },
      },
    });
    link.dialing = giveUp;
  }

  /**
   * Connects to an unknown member that has answered at another member's address. While this member was down,
   * the unknown member may have replaced the expected one. It may be the leader, and has the log entries that
   * this member has missed, but may not know this member's current address.
   */
  #meet(id: MemberId, address: string): void {
    if (this.#isClosed || id === this.#hello.memberId || this.#links.has(id) || this.#removed.has(id)) return;
    const link = newLink({ id, address }, true);
    this.#links.set(id, link);
    this.#dial(link);
  }

  #dialOptions(link: Link, purpose: Purpose) {
    return {
      id: link.id,
      address: link.address,
      credentials: this.credentials(),
      clusterId: this.#hello.clusterId,
      hello: () => this.#greeting(purpose),
      deadlineMs: DIAL_DEADLINE_MS,
      limits: this.#limits,
      onStranger: this.#onStranger,
    };
  }

  #greeting(purpose: Purpose): Hello {
    const { disk } = this.#options;
    const facts = disk === undefined ? {} : { life: disk.life, logIndex: disk.logIndex() };
    return { ...this.#hello, purpose, ...facts, takesAges: true };
  }

  /**
   * Reports immediately that the member is unreachable, and schedules the next attempt with exponential
   * backoff. The duration of the failed attempt is subtracted from the delay.
   */
  #lost(link: Link, spentMs: number): void {
    if (!this.#isCurrent(link)) return;
    this.#tell(link);
    if (link.redialTimer !== null) return;
    const { address, formerAddress = address } = link.peer;
    if (link.outgoing === null) link.address = link.address === address ? formerAddress : address;
    this.#dialIn(link, Math.max(0, link.redialMs - spentMs));
    link.redialMs = Math.min(link.redialMs * 2, REDIAL_MS_MAX);
  }

  #forget(link: Link): void {
    this.#links.delete(link.id);
    if (link.redialTimer !== null) clearTimeout(link.redialTimer);
    link.redialTimer = null;
    link.outgoing?.close(null);
    link.outgoing = null;
    const { dialing } = link;
    link.dialing = null;
    dialing?.();
    if (!this.#isClosed) this.#tell(link);
  }

  #isCurrent(link: Link): boolean {
    return !this.#isClosed && this.#links.get(link.id) === link;
  }

  // --- Both ways --------------------------------------------------------------------------------------------------

  #commonEvents(): Pick<ConnectionEvents, "onFrame" | "onCall" | "onHeard"> {
    return {
      onFrame: (connection, frame) => this.#onFrame(connection, frame),
      onCall: (connection, method, payload) => this.#onCall(connection, method, payload),
      onHeard: (connection) => {
        const { peerId } = connection;
        if (this.#doubted.has(connection)) return;
        // Traffic on a bulk connection is no evidence that the member's Raft engine is working.
        if (this.#incomingBulk.get(peerId) === connection) return;
        const link = this.#links.get(peerId);
        if (link !== undefined) link.unansweredSinceMs = null;
        if (link?.isDoubtful === true) {
          link.isDoubtful = false;
          this.#tell(link);
        }
        this.#options.events.onHeard(peerId);
      },
    };
  }

  #onFrame(connection: Connection, frame: Frame): void {
    const from = connection.peerId;
    if (this.#doubted.has(connection)) return;
    if (this.#incomingBulk.get(from) === connection)
      throw new MalformedError(`a ${frame.kind} on a bulk connection`);
    deliver(frame, from, this.#hello.memberId, this.#options.events);
  }

  #onCall(connection: Connection, method: string, payload: unknown): Promise<unknown> {
    const { peerId } = connection;
    if (method === ALIVE_METHOD) return Promise.resolve(null);
    if (method === OTHER_DISK_METHOD) {
      this.#options.events.onOtherDisk(parseOtherDisk(payload));
      return Promise.resolve(null);
    }
    if (this.#doubted.has(connection)) return Promise.reject(new Error("it is not clear yet who asks"));
    if (method !== REMOVED_METHOD) return this.#options.events.onCall(peerId, method, payload);
    const { index } = (payload ?? {}) as { index?: unknown };
    if (typeof index !== "number") return Promise.reject(new Error("removed, but not by which entry"));
    this.#options.events.onRemoved(peerId, index as LogIndex);
    return Promise.resolve(null);
  }

  /** Calls `onConnected` if the member's reachability has changed since the last report. */
  #tell(link: Link): void {
    const isConnected =
      this.#links.get(link.id) === link && link.outgoing?.isOpen === true && !link.isDoubtful;
    if (isConnected === link.isConnected) return;
    link.isConnected = isConnected;
    this.#options.events.onConnected(link.id, isConnected);
  }

  #complain(link: Link, reason: string): void {
    const complaint = `${link.address} ${reason}`;
    if (!this.#isCurrent(link) || link.complaints.has(complaint)) return;
    link.complaints.add(complaint);
    this.#options.log.warn("peer.unreachable", { peerId: link.id, address: link.address, reason });
  }

  #look(): void {
    this.#looks += 1;
    this.#options.onLook?.();
    if (this.#server === null) this.#reopen();
    const patienceMs = this.#options.patienceMs?.() ?? 0;
    const isAtRest = this.#options.isAtRest?.() ?? false;
    for (const link of this.#links.values()) {
      if (link.outgoing?.isAwaited === true) this.#probe(link);
      link.outgoing?.look(patienceMs, isAtRest);
    }
    for (const connection of this.#unlinked) connection.look(patienceMs, isAtRest);
  }
}

function tellRemoved(connection: Connection, index: LogIndex): void {
  const close = () => connection.close(null);
  connection.call(REMOVED_METHOD, { index }, REMOVED_DEADLINE_MS).then(close, close);
}
