/**
 * An authenticated connection to another member. It carries frames in both directions and calls with their
 * answers, and has a bounded queue for a slow peer. The peer's certificate is verified before a `Connection`
 * is created.
 */

import type { MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson, TOO_DEEP_MESSAGE, TooDeepError } from "../base/nesting.ts";
import { encodeFrame, type Frame, type FrameKind, FrameReader } from "./frame.ts";
import { type Hello, parseHello, whyHelloRefused } from "./hello.ts";
import { MalformedError } from "./malformed.ts";
import { type DeliveryPolicy, Outbox } from "./outbox.ts";
import { PeerError } from "./peer-error.ts";
import { PendingCalls } from "./pending-calls.ts";
import type { SecureSocket } from "./secure-socket.ts";
import type { StatusAges } from "./status-codec.ts";

export interface ConnectionLimits {
  /** The largest number of bytes that may be queued for a slow peer. */
  readonly queueBytesMax: number;
  /** The largest number of queued heartbeats and other urgent frames. */
  readonly urgentFramesMax: number;
  /** The largest number of outgoing calls that may wait for an answer. */
  readonly callsMax: number;
  /** The largest number of incoming calls that may be handled at the same time. */
  readonly incomingCallsMax: number;
}

export const DEFAULT_CONNECTION_LIMITS: ConnectionLimits = {
  queueBytesMax: 16 * 1024 * 1024,
  urgentFramesMax: 256,
  callsMax: 1024,
  incomingCallsMax: 256,
};

export const CONNECTION_CHECK_INTERVAL_MS = 1000;
/**
 * A ping is sent after this number of liveness checks (about one per second) in which nothing has arrived
 * from the peer.
 */
const CHECKS_BEFORE_PING = 2;
/**
 * The number of liveness checks without data from the peer before a ping is sent, while the Raft group is
 * idle. It is higher than `CHECKS_BEFORE_PING` because each ping wakes two hosts. The heartbeats still show
 * which members are running, and a connection that is in use and does not answer is pinged immediately.
 */
const CHECKS_BEFORE_IDLE_PING = 10;
const CHECKS_BEFORE_CLOSE_MIN = 5;

/**
 * Returns the number of liveness checks without data from the peer after which a connection is closed. Their
 * duration exceeds the heartbeat timeout, because an unused connection has already been silent for some
 * checks when an outage starts.
 */
export function silentChecksBeforeClose(heartbeatTimeoutMs: number): number {
  return Math.max(
    CHECKS_BEFORE_CLOSE_MIN,
    CHECKS_BEFORE_PING + Math.ceil(heartbeatTimeoutMs / CONNECTION_CHECK_INTERVAL_MS) + 1,
  );
}

const CALL_ID_BYTES = 8;
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { fatal: true });

export interface ConnectionEvents {
  /** Returns a further reason to refuse a member of this cluster, or null. */
  whyRefused?(hello: Hello): string | null;
  /**
   * Called once, before any frame, when the peer's hello has been accepted. From then on the connection can
   * be used.
   */
  onOpen(connection: Connection, hello: Hello): void;
  /**
   * Called for every frame that the connection does not handle itself, as it does hello, ping, pong, calls
   * and answers. The callback may throw `MalformedError`.
   */
  onFrame(connection: Connection, frame: Frame): void;
  /**
   * Handles a call of the peer and returns the answer. If the promise rejects, the caller gets the error's
   * message. A `Uint8Array` is sent as raw bytes, not as JSON.
   */
  onCall(connection: Connection, method: string, payload: unknown): Promise<unknown>;
  /** Called whenever any data has arrived. */
  onContact(connection: Connection): void;
  /**
   * Called once, when the connection has closed. `reason` is null if this side closed it although nothing was
   * wrong.
   */
  onClose(connection: Connection, reason: string | null): void;
}

export class Connection {
  readonly peerId: MemberId;
  readonly #socket: SecureSocket;
  readonly #ownHello: Hello;
  readonly #events: ConnectionEvents;
  readonly #limits: ConnectionLimits;
  readonly #reader = new FrameReader();
  readonly #calls: PendingCalls;
  readonly #outbox: Outbox;
  #incomingCallCount = 0;
  #peerHello: Hello | null = null;
  #isOpen = false;
  #isClosed = false;
  /** True while the socket has unsent bytes. New frames go to the outbox until the socket has drained. */
  #isAwaitingDrain = false;
  #silentChecks = 0;
  #isAwaitingPong = false;

