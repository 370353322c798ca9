/** What the probe (`probe.ts`) asks over one session, each with a deadline. */
import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import { withinOr } from "../base/within.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import { STANDBY_LIMITS } from "../cluster/parameters/parameter-rules.ts";
import type { ServerSettings } from "../cluster/parameters/server-settings.ts";
import type { CheckResult, OutsideLook, ProbedServer, ProbedStatus } from "../cluster/probed-server.ts";
import { AllLoginsRefused, LacksPrivilege, type Login, NOT_ACCEPTING, SUPERUSER } from "./login-fallbacks.ts";
import { openSession, type SuperuserHome } from "./own-session.ts";
import {
  PENDING_QUERY,
  type PendingRow,
  SETTINGS_QUERY,
  type SettingsRow,
} from "./parameters/settings-query.ts";
import { LOOK_QUERY, MONITOR_LOOK_QUERY, type ProbeRow, WRITE_STATEMENTS } from "./probe-query.ts";
import { parseOutside, parseProbeRow, type SystemRow } from "./probe-row.ts";
import { superuserSession } from "./session-settings.ts";
import {
  CACHE_SUPERUSERS_QUERY,
  CATALOG_NAMES_QUERY,
  completeLook,
  isLockTimeout,
  LOCK_QUERY,
  LOCKED_LOOK_QUERY,
  type LockedLookRow,
  WITNESS_SETTINGS,
} from "./status/lock-witness.ts";

/**
 * Planned once for each connection: planning takes five times as long as carrying out. Without parameters the driver takes the
 * simple protocol, which knows no prepared statements, unless it is told not to.
 */
export const PREPARED = { prepare: true, simple: false };

/** A look that waits for a lock is given up within this time. */
const LAST_TRY_MS = 300;

/** The server has not answered in time. */
export class DeadlinePassed extends Error {
  override readonly name = "DeadlinePassed";
}

/** Where the server listens. */
export interface Place {
  readonly socketDirectory: string;
  readonly port: number;
  readonly clock: Clock;
}

export interface Session {
  readonly sql: postgres.Sql;
  readonly login: Login;
}

export interface LookingSession extends Session {
  /** By their ids. Absent: this session cannot be a witness of locks. */
  catalogNames?: Readonly<Record<string, string>>;
  /** The last whole look. */
  last?: ProbeRow;
}

export const UNKNOWN: CheckResult = { connection: "unknown", write: "unknown", detail: null };

/** What is set in a session is told apart from what it had: `settings` reads the latter. */
const SESSION_OF_ANYBODY: readonly string[] = [
  "ROLE NONE",
  "statement_timeout = 0",
  "default_transaction_isolation = 'read committed'",
  "search_path = pg_catalog",
];

/** Event triggers of older majors, too, but for those that fire always. */
export const EVENTS_UNSEEN: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  [SUPERUSER]: { session_replication_role: "replica" },
};

/** A role that may not see all is shown a server with nobody on it. */
export function requireTrust<R extends { readonly sees_all: boolean }>(
  { user }: Login,
  row: R | undefined,
): asserts row is R {
  if (row === undefined) throw new Error("the query answers with no row");
  if (!row.sees_all) throw new LacksPrivilege(`role "${user}" lacks monitoring privileges`);
}

/** The test write. */
export async function writeLittle(sql: postgres.Sql): Promise<void> {
  // The statements of one message are one transaction.
  await sql.unsafe(`SET TRANSACTION READ WRITE; ${WRITE_STATEMENTS.local}; ${WRITE_STATEMENTS.write}`);
}

/** What a look that failed says of the server. */
export function describeFailure(error: unknown, deadlineMs: number): ProbedStatus {
  if (error instanceof DeadlinePassed) {
    return { kind: "unresponsive", detail: `PostgreSQL answers no query within ${deadlineMs / 1_000} s` };
  }
  if (error instanceof AllLoginsRefused) return { kind: "closed", detail: error.message, outside: null };
  return {
    kind: NOT_ACCEPTING.has(errorCode(error)) ? "starting" : "unresponsive",
    detail: messageOf(error),
  };
}

/** Of PostgreSQL, the driver or the system. Empty: it has none. */
export function errorCode(error: unknown): string {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : "";
}

/** The connection is being thrown away: however it ends, it is gone. */
export function ignoreClosed(): undefined {
  return undefined;
}

/** All or none of them. */
export async function inTransaction(sql: postgres.Sql, statements: readonly string[]): Promise<void> {
  await sql.begin(async (transaction) => {
    for (const statement of statements) await transaction.unsafe(statement);
  });
}

/** @throws {DeadlinePassed} */
export async function byDeadline<T>(
  clock: Clock,
  untilMs: number,
  work: Promise<T>,
  moreMs?: MoreMs,
): Promise<T> {
  for (let leftMs = Math.max(0, untilMs - clock.nowMs()); ; ) {
    const result = await withinOr(work, leftMs, clock, (): typeof LATE => LATE);
    if (result !== LATE) return result;
    leftMs = (await moreMs?.()) ?? 0;
    if (leftMs <= 0) throw new DeadlinePassed(moreMs === undefined ? "no answer in time" : "it has stalled");
  }
}

/** Asked at each deadline for how much longer the work may take. */
export type MoreMs = () => Promise<number>;

const LATE = Symbol("late");

