/** Opens guacamole's SQL sessions to the PostgreSQL on the same host. */

import type postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/within.ts";
import { SUPERUSER } from "../cluster/roles/check-role.ts";
import { openPool } from "./driver.ts";
import { superuserSessionSettings } from "./session-settings.ts";

export interface SessionTarget {
  readonly socketDirectory: string;
  readonly port: number;
  readonly user: string;
  readonly database: string;
}

/**
 * What is needed to open a superuser session: a database in which the superuser can log in, and the major
 * version, which determines the settings that the server accepts.
 */
export interface SuperuserLoginInfo {
  readonly database: string;
  /** The server's major version, or null if it is not known. */
  readonly major: number | null;
  /** Set if logins are known to be blocked by a lock on a system catalog. */
  readonly isBlockedByCatalogLock?: true;
}

/**
 * Prevents a login that would block on a catalog lock. Such a login occupies a connection even after the
 * client has given up.
 * @throws {Error} while logins are blocked.
 */
export function requireLoginsUnblocked({ isBlockedByCatalogLock: isLocked }: SuperuserLoginInfo): void {
  if (isLocked === true) throw new Error("new connections are blocked by a lock on a system catalog");
}

/**
 * Checks whether a session may stay open in the database without blocking anybody. A session in `template1`
 * may not, because `CREATE DATABASE` copies that database and waits until it has no sessions.
 */
export function mayStayConnected(database: string): boolean {
  return database === "postgres";
}

export interface SessionOptions {
  /** Settings in addition to those that every session of guacamole has. */
  readonly settings?: Readonly<Record<string, string>>;
  readonly connections?: number;
  /** The seconds after which an idle connection is closed. With 0 it stays open. */
  readonly idleTimeout: number;
  /** If set, the login has no timeout. Otherwise it may take 5 seconds. */
  readonly isPatient?: true;
  /**
   * Called with the major version when the server reports it, which is before anything that is specific to
   * the session runs.
   */
  readonly onMajorVersion?: (major: number) => void;
}

/** The `application_name` of guacamole's sessions. */
export const GUACAMOLE_APPLICATION_NAME = "guacamole";

/** Creates a session, which does not connect until its first query. */
export function openSession(target: SessionTarget, options: SessionOptions): postgres.Sql {
  const { socketDirectory, port, user, database } = target;
  return openPool({
    host: socketDirectory,
    port,
    user,
    database,
    max: options.connections ?? 1,
    idle_timeout: options.idleTimeout,
    max_lifetime: null,
    connect_timeout: options.isPatient === true ? 0 : 5,
    fetch_types: false,
    onnotice: () => undefined,
    onparameter: (name: string, value: unknown) => {
      if (name === "server_version") options.onMajorVersion?.(Number.parseInt(String(value), 10));
    },
    connection: { application_name: GUACAMOLE_APPLICATION_NAME, ...options.settings },
  });
}

export interface SuperuserServer extends Pick<SessionTarget, "socketDirectory" | "port"> {
  readonly clock: Clock;
}

/**
 * What a caller needs to open superuser sessions repeatedly. `home` returns the database and the major
 * version for the login. It is a function because they may change between two sessions.
 */
export interface SuperuserAccess extends SuperuserServer {
  readonly home: () => SuperuserLoginInfo;
}

/**
 * Opens a superuser session with the settings of `superuserSessionSettings`, overridden by
 * `options.settings`.
 * @throws {Error} while logins are blocked (see `requireLoginsUnblocked`).
 */
export function openAsSuperuser(
  server: Omit<SuperuserServer, "clock">,
  loginInfo: SuperuserLoginInfo,
  options: SessionOptions,
): postgres.Sql {
  requireLoginsUnblocked(loginInfo);
  const settings = { ...superuserSessionSettings(loginInfo.major), ...options.settings };
  return openSession({ ...server, user: SUPERUSER, database: loginInfo.database }, { ...options, settings });
}

/**
 * Returns a function that runs one query as the superuser, each time in a new session. All its calls share
 * one deadline.
 */
export function superuserQueryRunner(
  server: SuperuserServer,
  loginInfo: SuperuserLoginInfo,
  deadlineMs: number,
  settings: SessionOptions["settings"] = {},
) {
  const { clock } = server;
  const untilMs = clock.nowMs() + deadlineMs;
  const options = { idleTimeout: 5, settings: { statement_timeout: String(deadlineMs), ...settings } };
  return async <Row extends object>(database: string, query: string): Promise<readonly Row[]> => {
    const sql = openAsSuperuser(server, { ...loginInfo, database }, options);
    try {
      const remainingMs = Math.max(1, untilMs - clock.nowMs());
      return await within(sql.unsafe<Row[]>(query), remainingMs, { clock, what: `the database ${database}` });
    } finally {
      await sql.end({ timeout: 0 });
    }
  };
}
