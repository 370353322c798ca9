/**
 * The primary's host is lost when its standbys have only the beginning of a large WAL record. The WAL is padded so that the record lies
 * where it is wanted, and `stream-gate.ts` ends the streams at the chosen point. The fault tests and the soak both use it.
 */

import type postgres from "postgres";
import { formatLsn, type Lsn } from "../../src/base/lsn.ts";
import { PASSWORD, PREPARED_PREFIX, USERS } from "../support/load/schema.ts";
import type { SeededRandom } from "../support/seeded-random.ts";
import { untilTrue } from "../support/until.ts";
import { connect, type RecordedServer } from "./recorder.ts";
import { MESSAGE_BYTES, StreamGate, sentBy } from "./stream-gate.ts";

export const RECORDS = ["message", "index-build", "commit", "prepare"] as const;
export type RecordKind = (typeof RECORDS)[number];

/**
 * PostgreSQL flushes and sends a part of a record only up to the end of a page, so every point is one. `page-end` is that of the record's
 * first page, and `inside` a later one in the same segment. Only a message can be so large that it reaches `beyond-segments`.
 */
export const POINTS = ["inside", "page-end", "segment-end", "beyond-segment", "beyond-segments"] as const;
export type Point = (typeof POINTS)[number];

export interface Tear {
  readonly record: RecordKind;
  readonly point: Point;
  readonly random: SeededRandom;
  readonly primary: RecordedServer;
  /** Those that replay at once. */
  readonly standbys: readonly RecordedServer[];
  /** The processes of the primary's PostgreSQL. */
  readonly processes: () => readonly number[];
  /** Takes the primary's host off the network. Its power is the caller's to cut. */
  readonly unplug: () => void;
}

export interface Torn {
  /** False: other WAL came in between at every try. The host is off the network all the same. */
  readonly isAsDrawn: boolean;
  readonly what: string;
}

/** Positions in the WAL, as numbers of bytes. */
interface Plan {
  /** The streams are held in this page, so that one of their messages ends at the cut. */
  readonly hold: number;
  readonly begin: number;
  readonly cut: number;
  /** The record is at least so long. */
  readonly bytes: number;
}

const PAGE_BYTES = 8_192;
const TRIES = 4;
/** Each record of an index build has 32 pages, which need not be full. */
const HEAD_PAGES = { min: 8, max: 16 };
const TAIL_PAGES_MAX = 4;
/** A commit record has four bytes for each of its subtransactions. */
const SUBTRANSACTIONS = ((HEAD_PAGES.max + TAIL_PAGES_MAX + 3) * PAGE_BYTES) / 4;
/** Room for what others write until the padding has begun. */
const LEAD_BYTES = 2 * MESSAGE_BYTES;
/** Of a standby that has received all and replays no further, before it is taken to have missed the cut. */
const LOOKS_MAX = 200;
const LOOK_MS = 25;
const GID = `${PREPARED_PREFIX}torn`;

const FILL = `do $$ begin for i in 1..${SUBTRANSACTIONS} loop
  begin insert into scratch.torn_rows default values; exception when others then raise; end;
end loop; end $$`;

/** What precedes each kind of record, and the statement that writes it. */
const WORK: Readonly<Record<RecordKind, { before: readonly string[]; write(bytes: number): string }>> = {
  message: {
    before: [],
    write: (bytes) => `select from pg_logical_emit_message(true, 'torn', repeat('x', ${bytes}))`,
  },
  // B-trees are logged in such records only since PostgreSQL 17.
  "index-build": {
    before: [
      `create table if not exists scratch.torn_points as
         select point(n, n) as place, repeat('x', 200) as filler from generate_series(1, 4000) n`,
      "create index if not exists torn_index on scratch.torn_points using gist (place) include (filler)",
      // The first changes after a checkpoint log whole pages of the catalogs, which would move the record.
      "reindex index scratch.torn_index",
    ],
    write: () => "reindex index scratch.torn_index",
  },
  commit: {
    before: ["create unlogged table if not exists scratch.torn_rows ()", "begin", FILL],
    write: () => "commit",
  },
  prepare: {
    before: ["create unlogged table if not exists scratch.torn_rows ()", "begin", FILL],
    write: () => `prepare transaction '${GID}'`,
  },
};

/** Nobody else should write meanwhile. */
export async function tearRecord(tear: Tear): Promise<Torn> {
  const open = (server: RecordedServer) =>
    connect(server, { username: USERS.owner, password: PASSWORD, database: "ledger" }, 30);
  const [worker, padder, standbys] = [open(tear.primary), open(tear.primary), tear.standbys.map(open)];
  try {
    // These sessions must not wait for standbys whose streams are held.
    for (const sql of [worker, padder]) await sql.unsafe("set synchronous_commit = local");
    for (let tries = 1; ; tries += 1) {
      const torn = await tryOnce(tear, { worker, padder, standbys }, tries === TRIES);
      if (torn !== null) return torn;
      if (tear.record === "prepare") await worker.unsafe(`rollback prepared '${GID}'`);
    }
  } finally {
    await Promise.all([worker, padder, ...standbys].map((sql) => sql.end({ timeout: 0 })));
  }
}

interface Sessions {
  readonly worker: postgres.Sql;
  readonly padder: postgres.Sql;
  readonly standbys: readonly postgres.Sql[];
}

