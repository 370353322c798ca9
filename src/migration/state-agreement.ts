/** Has the first leader after a migration send its state to all members, through the Raft log. */
import { defined } from "../base/assert.ts";
import type { LogIndex, Term } from "../base/ids.ts";
import { encodeStatePart } from "../cluster/command-codec.ts";
import type { SnapshotRecord } from "../store/snapshot-rows.ts";
import type { SqliteLogStore } from "../store/sqlite-log-store.ts";
import { splitIntoParts } from "../store/state-parts.ts";
import { finishMigration, type MigrationStamp } from "./phases.ts";

export interface StateAgreementPorts {
  readonly store: SqliteLogStore;
  /** Appends an entry to the Raft log, and returns its index. Null if the leader cannot take one now. */
  propose(data: Uint8Array): LogIndex | null;
  stamp(): MigrationStamp;
}

interface Transfer {
  readonly term: Term;
  readonly parts: readonly string[];
  sentCount: number;
  lastSentIndex: LogIndex;
}

export class StateAgreement {
  readonly #ports: StateAgreementPorts;
  #transfer: Transfer | null = null;

  constructor(ports: StateAgreementPorts) {
    this.#ports = ports;
  }

  /**
   * Proposes the next part once the previous one is applied. Each leader begins anew with its own state.
   * @param term the term in which this member leads.
   * @returns whether an entry was proposed.
   */
  advance(term: Term): boolean {
    const { store } = this.#ports;
    if (store.state?.migration === undefined) {
      this.#transfer = null;
      return false;
    }
    // Only an applied entry of its own term proves that the leader has applied every old command.
    if (store.termAt(store.appliedIndex) !== term) return false;
    if (this.#transfer?.term !== term) {
      const parts = splitIntoParts(this.#finishedRecords());
      this.#transfer = { term, parts, sentCount: 0, lastSentIndex: store.appliedIndex };
    }
    const transfer = this.#transfer;
    const { parts, sentCount: number, lastSentIndex } = transfer;
    if (store.appliedIndex < lastSentIndex) return false;
    const text = defined(parts[number], "the last part ends the migration");
    const index = this.#ports.propose(encodeStatePart({ number, count: parts.length, text }));
    if (index === null) return false;
    transfer.sentCount += 1;
    transfer.lastSentIndex = index;
    return true;
  }

  #finishedRecords(): readonly SnapshotRecord[] {
    const { store } = this.#ports;
    const { state, events } = finishMigration(defined(store.state, "it was migrated"), this.#ports.stamp());
    return [
      ["state", JSON.stringify(state)],
      ...store.readRecords().filter(([kind]) => kind !== "state"),
      ...events.map(
        (each, at): SnapshotRecord => ["event", store.lastEventId + 1 + at, JSON.stringify(each)],
      ),
    ];
  }
}
