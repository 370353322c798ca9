/** A host's disk for WAL, the supervisor's part in raising `wal_keep_size`, and the horizons of its server's slots. */
import type { SupervisorRequest, SupervisorResponse } from "../../../src/supervisor/socket/protocol.ts";
import type { Host } from "../control-plane/host.ts";

/** The decisions count in megabytes, so each record stands for one. */
export const RECORD_BYTES = 2 ** 20;

export class ModelKeeping {
  readonly #host: Host;
  diskRecords = 1_000_000;
  /** Inactive physical slots with a horizon, and where their WAL begins. */
  readonly horizons = new Map<string, number>();

  constructor(host: Host) {
    this.#host = host;
  }

  get heldRecords(): number {
    return this.#host.postgres.wal.length - this.#host.postgres.walFrom;
  }

  /** False: the request is about something else. */
  answer(asked: SupervisorRequest, respond: (response: SupervisorResponse) => void): boolean {
    if (asked.kind !== "keep-wal" && asked.kind !== "describe-wal-room") return false;
    if (asked.kind === "keep-wal") this.#host.postgres.raisedRecords = asked.megabytes;
    const walBytes = this.heldRecords * RECORD_BYTES;
    const freeBytes = Math.max(0, this.diskRecords * RECORD_BYTES - walBytes);
    const walRoom = { freeBytes, usedBytes: walBytes, walBytes, isShared: false };
    respond({ ok: true, walRoom, look: this.#host.supervisor.look() });
    return true;
  }
}
