/**
 * Connections between members: one outgoing connection to each other member, with TLS in both directions. The certificate identifies
 * the sender. Raft's messages are best effort. Invalid data closes its connection and nothing else.
 *
 * A silent member is dialed again beside its connection. Whichever answers first is used, and the member counts as connected throughout.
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

/** A connection for the bytes of a snapshot, so that nothing else waits behind them. */
export interface BulkConnection {
  /** Rejects with a `PeerError`. Resolves with bytes if the other side answered with bytes. */
  call(method: string, payload: unknown, deadlineMs: number): Promise<unknown>;
  close(): void;
}

const REDIAL_MS_MAX = 500;
const DIAL_DEADLINE_MS = 2000;
const HANDSHAKES = { deadlineMs: DIAL_DEADLINE_MS, countMax: 128 };
/** A member that has said nothing for so long after a message of Raft is pinged. */
const UNANSWERED_MS = 400;
/** Then it is dialed after this time. */
const PONG_MS = 200;
/** How long a removed member has to read the message. */
const REMOVED_DEADLINE_MS = 1000;
/** The call that tells a member that it was removed. */
const REMOVED_METHOD = "peer.removed";

/** Only these can wait. A delayed vote costs an election. */
const ORDINARY: ReadonlySet<Message["type"]> = new Set(["append", "append-response"]);

/** On an outgoing bulk connection only answers arrive. */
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
  /** Connections on which others download snapshots: one per member. */
  readonly #incomingBulk = new Map<MemberId, Connection>();
  /** Incoming connections whose sender may not be the member that it claims to be. Their frames are dropped. */
  readonly #doubted = new Set<Connection>();
  /** All incoming connections that are open, and outgoing ones that were replaced. */
  readonly #unlinked = new Set<Connection>();
  readonly #openBulk = new Set<() => void>();
  readonly #complaints = new LogLimiter();
  #removed: ReadonlyMap<MemberId, LogIndex> = new Map();
  #server: SecureListener | null = null;
  /** The bound port. Null before `listen()`. */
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
   * Starts to accept other members. Resolves with the port.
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
   * Uses another certificate for all new connections, in both directions. Existing ones continue, because a certificate is checked only
   * at the start.
   */
  renew(proof: PeerProof): void {
    this.#proof = proof;
    if (this.#port === null || this.#isClosed) return;
    // A listener keeps its certificate. Closing it frees the port at once.
    this.#server?.stop();
    this.#server = null;
    this.#reopen();
  }

  /** If the port cannot be opened again at once, each look tries it. */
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

  /** Sets the members to stay connected with. Connections to all others are closed, unless one is met where another is expected. */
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
      // A connection that works stays: while this member catches up, it learns addresses that others have left long ago.
      if (isElsewhere && link.outgoing === null) {
        link.address = peer.address;
        link.redialMs = REDIAL_MS_MIN;
        this.#dialNow(link);
      }
    }
  }

  /** @param ages only for a member that `takesAges`. */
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

  /** Call it when the thread is awake anyway. */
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

  /** Calls everybody that this member is connected with, and rejects if nobody does what is asked. */
  callAll(method: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    const connected = [...this.#links.values()].filter(({ isConnected }) => isConnected);
    return Promise.any(connected.map(({ id }) => this.call(id, method, payload, deadlineMs)));
  }

  /** Opens a separate connection to a member. Rejects with a `PeerError`, after two seconds at the latest. */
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
   * Sets the removed members, and the entry that removed each. They are told at once if they are connected, otherwise when they
   * connect.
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

  /** Closes everything. No callback is called afterwards. */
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

  /** The connection to use: an incoming one if the other member can reach this one, but not the other way round. */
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
    // Neither a member that hangs nor somebody with a stolen certificate may collect silent connections.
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
    // The member is alive, so the next attempt need not wait.
    if (link !== undefined && needsDial(link)) this.#dialNow(link);
    // What has held up its connection may hold up this member's, too.
    else if (link !== undefined && older !== undefined) this.#probe(link);
  }

  /** @returns true where the one that opened a connection must not be let in, or not yet. */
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

  /** Dials beside the outgoing connection, unless that answers a ping. */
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
          // The other side closes it. If this side did, the other could take that for the end of this member.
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
   * While this member was away, another one may have taken the place of the one that it looks for. That one may lead, and knows what this
   * member has missed, but not always where it is now.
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

  /** The member cannot be reached: report that at once, and try again, soon at first. The time that an attempt took counts as pause. */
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
        // Data of a snapshot says nothing about the member's Raft engine.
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
