/** On the primary, while any role has transaction pooling: reads PostgreSQL's log for failed `DEALLOCATE`s, and has them recorded. */
import { messageOf } from "../../base/message-of.ts";
import type { Ask } from "../../cluster/host-calls.ts";
import type { LogFormat } from "../../cluster/monitoring/server-messages.ts";
import { DESCRIBE_POOLER } from "../../cluster/pooler/calls.ts";
import type { Backend, FailedDeallocate } from "../../cluster/pooler/failed-deallocate.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import { CHOICE_FEATURE_LEVEL, type PoolerSpec } from "../../cluster/pooler/pooler-spec.ts";
import {
  excessOf,
  hindranceOf,
  type PooledFailure,
  pooledFailures,
  poolsTransactions,
  specsInUse,
} from "../../decision/pooler/decide-deallocate.ts";
import {
  failuresIn,
  hasSigns,
  LOG_PARAMETERS,
  type LogSettings,
  prefixOf,
  whyUnlogged,
} from "../../postgres/pooler/deallocate-log.ts";
import { record } from "../members/note-for-record.ts";
import { type OwnMember, reigns, servesWrites, snapshotOf } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

/** How far the log has been read. */
export interface LogPosition {
  readonly path: string;
  readonly format: LogFormat;
  /** The file's first bytes. */
  readonly head: string;
  readonly offset: number;
  readonly atMs: number;
}

export interface LogNews {
  /** Whole lines, of one file each. */
  readonly texts: readonly { readonly text: string; readonly format: LogFormat }[];
  readonly position: LogPosition;
  /** There was too much, and the older lines were left out. */
  readonly hasGap: boolean;
  /** There is no such file. */
  readonly isMissing: boolean;
}

export interface FollowedLog {
  /** @param from null: from its present end. */
  read(from: LogPosition | null, atMs: number): Promise<LogNews>;
  /** The position outlasts this process. */
  keep(position: LogPosition | null): Promise<void>;
  kept(): LogPosition | null;
}

export interface DeallocateWatchOptions extends OwnMember {
  readonly serverLog: FollowedLog;
  /** Each rejects if the server does not answer. */
  readonly settings: (names: readonly string[], deadlineMs: number) => Promise<LogSettings>;
  readonly backends: (pids: readonly number[]) => Promise<readonly Backend[]>;
  readonly ask: Ask;
}

/** Well within the time for which a pooler keeps an idle server connection: only a session that runs tells its role. */
const LOOK_MS = 1_000;
/** A role that goes on failing costs the cluster one entry in so long. */
const RECORD_MS = 10_000;
/** The position's age bounds the time that a warning names after a crash. */
const KEEP_MS = 60_000;
/** The log's settings are read again after so long, and sooner when lines are to be understood by them. */
const SETTINGS_MS = { idle: 300_000, inUse: 3_000 };
/** The question needs a new login, which takes seconds on a busy primary. */
const DEADLINE_MS = 5_000;
const GAP_TOLD_MS = 3_600_000;

export class DeallocateWatch extends LoopBase<DeallocateWatchOptions> implements SideLoop {
  readonly name = "deallocate";
  readonly atStop = "leave";
  readonly reports = () => ({ unwatched: this.#unwatched });
  /** Null: the log is not followed. Absent: an earlier process may have left one. */
  #position: LogPosition | null | undefined;
  #keptAtMs = Number.NEGATIVE_INFINITY;
  #settings: LogSettings | null = null;
  #askedAtMs = Number.NEGATIVE_INFINITY;
  /** When the question was asked whose answer `#settings` is. */
  #settingsAtMs = Number.NEGATIVE_INFINITY;
  /** The generation of the spec that is in force on this member, and since when this loop knows that. */
  #changed = { generation: 0, atMs: 0 };
  #gapAtMs = Number.NEGATIVE_INFINITY;
  #isMissing = false;
  /** As they were at the last look. */
  #specs: readonly PoolerSpec[] = [];
  /** By role: the failures that the cluster state lacks, and when it last got some. */
  readonly #owed = new Map<string | null, PooledFailure>();
  readonly #recordedAtMs = new Map<string | null, number>();

  get #unwatched(): string | null {
    if (this.#position == null) return null;
    if (this.#isMissing) return `${this.#position.path} does not exist`;
    const why = this.#settings === null ? null : whyUnlogged(this.#settings);
    const hasGap = this.options.clock.nowMs() - this.#gapAtMs < GAP_TOLD_MS;
    return why ?? (hasGap ? "in the last hour the log has grown faster than it is read" : null);
  }

  get #canRecord(): boolean {
    const { state } = this.options.consensus;
    return state.featureLevel >= CHOICE_FEATURE_LEVEL && hasPoolers(state);
  }

  get #isWanted(): boolean {
    return this.#canRecord && reigns(this.options) && poolsTransactions(snapshotOf(this.options));
  }

  /** A former primary reads the rest of its log, also when its host comes back much later. */
  get #hasWork(): boolean {
    return this.#isWanted || this.#owed.size > 0 || (this.#canRecord && this.#position !== null);
  }

