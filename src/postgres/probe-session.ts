/** The queries that the probe (`probe.ts`) runs over a single session, and the deadlines that limit them. */
import type postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { messageOf } from "../base/message-of.ts";
import { withDeadlineOr } from "../base/within.ts";
import { REPLICATION_ROLE } from "../cluster/hba/hba-own.ts";
import { STANDBY_LIMITS } from "../cluster/parameters/parameter-rules.ts";
import type { ServerSettings } from "../cluster/parameters/server-settings.ts";
import type {
  CheckResult,
  ProbedServer,
  ProbedStatus,
  ReplicationProbeResult,
} from "../cluster/probed-server.ts";
import { errorCode, isServerAnswer } from "./driver.ts";
import { openSession, type SuperuserLoginInfo } from "./local-session.ts";
import {
  AllLoginsRefused,
  LacksPrivilege,
  type Login,
  NOT_ACCEPTING_CODES,
  SUPERUSER,
} from "./login-fallbacks.ts";
import {
  SERVER_CHECK_QUERY,
  SETTINGS_QUERY,
  type ServerCheckRow,
  type SettingsRow,
} from "./parameters/settings-query.ts";
import type { StandbyLimits } from "./parameters/standby-limits.ts";
import { MONITOR_PROBE_QUERY, PROBE_QUERY, type ProbeRow, TEST_WRITE_STATEMENTS } from "./probe-query.ts";
import { type IdentifySystemRow, parseProbeRow, parseReplicationProbe } from "./probe-row.ts";
import { superuserSessionSettings } from "./session-settings.ts";
import {
  CATALOG_NAMES_QUERY,
  completeProbeRow,
  isLockTimeout,
  LOCK_FREE_PROBE_QUERY,
  LOCK_QUERY,
  type LockFreeProbeRow,
  PROBE_SESSION_SETTINGS,
  SPARED_PROCESSES_QUERY,
} from "./status/lock-free-queries.ts";

/**
 * The driver's options for a query that is planned once for each connection, because planning takes five
 * times as long as execution. Without these options the driver sends a query that has no parameters by the
 * simple protocol, which has no prepared statements.
 */
export const AS_PREPARED_STATEMENT = { prepare: true, simple: false };

/**
 * The time within which a probe query that waits for a lock fails. The query is retried only if at least this
 * much time remains.
 */
const LOCKED_PROBE_MS_MAX = 300;

/** Thrown if the server has not answered in time. */
export class DeadlinePassed extends Error {
  override readonly name = "DeadlinePassed";
}

/** The Unix socket on which the local server listens, and the clock for deadlines. */
export interface ProbeTarget {
  readonly socketDirectory: string;
  readonly port: number;
  readonly clock: Clock;
}

export interface Session {
  readonly sql: postgres.Sql;
  readonly login: Login;
}

/** The long-lived session that runs the probe query. */
export interface ProbeSession extends Session {
  /**
   * The names of the system catalogs, by their OIDs. Absent if the session was not prepared to diagnose
   * catalog locks (see `prepareLockDiagnosis`).
   */
  catalogNames?: Readonly<Record<string, string>>;
  /** The row of this session's last complete probe query. */
  last?: ProbeRow;
}

export const UNKNOWN_CHECK_RESULT: CheckResult = { connection: "unknown", write: "unknown", detail: null };

/**
 * The settings that let a session with the server's ordinary settings run `SETTINGS_QUERY`. They do not
 * distort its result, because for a value that was set in the session the query reads the earlier value,
 * `reset_val`.
 */
const SETTINGS_QUERY_OVERRIDES: readonly string[] = [
  "ROLE NONE",
  "statement_timeout = 0",
  "default_transaction_isolation = 'read committed'",
  "search_path = pg_catalog",
];

/**
 * Additional session settings, by role. `session_replication_role = replica` disables event triggers before
 * PostgreSQL 17 too, except for those that are enabled for replicas or always.
 */
export const NO_EVENT_TRIGGERS_BY_ROLE: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  [SUPERUSER]: { session_replication_role: "replica" },
};

/**
 * Requires that the query has returned a row, and that the role may read all statistics. A role without that
 * privilege would see a server that seems to have no sessions.
 */
export function requireStatsPrivilege<R extends { readonly sees_all: boolean }>(
  { user }: Login,
  row: R | undefined,
): asserts row is R {
  if (row === undefined) throw new Error("the query answers with no row");
  if (!row.sees_all) throw new LacksPrivilege(`role "${user}" lacks monitoring privileges`);
}

/** Writes and flushes a little WAL, to test that the primary can write. */
export async function runTestWrite(sql: postgres.Sql): Promise<void> {
  // The statements are sent in one message, so they run as one transaction.
  await sql.unsafe(
    `SET TRANSACTION READ WRITE; ${TEST_WRITE_STATEMENTS.local}; ${TEST_WRITE_STATEMENTS.write}`,
  );
}

