/**
 * Measures for how long conditions on a primary have lasted, such as a waiting commit or a standby without
 * progress. A single check of PostgreSQL does not show that.
 */
import type { Lsn } from "../../base/lsn.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { SITE_APPLICATION_NAME_PREFIX } from "../../cluster/managed-settings.ts";
import type { PrimaryStatus, StandbyConnection, WalSender } from "../../cluster/observation.ts";
import { isNamedIn } from "../../cluster/safety/synchronous-standby-names.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { COMMIT_STALL_MS } from "../../decision/failover/decide-sync-standbys.ts";
import { DuplicateStandbyNameWatch } from "./name-rivals.ts";

/** The part of a primary's status that a single check observes. */
export interface ObservedPrimary {
  readonly writtenLsn: Lsn;
  readonly standbys: readonly WalSender[];
  /**
   * Identifies the commits that are waiting for standbys now. A commit has the same identifier at every
   * check.
   */
  readonly waitingCommits: readonly string[];
  readonly synchronousStandbyNames?: string;
}

/** The primary's standbys and waiting commits, with the durations that were measured over several checks. */
export interface WatchedPrimary {
  readonly standbys: readonly StandbyConnection[];
  readonly commitWaitMs: number | null;
}

/** How long a standby that was slow must keep up before it stops counting as slow. */
const SLOW_STANDBY_RECOVERY_MS = 10_000;

const STANDBY_GONE_AFTER_MS_MIN = 10_000;
/** A standby replies every second, even if it gets no WAL. After this time its reply is overdue. */
const REPLY_OVERDUE_AFTER_MS = 1_200;
/**
 * If a standby had all WAL at the previous check and lacks some now, it counts as stuck for at most this
 * time, however long ago that check was.
 */
const ASSUMED_STUCK_MS_MAX = 500;

/**
 * Returns the time without a reply after which a standby counts as gone. A standby replies every second, but
 * its WAL sender stays for minutes after the standby has died.
 */
export function standbyGoneAfterMsOf(spec: ClusterSpec): number {
  const { commitsMs, diskMs } = failureTimeoutsOf(spec);
  return Math.max(STANDBY_GONE_AFTER_MS_MIN, Math.max(commitsMs, diskMs) + 1_000);
}

/**
 * Checks whether this connection is a standby that replies every second. Other consumers of WAL, and clones,
 * reply rarely.
 */
function isStandbyReplyingEverySecond({ role, name, replied }: WalSender): boolean {
  const isStandbyConnection = role === REPLICATION_ROLE || name.startsWith(SITE_APPLICATION_NAME_PREFIX);
  return isStandbyConnection && name !== "guacamole_clone" && replied !== null;
}

export class PrimaryWatch {
  /** Each standby's last reply and when it was first seen, by the process id of the WAL sender. */
  #replies: ReadonlyMap<number, { readonly replied: string | null; readonly sinceMs: number }> = new Map();
  #goneSenders: readonly WalSender[] = [];
  #isAnyReplyOverdue = false;
  #waitingSinceMs: ReadonlyMap<string, number> = new Map();
  /**
   * Each standby's flush position, when the standby last made progress or had all WAL, and whether it has all
   * WAL. The key is the process id of the WAL sender.
   */
  #flushes: ReadonlyMap<
    number,
    { readonly lsn: Lsn | null; readonly sinceMs: number; readonly isComplete: boolean }
  > = new Map();
  /**
   * For each standby, a position that it still has to flush, and since when the primary has had that
   * position. The key is the process id of the WAL sender.
   */
  #pendingFlushes: ReadonlyMap<number, { readonly lsn: Lsn; readonly sinceMs: number }> = new Map();
  /**
   * When each standby was last slow. The key is the standby's name, because a slow standby may also lose its
   * connection.
   */
  readonly #slowAtMs = new Map<string, number>();
  readonly #duplicateNameWatch = new DuplicateStandbyNameWatch();
  /**
   * The server that is being watched, and since when it has been seen as primary. It is identified by its
   * start time and its timeline, which a promotion changes.
   */
  #watchedServer: { readonly server: string; readonly sinceMs: number } | null = null;

  /** The WAL senders that the last check left out, because their standbys have not replied for too long. */
  get gone(): readonly WalSender[] {
    return this.#goneSenders;
  }

  /**
   * True if a standby's reply is overdue, but the standby does not count as gone yet. On an idle primary,
   * only a test write shows whether that standby is stuck.
   */
  get isAnyReplyOverdue(): boolean {
    return this.#isAnyReplyOverdue;
  }

