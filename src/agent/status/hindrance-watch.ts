/**
 * Measures for how long a stalled or full disk has kept a primary's PostgreSQL from working. The member's test of a login and a commit
 * touches no table, so it passes on a dead data volume if WAL has its own. The clients therefore count, too: a disk that hangs makes
 * them wait, and one that refuses writes makes their transactions fail.
 */
import type { Checks, DiskStatus, Hindrance } from "../../cluster/observation.ts";
import type { CheckResult } from "../../cluster/probed-server.ts";

/** What is known of one spell of trouble. */
interface Spell {
  isRefusing: boolean;
  /** When the last test that passed was begun, or else when the trouble began. */
  passedAtMs: number;
  /** The last test has passed. */
  isPassing: boolean;
  /** By the names of the statements. */
  waitingSinceMs: ReadonlyMap<string, number>;
  /** As of the last test while the disk refused writes. */
  rollbacks: number | null;
  /** When that count was first seen to rise, and when last. Null: it was not. */
  rolledBack: { readonly firstAtMs: number; readonly lastAtMs: number } | null;
}

export class HindranceWatch {
  #spell: Spell | null = null;

  /** A disk is in trouble, so each test asks for the clients. */
  get isWatching(): boolean {
    return this.#spell !== null;
  }

  /** @param disks of a primary; empty on other members. @returns the part of the member's status. */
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
    // On a busy server some statement waits at any moment, so one counts only once a later test has seen it again.
    const waitsSinceMs = [...spell.waitingSinceMs.values()].filter((sinceMs) => sinceMs < spell.passedAtMs);
    const { rolledBack } = spell;
    const signs: Hindrance[] = waitsSinceMs.map((sinceMs) => ({
      sign: "waits",
      forMs: Math.round(nowMs - sinceMs),
    }));
    if (!spell.isPassing) signs.push({ sign: "test", forMs: Math.round(nowMs - spell.passedAtMs) });
    // A single rollback says little, so they count only for as long as they have gone on.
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
    // A disk that refuses writes makes nobody wait, so a wait has another cause then.
    const waiting = spell.isRefusing ? [] : clients.waiting;
    spell.waitingSinceMs = new Map(waiting.map((name) => [name, before.get(name) ?? askedAtMs]));
    // Many applications roll back each reading transaction, so rollbacks say nothing beside a disk that only hangs.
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