  /** Starts to handle the socket's events, and sends this member's hello. */
  constructor(
    socket: SecureSocket,
    peerId: MemberId,
    ownHello: Hello,
    events: ConnectionEvents,
    limits: ConnectionLimits = DEFAULT_CONNECTION_LIMITS,
  ) {
    this.#socket = socket;
    this.peerId = peerId;
    this.#ownHello = ownHello;
    this.#events = events;
    this.#limits = limits;
    this.#calls = new PendingCalls(peerId, limits.callsMax);
    this.#outbox = new Outbox({ bytesMax: limits.queueBytesMax, urgentMax: limits.urgentFramesMax });
    socket.setEvents({
      onData: (chunk) => this.#onData(chunk),
      onDrain: () => this.#onDrain(),
      onClose: (reason) => this.#tearDown(reason),
    });
    this.#send("hello", jsonBytes(ownHello), { kind: "once" });
  }

  /** The peer's hello. Null until it has arrived. */
  get hello(): Hello | null {
    return this.#peerHello;
  }

  get isOpen(): boolean {
    return this.#isOpen && !this.#isClosed;
  }

  /** True if a ping was sent and no frame has arrived since. */
  get isAwaited(): boolean {
    return this.#isAwaitingPong;
  }

  /**
   * Sends a Raft message, best effort. The message is dropped if the connection is closed, or if the peer is
   * too slow and Raft will send the message again.
   */
  sendRaft(payload: Uint8Array, isUrgent: boolean, ages: StatusAges | null = null): void {
    // Both frames go in one write, so that the peer wakes only once. Status ages are never queued, because
    // they would be wrong when they arrived.
    if (ages !== null && !this.#isAwaitingDrain && !this.#isClosed) {
      const frames = [encodeFrame("raft", payload), encodeFrame("ages", jsonBytes(ages))];
      this.#isAwaitingDrain = !this.#socket.write(Buffer.concat(frames));
    } else this.#send("raft", payload, { kind: isUrgent ? "urgent" : "repeated" });
  }

  /**
   * Sends a member's status, or the leader's list of all statuses (`digest`), best effort. A newer value
   * replaces a queued value of the same kind.
   */
  sendLatest(kind: "status" | "digest", value: unknown): void {
    this.#send(kind, jsonBytes(value), { kind: "latest", topic: kind });
  }