  /**
   * Records one check of the primary, and returns its result with durations. Each duration counts from the
   * first check that showed the condition.
   */
  observe(observed: ObservedPrimary, nowMs: number, goneMs = STANDBY_GONE_AFTER_MS_MIN): WatchedPrimary {
    const { writtenLsn, waitingCommits } = observed;
    const standbys = this.#withoutGoneSenders(observed, nowMs, goneMs);
    const previous = this.#waitingSinceMs;
    this.#waitingSinceMs = new Map(waitingCommits.map((name) => [name, previous.get(name) ?? nowMs]));
    const flushes = this.#flushes;
    this.#flushes = new Map(
      standbys.map(({ pid, flushedLsn }) => {
        const last = flushes.get(pid);
        const hasMoved = last === undefined || last.lsn !== flushedLsn;
        const isComplete = flushedLsn !== null && flushedLsn >= writtenLsn;
        if (hasMoved || isComplete) return [pid, { lsn: flushedLsn, sinceMs: nowMs, isComplete }];
        const sinceMs = last.isComplete ? Math.max(last.sinceMs, nowMs - ASSUMED_STUCK_MS_MAX) : last.sinceMs;
        return [pid, { lsn: flushedLsn, sinceMs, isComplete }];
      }),
    );
    this.#recordSlowStandbys(writtenLsn, standbys, nowMs);
    const rivals = this.#duplicateNameWatch.observe(standbys, nowMs);
    const oldestMs = Math.min(...this.#waitingSinceMs.values());
    return {
      standbys: standbys.map((standby) => {
        const { role: _role, client: _client, replied: _replied, ...connection } = standby;
        const { pid } = connection;
        const stuckMs = Math.round(nowMs - (this.#flushes.get(pid)?.sinceMs ?? nowMs));
        const rivalClients = rivals.get(standby);
        return {
          ...connection,
          ...(stuckMs > 0 ? { stuckMs } : {}),
          ...(this.#slowAtMs.has(standby.name) ? { isSlow: true as const } : {}),
          ...(rivalClients === undefined ? {} : { rivals: rivalClients }),
        };
      }),
      commitWaitMs: Number.isFinite(oldestMs) ? Math.round(nowMs - oldestMs) : null,
    };
  }

  /**
   * Returns for how long this server has been seen as primary. A check that gets no answer does not restart
   * that time.
   */
  servingMs(
    { startedAtMs, timeline }: Pick<PrimaryStatus, "startedAtMs" | "timeline">,
    nowMs: number,
  ): number {
    const server = `${startedAtMs} ${timeline}`;
    if (this.#watchedServer?.server !== server) this.#watchedServer = { server, sinceMs: nowMs };
    return nowMs - this.#watchedServer.sinceMs;
  }

  #withoutGoneSenders(observed: ObservedPrimary, nowMs: number, goneMs: number): readonly WalSender[] {
    const { standbys: senders, synchronousStandbyNames: rule } = observed;
    const previous = this.#replies;
    this.#replies = new Map(
      senders.filter(isStandbyReplyingEverySecond).map(({ pid, replied }) => {
        const last = previous.get(pid);
        return [pid, last?.replied === replied ? last : { replied, sinceMs: nowMs }];
      }),
    );
    this.#goneSenders = senders.filter(
      ({ pid }) => nowMs - (this.#replies.get(pid)?.sinceMs ?? nowMs) >= goneMs,
    );
    this.#isAnyReplyOverdue = [...this.#replies.values()].some(
      ({ sinceMs }) => nowMs - sinceMs >= REPLY_OVERDUE_AFTER_MS && nowMs - sinceMs < goneMs,
    );
    // PostgreSQL counts a sender that has not reloaded, however long it is silent, so the leader must see it (F30).
    const isLate = ({ name, syncState }: WalSender) =>
      rule !== undefined && syncState === "quorum" && !isNamedIn(rule, name);
    return senders.filter((sender) => !this.#goneSenders.includes(sender) || isLate(sender));
  }

  /**
   * Records which standbys are slow. A standby is slow if it makes no progress for `COMMIT_STALL_MS`, and
   * also if it makes progress but stays that far behind.
   */
  #recordSlowStandbys(writtenLsn: Lsn, standbys: readonly WalSender[], nowMs: number): void {
    const streaming = standbys.filter(({ state }) => state === "streaming");
    const previous = this.#pendingFlushes;
    this.#pendingFlushes = new Map(
      streaming.map(({ pid, flushedLsn }) => {
        const pendingFlush = previous.get(pid);
        const isStillPending = pendingFlush !== undefined && (flushedLsn ?? 0) < pendingFlush.lsn;
        return [pid, isStillPending ? pendingFlush : { lsn: writtenLsn, sinceMs: nowMs }];
      }),
    );
    for (const { pid, name } of streaming) {
      const startTimesMs = [this.#pendingFlushes, this.#flushes].map(
        (each) => each.get(pid)?.sinceMs ?? nowMs,
      );
      if (nowMs - Math.min(...startTimesMs) >= COMMIT_STALL_MS) this.#slowAtMs.set(name, nowMs);
    }
    for (const [name, atMs] of this.#slowAtMs)
      if (nowMs - atMs >= SLOW_STANDBY_RECOVERY_MS) this.#slowAtMs.delete(name);
  }

  /** Forgets the measurements of standbys and commits, because the server is not a primary. */
  forget(): void {
    this.#waitingSinceMs = new Map();
    this.#flushes = new Map();
    this.#pendingFlushes = new Map();
    this.#replies = new Map();
    this.#goneSenders = [];
    this.#isAnyReplyOverdue = false;
    this.#slowAtMs.clear();
    this.#duplicateNameWatch.forget();
  }
}
