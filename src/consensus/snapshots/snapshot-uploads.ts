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
import type { SnapshotFile } from "../../store/snapshot-file.ts";
import { CHUNK_BYTES, type SnapshotOffer } from "./snapshot-offer.ts";

/** A snapshot on this member's disk. */
export type StoredSnapshot = Omit<SnapshotFile, "clusterId">;

export interface UploadPorts {
  /** The path of the outgoing snapshot file. */
  readonly path: string;
  readonly log: Log;
  nowMs(): number;
  term(): Term;
  /** Writes a snapshot of the applied state. Throws on a disk error. */
  write(path: string): StoredSnapshot;
  /** Returns the valid snapshot that an earlier process wrote at `path`, or null if there is none. */
  findExistingSnapshot(path: string): StoredSnapshot | null;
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
export const UPLOAD_STALL_TIMEOUT_MS = 10_000;
/** The backoff after a follower's first failed upload. Each further failure doubles it. */
const BACKOFF_MS_MIN = 500;
const BACKOFF_MS_MAX = 15_000;
/** The snapshot file is deleted after no follower has needed it for this long. */
const UNUSED_FILE_TIMEOUT_MS = 10 * 60_000;

export class SnapshotUploads {
  readonly #ports: UploadPorts;
  /** The followers that are downloading, each with the time of its last request for a chunk. */
  readonly #activeUploads = new Map<MemberId, { lastMs: number }>();
  readonly #waitingFollowers = new Set<MemberId>();
  /**
   * The followers whose upload has failed, each with the end of its backoff. Raft learns of the failure only
   * then.
   */
  readonly #backoffUntilMs = new Map<MemberId, number>();
  /** The number of consecutive failed uploads for each follower. */
  readonly #failureCounts = new Map<MemberId, number>();
  #currentFile: { readonly snapshot: StoredSnapshot; readonly file: number } | null = null;
  #lastNeededAtMs = 0;
  #hasCheckedForOldFile = false;

  constructor(ports: UploadPorts) {
    this.#ports = ports;
  }

  get activeCount(): number {
    return this.#activeUploads.size;
  }

