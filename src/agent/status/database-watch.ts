/**
 * Tests each database of the local PostgreSQL from time to time, and records checksum failures. So a missing
 * library or collation, or a damaged page, is known before a failover or a reader runs into it.
 */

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
  /** The queries to the local PostgreSQL. Both reject if they get no usable result. */
  readonly server: {
    databases(deadlineMs: number): Promise<DatabaseList>;
    tryDatabase(name: string, deadlineMs: number): Promise<readonly DatabaseTrouble[]>;
  };
}

const TURN_MS = 1_000;
const LIST_MS = 5_000;
/** The pause between the tests of two databases that are both due. */
const PAUSE_MS = 50;
const DEADLINE_MS = 5_000;
/**
 * The interval between two tests of a healthy database. With many databases it is longer, so that on average
 * at most one is tested each second.
 */
const CALM_MS = 30_000;
/**
 * The test interval of a database that cannot be used on some host. It is short, so that a repair shows soon,
 * and so does a problem that all hosts have.
 */
const TROUBLED_MS = 5_000;

interface Tried {
  readonly atMs: number;
  /** Null until a test of the database has given a result. */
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
  /**
   * The last test of each database, by name. The findings concern the host, so they outlive a restart of
   * PostgreSQL.
   */
  #tried = new Map<string, Tried>();
  #templateTroubles: readonly DatabaseTrouble[] = [];
  readonly #names = new Reread();
  #listedAtMs = Number.NEGATIVE_INFINITY;
  /** Null until there is a first result. */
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
    // The time is recorded before the test, so that a database whose test gives no result does not keep the
    // others waiting.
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
    // The list is also read at an interval while the WAL is unchanged, because a reader can hit a damaged
    // page without any WAL being written.
    if (!this.#names.isDue(sign, this.#listedAtMs, CALM_MS)) return;
    const { names, templateTroubles, checksumFailure } = await server.databases(DEADLINE_MS);
    const isRecorded = await this.#recordDamage(dataId, checksumFailure);
    this.#names.note(isRecorded ? sign : null, this.#listedAtMs);
    this.#templateTroubles = templateTroubles;
    const never = { atMs: Number.NEGATIVE_INFINITY, troubles: null };
    this.#tried = new Map(names.map((name) => [name, this.#tried.get(name) ?? never]));
    if (this.#status !== null || names.length === 0) this.#sumUp();
  }

  /**
   * Records a checksum failure in the cluster state.
   * @returns false if that has failed, so that the next listing tries again.
   */
  async #recordDamage(dataId: string, failure: ChecksumFailure | null): Promise<boolean> {
    const { selfId, consensus } = this.options;
    const member = memberById(consensus.state, selfId);
    const change = member === undefined ? null : damageToNote(member, dataId, failure);
    return change === null || !isUnderstoodByAll(consensus.state, change) || record(this.options, change);
  }

  /** Returns the databases that cannot be used on at least one member. */
  #troubled(): readonly string[] {
    const reports = [...this.options.consensus.observations.values()].map(({ status }) => status.databases);
    const troubles = [this.#status, ...reports].flatMap((each) => each?.troubles ?? []);
    return troubles.filter(({ kind }) => kind !== "version").map(({ database }) => database);
  }

  /**
   * Returns the database whose test is due first. The result has no name if no test is due before the next
   * listing.
   */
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
