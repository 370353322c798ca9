/**
 * Manages the directory of Raft snapshots: the snapshots that this member offers as the leader, those that it
 * downloads as a follower, and the backups of the cluster state that users request.
 */

import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ClusterId, LogIndex, MemberId, Term } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { nullOnError } from "../../base/on-error.ts";
import type { BulkConnection } from "../../peer/transport.ts";
import type { NodeStatus } from "../../raft/node.ts";
import { type SnapshotFile, verifySnapshot } from "../../store/snapshot-file.ts";
import type { BackupResult } from "../worker-protocol.ts";
import { removeStaleDownloads, SnapshotDownload } from "./snapshot-download.ts";
import {
  DONE_METHOD,
  OFFER_METHOD,
  parseChunkRequest,
  parseDoneReport,
  parseOffer,
  READ_METHOD,
  type SnapshotOffer,
} from "./snapshot-offer.ts";
import { SnapshotUploads } from "./snapshot-uploads.ts";

export interface SnapshotTrafficPorts {
  readonly dataDirectory: string;
  readonly clusterId: ClusterId;
  readonly store: {
    writeSnapshot(path: string): SnapshotFile;
    termAt(index: LogIndex): Term | null;
  };
  readonly transport: {
    call(to: MemberId, method: string, payload: unknown, deadlineMs: number): Promise<unknown>;
    openBulk(to: MemberId): Promise<BulkConnection>;
  };
  readonly log: Log;
  nowMs(): number;
  raft(): NodeStatus;
  /** Runs the step after Raft has finished its current work. */
  defer(step: () => void): void;
  reportSnapshotEnded(to: MemberId): void;
  install(from: MemberId, offer: SnapshotOffer, path: string): void;
}

const CALL_DEADLINE_MS = 2000;

const BACKUP_PREFIX = "backup-";

export class SnapshotTraffic {
  readonly #ports: SnapshotTrafficPorts;
  readonly #directory: string;
  readonly #uploads: SnapshotUploads;
  readonly #download: SnapshotDownload;
  #nextBackupNumber = 1;

  constructor(ports: SnapshotTrafficPorts) {
    this.#ports = ports;
    this.#directory = join(ports.dataDirectory, "snapshots");
    mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
    removeLeftovers(this.#directory);
    removeStaleDownloads(this.#directory, Date.now());
    this.#uploads = this.#createUploads();
    this.#download = this.#createDownload();
  }

  /** Called when Raft reports that this follower needs a snapshot. */
  onSnapshotNeeded(to: MemberId): void {
    this.#ports.defer(() => this.#uploads.onSnapshotNeeded(to));
  }

  /** Called when the member `id` has become reachable again. */
  onConnected(id: MemberId): void {
    this.#ports.defer(() => this.#uploads.onReconnected(id));
  }

  /** Checks the uploads for timeouts. Must be called periodically. */
  checkUploads(): void {
    this.#uploads.checkTimeouts();
  }

  stopSending(): void {
    this.#uploads.stop();
  }

  /**
   * Abandons a download from another leader or term. It resumes only if the new leader offers the same file.
   */
  onLeaderChanged(leaderId: MemberId | null, term: Term): void {
    this.#download.abandonUnlessOfferedBy(leaderId, term);
  }

  /** Handles a snapshot call from another member. Returns null if `method` is not a snapshot call. */
  onCall(from: MemberId, method: string, payload: unknown): Promise<unknown> | null {
    if (method === OFFER_METHOD) return runAsPromise(() => this.#onOffer(from, payload));
    if (method === DONE_METHOD) return runAsPromise(() => this.#onDoneReport(from, payload));
    return null;
  }

  onBulkCall(from: MemberId, method: string, payload: unknown): Promise<unknown> {
    return runAsPromise(() => {
      const chunkRequest = method === READ_METHOD ? parseChunkRequest(payload) : null;
      if (chunkRequest === null) throw new Error(`'${method}' is not asked on a bulk connection`);
      return this.#uploads.read(from, chunkRequest.id, chunkRequest.offset);
    });
  }

  /**
   * Writes a copy of the cluster state for a user. The caller must delete the file. Copies from before a
   * restart are deleted when the member starts.
   */
  backup(): BackupResult {
    const path = join(this.#directory, `${BACKUP_PREFIX}${this.#nextBackupNumber}`);
    this.#nextBackupNumber += 1;
    try {
      const { meta } = this.#ports.store.writeSnapshot(path);
      return { ok: true, backup: { path, term: meta.term, index: meta.index } };
    } catch (error) {
      return { ok: false, message: messageOf(error) };
    }
  }

  close(): void {
    this.#download.abandon("this member ends");
    this.#uploads.close();
  }

  #onOffer(from: MemberId, payload: unknown): null {
    const offer = parseOffer(payload);
    if (offer === null) throw new Error("that is no offer of a snapshot");
    const { leaderId, term, commitIndex } = this.#ports.raft();
    if (from !== leaderId || offer.term !== term)
      throw new Error("it comes from a member that is not the leader");
    if (offer.meta.index <= commitIndex) throw new Error(`everything up to ${commitIndex} is here already`);
    this.#download.offered(from, offer);
    return null;
  }

  #onDoneReport(from: MemberId, payload: unknown): null {
    const done = parseDoneReport(payload);
    if (done === null) throw new Error("that does not say which snapshot");
    this.#uploads.onDoneReport(from, done.id, done.error);
    return null;
  }

  #createUploads(): SnapshotUploads {
    const { store, transport, log, clusterId } = this.#ports;
    return new SnapshotUploads({
      path: join(this.#directory, "outgoing"),
      log,
      nowMs: () => this.#ports.nowMs(),
      term: () => this.#ports.raft().term,
      write: (path) => store.writeSnapshot(path),
      // If the file is missing or incomplete, a new snapshot will be written.
      findExistingSnapshot: (path) => nullOnError(() => verifySnapshot(path, clusterId)),
      isUsable: ({ index, term }) => {
        const { floorIndex, appliedIndex } = this.#ports.raft();
        return index >= floorIndex && index <= appliedIndex && store.termAt(index) === term;
      },
      offer: async (to, offer) => {
        await transport.call(to, OFFER_METHOD, offer, CALL_DEADLINE_MS);
      },
      ended: (to) => this.#ports.reportSnapshotEnded(to),
    });
  }

  #createDownload(): SnapshotDownload {
    const { transport, log, clusterId } = this.#ports;
    return new SnapshotDownload({
      directory: this.#directory,
      log,
      openBulk: (from) => transport.openBulk(from),
      verify: (path) => verifySnapshot(path, clusterId).sha256,
      install: (from, offer, path) => this.#ports.install(from, offer, path),
      report: (to, id, error) => {
        transport.call(to, DONE_METHOD, { id, error }, CALL_DEADLINE_MS).catch((reason: unknown) => {
          log.warn("snapshot.not-reported", { to, reason: reason instanceof Error ? reason.message : "" });
        });
      },
    });
  }
}

/**
 * Deletes backups of the cluster state and incomplete files that an earlier process has left in the
 * directory.
 */
function removeLeftovers(directory: string): void {
  for (const name of readdirSync(directory)) {
    if (name.startsWith(BACKUP_PREFIX) || name.endsWith(".new"))
      rmSync(join(directory, name), { force: true });
  }
}

function runAsPromise(step: () => unknown): Promise<unknown> {
  return new Promise((resolve) => resolve(step()));
}
