/** Measures how long conditions of a primary have lasted, which a single look does not show. */
import type { Lsn } from "../../base/lsn.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { SITE_NAME_PREFIX } from "../../cluster/managed-settings.ts";
import type { PrimaryStatus, StandbyConnection, WalSender } from "../../cluster/observation.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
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

const GONE_MS_MIN = 10_000;
/** A standby replies every second, also if it gets no WAL. */
const REPLY_MS_MAX = 1_200;
/** A standby that had all WAL at the look before counts as lacking some for no longer than this, however long ago that look was. */
const UNSEEN_MS_MAX = 500;

/** A standby replies every second. After this time without a reply it counts as gone, although its WAL sender stays for minutes. */
export function goneMsOf(spec: ClusterSpec): number {
  const { commitsMs, diskMs } = patienceOf(spec);
  return Math.max(GONE_MS_MIN, Math.max(commitsMs, diskMs) + 1_000);
}

/** Other consumers, and clones, reply rarely. */
function repliesOften({ role, name, replied }: WalSender): boolean {
  const isOurs = role === REPLICATION_ROLE || name.startsWith(SITE_NAME_PREFIX);
  return isOurs && name !== "guacamole_clone" && replied !== null;
}

export class PrimaryWatch {
  /** By the process id of the WAL sender. */
  #replies: ReadonlyMap<number, { readonly replied: string | null; readonly sinceMs: number }> = new Map();
  #gone: readonly WalSender[] = [];
  #isAnyMute = false;
  #waitingSinceMs: ReadonlyMap<string, number> = new Map();
  /** By the process id of the WAL sender. */
  #flushes: ReadonlyMap<
    number,
    { readonly lsn: Lsn | null; readonly sinceMs: number; readonly isComplete: boolean }
  > = new Map();
  /** By the process id of the WAL sender: a position that the standby has yet to flush, and since when the primary has it. */
  #owed: ReadonlyMap<number, { readonly lsn: Lsn; readonly sinceMs: number }> = new Map();
  /** When a standby was slow last. By its name, since a slow one may also lose its connection. */
  readonly #slowAtMs = new Map<string, number>();
  readonly #rivals = new NameRivals();
  /** Names the server by its start and its timeline, which a promotion changes. */
  #serving: { readonly server: string; readonly sinceMs: number } | null = null;

  /** The WAL senders that the last look left out. */
  get gone(): readonly WalSender[] {
    return this.#gone;
  }

  /** A standby that is not gone yet owes a reply. On an idle primary only a test write shows whether it is stuck. */
  get isAnyMute(): boolean {
    return this.#isAnyMute;
  }

  /** Adds a look. Durations count from the first look with the condition. */
  observe(seen: ObservedPrimary, nowMs: number, goneMs = GONE_MS_MIN): WatchedPrimary {
    const { writtenLsn, waitingCommits } = seen;
    const standbys = this.#withoutGone(seen.standbys, nowMs, goneMs);
    const before = this.#waitingSinceMs;
    this.#waitingSinceMs = new Map(waitingCommits.map((name) => [name, before.get(name) ?? nowMs]));
    const flushes = this.#flushes;
    this.#flushes = new Map(
      standbys.map(({ pid, flushedLsn }) => {
        const last = flushes.get(pid);
        const hasMoved = last === undefined || last.lsn !== flushedLsn;
        const isComplete = flushedLsn !== null && flushedLsn >= writtenLsn;
        if (hasMoved || isComplete) return [pid, { lsn: flushedLsn, sinceMs: nowMs, isComplete }];
        const sinceMs = last.isComplete ? Math.max(last.sinceMs, nowMs - UNSEEN_MS_MAX) : last.sinceMs;
        return [pid, { lsn: flushedLsn, sinceMs, isComplete }];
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

  /** For how long this server has been seen as primary. A look without an answer does not begin that anew. */
  servingMs(
    { startedAtMs, timeline }: Pick<PrimaryStatus, "startedAtMs" | "timeline">,
    nowMs: number,
  ): number {
    const server = `${startedAtMs} ${timeline}`;
    if (this.#serving?.server !== server) this.#serving = { server, sinceMs: nowMs };
    return nowMs - this.#serving.sinceMs;
  }

  #withoutGone(senders: readonly WalSender[], nowMs: number, goneMs: number): readonly WalSender[] {
    const before = this.#replies;
    this.#replies = new Map(
      senders.filter(repliesOften).map(({ pid, replied }) => {
        const last = before.get(pid);
        return [pid, last?.replied === replied ? last : { replied, sinceMs: nowMs }];
      }),
    );
    this.#gone = senders.filter(({ pid }) => nowMs - (this.#replies.get(pid)?.sinceMs ?? nowMs) >= goneMs);
    this.#isAnyMute = [...this.#replies.values()].some(
      ({ sinceMs }) => nowMs - sinceMs >= REPLY_MS_MAX && nowMs - sinceMs < goneMs,
    );
    return senders.filter((sender) => !this.#gone.includes(sender));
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
    this.#replies = new Map();
    this.#gone = [];
    this.#isAnyMute = false;
    this.#slowAtMs.clear();
    this.#rivals.forget();
  }
}