  /**
   * Calls a method of the peer.
   *
   * @throws {PeerError} (as a rejection) `unreachable`, `overloaded`, `lost`, `deadline` or `refused`.
   */
  call(method: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    if (this.#isClosed) {
      return Promise.reject(new PeerError("unreachable", `the connection to ${this.peerId} is closed`));
    }
    return this.#calls.sendAndWait(method, deadlineMs, (id) =>
      this.#send("call", jsonBytes({ id, method, payload }), { kind: "once" }),
    );
  }

  /**
   * Pings a silent peer, and closes the connection if the peer does not answer. Must be called about once a
   * second.
   */
  checkLiveness(heartbeatTimeoutMs: number, isGroupIdle = false): void {
    this.#silentChecks += 1;
    if (this.#silentChecks >= silentChecksBeforeClose(heartbeatTimeoutMs) && this.#isAwaitingPong)
      this.close("no response for several seconds");
    else if (
      this.#silentChecks >=
      (isGroupIdle && !this.#isAwaitingPong ? CHECKS_BEFORE_IDLE_PING : CHECKS_BEFORE_PING)
    )
      this.ping();
  }

  ping(): void {
    // The peer always gets the same time to answer, however long the connection was unused before the ping.
    if (!this.#isAwaitingPong) this.#silentChecks = Math.min(this.#silentChecks, CHECKS_BEFORE_PING);
    this.#isAwaitingPong = true;
    this.#send("ping", new Uint8Array(), { kind: "urgent" });
  }

  /** @param reason what is wrong with the connection, or null if nothing is. */
  close(reason: string | null): void {
    this.#tearDown(reason);
  }

  // --- In ---------------------------------------------------------------------------------------------------------

  #onData(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    try {
      for (const frame of this.#reader.push(chunk)) {
        if (this.#isClosed) return;
        this.#silentChecks = 0;
        this.#isAwaitingPong = false;
        this.#onFrame(frame);
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#tearDown(`malformed: ${error.message}`);
      return;
    }
    if (this.isOpen) this.#events.onContact(this);
  }

  #onFrame(frame: Frame): void {
    if (!this.#isOpen) {
      this.#onHello(frame);
      return;
    }
    switch (frame.kind) {
      case "hello":
        throw new MalformedError("a second hello");
      case "ping":
        this.#send("pong", new Uint8Array(), { kind: "urgent" });
        return;
      case "pong":
        return;
      case "call":
        this.#onCall(parsePayload(frame.payload));
        return;
      case "reply":
      case "failure":
        this.#onAnswer(frame.kind, parsePayload(frame.payload));
        return;
      case "bytes":
        this.#onBytesAnswer(frame.payload);
        return;
      default:
        this.#events.onFrame(this, frame);
    }
  }

  #onHello(frame: Frame): void {
    if (frame.kind !== "hello") throw new MalformedError(`${frame.kind} before hello`);
    const hello = parseHello(parsePayload(frame.payload));
    if (hello === null) throw new MalformedError("a hello that does not say who speaks");
    const refusal =
      whyHelloRefused(hello, this.#ownHello, this.peerId) ?? this.#events.whyRefused?.(hello) ?? null;
    if (refusal !== null) {
      this.#tearDown(`refused: ${refusal}`);
      return;
    }
    this.#peerHello = hello;
    this.#isOpen = true;
    this.#events.onOpen(this, hello);
  }

  #onCall(value: unknown): void {
    const { id, method, payload } = (value ?? {}) as { id?: unknown; method?: unknown; payload?: unknown };
    if (typeof id !== "number" || typeof method !== "string")
      throw new MalformedError("a call without id or method");
    if (this.#incomingCallCount >= this.#limits.incomingCallsMax) {
      const message = `${this.#incomingCallCount} calls are being worked on already: try again later`;
      this.#answer("failure", { id, message, isOverloaded: true });
      return;
    }
    this.#incomingCallCount += 1;
    this.#events
      .onCall(this, method, payload)
      .finally(() => {
        this.#incomingCallCount -= 1;
      })
      .then(
        (answer) => {
          if (answer instanceof Uint8Array) this.#answerBytes(id, answer);
          else this.#answer("reply", { id, value: answer ?? null });
        },
        (error: unknown) => {
          this.#answer("failure", { id, message: messageOf(error) });
        },
      );
  }

  #onAnswer(kind: "reply" | "failure", answer: unknown): void {
    if (typeof answer !== "object" || answer === null)
      throw new MalformedError("an answer that is not an object");
    const { id, value, message, isOverloaded } = answer as Record<string, unknown>;
    if (typeof id !== "number") return;
    if (kind === "reply") this.#calls.resolve(id, value);
    else
      this.#calls.reject(
        id,
        new PeerError(isOverloaded === true ? "overloaded" : "refused", String(message)),
      );
  }

  #onBytesAnswer(payload: Uint8Array): void {
    if (payload.byteLength < CALL_ID_BYTES)
      throw new MalformedError("bytes without the call that they answer");
    const id = new DataView(payload.buffer, payload.byteOffset, CALL_ID_BYTES).getFloat64(0);
    this.#calls.resolve(id, payload.subarray(CALL_ID_BYTES));
  }

  // --- Out --------------------------------------------------------------------------------------------------------

  #answer(
    kind: "reply" | "failure",
    answer: { readonly id: number; readonly [name: string]: unknown },
  ): void {
    try {
      this.#send(kind, jsonBytes(answer), { kind: "once" });
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#send("failure", jsonBytes({ id: answer.id, message: error.message }), { kind: "once" });
    }
  }

  #answerBytes(id: number, bytes: Uint8Array): void {
    const payload = new Uint8Array(CALL_ID_BYTES + bytes.byteLength);
    new DataView(payload.buffer).setFloat64(0, id);
    payload.set(bytes, CALL_ID_BYTES);
    this.#send("bytes", payload, { kind: "once" });
  }

  #send(kind: FrameKind, payload: Uint8Array, delivery: DeliveryPolicy): void {
    if (this.#isClosed) return;
    const frame = encodeFrame(kind, payload);
    if (!this.#isAwaitingDrain) {
      this.#isAwaitingDrain = !this.#socket.write(frame);
    } else if (!this.#outbox.push(delivery, frame)) {
      this.#tearDown(`it reads nothing, and ${this.#outbox.bytes} bytes are queued for it`);
    }
  }

  #onDrain(): void {
    this.#isAwaitingDrain = false;
    while (!this.#isAwaitingDrain && !this.#isClosed) {
      const frame = this.#outbox.shift();
      if (frame === null) return;
      this.#isAwaitingDrain = !this.#socket.write(frame);
    }
  }

  #tearDown(reason: string | null): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#outbox.clear();
    this.#socket.destroy();
    this.#calls.rejectAllAsLost();
    this.#events.onClose(this, reason);
  }
}

/**
 * Parses a frame's payload as JSON.
 * @throws {MalformedError} if the payload is not JSON, or is nested too deeply.
 */
export function parsePayload(payload: Uint8Array): unknown {
  try {
    return parseJson(DECODER.decode(payload));
  } catch (error) {
    throw new MalformedError(
      `a payload that ${error instanceof TooDeepError ? TOO_DEEP_MESSAGE : "is not JSON"}`,
    );
  }
}

function jsonBytes(value: unknown): Uint8Array {
  return ENCODER.encode(JSON.stringify(value));
}
