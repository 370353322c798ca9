/** Tries each database of the local PostgreSQL now and then, so that a host's lack or a damaged page is known before a failover or a reader meets it. */

import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import type { ChecksumFailure } from "../../cluster/member.ts";
import { isOpen } from "../../cluster/observation.ts";
import { memberById } from "../../cluster/state.ts";
import { damageToNote } from "../../cluster/status/damage.ts";
import {
  byWeight,
  type DatabaseList,
  type DatabasesStatus,
  type DatabaseTrouble,
  TROUBLES_MAX,
} from "../../cluster/status/database-troubles.ts";
import { record } from "../members/note-for-record.ts";
import type { OwnMember } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { Reread, walSignOf } from "./reread.ts";

export interface DatabaseWatchOptions extends OwnMember {
  /** Both reject if they learn nothing. */
  readonly server: {
    databases(deadlineMs: number): Promise<DatabaseList>;
    tryDatabase(name: string, deadlineMs: number): Promise<readonly DatabaseTrouble[]>;
  };
}

const TURN_MS = 1_000;
const LIST_MS = 5_000;
/** Between two databases that are due. */
const PAUSE_MS = 50;
const DEADLINE_MS = 5_000;
/** With many databases longer: one is tried each second at most. */
const CALM_MS = 30_000;
/** A database that cannot be used on some host: a repair shows soon, and so does a trouble that all hosts have. */
const TROUBLED_MS = 5_000;

interface Tried {
  readonly atMs: number;
  /** Null: nothing was learnt yet. */
  readonly troubles: readonly DatabaseTrouble[] | null;
}

interface Due {
  readonly name?: string;
  readonly dueMs: number;
}

export class DatabaseWatch extends LoopBase<DatabaseWatchOptions> implements SideLoop {
  readonly name = "databases";
  readonly needsPostgres = true;
  readonly retryMs = TURN_MS;
  readonly reports = () => ({ databases: this.#status });
  /** What was found holds for the host, and outlives a restart of PostgreSQL. */
  #tried = new Map<string, Tried>();
  #templateTroubles: readonly DatabaseTrouble[] = [];
  readonly #names = new Reread();
  #listedAtMs = Number.NEGATIVE_INFINITY;
  /** Null: nothing is known yet. */
  #status: DatabasesStatus | null = null;

  wakesOn(): string {
    return this.#troubled().join("\n");
  }

  async turn(): Promise<number> {
    const { server, clock, status } = this.options;
    if (!isOpen(status()?.postgres)) return TURN_MS;
    if (clock.nowMs() - this.#listedAtMs >= LIST_MS) await this.#list();
    const { name, dueMs } = this.#next();
    if (name === undefined || dueMs > clock.nowMs()) return this.#pauseMs();
    // First: a database that tells nothing must not keep the others waiting.
    this.#tried.set(name, { atMs: clock.nowMs(), troubles: this.#tried.get(name)?.troubles ?? null });
    this.#tried.set(name, { atMs: clock.nowMs(), troubles: await server.tryDatabase(name, DEADLINE_MS) });
    this.#sumUp();
    return this.#pauseMs();
  }

  #pauseMs(): number {
    const { name, dueMs } = this.#next();
    return name === undefined ? LIST_MS : Math.max(PAUSE_MS, dueMs - this.options.clock.nowMs());
  }

  async #list(): Promise<void> {
    const { server, clock, status } = this.options;
    this.#listedAtMs = clock.nowMs();
    const [sign, dataId = ""] = [walSignOf(status()), status()?.promises.dataId];
    // A reader can meet a damaged page while no WAL is written.
    if (!this.#names.isDue(sign, this.#listedAtMs, CALM_MS)) return;
    const { names, templateTroubles, checksumFailure } = await server.databases(DEADLINE_MS);
    const isRecorded = await this.#recordDamage(dataId, checksumFailure);
    this.#names.note(isRecorded ? sign : null, this.#listedAtMs);
    this.#templateTroubles = templateTroubles;
    const never = { atMs: Number.NEGATIVE_INFINITY, troubles: null };
    this.#tried = new Map(names.map((name) => [name, this.#tried.get(name) ?? never]));
    if (this.#status !== null || names.length === 0) this.#sumUp();
  }

  /** @returns false if the cluster state lacks the finding, so that the next list tries again. */
  async #recordDamage(dataId: string, failure: ChecksumFailure | null): Promise<boolean> {
    const { selfId, consensus } = this.options;
    const member = memberById(consensus.state, selfId);
    const change = member === undefined ? null : damageToNote(member, dataId, failure);
    return change === null || !isUnderstoodByAll(consensus.state, change) || record(this.options, change);
  }

  /** The databases with which any member has trouble. */
  #troubled(): readonly string[] {
    const reports = [...this.options.consensus.observations.values()].map(({ status }) => status.databases);
    const troubles = [this.#status, ...reports].flatMap((each) => each?.troubles ?? []);
    return troubles.filter(({ kind }) => kind !== "version").map(({ database }) => database);
  }

  /** The one that is due first. Without a name: none is before the next list. */
  #next(): Due {
    const troubled = new Set(this.#troubled());
    const calmMs = Math.max(CALM_MS, this.#tried.size * TURN_MS);
    let first: Due = { dueMs: this.#listedAtMs + LIST_MS };
    for (const [name, { atMs, troubles }] of this.#tried) {
      const dueMs = atMs + (troubled.has(name) || troubles === null ? TROUBLED_MS : calmMs);
      if (dueMs < first.dueMs) first = { name, dueMs };
    }
    return first;
  }

  #sumUp(): void {
    const all = [...this.#tried.values()];
    const troubles = [...all.flatMap((each) => each.troubles ?? []), ...this.#templateTroubles].sort(
      byWeight,
    );
    const isPartial = troubles.length > TROUBLES_MAX || all.some((each) => each.troubles === null);
    this.#status = { troubles: troubles.slice(0, TROUBLES_MAX), ...(isPartial ? { isPartial } : {}) };
  }
}
