/**
 * The follower's side of a Raft snapshot transfer. It downloads the offered snapshot over a separate
 * connection, resumes after a lost connection or a restart, verifies the file, and installs it once. Only one
 * download runs at a time.
 */

import { closeSync, fsyncSync, openSync, readdirSync, rmSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { MemberId, Term } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { BulkConnection } from "../../peer/transport.ts";
import { CHUNK_BYTES, READ_METHOD, type SnapshotOffer } from "./snapshot-offer.ts";

export interface DownloadPorts {
  /** The directory that holds unfinished downloads. */
  readonly directory: string;
  readonly log: Log;
  openBulk(from: MemberId): Promise<BulkConnection>;
  /** Verifies a complete snapshot file, and returns its SHA-256. Throws if the file is invalid. */
  verify(path: string): string;
  /** Passes the snapshot to Raft. When this returns, the snapshot is on disk, or Raft did not need it. */
  install(from: MemberId, offer: SnapshotOffer, path: string): void;
  /**
   * Reports the result to the leader.
   * @param error what was wrong with the snapshot, or null if it was accepted.
   */
  report(to: MemberId, id: string, error: string | null): void;
}

const CHUNK_DEADLINE_MS = 5000;
const RETRY_DELAY_MS = 200;
/**
 * The download is abandoned after this number of consecutive failures. The leader will offer the snapshot
 * again.
 */
const FAILURES_MAX = 20;
/** Unfinished downloads that are older than this are deleted when the member starts. */
export const PARTIAL_DOWNLOAD_AGE_MS_MAX = 60 * 60_000;

const DOWNLOAD_FILE_PREFIX = "incoming-";

interface Download {
  readonly offer: SnapshotOffer;
  readonly from: MemberId;
}

export class SnapshotDownload {
  readonly #ports: DownloadPorts;
  #currentDownload: Download | null = null;
  #bulkConnection: BulkConnection | null = null;

  constructor(ports: DownloadPorts) {
    this.#ports = ports;
  }

  get isRunning(): boolean {
    return this.#currentDownload !== null;
  }

  /** Starts to download the snapshot that the leader offers, unless that download is already running. */
  offered(from: MemberId, offer: SnapshotOffer): void {
    const { id, term } = offer;
    const current = this.#currentDownload;
    if (current !== null && current.from === from && current.offer.id === id && current.offer.term === term)
      return;
    this.abandon("the leader offers another one");
    removePartialDownloads(this.#ports.directory, (name) => name !== `${DOWNLOAD_FILE_PREFIX}${id}`);
    const newDownload = { offer, from };
    this.#currentDownload = newDownload;
    void this.#downloadWithRetries(newDownload);
  }

  /**
   * Abandons the download unless this leader offered it in this term, because Raft installs no other
   * snapshot.
   */
  abandonUnlessOfferedBy(leaderId: MemberId | null, term: Term): void {
    if (this.#currentDownload?.from === leaderId && this.#currentDownload.offer.term === term) return;
    this.abandon("another leader");
  }

  /** Stops the download. The partial file is retained, because the same snapshot may be offered again. */
  abandon(reason: string): void {
    if (this.#currentDownload === null) return;
    this.#ports.log.info("snapshot.abandoned", { index: this.#currentDownload.offer.meta.index, reason });
    this.#currentDownload = null;
    this.#bulkConnection?.close();
    this.#bulkConnection = null;
  }

  async #downloadWithRetries(download: Download): Promise<void> {
    const { offer, from } = download;
    const path = join(this.#ports.directory, `${DOWNLOAD_FILE_PREFIX}${offer.id}`);
    const startedBytes = sizeOf(path);
    this.#ports.log.info("snapshot.pulling", {
      from,
      index: offer.meta.index,
      bytes: offer.bytes,
      startedBytes,
    });
    for (let failures = 0; failures < FAILURES_MAX; failures += 1) {
      const bytesBefore = sizeOf(path);
      try {
        await this.#downloadOnce(download, path);
        if (this.#currentDownload === download) this.#verifyAndInstall(download, path);
        return;
      } catch (error) {
        if (this.#currentDownload !== download) return;
        const reason = messageOf(error);
        this.#ports.log.warn("snapshot.interrupted", { from, atBytes: sizeOf(path), reason });
        if (isDiskFullError(error)) {
          // The partial file is deleted, because the Raft log needs the disk space.
          rmSync(path, { force: true });
          break;
        }
        if (sizeOf(path) > bytesBefore) failures = 0;
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
      if (this.#currentDownload !== download) return;
    }
    this.abandon("nothing comes any more");
  }

  async #downloadOnce(download: Download, path: string): Promise<void> {
    const { id, bytes } = download.offer;
    if (sizeOf(path) > bytes) rmSync(path);
    const bulk = await this.#ports.openBulk(download.from);
    if (this.#currentDownload !== download) {
      bulk.close();
      return;
    }
    this.#bulkConnection = bulk;
    const file = openSync(path, "a", 0o600);
    try {
      for (let offset = sizeOf(path); offset < bytes;) {
        const chunk = await bulk.call(READ_METHOD, { id, offset }, CHUNK_DEADLINE_MS);
        if (this.#currentDownload !== download) return;
        const isChunk =
          chunk instanceof Uint8Array && chunk.byteLength > 0 && chunk.byteLength <= CHUNK_BYTES;
        if (!isChunk || offset + chunk.byteLength > bytes) throw new Error("that is no chunk of it");
        for (let written = 0; written < chunk.byteLength;)
          written += writeSync(file, chunk, written, chunk.byteLength - written);
        offset += chunk.byteLength;
      }
      fsyncSync(file);
    } finally {
      closeSync(file);
      bulk.close();
      if (this.#bulkConnection === bulk) this.#bulkConnection = null;
    }
  }

  #verifyAndInstall({ offer, from }: Download, path: string): void {
    const error = this.#whyInvalid(path, offer);
    if (error === null) this.#ports.install(from, offer, path);
    else this.#ports.log.error("snapshot.damaged", { from, index: offer.meta.index, error });
    this.#currentDownload = null;
    // The snapshot is either installed or damaged, so the file is not needed any more.
    rmSync(path, { force: true });
    this.#ports.report(from, offer.id, error);
  }

  #whyInvalid(path: string, offer: SnapshotOffer): string | null {
    try {
      const sha256 = this.#ports.verify(path);
      return sha256 === offer.id ? null : "its checksum is not the one that was announced";
    } catch (error) {
      return messageOf(error);
    }
  }
}

/** Deletes old unfinished downloads from before a restart. */
export function removeStaleDownloads(directory: string, wallMs: number): void {
  removePartialDownloads(
    directory,
    (name) => wallMs - statSync(join(directory, name)).mtimeMs > PARTIAL_DOWNLOAD_AGE_MS_MAX,
  );
}

function removePartialDownloads(directory: string, shouldRemove: (name: string) => boolean): void {
  for (const name of readdirSync(directory)) {
    if (name.startsWith(DOWNLOAD_FILE_PREFIX) && shouldRemove(name))
      rmSync(join(directory, name), { force: true });
  }
}

function isDiskFullError(error: unknown): boolean {
  return error instanceof Error && "code" in error && error.code === "ENOSPC";
}

function sizeOf(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.size ?? 0;
}
