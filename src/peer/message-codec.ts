/**
 * Encodes and decodes Raft's messages. An encoded message omits the sender and the receiver, because the
 * connection identifies both. Numbers are encoded as doubles, which are exact for every possible index and
 * term.
 */
import { assert, unreachable } from "../base/assert.ts";
import type { LogIndex, MemberId, Term } from "../base/ids.ts";
import type { Entry, EntryId, EntryKind, Message } from "../raft/engine/message.ts";
import { MalformedError } from "./malformed.ts";

/** The Raft messages that are sent as frames. A snapshot is downloaded over a separate connection. */
type WireMessage = Exclude<Message, { readonly type: "snapshot" }>;

/** New types must be added at the end, because a type's position in this list is its byte on the wire. */
const MESSAGE_TYPES = [
  "pre-vote",
  "vote",
  "pre-vote-response",
  "vote-response",
  "append",
  "append-response",
  "heartbeat",
  "heartbeat-response",
  "timeout-now",
] as const satisfies readonly WireMessage["type"][];

const ENTRY_KINDS = ["noop", "command", "config"] as const satisfies readonly EntryKind[];

/** The encoded size of a log entry without its data: term, index, kind and length. */
const ENTRY_HEADER_BYTES = 8 + 8 + 1 + 4;
/** The largest encoded size of a message without its entries. */
const MESSAGE_HEADER_BYTES_MAX = 1 + 7 * 8;

/**
 * Encodes any Raft message but a snapshot. The follower that has downloaded a snapshot creates that message
 * for its own engine.
 */
export function encodeMessage(message: Message): Uint8Array {
  assert(message.type !== "snapshot", "a snapshot does not travel as a message");
  const entries = message.type === "append" ? message.entries : [];
  const bytes = entries.reduce(
    (sum, { data }) => sum + ENTRY_HEADER_BYTES + data.byteLength,
    MESSAGE_HEADER_BYTES_MAX,
  );
  const writer = new Writer(bytes);
  writer.byte(MESSAGE_TYPES.indexOf(message.type));
  writer.number(message.term);
  switch (message.type) {
    case "pre-vote":
    case "vote":
      writer.id(message.last);
      writer.byte(message.isTransfer ? 1 : 0);
      break;
    case "pre-vote-response":
    case "vote-response":
      writer.byte(message.isGranted ? 1 : 0);
      break;
    case "append":
      writer.id(message.previous);
      writer.number(message.commit);
      writer.number(message.entries.length);
      for (const entry of message.entries) {
        writer.id(entry);
        writer.byte(ENTRY_KINDS.indexOf(entry.kind));
        writer.bytes(entry.data);
      }
      break;
    case "append-response":
      writer.number(message.index);
      writer.byte(message.rejection === null ? 0 : 1);
      if (message.rejection !== null) writer.id(message.rejection);
      break;
    case "heartbeat":
      writer.number(message.commit);
      writer.number(message.round);
      break;
    case "heartbeat-response":
      writer.number(message.round);
      break;
    case "timeout-now":
      break;
    default:
      unreachable(message);
  }
  return writer.toBytes();
}

/**
 * @throws {MalformedError} if the bytes are not a Raft message, or are a message that no engine would send.
 */
export function decodeMessage(payload: Uint8Array, from: MemberId, to: MemberId): Message {
  const reader = new Reader(payload);
  const type = MESSAGE_TYPES[reader.byte()];
  if (type === undefined) throw new MalformedError("a Raft message of unknown type");
  const header = { from, to, term: reader.number() as Term };
  const message = decodeBody(reader, type, header);
  reader.requireEnd();
  return message;
}

function decodeBody(
  reader: Reader,
  type: WireMessage["type"],
  header: { from: MemberId; to: MemberId; term: Term },
): Message {
  switch (type) {
    case "pre-vote":
    case "vote":
      return { ...header, type, last: reader.id(), isTransfer: reader.flag() };
    case "pre-vote-response":
    case "vote-response":
      return { ...header, type, isGranted: reader.flag() };
    case "append": {
      const previous = reader.id();
      const commit = reader.index();
      return { ...header, type, previous, commit, entries: decodeEntries(reader, previous, header.term) };
    }
    case "append-response": {
      const index = reader.index();
      return { ...header, type, index, rejection: reader.flag() ? reader.id() : null };
    }
    case "heartbeat":
      return { ...header, type, commit: reader.index(), round: reader.number() };
    case "heartbeat-response":
      return { ...header, type, round: reader.number() };
    case "timeout-now":
      return { ...header, type };
    default:
      return unreachable(type);
  }
}

/**
 * Decodes the entries of an append message, and checks that their indexes have no gap and that their terms
 * never decrease.
 */
function decodeEntries(reader: Reader, previous: EntryId, term: Term): readonly Entry[] {
  const count = reader.number();
  const entries: Entry[] = [];
  let precedingEntry = previous;
  while (entries.length < count) {
    const { term: entryTerm, index } = reader.id();
    const kind = ENTRY_KINDS[reader.byte()];
    if (kind === undefined) throw new MalformedError("an entry of unknown kind");
    if (index !== precedingEntry.index + 1)
      throw new MalformedError(`entry ${index} after entry ${precedingEntry.index}`);
    if (entryTerm < precedingEntry.term || entryTerm > term) {
      throw new MalformedError(
        `entry ${index} of term ${entryTerm}, after ${precedingEntry.term}, in a message of ${term}`,
      );
    }
    const entry: Entry = { term: entryTerm, index, kind, data: reader.bytes() };
    entries.push(entry);
    precedingEntry = entry;
  }
  return entries;
}

class Writer {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #offset = 0;

  constructor(bytesMax: number) {
    this.#bytes = new Uint8Array(bytesMax);
    this.#view = new DataView(this.#bytes.buffer);
  }

  byte(value: number): void {
    this.#view.setUint8(this.#offset, value);
    this.#offset += 1;
  }

  number(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, "numbers on the wire are exact");
    this.#view.setFloat64(this.#offset, value);
    this.#offset += 8;
  }

  id({ term, index }: EntryId): void {
    this.number(term);
    this.number(index);
  }

  bytes(value: Uint8Array): void {
    this.#view.setUint32(this.#offset, value.byteLength);
    this.#bytes.set(value, this.#offset + 4);
    this.#offset += 4 + value.byteLength;
  }

  toBytes(): Uint8Array {
    return this.#bytes.subarray(0, this.#offset);
  }
}

class Reader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  #offset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  byte(): number {
    return this.#view.getUint8(this.#consume(1));
  }

  flag(): boolean {
    const value = this.byte();
    if (value > 1) throw new MalformedError(`${value} is neither yes nor no`);
    return value === 1;
  }

  number(): number {
    const value = this.#view.getFloat64(this.#consume(8));
    if (!Number.isSafeInteger(value) || value < 0) throw new MalformedError(`${value} is not a count`);
    return value;
  }

  index(): LogIndex {
    return this.number() as LogIndex;
  }

  id(): EntryId {
    return { term: this.number() as Term, index: this.index() };
  }

  bytes(): Uint8Array {
    const length = this.#view.getUint32(this.#consume(4));
    const start = this.#consume(length);
    return this.#bytes.slice(start, start + length);
  }

  requireEnd(): void {
    if (this.#offset !== this.#bytes.byteLength)
      throw new MalformedError("bytes after the end of a Raft message");
  }

  #consume(count: number): number {
    const start = this.#offset;
    if (start + count > this.#bytes.byteLength)
      throw new MalformedError("a Raft message that ends too early");
    this.#offset += count;
    return start;
  }
}
