/**
 * An authenticated connection to a member: frames in both directions, calls with their answers, and a limited queue for a slow peer.
 * The certificate was checked before this object was created.
 */

import type { MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { parseJson, TOO_DEEP, TooDeepError } from "../base/nesting.ts";
import { encodeFrame, type Frame, type FrameKind, FrameReader } from "./frame.ts";
import { type Hello, parseHello, whyRefused } from "./hello.ts";
import { MalformedError } from "./malformed.ts";
import { type Delivery, Outbox } from "./outbox.ts";
import { PeerError } from "./peer-error.ts";
import { PendingCalls } from "./pending-calls.ts";
import type { SecureSocket } from "./secure-socket.ts";
import type { Ages } from "./status-codec.ts";

export interface ConnectionLimits {
  /** The largest queue for a slow peer. */
  readonly queueBytesMax: number;
  /** The largest number of waiting heartbeats and similar frames. */
  readonly urgentFramesMax: number;
  /** Calls of this side without an answer. */
  readonly callsMax: number;
  /** Calls of the other side that are being answered. */
  readonly incomingCallsMax: number;
}

export const DEFAULT_CONNECTION_LIMITS: ConnectionLimits = {
  queueBytesMax: 16 * 1024 * 1024,
  urgentFramesMax: 256,
  callsMax: 1024,
  incomingCallsMax: 256,
};

export const LOOK_EVERY_MS = 1000;
/** A ping is sent after this many looks without any data. */
const LOOKS_BEFORE_PING = 2;
/** Each ping wakes two hosts. At rest the heartbeats show who lives, and a connection that is needed and gives no answer is pinged at once. */
const LOOKS_BEFORE_PING_AT_REST = 10;
const LOOKS_BEFORE_CLOSE_MIN = 5;

/** After how many looks without any data a connection is closed. An idle one has been quiet for some when an outage begins. */
export function looksBeforeClose(patienceMs: number): number {
  return Math.max(LOOKS_BEFORE_CLOSE_MIN, LOOKS_BEFORE_PING + Math.ceil(patienceMs / LOOK_EVERY_MS) + 1);
}

const ID_BYTES = 8;
const ENCODER = new TextEncoder();
const DECODER = new TextDecoder("utf-8", { fatal: true });

export interface ConnectionEvents {
  /** The other side has sent its hello, and everything can be sent. Called once, before any frame. */
  onOpen(connection: Connection, hello: Hello): void;
  /** Called for every frame except the connection's own (hello, ping, pong, calls and their answers). It may throw `MalformedError`. */
  onFrame(connection: Connection, frame: Frame): void;
  /** Returns the answer. If it rejects, the caller gets the message. Bytes are sent unchanged. */
  onCall(connection: Connection, method: string, payload: unknown): Promise<unknown>;
  /** Any data has arrived. */
  onHeard(connection: Connection): void;
  /** Called once. `reason` is null if this side closed the connection. */
  onClose(connection: Connection, reason: string | null): void;
}

export class Connection {
  readonly peerId: MemberId;
  readonly #socket: SecureSocket;
  readonly #own: Hello;
  readonly #events: ConnectionEvents;
  readonly #limits: ConnectionLimits;
  readonly #reader = new FrameReader();
  readonly #calls: PendingCalls;
  readonly #outbox: Outbox;
  #incomingCalls = 0;
  #theirs: Hello | null = null;
  #isOpen = false;
  #isClosed = false;
  #isBlocked = false;
  #looksInSilence = 0;
  #isAwaited = false;

  /** Takes over the socket and sends a hello. */
  constructor(
    socket: SecureSocket,
    peerId: MemberId,
    own: Hello,
    events: ConnectionEvents,
    limits: ConnectionLimits = DEFAULT_CONNECTION_LIMITS,
  ) {
    this.#socket = socket;
    this.peerId = peerId;
    this.#own = own;
    this.#events = events;
    this.#limits = limits;
    this.#calls = new PendingCalls(peerId, limits.callsMax);
    this.#outbox = new Outbox({ bytesMax: limits.queueBytesMax, urgentMax: limits.urgentFramesMax });
    socket.take({
      onData: (chunk) => this.#onData(chunk),
      onDrain: () => this.#onDrain(),
      onClose: (reason) => this.#finish(reason),
    });
    this.#send("hello", jsonBytes(own), { kind: "once" });
  }

  /** What the other side said first; null before. */
  get hello(): Hello | null {
    return this.#theirs;
  }

  get isOpen(): boolean {
    return this.#isOpen && !this.#isClosed;
  }

  /** Nothing has arrived since the last ping. */
  get isAwaited(): boolean {
    return this.#isAwaited;
  }

  /** Best effort: the message is dropped if the connection is gone, or if it is too slow and the message will be repeated. */
  sendRaft(payload: Uint8Array, isUrgent: boolean, ages: Ages | null = null): void {
    // In one write, so that the other side wakes once. Ages that wait would be wrong when they arrive.
    if (ages !== null && !this.#isBlocked && !this.#isClosed) {
      const frames = [encodeFrame("raft", payload), encodeFrame("ages", jsonBytes(ages))];
      this.#isBlocked = !this.#socket.write(Buffer.concat(frames));
    } else this.#send("raft", payload, { kind: isUrgent ? "urgent" : "repeated" });
  }

  /** Best effort. A newer value replaces a waiting one. */
  sendLatest(kind: "status" | "digest", value: unknown): void {
    this.#send(kind, jsonBytes(value), { kind: "latest", topic: kind });
  }

  /**
   * Calls the other side.
   *
   * @throws {PeerError} (as a rejection) `overloaded`, `lost`, `deadline` or `refused`.
   */
  call(method: string, payload: unknown, deadlineMs: number): Promise<unknown> {
    if (this.#isClosed) {
      return Promise.reject(new PeerError("unreachable", `the connection to ${this.peerId} is closed`));
    }
    return this.#calls.wait(method, deadlineMs, (id) =>
      this.#send("call", jsonBytes({ id, method, payload }), { kind: "once" }),
    );
  }

  /** Call it about once a second. It sends a ping to a silent peer, and closes the connection if there is no answer. */
  look(patienceMs: number, isAtRest = false): void {
    this.#looksInSilence += 1;
    if (this.#looksInSilence >= looksBeforeClose(patienceMs) && this.#isAwaited)
      this.close("no response for several seconds");
    else if (
      this.#looksInSilence >= (isAtRest && !this.#isAwaited ? LOOKS_BEFORE_PING_AT_REST : LOOKS_BEFORE_PING)
    )
      this.ping();
  }

  /** Sends a ping now. */
  ping(): void {
    // However long it was idle, it gets the same time to answer.
    if (!this.#isAwaited) this.#looksInSilence = Math.min(this.#looksInSilence, LOOKS_BEFORE_PING);
    this.#isAwaited = true;
    this.#send("ping", new Uint8Array(), { kind: "urgent" });
  }

  /** @param reason null if nothing is wrong. */
  close(reason: string | null): void {
    this.#finish(reason);
  }

  // --- In ---------------------------------------------------------------------------------------------------------

  #onData(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    try {
      for (const frame of this.#reader.push(chunk)) {
        if (this.#isClosed) return;
        this.#looksInSilence = 0;
        this.#isAwaited = false;
        this.#onFrame(frame);
      }
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error;
      this.#finish(`malformed: ${error.message}`);
      return;
    }
    if (this.isOpen) this.#events.onHeard(this);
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
        this.#onBytes(frame.payload);
        return;
      default:
        this.#events.onFrame(this, frame);
    }
  }

  #onHello(frame: Frame): void {
    if (frame.kind !== "hello") throw new MalformedError(`${frame.kind} before hello`);
    const hello = parseHello(parsePayload(frame.payload));
    if (hello === null) throw new MalformedError("a hello that does not say who speaks");
    const why = whyRefused(hello, this.#own, this.peerId);
    if (why !== null) {
      this.#finish(`refused: ${why}`);
      return;
    }
    this.#theirs = hello;
    this.#isOpen = true;
    this.#events.onOpen(this, hello);
  }

  #onCall(value: unknown): void {
    const { id, method, payload } = (value ?? {}) as { id?: unknown; method?: unknown; payload?: unknown };
    if (typeof id !== "number" || typeof method !== "string")
      throw new MalformedError("a call without id or method");
    if (this.#incomingCalls >= this.#limits.incomingCallsMax) {
      const message = `${this.#incomingCalls} calls are being worked on already: try again later`;
      this.#answer("failure", { id, message, isOverloaded: true });
      return;
    }
    this.#incomingCalls += 1;
    this.#events
      .onCall(this, method, payload)
      .finally(() => {
        this.#incomingCalls -= 1;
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

  #onBytes(payload: Uint8Array): void {
    if (payload.byteLength < ID_BYTES) throw new MalformedError("bytes without the call that they answer");
    const id = new DataView(payload.buffer, payload.byteOffset, ID_BYTES).getFloat64(0);
    this.#calls.resolve(id, payload.subarray(ID_BYTES));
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
    const payload = new Uint8Array(ID_BYTES + bytes.byteLength);
    new DataView(payload.buffer).setFloat64(0, id);
    payload.set(bytes, ID_BYTES);
    this.#send("bytes", payload, { kind: "once" });
  }

  #send(kind: FrameKind, payload: Uint8Array, delivery: Delivery): void {
    if (this.#isClosed) return;
    const frame = encodeFrame(kind, payload);
    if (!this.#isBlocked) {
      this.#isBlocked = !this.#socket.write(frame);
    } else if (!this.#outbox.push(delivery, frame)) {
      this.#finish(`it reads nothing, and ${this.#outbox.bytes} bytes are queued for it`);
    }
  }

  #onDrain(): void {
    this.#isBlocked = false;
    while (!this.#isBlocked && !this.#isClosed) {
      const frame = this.#outbox.shift();
      if (frame === null) return;
      this.#isBlocked = !this.#socket.write(frame);
    }
  }

  #finish(reason: string | null): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#outbox.clear();
    this.#socket.destroy();
    this.#calls.loseAll();
    this.#events.onClose(this, reason);
  }
}

/** @throws {MalformedError} if it is not JSON, or too deep. */
export function parsePayload(payload: Uint8Array): unknown {
  try {
    return parseJson(DECODER.decode(payload));
  } catch (error) {
    throw new MalformedError(`a payload that ${error instanceof TooDeepError ? TOO_DEEP : "is not JSON"}`);
  }
}

function jsonBytes(value: unknown): Uint8Array {
  return ENCODER.encode(JSON.stringify(value));
}