/** Returns the server status that follows from the error of a failed probe. */
export function statusOfFailedProbe(error: unknown, deadlineMs: number): ProbedStatus {
  if (error instanceof DeadlinePassed) {
    return { kind: "unresponsive", detail: `PostgreSQL answers no query within ${deadlineMs / 1_000} s` };
  }
  if (error instanceof AllLoginsRefused) return { kind: "closed", detail: error.message, outside: null };
  return {
    kind: NOT_ACCEPTING_CODES.has(errorCode(error)) ? "starting" : "unresponsive",
    detail: messageOf(error),
  };
}

/**
 * Ignores an error on a connection that is being discarded. The connection is gone however its closing turns
 * out.
 */
export function ignoreClosed(): undefined {
  return undefined;
}

/** Runs the statements in one transaction. */
export async function inTransaction(sql: postgres.Sql, statements: readonly string[]): Promise<void> {
  await sql.begin(async (transaction) => {
    for (const statement of statements) await transaction.unsafe(statement);
  });
}

/**
 * Waits for `work` until `untilMs`, and for as much longer as `extendDeadline` grants.
 * @throws {DeadlinePassed} if the work has not finished by then.
 */
export async function byDeadline<T>(
  clock: Clock,
  untilMs: number,
  work: Promise<T>,
  extendDeadline?: DeadlineExtension,
): Promise<T> {
  for (let remainingMs = Math.max(0, untilMs - clock.nowMs()); ;) {
    const result = await withDeadlineOr(work, remainingMs, clock, (): typeof TIMED_OUT => TIMED_OUT);
    if (result !== TIMED_OUT) return result;
    remainingMs = (await extendDeadline?.()) ?? 0;
    if (remainingMs <= 0)
      throw new DeadlinePassed(extendDeadline === undefined ? "no answer in time" : "it has stalled");
  }
}

/**
 * A function that is called each time a deadline passes, and returns how many more milliseconds the work may
 * take.
 */
export type DeadlineExtension = () => Promise<number>;

const TIMED_OUT = Symbol("late");

/** Runs a command of the replication protocol, and returns its rows. */
type ReplicationCommand = <Row>(command: string) => Promise<Row[]>;

/**
 * Runs `read` over a physical replication connection, which needs no database and does not count against
 * `max_connections`. It logs in as the replication role, or else as the superuser. Returns null if both are
 * refused, or the server does not answer.
 */
async function readOverReplication<T>(
  options: ProbeTarget,
  untilMs: number,
  read: (ask: ReplicationCommand) => Promise<T | null>,
): Promise<T | null> {
  for (const user of [REPLICATION_ROLE, SUPERUSER]) {
    const target = { ...options, user, database: "postgres" };
    const sql = openSession(target, { idleTimeout: 5, settings: { replication: "true" } });
    try {
      const result = await read(<Row>(command: string) =>
        byDeadline(options.clock, untilMs, sql.unsafe<Row[]>(command).simple()),
      );
      if (result !== null) return result;
    } catch (error) {
      if (!isServerAnswer(error)) return null;
    } finally {
      sql.end({ timeout: 0 }).catch(ignoreClosed);
    }
  }
  return null;
}

/** Probes the server over a replication connection. Returns null if it gets none. */
export function probeOverReplication(
  options: ProbeTarget,
  untilMs: number,
): Promise<ReplicationProbeResult | null> {
  return readOverReplication(options, untilMs, async (ask) => {
    const [system] = await ask<IdentifySystemRow>("IDENTIFY_SYSTEM");
    const [recovery] = await ask<{ in_hot_standby: string }>("SHOW in_hot_standby");
    const [syncNames] = await ask<{ synchronous_standby_names: string }>("SHOW synchronous_standby_names");
    return system !== undefined && recovery !== undefined && syncNames !== undefined
      ? parseReplicationProbe(system, recovery.in_hot_standby, syncNames.synchronous_standby_names)
      : null;
  });
}

/**
 * Reads the standby limits with which the server runs, over a replication connection. Returns null if it gets
 * none. The control file would not do, because on a standby it has the primary's values.
 */
export function readRunningLimits(options: ProbeTarget, untilMs: number): Promise<StandbyLimits | null> {
  return readOverReplication(options, untilMs, async (ask) => {
    const limits: Record<string, number> = {};
    for (const name of STANDBY_LIMITS) {
      const [row] = await ask<Record<string, string>>(`SHOW ${name}`);
      if (row === undefined) return null;
      limits[name] = Number(row[name]);
    }
    return limits as StandbyLimits;
  });
}

/**
 * Runs the probe query over the session. If a system catalog is locked, a primary is probed with a query that
 * needs no catalog, and a standby's query is retried. Rejects with the lock timeout if that does not succeed.
 */
