/**
 * The leader's side of a Raft snapshot transfer. One file serves all followers that need a snapshot: it is
 * offered to each, and each downloads it in chunks. At most two followers download at a time, and a stalled
 * download is stopped so that the next can start. So neither log compaction nor heartbeats wait for a
 * transfer.
 */

import { closeSync, openSync, readSync, rmSync } from "node:fs";
import type { LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { SnapshotMeta } from "../../raft/engine/message.ts";
import { CHUNK_BYTES, type SnapshotOffer } from "./snapshot-offer.ts";

/** A snapshot on this member's disk. */
export interface StoredSnapshot {
  readonly path: string;
  readonly meta: SnapshotMeta;
  readonly bytes: number;
  readonly sha256: string;
}

export interface UploadPorts {
  /** The path of the outgoing snapshot file. */
  readonly path: string;
  readonly log: Log;
  nowMs(): number;
  term(): Term;
  /** Writes a snapshot of the applied state. Throws on a disk error. */
  write(path: string): StoredSnapshot;
  /** Returns the valid snapshot that an earlier process wrote at `path`, or null if there is none. */
  find(path: string): StoredSnapshot | null;
  /** Checks whether the Raft log continues where this snapshot ends. */
  isUsable(at: { readonly index: LogIndex; readonly term: Term }): boolean;
  /** Offers the snapshot to a follower. Rejects if the follower refuses it or is unreachable. */
  offer(to: MemberId, offer: SnapshotOffer): Promise<void>;
  /**
   * Reports to Raft that the transfer is over, so that Raft checks again whether the follower needs a
   * snapshot.
   */
  ended(to: MemberId): void;
}

/** The largest number of followers that download at the same time. */
export const UPLOADS_MAX = 2;
/** An upload fails if the follower requests no chunk for this long. */
export const STALLED_MS = 10_000;
/** The backoff after a follower's first failed upload. Each further failure doubles it. */
const COOL_MS_MIN = 500;
const COOL_MS_MAX = 15_000;
/** The snapshot file is deleted after no follower has needed it for this long. */
const UNWANTED_MS = 10 * 60_000;

export class SnapshotUploads {
  readonly #ports: UploadPorts;
  /** The followers that are downloading, each with the time of its last request for a chunk. */
  readonly #active = new Map<MemberId, { lastMs: number }>();
  readonly #waiting = new Set<MemberId>();
  /**
   * The followers whose upload has failed, each with the end of its backoff. Raft learns of the failure only
   * then.
   */
  readonly #cooling = new Map<MemberId, number>();
  /** The number of consecutive failed uploads for each follower. */
  readonly #failures = new Map<MemberId, number>();
  #current: { readonly snapshot: StoredSnapshot; readonly file: number } | null = null;
  #wantedAtMs = 0;
  #hasLooked = false;

  constructor(ports: UploadPorts) {
    this.#ports = ports;
  }

  get activeCount(): number {
    return this.#active.size;
  }

  /** Called when Raft reports that this follower needs a snapshot. */
  wanted(to: MemberId): void {
    this.#cooling.delete(to);
    if (this.#active.has(to)) return;
    this.#waiting.add(to);
    this.#startNext();
  }

  /**
   * Repeats the offer to a follower that has reconnected, because it may have restarted and lost the offer.
   * Also cancels the follower's backoff.
   */
  reconnected(to: MemberId): void {
    if (this.#current !== null && this.#active.has(to)) this.#offer(to, this.#current.snapshot);
    if (!this.#cooling.delete(to)) return;
    this.#failures.delete(to);
    this.#ports.ended(to);
  }

  /**
   * Returns a chunk of the snapshot. Throws if the snapshot is not offered to this follower, which must then
   * wait for another offer.
   */
  read(from: MemberId, id: string, offset: number): Uint8Array {
    const current = this.#current;
    const upload = this.#active.get(from);
    if (current === null || upload === undefined || current.snapshot.sha256 !== id) {
      throw new Error("this snapshot is not offered (any more)");
    }
    if (offset >= current.snapshot.bytes) throw new Error(`the snapshot has ${current.snapshot.bytes} bytes`);
    upload.lastMs = this.#ports.nowMs();
    const chunk = new Uint8Array(Math.min(CHUNK_BYTES, current.snapshot.bytes - offset));
    const count = readSync(current.file, chunk, 0, chunk.byteLength, offset);
    if (count !== chunk.byteLength) throw new Error("the snapshot's file is shorter than it was");
    return chunk;
  }

  /**
   * Handles a follower's report that it has finished.
   * @param error what was wrong with the snapshot, or null if the follower has it.
   */
  done(from: MemberId, id: string, error: string | null): void {
    if (!this.#active.has(from) || this.#current?.snapshot.sha256 !== id) return;
    if (error === null) {
      this.#ports.log.info("snapshot.sent", { to: from, index: this.#current.snapshot.meta.index });
      this.#active.delete(from);
      this.#failures.delete(from);
      this.#ports.ended(from);
      if (this.#active.size === 0 && this.#waiting.size === 0 && this.#cooling.size === 0) this.#remove();
    } else {
      // The file may be damaged. Unless another follower is downloading it, it is deleted, so that the next
      // upload writes a new one.
      if (this.#active.size === 1) this.#remove();
      this.#failed(from, error);
    }
    this.#startNext();
  }

  /**
   * Fails stalled uploads, reports failures to Raft after their backoff, and deletes an unused snapshot file.
   * Must be called periodically.
   */
  look(): void {
    const nowMs = this.#ports.nowMs();
    for (const [to, { lastMs }] of [...this.#active]) {
      if (nowMs - lastMs >= STALLED_MS) this.#failed(to, `it has pulled nothing for ${STALLED_MS / 1000} s`);
    }
    for (const [to, untilMs] of [...this.#cooling]) {
      if (nowMs < untilMs) continue;
      this.#cooling.delete(to);
      this.#ports.ended(to);
    }
    const isWanted = this.#active.size + this.#waiting.size + this.#cooling.size > 0;
    if (isWanted) this.#wantedAtMs = nowMs;
    else if (this.#current !== null && nowMs - this.#wantedAtMs >= UNWANTED_MS) this.#remove();
    this.#startNext();
  }

  /**
   * Stops all uploads, because this member has lost the leadership. The file is retained, because it may be
   * needed again.
   */
  stop(): void {
    this.#active.clear();
    this.#waiting.clear();
    this.#cooling.clear();
    this.#failures.clear();
  }

  close(): void {
    this.stop();
    if (this.#current !== null) closeSync(this.#current.file);
    this.#current = null;
  }

  #startNext(): void {
    for (const to of this.#waiting) {
      if (this.#active.size >= UPLOADS_MAX) return;
      this.#waiting.delete(to);
      this.#start(to);
    }
  }

  #start(to: MemberId): void {
    this.#active.set(to, { lastMs: this.#ports.nowMs() });
    let snapshot: StoredSnapshot;
    try {
      snapshot = this.#usable();
    } catch (error) {
      this.#failed(to, messageOf(error));
      return;
    }
    this.#offer(to, snapshot);
  }

  #offer(to: MemberId, { meta, bytes, sha256 }: StoredSnapshot): void {
    const upload = this.#active.get(to);
    this.#ports.log.info("snapshot.offered", { to, index: meta.index, bytes });
    this.#ports.offer(to, { id: sha256, bytes, term: this.#ports.term(), meta }).catch((error: unknown) => {
      if (upload === undefined || this.#active.get(to) !== upload) return;
      this.#failed(to, messageOf(error));
      this.#startNext();
    });
  }

  /**
   * Returns the current snapshot if it is usable, and otherwise writes a new one. Followers that are
   * downloading the old snapshot are offered the new one later.
   */
  #usable(): StoredSnapshot {
    if (this.#current === null && !this.#hasLooked) {
      this.#hasLooked = true;
      const found = this.#ports.find(this.#ports.path);
      if (found !== null) this.#keep(found);
    }
    if (this.#current !== null && this.#ports.isUsable(this.#current.snapshot.meta)) {
      return this.#current.snapshot;
    }
    this.#remove();
    return this.#keep(this.#ports.write(this.#ports.path));
  }

  #keep(snapshot: StoredSnapshot): StoredSnapshot {
    this.#current = { snapshot, file: openSync(snapshot.path, "r") };
    return snapshot;
  }

  #remove(): void {
    if (this.#current !== null) closeSync(this.#current.file);
    this.#current = null;
    rmSync(this.#ports.path, { force: true });
  }

  #failed(to: MemberId, reason: string): void {
    this.#active.delete(to);
    const failures = this.#failures.get(to) ?? 0;
    this.#failures.set(to, failures + 1);
    const coolMs = Math.min(COOL_MS_MIN * 2 ** failures, COOL_MS_MAX);
    this.#cooling.set(to, this.#ports.nowMs() + coolMs);
    this.#ports.log.warn("snapshot.not-sent", { to, reason });
  }
}
