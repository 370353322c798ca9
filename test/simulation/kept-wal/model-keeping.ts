/** A host's disk for WAL, the supervisor's part in raising `wal_keep_size` and removing WAL, and the horizons of its server's slots. */
import type { SupervisorRequest, SupervisorResponse } from "../../../src/supervisor/socket/protocol.ts";
import type { Host } from "../control-plane/host.ts";

/** The decisions count in megabytes, so each record stands for one. */
export const RECORD_BYTES = 2 ** 20;

export class ModelKeeping {
  readonly #host: Host;
  diskRecords = 1_000_000;
  /** The record from which on a slot needs WAL. Only the running server knows it. */
  slotFrom: number | null = null;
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
    const { postgres } = this.#host;
    if (asked.kind === "keep-wal") postgres.raisedRecords = asked.megabytes;
    else if (asked.kind === "trim-wal") {
      const before = Math.floor((asked.beforeLsn ?? 0) / RECORD_BYTES);
      postgres.walFrom = Math.max(postgres.walFrom, Math.min(before, postgres.stalledAt ?? postgres.redo));
    } else if (asked.kind !== "describe-wal-room") return false;
    const walBytes = this.heldRecords * RECORD_BYTES;
    const freeBytes = Math.max(0, this.diskRecords * RECORD_BYTES - walBytes);
    const walRoom = {
      freeBytes,
      usedBytes: walBytes,
      walBytes,
      isShared: false,
    } as const;
    respond({ ok: true, walRoom, look: this.#host.supervisor.look() });
    return true;
  }
}
