/**
 * Tells in a shutdown that a logical consumer was sent every change, although it has not confirmed them. No session can ask by then.
 *
 * A quiet sender is no evidence: it may be decoding, or waiting for a standby or for room in its socket. But a sender that has sent the last
 * change of a shutdown does not sleep. It opens the last WAL segment and reads one page of it, again and again, until the consumer confirms.
 */
import { statSync } from "node:fs";
import { readProcess } from "../../system/own-processes.ts";
import { keepConnectionsOf, openFilesOf } from "./client-socket.ts";
import { counter } from "./headway-watch.ts";

const WAL_SEGMENT = /\/[0-9A-F]{24}$/;
const PAGE_BYTES = 8_192;
/** Decoding also reads pages of catalogs. A sender that only waits reads this much in some hundredths of a second. */
const CATALOG_BYTES_MAX = 64 * 1024 * 1024;
/** So long a consumer has to read what was sent. A shutdown that waits for it gives it less. */
const READING_MS = 10_000;

interface Reading {
  readonly segment: string;
  readonly bytes: number;
  readonly calls: number;
}

/** Watches one WAL sender. Where the signs are missing, it says no, and the consumer gets the shutdown's whole time. */
export class ConsumerWatch {
  readonly #pid: number;
  #since: Reading | null = null;
  #hasSentAll = false;

  constructor(pid: number) {
    this.#pid = pid;
  }

  /**
   * Adds a look. Nothing shows whether the consumer has read what was sent, and once its connection is closed, its next status message
   * fails, and its driver drops the rest. So the connection is kept open beyond the sender's end.
   *
   * @returns true once, when the sender may be ended.
   */
  release(): boolean {
    if (this.#hasSentAll) return false;
    this.#hasSentAll = this.#isRereading();
    return this.#hasSentAll && keepConnectionsOf(this.#pid, READING_MS);
  }

  /** The sender has read far more than its one segment holds, in whole pages. Changes that were spilled to disk are read in other sizes. */
  #isRereading(): boolean {
    const io = readProcess(this.#pid, "io") ?? "";
    const segment = this.#openSegment();
    if (segment === undefined) return false;
    const now = { segment, bytes: counter(io, "rchar"), calls: counter(io, "syscr") };
    const since = this.#since?.segment === segment ? this.#since : now;
    const [bytes, calls] = [now.bytes - since.bytes, now.calls - since.calls];
    const isInPages = Math.abs(bytes - calls * PAGE_BYTES) <= bytes / 100;
    this.#since = isInPages ? since : now;
    const segmentBytes = statSync(segment, { throwIfNoEntry: false })?.size ?? Number.POSITIVE_INFINITY;
    return isInPages && bytes > segmentBytes + CATALOG_BYTES_MAX;
  }

  /** The segment is closed between two reads, so it takes a few tries to see it. */
  #openSegment(): string | undefined {
    for (let tries = 0; tries < 10; tries += 1) {
      const segment = openFilesOf(this.#pid).find(({ path }) => WAL_SEGMENT.test(path))?.path;
      if (segment !== undefined) return segment;
    }
    return undefined;
  }
}