export async function probeOverSession(
  clock: Clock,
  session: ProbeSession,
  untilMs: number,
): Promise<ProbedServer> {
  const { sql, login, last } = session;
  const queryOptions = login.isWalSender === true ? {} : AS_PREPARED_STATEMENT;
  const query = login.user === SUPERUSER ? PROBE_QUERY : MONITOR_PROBE_QUERY;
  try {
    const [row] = await byDeadline(clock, untilMs, sql.unsafe<ProbeRow[]>(query, [], queryOptions));
    requireStatsPrivilege(login, row);
    session.last = row;
    return parseProbeRow(row);
  } catch (error) {
    if (!isLockTimeout(error) || last === undefined) throw error;
    if (last.is_standby) {
      // The query is retried, because a short lock must not take a standby out of service for its readers.
      if (untilMs - clock.nowMs() < LOCKED_PROBE_MS_MAX) throw error;
      return probeOverSession(clock, session, untilMs);
    }
    const [row] = await byDeadline(
      clock,
      untilMs,
      sql.unsafe<LockFreeProbeRow[]>(LOCK_FREE_PROBE_QUERY, [], AS_PREPARED_STATEMENT),
    );
    if (row === undefined) throw error;
    return parseProbeRow(completeProbeRow(row, last, session.catalogNames));
  }
}

/**
 * Prepares a new session so that it can diagnose locks on system catalogs (`status/lock-free-queries.ts`).
 */
export async function prepareLockDiagnosis(
  clock: Clock,
  session: ProbeSession,
  untilMs: number,
): Promise<void> {
  const { sql } = session;
  await byDeadline(clock, untilMs, sql.unsafe(PROBE_SESSION_SETTINGS));
  const [row] = await byDeadline(
    clock,
    untilMs,
    sql.unsafe<{ names: Record<string, string> }[]>(CATALOG_NAMES_QUERY),
  );
  session.catalogNames = row?.names ?? {};
}

/**
 * Fills the session's caches, so that its queries for diagnosing locks will need no catalog lock themselves
 * (`status/lock-free-queries.ts`).
 */
export async function warmLockDiagnosis(
  clock: Clock,
  { sql, catalogNames }: ProbeSession,
  untilMs: number,
): Promise<void> {
  if (catalogNames === undefined) return;
  const queries = [
    sql.unsafe(LOCK_QUERY, [false], AS_PREPARED_STATEMENT),
    sql.unsafe(LOCK_FREE_PROBE_QUERY, [], AS_PREPARED_STATEMENT),
    sql.unsafe(SPARED_PROCESSES_QUERY, [true], AS_PREPARED_STATEMENT),
  ];
  await byDeadline(clock, untilMs, Promise.all(queries));
}

/** Reads the server's settings in a new session. */
export async function readSettings(
  options: ProbeTarget,
  { database, major }: SuperuserLoginInfo,
  names: readonly string[] | null,
  untilMs: number,
): Promise<Omit<ServerSettings, "takenOut" | "rewritten">> {
  const target = { ...options, user: SUPERUSER, database };
  try {
    // The session starts with the settings that any client gets. Only those that would break the query are
    // overridden afterwards, and their values are read from `reset_val`.
    return await readSettingsAndClose(options.clock, openSession(target, { idleTimeout: 5 }), names, untilMs);
  } catch (error) {
    if (error instanceof DeadlinePassed || NOT_ACCEPTING_CODES.has(errorCode(error))) throw error;
    // The server's own settings make an ordinary session fail. So they are read in a session that overrides
    // them from its login on.
    const overridingSession = openSession(target, {
      idleTimeout: 5,
      settings: superuserSessionSettings(major),
    });
    return await readSettingsAndClose(options.clock, overridingSession, names, untilMs);
  }
}

/** Reads the server's settings over the session, and closes the session afterwards. */
async function readSettingsAndClose(
  clock: Clock,
  sql: postgres.Sql,
  names: readonly string[] | null,
  untilMs: number,
): Promise<Omit<ServerSettings, "takenOut" | "rewritten">> {
  try {
    const parameters = [names === null ? null : JSON.stringify(names)];
    for (const setting of SETTINGS_QUERY_OVERRIDES)
      await byDeadline(clock, untilMs, sql.unsafe(`SET ${setting}`));
    const [row] = await byDeadline(clock, untilMs, sql.unsafe<SettingsRow[]>(SETTINGS_QUERY, parameters));
    if (row === undefined) throw new Error("the query for settings answers with no row");
    const { file_errors: fileErrors, ...others } = row;
    return { ...others, fileErrors };
  } finally {
    await sql.end({ timeout: 0 }).catch(ignoreClosed);
  }
}

/**
 * Runs `SERVER_CHECK_QUERY`, which finds the parameters that wait for a restart. If the query fails the result is
 * empty, because that is no failure of the server.
 */
export async function readPendingRestart(
  clock: Clock,
  sql: postgres.Sql,
  untilMs: number,
): Promise<ServerCheckRow> {
  try {
    const query = sql.unsafe<ServerCheckRow[]>(SERVER_CHECK_QUERY, [JSON.stringify(STANDBY_LIMITS)]);
    const [row] = await byDeadline(clock, untilMs, query);
    return row ?? {};
  } catch {
    // The next check shows whether something is wrong with the server.
    return {};
  }
}
