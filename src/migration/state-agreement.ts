/** Has the first leader after a migration send its state to all members, through the Raft log. */
import type { Term } from "../base/ids.ts";
import { encodeStatePart } from "../cluster/command-codec.ts";
import type { ClusterState } from "../cluster/state.ts";
import type { SnapshotRecord } from "../store/snapshot-rows.ts";
import type { SqliteLogStore } from "../store/sqlite-log-store.ts";
import { splitIntoParts } from "../store/state-parts.ts";
import { finishMigration, type MigrationStamp } from "./phases.ts";

export interface StateAgreementPorts {
  readonly store: SqliteLogStore;
  /** Appends an entry to the Raft log. Returns false if the leader cannot take one now. */
  propose(data: Uint8Array): boolean;
  stamp(): MigrationStamp;
}

interface Transfer {
  readonly term: Term;
  readonly parts: readonly string[];
  /** The state from which the parts were made. */
  readonly source: ClusterState;
  sentCount: number;
}

export class StateAgreement {
  readonly #ports: StateAgreementPorts;
  #transfer: Transfer | null = null;

  constructor(ports: StateAgreementPorts) {
    this.#ports = ports;
  }

  /**
   * Proposes as many parts as the log takes. Each leader begins anew with its own state, so the parts go out
   * together: once a majority has stored them, a change of leader costs nothing.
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
      const source = store.state;
      this.#transfer = { term, source, parts: this.#partsOf(source), sentCount: 0 };
    }
    const transfer = this.#transfer;
    const { parts, sentCount: sentBefore } = transfer;
    for (const text of parts.slice(sentBefore)) {
      if (!this.#ports.propose(encodeStatePart({ number: transfer.sentCount, count: parts.length, text })))
        break;
      transfer.sentCount += 1;
    }
    return transfer.sentCount > sentBefore;
  }

  /**
   * On a slow host, packing a large state can take long enough to cost the leadership. So a member that is
   * elected again uses its earlier parts, unless it has applied further old commands.
   */
  #partsOf(source: ClusterState): readonly string[] {
    const earlier = this.#transfer;
    const withoutParts = (state: ClusterState) => ({ ...state, migration: null });
    if (earlier !== null && Bun.deepEquals(withoutParts(earlier.source), withoutParts(source)))
      return earlier.parts;
    const { store } = this.#ports;
    const { state, events } = finishMigration(source, this.#ports.stamp());
    return splitIntoParts([
      ["state", JSON.stringify(state)],
      ...store.readRecords().filter(([kind]) => kind !== "state"),
      ...events.map(
        (each, at): SnapshotRecord => ["event", store.lastEventId + 1 + at, JSON.stringify(each)],
      ),
    ]);
  }
}
