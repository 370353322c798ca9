/** The sessions that guacamole opens in the PostgreSQL of its own host. */

import postgres from "postgres";
import type { Clock } from "../base/clock.ts";
import { within } from "../base/within.ts";
import { SUPERUSER } from "../cluster/roles/check-role.ts";
import { superuserSession } from "./session-settings.ts";

export interface SessionPlace {
  readonly socketDirectory: string;
  readonly port: number;
  readonly user: string;
  readonly database: string;
}

/** Where the superuser gets in, and which settings that server takes. */
export interface SuperuserHome {
  readonly database: string;
  /** Null: not known. */
  readonly major: number | null;
  /** Logins wait for a lock on a catalog. Absent: they are not known to. */
  readonly isLocked?: true;
}

/** A login that waits for a lock keeps its connection, also when it is given up. @throws {Error} while one would. */
export function requireEntry({ isLocked }: SuperuserHome): void {
  if (isLocked === true) throw new Error("new connections are blocked by a lock on a system catalog");
}

/**
 * Whether a session may stand in a database without being in anybody's way. A new database is a copy of `template1`, for which
 * PostgreSQL waits until nobody is in there.
 */
export function mayStand(database: string): boolean {
  return database === "postgres";
}

export interface SessionOptions {
  /** On top of what each session of ours has. */
  readonly settings?: Readonly<Record<string, string>>;
  readonly connections?: number;
  /** In seconds; 0: it stays open. */
  readonly idleTimeout: number;
  /** The login may take any time. Absent: some seconds. */
  readonly isPatient?: true;
  /** Told when the server says it, which is before anything of a session's own runs. */
  readonly onMajor?: (major: number) => void;
}

/** `application_name` of all of them. */
export const OWN_NAME = "guacamole";

/** Opens nothing before the first query. */
export function openSession(place: SessionPlace, options: SessionOptions): postgres.Sql {
  const { socketDirectory, port, user, database } = place;
  return postgres({
    host: socketDirectory,
    port,
    user,
    database,
    max: options.connections ?? 1,
    idle_timeout: options.idleTimeout,
    max_lifetime: null,
    connect_timeout: options.isPatient === true ? 0 : 5,
    // We try again ourselves, when there is a reason to: the driver shall not sit and wait.
    backoff: () => 0,
    fetch_types: false,
    onnotice: () => undefined,
    onparameter: (name: string, value: unknown) => {
      if (name === "server_version") options.onMajor?.(Number.parseInt(String(value), 10));
    },
    connection: { application_name: OWN_NAME, ...options.settings },
  });
}

export interface SuperuserServer extends Pick<SessionPlace, "socketDirectory" | "port"> {
  readonly clock: Clock;
}

/** For whoever opens sessions again and again, while the home may change. */
export interface SuperuserAccess extends SuperuserServer {
  readonly home: () => SuperuserHome;
}

/** With `superuserSession`, and `settings` on top of that. @throws {Error} as `requireEntry`. */
export function openAsSuperuser(
  server: Omit<SuperuserServer, "clock">,
  home: SuperuserHome,
  options: SessionOptions,
): postgres.Sql {
  requireEntry(home);
  const settings = { ...superuserSession(home.major), ...options.settings };
  return openSession({ ...server, user: SUPERUSER, database: home.database }, { ...options, settings });
}

/** @returns a function that runs one query in a session of its own. All its calls share the deadline. */
export function queriesWithin(
  server: SuperuserServer,
  home: SuperuserHome,
  deadlineMs: number,
  settings: SessionOptions["settings"] = {},
) {
  const { clock } = server;
  const untilMs = clock.nowMs() + deadlineMs;
  const options = { idleTimeout: 5, settings: { statement_timeout: String(deadlineMs), ...settings } };
  return async <Row extends object>(database: string, query: string): Promise<readonly Row[]> => {
    const sql = openAsSuperuser(server, { ...home, database }, options);
    try {
      const leftMs = Math.max(1, untilMs - clock.nowMs());
      return await within(sql.unsafe<Row[]>(query), leftMs, { clock, what: `the database ${database}` });
    } finally {
      await sql.end({ timeout: 0 });
    }
  };
}