  async turn(): Promise<Pause> {
    if (!this.#hasWork) return { until: () => this.#hasWork };
    const { serverLog, clock } = this.options;
    if (this.#position === undefined) this.#position = serverLog.kept();
    const [from, isWanted] = [this.#position, this.#isWanted];
    if (from !== null || isWanted) {
      const specs = specsInUse(snapshotOf(this.options));
      const news = await serverLog.read(from, clock.wallMs());
      this.#isMissing = news.isMissing;
      if (news.hasGap) this.#gapAtMs = clock.nowMs();
      const signed = news.texts.filter(({ text, format }) => hasSigns(text, format));
      await this.#readSettings(signed.length > 0);
      // Only the prefix tells PostgreSQL's lines from a client's text, so the position stays until it is known.
      if (signed.length > 0 && this.#settings === null) return SETTINGS_MS.inUse;
      await this.#look(signed, from?.atMs ?? news.position.atMs);
      this.#specs = isWanted ? specs : [];
      this.#position = isWanted ? news.position : null;
      if (from === null || !isWanted) this.#keptAtMs = Number.NEGATIVE_INFINITY;
    }
    await this.#record();
    // Until the cluster state has them, a later process must find the failures again.
    if (this.#owed.size === 0 && clock.nowMs() - this.#keptAtMs >= KEEP_MS) {
      this.#keptAtMs = clock.nowMs();
      await serverLog.keep(this.#position);
    }
    return LOOK_MS;
  }

  async close(): Promise<void> {
    if (this.#position != null && this.#owed.size === 0) await this.options.serverLog.keep(this.#position);
  }

  async #look(signed: LogNews["texts"], sinceMs: number): Promise<void> {
    const { backends: ask, clock } = this.options;
    const prefix = this.#settings === null ? "" : prefixOf(this.#settings);
    const failures = signed.flatMap(({ text, format }) => failuresIn(text, format, prefix));
    if (failures.length === 0) return;
    const pids = failures.flatMap(({ pid }) => pid ?? []);
    const backends = (servesWrites(this.options) ? await ask(pids).catch(this.#unanswered) : null) ?? [];
    const sighting = { failures, backends, sinceMs, formerSpecs: this.#specs };
    for (const failure of pooledFailures(snapshotOf(this.options), sighting, clock.wallMs())) {
      const owed = this.#owed.get(failure.role) ?? failure;
      this.#owed.set(failure.role, {
        ...failure,
        sinceMs: owed.sinceMs,
        mayMove: owed.mayMove || failure.mayMove,
      });
    }
  }

  async #readSettings(isInUse: boolean): Promise<void> {
    const { settings, status, clock } = this.options;
    // A busy member may apply a change long after it was committed.
    const [generation, nowMs] = [status()?.spec?.generation ?? 0, clock.nowMs()];
    if (generation !== this.#changed.generation) this.#changed = { generation, atMs: nowMs };
    // PostgreSQL gets a changed parameter a moment after this loop has seen the change.
    const isStale = this.#settingsAtMs < this.#changed.atMs + LOOK_MS;
    const dueMs = isInUse || isStale ? SETTINGS_MS.inUse : SETTINGS_MS.idle;
    if (nowMs - this.#askedAtMs < dueMs || !(isInUse || servesWrites(this.options))) return;
    this.#askedAtMs = nowMs;
    const answer = await settings(LOG_PARAMETERS, DEADLINE_MS).catch(this.#unanswered);
    if (answer !== null) [this.#settings, this.#settingsAtMs] = [answer, nowMs];
  }

  readonly #unanswered = (error: unknown): null => {
    this.options.log.info("pooler.server-not-asked", { problem: messageOf(error) });
    return null;
  };

  async #record(): Promise<void> {
    const { selfId: memberId, clock } = this.options;
    for (const [role, atMs] of this.#recordedAtMs)
      if (clock.nowMs() - atMs >= RECORD_MS) this.#recordedAtMs.delete(role);
    for (const [role, owed] of this.#owed) {
      if (this.#recordedAtMs.has(role)) continue;
      const { moves, failure } = await this.#decide(owed);
      if (!(await record(this.options, { kind: "note-deallocate", memberId, failure, moves }))) return;
      this.#owed.delete(role);
      this.#recordedAtMs.set(role, clock.nowMs());
      this.#keptAtMs = Number.NEGATIVE_INFINITY;
    }
  }

  /** A pooler that does not answer does not hold the move up: each moment costs commits. */
  async #decide({
    mayMove,
    ...failure
  }: PooledFailure): Promise<{ moves: boolean; failure: FailedDeallocate }> {
    const { consensus, ask } = this.options;
    const { role } = failure;
    if (!mayMove || role === null || hindranceOf(consensus.state.spec, role) !== null)
      return { moves: false, failure };
    const hosts = consensus.state.members.filter(({ hasPooler }) => hasPooler === true);
    const answers = await Promise.all(hosts.map(({ id }) => ask(id, DESCRIBE_POOLER, {})));
    const pools = answers.flatMap((answer) => (answer.ok ? (answer.value?.pools ?? []) : []));
    const excess = excessOf(snapshotOf(this.options), role, pools);
    return excess === null ? { moves: true, failure } : { moves: false, failure: { ...failure, excess } };
  }
}