/** As one who replicates, which takes no database: the members' role, or else the superuser. Null: neither may. */
export async function lookFromOutside(options: Place, untilMs: number): Promise<OutsideLook | null> {
  for (const user of [REPLICATION_ROLE, SUPERUSER]) {
    const place = { ...options, user, database: "postgres" };
    const sql = openSession(place, { idleTimeout: 5, settings: { replication: "true" } });
    try {
      const ask = <T>(command: string) =>
        byDeadline(options.clock, untilMs, sql.unsafe<T[]>(command).simple());
      const [system] = await ask<SystemRow>("IDENTIFY_SYSTEM");
      const [recovery] = await ask<{ in_hot_standby: string }>("SHOW in_hot_standby");
      const [rule] = await ask<{ synchronous_standby_names: string }>("SHOW synchronous_standby_names");
      if (system !== undefined && recovery !== undefined && rule !== undefined)
        return parseOutside(system, recovery.in_hot_standby, rule.synchronous_standby_names);
    } catch (error) {
      if (!(error instanceof postgres.PostgresError)) return null;
    } finally {
      sql.end({ timeout: 0 }).catch(ignoreClosed);
    }
  }
  return null;
}

/** Where a catalog is locked, a primary is looked at without any. Rejects with the lock timeout if that cannot be done. */
export async function lookBy(clock: Clock, session: LookingSession, untilMs: number): Promise<ProbedServer> {
  const { sql, login, last } = session;
  const how = login.isWalSender === true ? {} : PREPARED;
  const query = login.user === SUPERUSER ? LOOK_QUERY : MONITOR_LOOK_QUERY;
  try {
    const [row] = await byDeadline(clock, untilMs, sql.unsafe<ProbeRow[]>(query, [], how));
    requireTrust(login, row);
    session.last = row;
    return parseProbeRow(row);
  } catch (error) {
    if (!isLockTimeout(error) || last === undefined) throw error;
    if (last.is_standby) {
      // A short lock must not take a standby from its readers.
      if (untilMs - clock.nowMs() < LAST_TRY_MS) throw error;
      return lookBy(clock, session, untilMs);
    }
    const [row] = await byDeadline(
      clock,
      untilMs,
      sql.unsafe<LockedLookRow[]>(LOCKED_LOOK_QUERY, [], PREPARED),
    );
    if (row === undefined) throw error;
    return parseProbeRow(completeLook(row, last, session.catalogNames));
  }
}

/** Prepares a new session for `status/lock-witness.ts`. */
export async function makeWitness(clock: Clock, session: LookingSession, untilMs: number): Promise<void> {
  const { sql } = session;
  await byDeadline(clock, untilMs, sql.unsafe(WITNESS_SETTINGS));
  const [row] = await byDeadline(
    clock,
    untilMs,
    sql.unsafe<{ names: Record<string, string> }[]>(CATALOG_NAMES_QUERY),
  );
  session.catalogNames = row?.names ?? {};
}

/** Fills the session's caches with what it needs as a witness (`status/lock-witness.ts`). */
export async function warm(
  clock: Clock,
  { sql, catalogNames }: LookingSession,
  untilMs: number,
): Promise<void> {
  if (catalogNames === undefined) return;
  const asked = [
    sql.unsafe(LOCK_QUERY, [false, false], PREPARED),
    sql.unsafe(LOCKED_LOOK_QUERY, [], PREPARED),
    sql.unsafe(CACHE_SUPERUSERS_QUERY, [], PREPARED),
  ];
  await byDeadline(clock, untilMs, Promise.all(asked));
}

/** In a session of its own. */
export async function readSettings(
  options: Place,
  { database, major }: SuperuserHome,
  names: readonly string[] | null,
  untilMs: number,
): Promise<Omit<ServerSettings, "takenOut">> {
  const place = { ...options, user: SUPERUSER, database };
  try {
    // As any session has them: only what would end it is put aside, and read from where a RESET would take it.
    return await settingsBy(options.clock, openSession(place, { idleTimeout: 5 }), names, untilMs);
  } catch (error) {
    if (error instanceof DeadlinePassed || NOT_ACCEPTING.has(errorCode(error))) throw error;
    // No session is like that: what keeps them all out is among the settings that are to be read.
    const ours = openSession(place, { idleTimeout: 5, settings: superuserSession(major) });
    return await settingsBy(options.clock, ours, names, untilMs);
  }
}

/** Ends the session afterwards. */
async function settingsBy(
  clock: Clock,
  sql: postgres.Sql,
  names: readonly string[] | null,
  untilMs: number,
): Promise<Omit<ServerSettings, "takenOut">> {
  try {
    const parameters = [names === null ? null : JSON.stringify(names)];
    for (const setting of SESSION_OF_ANYBODY) await byDeadline(clock, untilMs, sql.unsafe(`SET ${setting}`));
    const [row] = await byDeadline(clock, untilMs, sql.unsafe<SettingsRow[]>(SETTINGS_QUERY, parameters));
    if (row === undefined) throw new Error("the query for settings answers with no row");
    const { file_errors: fileErrors, ...others } = row;
    return { ...others, fileErrors };
  } finally {
    sql.end({ timeout: 0 }).catch(ignoreClosed);
  }
}

/** That it is not told is no failure of the server. */
export async function pendingRestart(clock: Clock, sql: postgres.Sql, untilMs: number): Promise<PendingRow> {
  try {
    const asked = sql.unsafe<PendingRow[]>(PENDING_QUERY, [JSON.stringify(STANDBY_LIMITS)]);
    const [row] = await byDeadline(clock, untilMs, asked);
    return row ?? {};
  } catch {
    // The next check tells whether something is wrong.
    return {};
  }
}
