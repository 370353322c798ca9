/**
 * Measures for how long a stalled or full disk has kept a primary's PostgreSQL from working. The member's
 * test login and test commit touch no table, so they pass on a dead data volume if the WAL has a separate
 * volume. The clients are therefore observed too: a disk that hangs makes them wait, and a disk that refuses
 * writes makes their transactions fail.
 */
import type { Checks, DiskStatus, Hindrance } from "../../cluster/observation.ts";
import type { CheckResult } from "../../cluster/probed-server.ts";

/** What is known about one uninterrupted period of disk problems. */
interface Spell {
  /** True if a disk is full or refuses writes, and false if the disks only hang. */
  isRefusing: boolean;
  /** When the last successful test started, or else when the disk problem began. */
  passedAtMs: number;
  /** True if the last test has passed. */
  isPassing: boolean;
  /** Since when each waiting statement has waited, by the statement's name in `ClientTrouble`. */
  waitingSinceMs: ReadonlyMap<string, number>;
  /** The server's count of rollbacks at the last test during which the disk refused writes. */
  rollbacks: number | null;
  /** When the count of rollbacks was first seen to rise, and when last. Null if it has not risen. */
  rolledBack: { readonly firstAtMs: number; readonly lastAtMs: number } | null;
}

export class HindranceWatch {
  #spell: Spell | null = null;

  /** True while a disk has a problem, so that each test also observes the clients. */
  get isWatching(): boolean {
    return this.#spell !== null;
  }

  /**
   * Updates the incident from the state of the disks.
   * @param disks the disks of a primary, and an empty list on other members.
   * @returns the `hindrance` field of the member's status.
   */
  look(disks: readonly DiskStatus[], nowMs: number): Pick<Checks, "hindrance"> {
    const ailing = disks.filter(
      ({ place, isFull, pendingMs }) => place !== "state" && (isFull || pendingMs !== null),
    );
    if (ailing.length === 0) {
      this.#spell = null;
      return {};
    }
    this.#spell ??= newSpell(nowMs - Math.max(...ailing.map(({ pendingMs }) => pendingMs ?? 0)));
    const spell = this.#spell;
    spell.isRefusing = ailing.some(({ isFull, isRefusing }) => isFull || isRefusing === true);
    // On a busy server some statement waits at any moment. So a wait is reported only once a later test has
    // seen it again.
    const waitsSinceMs = [...spell.waitingSinceMs.values()].filter((sinceMs) => sinceMs < spell.passedAtMs);
    const { rolledBack } = spell;
    const signs: Hindrance[] = waitsSinceMs.map((sinceMs) => ({
      sign: "waits",
      forMs: Math.round(nowMs - sinceMs),
    }));
    if (!spell.isPassing) signs.push({ sign: "test", forMs: Math.round(nowMs - spell.passedAtMs) });
    // A single rollback proves little, so rollbacks are reported only for the time in which their count has
    // kept rising.
    if (rolledBack !== null)
      signs.push({ sign: "rollbacks", forMs: Math.round(rolledBack.lastAtMs - rolledBack.firstAtMs) });
    const [longest = null] = signs.sort((one, other) => other.forMs - one.forMs);
    return { hindrance: longest };
  }

  noteTest({ write, clients }: CheckResult, askedAtMs: number): void {
    const spell = this.#spell;
    if (spell === null) return;
    spell.isPassing = write === "works";
    if (spell.isPassing) spell.passedAtMs = askedAtMs;
    if (clients === undefined) return;
    const before = spell.waitingSinceMs;
    // A disk that refuses writes makes nobody wait, so any wait has another cause then.
    const waiting = spell.isRefusing ? [] : clients.waiting;
    spell.waitingSinceMs = new Map(waiting.map((name) => [name, before.get(name) ?? askedAtMs]));
    // Many applications roll back each read-only transaction, so rollbacks prove nothing about a disk that
    // only hangs.
    if (!spell.isRefusing) return;
    if (clients.rollbacks > (spell.rollbacks ?? clients.rollbacks))
      spell.rolledBack = { firstAtMs: spell.rolledBack?.firstAtMs ?? askedAtMs, lastAtMs: askedAtMs };
    spell.rollbacks = clients.rollbacks;
  }
}

function newSpell(beganAtMs: number): Spell {
  return {
    isRefusing: false,
    passedAtMs: beganAtMs,
    isPassing: false,
    waitingSinceMs: new Map(),
    rollbacks: null,
    rolledBack: null,
  };
}
