/**
 * Finds connections with another standby's name. PostgreSQL accepts the acknowledgement of any connection with a synchronous standby's
 * name: a copied host, a subscription, a backup tool.
 */

import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { SITE_NAME_PREFIX } from "../../cluster/managed-settings.ts";
import type { WalSender } from "../../cluster/observation.ts";

/** How long the last message of a dead standby can be on its way. */
const REPLY_MS = 1_000;

interface Seen {
  readonly sinceMs: number;
  readonly replied: string | null;
  /** The connection's last message came after this look. Null: it came before the first one, or never. */
  readonly saidAfterMs: number | null;
}

export class NameRivals {
  #seen: ReadonlyMap<number, Seen> = new Map();
  #lookedAtMs = 0;

  /** Adds a look. @returns for each connection with a rival who the rivals are. */
  observe(senders: readonly WalSender[], nowMs: number): ReadonlyMap<WalSender, readonly string[]> {
    const before = this.#seen;
    const lookedAtMs = this.#lookedAtMs;
    this.#lookedAtMs = nowMs;
    this.#seen = new Map(
      senders.map(({ pid, replied }) => {
        const last = before.get(pid);
        if (last === undefined) return [pid, { sinceMs: nowMs, replied, saidAfterMs: null }];
        return [pid, last.replied === replied ? last : { ...last, replied, saidAfterMs: lookedAtMs }];
      }),
    );
    return new Map(
      senders.flatMap((sender) => {
        // PostgreSQL ignores case.
        const name = sender.name.toLowerCase();
        if (name.startsWith(SITE_NAME_PREFIX)) return [];
        const rivals = this.#rivalsOf(senders.filter((each) => each.name.toLowerCase() === name));
        return rivals.length === 0
          ? []
          : [[sender, rivals.map(({ client, role }) => `${client} as ${role}`)]];
      }),
    );
  }

  forget(): void {
    this.#seen = new Map();
  }

  /**
   * A connection with another role is a rival. So are several connections of members that have sent messages since the newest one
   * started: a server has one WAL receiver, and the remainder of an earlier connection is silent.
   */
  #rivalsOf(sameName: readonly WalSender[]): readonly WalSender[] {
    const members = sameName.filter(({ role }) => role === REPLICATION_ROLE);
    const newestMs = Math.max(...members.map(({ pid }) => this.#seen.get(pid)?.sinceMs ?? 0));
    const speaking = members.filter(({ pid }) => {
      const saidAfterMs = this.#seen.get(pid)?.saidAfterMs ?? null;
      return saidAfterMs !== null && saidAfterMs >= newestMs + REPLY_MS;
    });
    const others = sameName.filter(({ role }) => role !== REPLICATION_ROLE);
    return speaking.length > 1 ? [...others, ...speaking] : others;
  }
}