/** @returns null if it has missed and may try again; the streams then go on. */
async function tryOnce(tear: Tear, sessions: Sessions, isLast: boolean): Promise<Torn | null> {
  const { worker, padder, standbys } = sessions;
  const { before, write } = WORK[tear.record];
  // The driver allows "begin" only because each of these pools has a single connection.
  for (const statement of before) await worker.unsafe(statement);
  const [[now = 0, segmentBytes = 0] = []] = await numbers(
    padder,
    "select pg_current_wal_insert_lsn() - '0/0', pg_size_bytes(current_setting('wal_segment_size'))",
  );
  const plan = drawPlan(tear, now, segmentBytes);
  await padTo(padder, plan.hold);
  await padder.unsafe("select from pg_logical_emit_message(true, 'pad', '')");
  const senders = tear.processes().filter((pid) => sentBy(pid) !== null);
  await untilTrue("the WAL senders have sent the padding", () =>
    senders.every((pid) => (sentBy(pid) ?? plan.hold) >= plan.hold),
  );
  const gates: StreamGate[] = [];
  try {
    for (const pid of senders) gates.push(new StreamGate(pid));
    await padTo(padder, plan.begin);
    await worker.unsafe(write(plan.bytes));
    await Promise.all(gates.map((gate) => gate.sendUpTo(plan.cut)));
    const ends = await Promise.all(standbys.map((sql) => awaitEnds(sql, plan)));
    const isAsDrawn = ends.every((each) => isAsPlanned(each, plan));
    if (!isAsDrawn && !isLast) return null;
    tear.unplug();
    const seen = ends.map(({ whole, received }) => `from ${lsnOf(whole)} to ${lsnOf(received)}`);
    const missed = isAsDrawn ? "" : `, and not from ${lsnOf(plan.begin)} to ${lsnOf(plan.cut)}`;
    const has = `the standbys have it ${[...new Set(seen)].join(" and ")}${missed}`;
    return { isAsDrawn, what: `a record (${tear.record}) is cut at '${tear.point}': ${has}` };
  } finally {
    for (const gate of gates) gate.open();
  }
}

function drawPlan({ record, point, random }: Tear, now: number, segmentBytes: number): Plan {
  const headBytes = random.integer(HEAD_PAGES.min, HEAD_PAGES.max) * PAGE_BYTES;
  const tailBytes = random.integer(1, TAIL_PAGES_MAX) * PAGE_BYTES;
  // The record begins so far before the end of its first page. With the least, even its header may be cut.
  const firstBytes = random.pick([16, 512, 4_096]) ?? 0;
  const earliest = roundUp(now + LEAD_BYTES + MESSAGE_BYTES + headBytes, PAGE_BYTES);
  const segmentEnd = roundUp(earliest, segmentBytes);
  const inside = segmentEnd - earliest > MESSAGE_BYTES ? earliest : segmentEnd + LEAD_BYTES + MESSAGE_BYTES;
  const moreSegments = record === "message" ? random.integer(1, 2) : 0;
  const [firstPageEnd, cut] = (
    {
      "page-end": [inside, inside],
      inside: [inside - headBytes, inside + tailBytes],
      "segment-end": [segmentEnd - headBytes, segmentEnd],
      "beyond-segment": [segmentEnd - headBytes, segmentEnd + tailBytes],
      "beyond-segments": [segmentEnd - headBytes, segmentEnd + moreSegments * segmentBytes + tailBytes],
    } as const
  )[point];
  // An index build first changes the catalogs, and those records need room in the first page.
  const begin = firstPageEnd - (record === "index-build" ? PAGE_BYTES - 512 : firstBytes);
  const hold = cut - roundUp(cut - begin + PAGE_BYTES, MESSAGE_BYTES);
  return { hold, begin, cut, bytes: cut - begin + random.integer(1, 8) * PAGE_BYTES };
}

/** Writes messages until the next record would begin at `lsn`, or a few bytes later. */
async function padTo(sql: postgres.Sql, lsn: number): Promise<void> {
  // The steps get smaller, because the headers of records and of pages add to each message.
  await sql.unsafe(`do $$ declare lacking numeric; begin loop
      lacking := ${lsn} - (pg_current_wal_insert_lsn() - '0/0');
      exit when lacking <= 0;
      perform pg_logical_emit_message(false, 'pad', repeat('x', case
        when lacking > 1000 then least(lacking / 2, 1000000) else greatest(least(lacking - 56, 200), 0) end::int));
    end loop; end $$`);
}

/** Of a standby's WAL. */
interface Ends {
  /** The end of the last whole record. */
  readonly whole: number;
  readonly received: number;
}

/** Once the standby has replayed all that it can. */
async function awaitEnds(standby: postgres.Sql, plan: Plan): Promise<Ends> {
  let ends: Ends = { whole: 0, received: 0 };
  for (let sameLooks = 0; sameLooks < LOOKS_MAX; await Bun.sleep(LOOK_MS)) {
    const [[whole = 0, received = 0, waiting = 0] = []] = await numbers(
      standby,
      `select pg_last_wal_replay_lsn() - '0/0', pg_last_wal_receive_lsn() - '0/0', count(*)
       from pg_stat_activity where backend_type = 'startup' and wait_event = 'RecoveryWalStream'`,
    );
    sameLooks = whole === ends.whole && received === ends.received ? sameLooks + 1 : 0;
    ends = { whole, received };
    if (sameLooks > 1 && waiting > 0 && received >= plan.cut) break;
  }
  return ends;
}

function isAsPlanned({ whole, received }: Ends, { begin, cut }: Plan): boolean {
  return received === cut && whole >= begin && whole < Math.min(cut, begin + 2 * PAGE_BYTES);
}

async function numbers(sql: postgres.Sql, query: string): Promise<readonly (readonly number[])[]> {
  return (await sql.unsafe(query).values()).map((row) => row.map(Number));
}

const roundUp = (bytes: number, unit: number): number => Math.ceil(bytes / unit) * unit;
const lsnOf = (bytes: number): string => formatLsn(bytes as Lsn);
