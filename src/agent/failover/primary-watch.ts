/** Measures how long conditions of a primary have lasted, which a single look does not show. */
import type { Lsn } from "../../base/lsn.ts";
import type { StandbyConnection, WalSender } from "../../cluster/observation.ts";
import { STALL_MS } from "../../decision/failover/decide-cohort.ts";
import { NameRivals } from "./name-rivals.ts";

/** The observed part of a primary's status. */
export interface ObservedPrimary {
  readonly writtenLsn: Lsn;
  readonly standbys: readonly WalSender[];
  /** Identifies the commits that wait for standbys now. A commit has the same name at every look. */
  readonly waitingCommits: readonly string[];
}

/** The same, with durations. */
export interface WatchedPrimary {
  readonly standbys: readonly StandbyConnection[];
  readonly commitWaitMs: number | null;
}

/** For so long a standby that was slow must keep up before it is slow no more. */
const KEPT_UP_MS = 10_000;

export class PrimaryWatch {
  #waitingSinceMs: ReadonlyMap<string, number> = new Map();
  /** By the process id of the WAL sender. */
  #flushes: ReadonlyMap<number, { readonly lsn: Lsn | null; readonly sinceMs: number }> = new Map();
  /** By the process id of the WAL sender: a position that the standby has yet to flush, and since when the primary has it. */
  #owed: ReadonlyMap<number, { readonly lsn: Lsn; readonly sinceMs: number }> = new Map();
  /** When a standby was slow last. By its name, since a slow one may also lose its connection. */
  readonly #slowAtMs = new Map<string, number>();
  readonly #rivals = new NameRivals();

  /** Adds a look. Durations count from the first look with the condition. */
  observe({ writtenLsn, standbys, waitingCommits }: ObservedPrimary, nowMs: number): WatchedPrimary {
    const before = this.#waitingSinceMs;
    this.#waitingSinceMs = new Map(waitingCommits.map((name) => [name, before.get(name) ?? nowMs]));
    const flushes = this.#flushes;
    this.#flushes = new Map(
      standbys.map(({ pid, flushedLsn }) => {
        const last = flushes.get(pid);
        const hasMoved = last === undefined || last.lsn !== flushedLsn;
        const isComplete = flushedLsn !== null && flushedLsn >= writtenLsn;
        return [pid, { lsn: flushedLsn, sinceMs: hasMoved || isComplete ? nowMs : last.sinceMs }];
      }),
    );
    this.#observePace(writtenLsn, standbys, nowMs);
    const rivals = this.#rivals.observe(standbys, nowMs);
    const oldestMs = Math.min(...this.#waitingSinceMs.values());
    return {
      standbys: standbys.map((standby) => {
        const { role: _role, client: _client, replied: _replied, ...connection } = standby;
        const { pid } = connection;
        const stuckMs = Math.round(nowMs - (this.#flushes.get(pid)?.sinceMs ?? nowMs));
        const others = rivals.get(standby);
        return {
          ...connection,
          ...(stuckMs > 0 ? { stuckMs } : {}),
          ...(this.#slowAtMs.has(standby.name) ? { isSlow: true as const } : {}),
          ...(others === undefined ? {} : { rivals: others }),
        };
      }),
      commitWaitMs: Number.isFinite(oldestMs) ? Math.round(nowMs - oldestMs) : null,
    };
  }

  /** A standby is slow if it stands still, and also if it moves, but stays behind. */
  #observePace(writtenLsn: Lsn, standbys: readonly WalSender[], nowMs: number): void {
    const streaming = standbys.filter(({ state }) => state === "streaming");
    const before = this.#owed;
    this.#owed = new Map(
      streaming.map(({ pid, flushedLsn }) => {
        const owed = before.get(pid);
        const isOwed = owed !== undefined && (flushedLsn ?? 0) < owed.lsn;
        return [pid, isOwed ? owed : { lsn: writtenLsn, sinceMs: nowMs }];
      }),
    );
    for (const { pid, name } of streaming) {
      const since = [this.#owed, this.#flushes].map((each) => each.get(pid)?.sinceMs ?? nowMs);
      if (nowMs - Math.min(...since) >= STALL_MS) this.#slowAtMs.set(name, nowMs);
    }
    for (const [name, atMs] of this.#slowAtMs) if (nowMs - atMs >= KEPT_UP_MS) this.#slowAtMs.delete(name);
  }

  /** The server is no primary (any more). */
  forget(): void {
    this.#waitingSinceMs = new Map();
    this.#flushes = new Map();
    this.#owed = new Map();
    this.#slowAtMs.clear();
    this.#rivals.forget();
  }
}
