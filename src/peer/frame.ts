/**
 * The frames of the connections between members. A frame consists of its length (four bytes, big-endian, not
 * counting these four), its kind (one byte), and the payload. The length is limited, so a peer cannot make
 * this member buffer more than one frame.
 */
import { MalformedError } from "./malformed.ts";

/**
 * A larger frame closes the connection. Raft's append message fits, because it has at most 256 KiB of
 * entries, or a single larger entry.
 */
export const FRAME_BYTES_MAX = 8 * 1024 * 1024;

/**
 * New kinds must be added at the end, because a kind's position in this list is its byte on the wire. The
 * first frame in each direction is a `hello`. A `call` is answered by a frame with the same id: `reply`,
 * `failure`, or (only on a bulk connection) `bytes`.
 */
export const FRAME_KINDS = [
  "hello",
  "raft",
  "status",
  "digest",
  "call",
  "reply",
  "failure",
  "ping",
  "pong",
  "bytes",
  "ages",
] as const;
export type FrameKind = (typeof FRAME_KINDS)[number];

export interface Frame {
  readonly kind: FrameKind;
  readonly payload: Uint8Array;
}

const LENGTH_BYTES = 4;

/** @throws {MalformedError} if the frame would be larger than `FRAME_BYTES_MAX`. */
export function encodeFrame(kind: FrameKind, payload: Uint8Array): Uint8Array {
  const length = payload.byteLength + 1;
  if (length > FRAME_BYTES_MAX) {
    throw new MalformedError(`a ${kind} frame of ${length} bytes is larger than ${FRAME_BYTES_MAX}`);
  }
  const frame = new Uint8Array(LENGTH_BYTES + length);
  new DataView(frame.buffer).setUint32(0, length);
  frame[LENGTH_BYTES] = FRAME_KINDS.indexOf(kind);
  frame.set(payload, LENGTH_BYTES + 1);
  return frame;
}

/** Splits a stream of bytes into frames. */
export class FrameReader {
  #chunks: Uint8Array[] = [];
  #bufferedBytes = 0;

  /**
   * Returns the frames that `chunk` completes.
   *
   * @throws {MalformedError} for an impossible length or kind.
   */
  push(chunk: Uint8Array): readonly Frame[] {
    this.#chunks.push(chunk);
    this.#bufferedBytes += chunk.byteLength;
    const frames: Frame[] = [];
    for (let frame = this.#nextFrame(); frame !== null; frame = this.#nextFrame()) frames.push(frame);
    return frames;
  }

  #nextFrame(): Frame | null {
    if (this.#bufferedBytes < LENGTH_BYTES) return null;
    const length = this.#peekLength();
    if (length < 1 || length > FRAME_BYTES_MAX) {
      throw new MalformedError(`a frame of ${length} bytes, where 1 to ${FRAME_BYTES_MAX} are allowed`);
    }
    if (this.#bufferedBytes < LENGTH_BYTES + length) return null;
    const buffer = this.#joinChunks();
    const kind = FRAME_KINDS[buffer[LENGTH_BYTES] ?? -1];
    if (kind === undefined) throw new MalformedError(`a frame of unknown kind ${buffer[LENGTH_BYTES]}`);
    const end = LENGTH_BYTES + length;
    // The payload is copied, because it may be retained for a long time in a log entry, and must not hold the
    // entire chunk in memory.
    const payload = buffer.slice(LENGTH_BYTES + 1, end);
    this.#chunks = end === buffer.byteLength ? [] : [buffer.subarray(end)];
    this.#bufferedBytes = buffer.byteLength - end;
    return { kind, payload };
  }

  #peekLength(): number {
    const first = this.#chunks[0];
    const headerBytes = first !== undefined && first.byteLength >= LENGTH_BYTES ? first : this.#joinChunks();
    return new DataView(headerBytes.buffer, headerBytes.byteOffset, LENGTH_BYTES).getUint32(0);
  }

  /**
   * Concatenates the buffered chunks. This happens once per frame, not per chunk, so that a large frame that
   * arrives in small chunks is copied only once.
   */
  #joinChunks(): Uint8Array {
    const [onlyChunk] = this.#chunks;
    if (this.#chunks.length === 1 && onlyChunk !== undefined) return onlyChunk;
    const buffer = new Uint8Array(this.#bufferedBytes);
    let offset = 0;
    for (const chunk of this.#chunks) {
      buffer.set(chunk, offset);
      offset += chunk.byteLength;
    }
    this.#chunks = [buffer];
    return buffer;
  }
}