  /** Called when Raft reports that this follower needs a snapshot. */
  onSnapshotNeeded(to: MemberId): void {
    this.#backoffUntilMs.delete(to);
    if (this.#activeUploads.has(to)) return;
    this.#waitingFollowers.add(to);
    this.#startNext();
  }

  /**
   * Repeats the offer to a follower that has reconnected, because it may have restarted and lost the offer.
   * Also cancels the follower's backoff.
   */
  onReconnected(to: MemberId): void {
    if (this.#currentFile !== null && this.#activeUploads.has(to))
      this.#offer(to, this.#currentFile.snapshot);
    if (!this.#backoffUntilMs.delete(to)) return;
    this.#failureCounts.delete(to);
    this.#ports.ended(to);
  }

  /**
   * Returns a chunk of the snapshot. Throws if the snapshot is not offered to this follower, which must then
   * wait for another offer.
   */
  read(from: MemberId, id: string, offset: number): Uint8Array {
    const current = this.#currentFile;
    const upload = this.#activeUploads.get(from);
    if (current === null || upload === undefined || current.snapshot.sha256 !== id) {
      throw new Error("this snapshot is not offered (any more)");
    }
    if (offset >= current.snapshot.bytes) throw new Error(`the snapshot has ${current.snapshot.bytes} bytes`);
    upload.lastMs = this.#ports.nowMs();
    const chunk = new Uint8Array(Math.min(CHUNK_BYTES, current.snapshot.bytes - offset));
    const bytesRead = readSync(current.file, chunk, 0, chunk.byteLength, offset);
    if (bytesRead !== chunk.byteLength) throw new Error("the snapshot's file is shorter than it was");
    return chunk;
  }

  /**
   * Handles a follower's report that it has finished.
   * @param error what was wrong with the snapshot, or null if the follower has it.
   */
  onDoneReport(from: MemberId, id: string, error: string | null): void {
    if (!this.#activeUploads.has(from) || this.#currentFile?.snapshot.sha256 !== id) return;
    if (error === null) {
      this.#ports.log.info("snapshot.sent", { to: from, index: this.#currentFile.snapshot.meta.index });
      this.#activeUploads.delete(from);
      this.#failureCounts.delete(from);
      this.#ports.ended(from);
      if (
        this.#activeUploads.size === 0 &&
        this.#waitingFollowers.size === 0 &&
        this.#backoffUntilMs.size === 0
      )
        this.#deleteSnapshotFile();
    } else {
      // The file may be damaged. Unless another follower is downloading it, it is deleted, so that the next
      // upload writes a new one.
      if (this.#activeUploads.size === 1) this.#deleteSnapshotFile();
      this.#failUpload(from, error);
    }
    this.#startNext();
  }

  /**
   * Fails stalled uploads, reports failures to Raft after their backoff, and deletes an unused snapshot file.
   * Must be called periodically.
   */
  checkTimeouts(): void {
    const nowMs = this.#ports.nowMs();
    for (const [to, { lastMs }] of [...this.#activeUploads]) {
      if (nowMs - lastMs >= UPLOAD_STALL_TIMEOUT_MS)
        this.#failUpload(to, `it has pulled nothing for ${UPLOAD_STALL_TIMEOUT_MS / 1000} s`);
    }
    for (const [to, untilMs] of [...this.#backoffUntilMs]) {
      if (nowMs < untilMs) continue;
      this.#backoffUntilMs.delete(to);
      this.#ports.ended(to);
    }
    const isNeeded = this.#activeUploads.size + this.#waitingFollowers.size + this.#backoffUntilMs.size > 0;
    if (isNeeded) this.#lastNeededAtMs = nowMs;
    else if (this.#currentFile !== null && nowMs - this.#lastNeededAtMs >= UNUSED_FILE_TIMEOUT_MS)
      this.#deleteSnapshotFile();
    this.#startNext();
  }

  /**
   * Stops all uploads, because this member has lost the leadership. The file is retained, because it may be
   * needed again.
   */
  stop(): void {
    this.#activeUploads.clear();
    this.#waitingFollowers.clear();
    this.#backoffUntilMs.clear();
    this.#failureCounts.clear();
  }

  close(): void {
    this.stop();
    if (this.#currentFile !== null) closeSync(this.#currentFile.file);
    this.#currentFile = null;
  }

  #startNext(): void {
    for (const to of this.#waitingFollowers) {
      if (this.#activeUploads.size >= UPLOADS_MAX) return;
      this.#waitingFollowers.delete(to);
      this.#start(to);
    }
  }

  #start(to: MemberId): void {
    this.#activeUploads.set(to, { lastMs: this.#ports.nowMs() });
    let snapshot: StoredSnapshot;
    try {
      snapshot = this.#ensureUsableSnapshot();
    } catch (error) {
      this.#failUpload(to, messageOf(error));
      return;
    }
    this.#offer(to, snapshot);
  }

  #offer(to: MemberId, { meta, bytes, sha256 }: StoredSnapshot): void {
    const upload = this.#activeUploads.get(to);
    this.#ports.log.info("snapshot.offered", { to, index: meta.index, bytes });
    this.#ports.offer(to, { id: sha256, bytes, term: this.#ports.term(), meta }).catch((error: unknown) => {
      if (upload === undefined || this.#activeUploads.get(to) !== upload) return;
      this.#failUpload(to, messageOf(error));
      this.#startNext();
    });
  }

  /**
   * Returns the current snapshot if it is usable, and otherwise writes a new one. Followers that are
   * downloading the old snapshot are offered the new one later.
   */
  #ensureUsableSnapshot(): StoredSnapshot {
    if (this.#currentFile === null && !this.#hasCheckedForOldFile) {
      this.#hasCheckedForOldFile = true;
      const existingSnapshot = this.#ports.findExistingSnapshot(this.#ports.path);
      if (existingSnapshot !== null) this.#openSnapshot(existingSnapshot);
    }
    if (this.#currentFile !== null && this.#ports.isUsable(this.#currentFile.snapshot.meta)) {
      return this.#currentFile.snapshot;
    }
    this.#deleteSnapshotFile();
    return this.#openSnapshot(this.#ports.write(this.#ports.path));
  }

  #openSnapshot(snapshot: StoredSnapshot): StoredSnapshot {
    this.#currentFile = { snapshot, file: openSync(snapshot.path, "r") };
    return snapshot;
  }

  #deleteSnapshotFile(): void {
    if (this.#currentFile !== null) closeSync(this.#currentFile.file);
    this.#currentFile = null;
    rmSync(this.#ports.path, { force: true });
  }

  #failUpload(to: MemberId, reason: string): void {
    this.#activeUploads.delete(to);
    const failures = this.#failureCounts.get(to) ?? 0;
    this.#failureCounts.set(to, failures + 1);
    const backoffMs = Math.min(BACKOFF_MS_MIN * 2 ** failures, BACKOFF_MS_MAX);
    this.#backoffUntilMs.set(to, this.#ports.nowMs() + backoffMs);
    this.#ports.log.warn("snapshot.not-sent", { to, reason });
  }
}
