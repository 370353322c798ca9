/**
 * Finds *rivals*: replication connections that use the same `application_name` as a standby. PostgreSQL
 * accepts acknowledgements from any connection with a synchronous standby's name, such as that of a copied
 * host, a subscription or a backup tool.
 */

import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { SITE_APPLICATION_NAME_PREFIX } from "../../cluster/managed-settings.ts";
import type { WalSender } from "../../cluster/observation.ts";

/** How long the last reply of a dead standby can still be in transit. */
const REPLY_TRANSIT_MS_MAX = 1_000;

/** What is known of one replication connection: when it was first seen, and its last reply. */
interface ConnectionRecord {
  readonly sinceMs: number;
  readonly replied: string | null;
  /**
   * The time of the check after which the connection's last reply arrived. Null if it has not replied since
   * the first check that saw it.
   */
  readonly repliedAfterMs: number | null;
}

export class DuplicateStandbyNameWatch {
  #connections: ReadonlyMap<number, ConnectionRecord> = new Map();
  #checkedAtMs = 0;

  /**
   * Records one check of the WAL senders.
   * @returns a map from each connection whose name has rivals to the addresses and roles of those rivals.
   */
  observe(senders: readonly WalSender[], nowMs: number): ReadonlyMap<WalSender, readonly string[]> {
    const previousConnections = this.#connections;
    const previousCheckMs = this.#checkedAtMs;
    this.#checkedAtMs = nowMs;
    this.#connections = new Map(
      senders.map(({ pid, replied }) => {
        const last = previousConnections.get(pid);
        if (last === undefined) return [pid, { sinceMs: nowMs, replied, repliedAfterMs: null }];
        return [pid, last.replied === replied ? last : { ...last, replied, repliedAfterMs: previousCheckMs }];
      }),
    );
    return new Map(
      senders.flatMap((sender) => {
        // PostgreSQL compares standby names without regard to case.
        const name = sender.name.toLowerCase();
        if (name.startsWith(SITE_APPLICATION_NAME_PREFIX)) return [];
        const rivals = this.#conflictingSendersOf(senders.filter((each) => each.name.toLowerCase() === name));
        return rivals.length === 0
          ? []
          : [[sender, rivals.map(({ client, role }) => `${client} as ${role}`)]];
      }),
    );
  }

  forget(): void {
    this.#connections = new Map();
  }

  /**
   * Returns the rivals among connections with the same name. A connection that does not use the members'
   * replication role is always a rival.
   *
   * Connections with that role are rivals if more than one of them has replied since the newest one started.
   * A server has only one WAL receiver, and the leftover of its earlier connection sends no replies.
   */
  #conflictingSendersOf(sameName: readonly WalSender[]): readonly WalSender[] {
    const memberSenders = sameName.filter(({ role }) => role === REPLICATION_ROLE);
    const newestMs = Math.max(...memberSenders.map(({ pid }) => this.#connections.get(pid)?.sinceMs ?? 0));
    const replying = memberSenders.filter(({ pid }) => {
      const repliedAfterMs = this.#connections.get(pid)?.repliedAfterMs ?? null;
      return repliedAfterMs !== null && repliedAfterMs >= newestMs + REPLY_TRANSIT_MS_MAX;
    });
    const foreignSenders = sameName.filter(({ role }) => role !== REPLICATION_ROLE);
    return replying.length > 1 ? [...foreignSenders, ...replying] : foreignSenders;
  }
}
