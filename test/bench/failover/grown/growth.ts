/** Grows a cluster, the same for every rival, and asks its servers how large they are. */
import { statfsSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../../../src/base/clock.ts";
import { type Arena, primaryOf, until } from "../arena.ts";
import type { RivalServer } from "../rival.ts";
import { ask } from "../writers.ts";
import { laySpareWal } from "./spare-wal.ts";

/** Of each server. */
export interface Size {
  readonly spareMb: number;
  readonly tables: number;
  readonly dirtyMb: number;
}

export interface Plan extends Size {
  /** The spare WAL files are written in full. */
  readonly isWritten: boolean;
  /** Every crash needs a rewind. Absent: only some do. */
  readonly diverges?: true;
}

export const FULL_SIZE: Size = { spareMb: 8192, tables: 20_000, dirtyMb: 1024 };

/** By a server's own account. */
export interface Found extends Size {
  readonly server: string;
  readonly segmentMb: number;
}

const MB = 2 ** 20;
const PAGE_BYTES = 8192;
/** A scan of a table larger than a quarter of the buffers uses a small ring of them, and writes its pages out as it goes. */
const DIRTY_TABLES = Array.from({ length: 8 }, (_, index) => `dirty_${index}`);
/** A transaction holds a lock for each. */
const TABLES_AT_ONCE = 500;
/** For a clone, a rewind, and whoever else uses the disk. */
const FREE_MB_MIN = 10_240;

/** For the empty cluster, too. Nothing but a manager, or the benchmark, begins a checkpoint. */
export function parametersFor({ spareMb, dirtyMb }: Size): Readonly<Record<string, string>> {
  const walMb = Math.max(spareMb, 1024);
  return {
    shared_buffers: `${dirtyMb + 512}MB`,
    min_wal_size: `${walMb}MB`,
    max_wal_size: `${2 * walMb}MB`,
    checkpoint_timeout: "1h",
  };
}

export class Growth {
  readonly #arena: Arena;
  readonly #size: Plan;
  readonly #clock: Clock;

  constructor(arena: Arena, size: Plan, clock: Clock) {
    this.#arena = arena;
    this.#size = size;
    this.#clock = clock;
  }

  /** @throws if a server runs with other settings than all should. */
  async begin(): Promise<void> {
    for (const server of this.#arena.rival.servers) {
      for (const [name, wanted] of Object.entries(parametersFor(this.#size))) {
        const found = await ask(server, `select current_setting('${name}')`);
        const unit = wanted.endsWith("MB") ? "pg_size_bytes" : "text";
        if ((await ask(server, `select ${unit}('${found}') = ${unit}('${wanted}')`)) !== true)
          throw new Error(`${server.name} has ${name} = ${found}, not ${wanted}`);
      }
    }
    await ask(await primaryOf(this.#arena), "create extension pg_buffercache");
  }

  /** Once for each cluster. */
  async createTables(): Promise<void> {
    const { tables, dirtyMb } = this.#size;
    const primary = await primaryOf(this.#arena);
    await ask(primary, "create schema many");
    for (let first = 1; first <= tables; first += TABLES_AT_ONCE) {
      const last = Math.min(tables, first + TABLES_AT_ONCE - 1);
      await ask(
        primary,
        `do $$ begin for n in ${first}..${last} loop execute format('create table many.t%s (id bigint)', n); end loop; end $$`,
      );
    }
    // Autovacuum would do this in the middle of a trial.
    await ask(primary, "vacuum analyze pg_class, pg_attribute, pg_type, pg_depend");
    const pages = Math.ceil((dirtyMb * MB) / PAGE_BYTES / DIRTY_TABLES.length);
    for (const table of DIRTY_TABLES) {
      // The padding gives each row a page of its own. Without it afterwards, a page's image in the WAL is little more than a header.
      await ask(
        primary,
        `create table ${table} (n int, padding text) with (fillfactor = 10, autovacuum_enabled = off);
         insert into ${table} select 0, repeat('x', 420) from generate_series(1, ${pages})`,
      );
      await ask(primary, `update ${table} set padding = null`);
      await ask(primary, `vacuum ${table}`);
      await this.caughtUp();
    }
  }

  /** Ends the checkpoints and restartpoints that the last failure left running or due: they would clean the buffers. */
  async checkpoint(): Promise<void> {
    const { rival } = this.#arena;
    await until(this.#clock, "the cluster is at rest", () => rival.isSettled(null));
    const primary = await primaryOf(this.#arena);
    await ask(primary, "checkpoint");
    await this.caughtUp();
    await Promise.all(
      rival.servers.filter((each) => each !== primary).map((each) => ask(each, "checkpoint")),
    );
  }

  /** Before each failure: a promotion removes the spare files, and its checkpoint cleans the buffers. */
  async regrow(): Promise<void> {
    const primary = await primaryOf(this.#arena);
    for (const table of DIRTY_TABLES) await ask(primary, `update ${table} set n = n + 1`);
    await this.caughtUp();
    const found = await this.found();
    const missingMb = found.reduce((sum, { spareMb }) => sum + Math.max(0, this.#size.spareMb - spareMb), 0);
    const { bavail, bsize } = statfsSync(primary.dataDirectory);
    const freeMb = Math.floor((bavail * bsize) / MB);
    if (freeMb < missingMb + FREE_MB_MIN)
      throw new Error(
        `the disk has ${freeMb} MB free; spare WAL needs ${missingMb} MB, and ${FREE_MB_MIN} MB stay free`,
      );
    const segmentBytes = Number(
      await ask(primary, "select pg_size_bytes(current_setting('wal_segment_size'))"),
    );
    const current = await currentSegment(primary);
    const firstPage = await Bun.file(join(primary.dataDirectory, "pg_wal", current))
      .slice(0, PAGE_BYTES)
      .bytes();
    const count = Math.ceil((this.#size.spareMb * MB) / segmentBytes);
    for (const { dataDirectory } of this.#arena.rival.servers)
      laySpareWal(dataDirectory, {
        current,
        firstPage,
        segmentBytes,
        count,
        isWritten: this.#size.isWritten,
      });
    // All hosts share the file system. Otherwise the first sync of the failover would pay for the growing.
    await Bun.$`sync --file-system ${primary.dataDirectory}`;
  }

  /** Every standby that streams has replayed all that the primary has written by now. */
  async caughtUp(): Promise<void> {
    const primary = await primaryOf(this.#arena);
    const lsn = await ask(primary, "select pg_current_wal_flush_lsn()::text");
    const question = `select bool_and(coalesce(replay_lsn >= '${lsn}', false)) from pg_stat_replication`;
    await until(this.#clock, `the standbys have replayed ${lsn}`, async () => {
      if ((await ask(primary, question)) === true) return true;
      // Each question is a new connection.
      await this.#clock.sleep(200);
      return false;
    });
  }

  async found(): Promise<readonly Found[]> {
    const current = await currentSegment(await primaryOf(this.#arena));
    const question = `select json_build_object(
      'segmentMb', pg_size_bytes(current_setting('wal_segment_size')) / ${MB},
      'spareMb', (select coalesce(sum(size), 0)::bigint / ${MB} from pg_ls_waldir()
        where name ~ '^${current.slice(0, 8)}[0-9A-F]{16}$' and name collate "C" > '${current}'),
      'tables', (select count(*) from pg_class where relnamespace = to_regnamespace('many')),
      'dirtyMb', (select count(*) * ${PAGE_BYTES} / ${MB} from pg_buffercache where isdirty))::text`;
    return Promise.all(
      this.#arena.rival.servers.map(async (server) => ({
        server: server.name,
        ...(JSON.parse(String(await ask(server, question))) as Omit<Found, "server">),
      })),
    );
  }
}

async function currentSegment(primary: RivalServer): Promise<string> {
  return String(await ask(primary, "select pg_walfile_name(pg_current_wal_flush_lsn() - 1)"));
}
