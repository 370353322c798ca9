/** Adapts the SQL driver to callers that retry by themselves, and that must know what became of a statement. */
import { subscribe } from "node:diagnostics_channel";
import postgres from "postgres";
import { filterEnvironment, isLibpqVariable } from "../system/program.ts";

const TOO_MANY_CONNECTIONS = "53300";
/** While a pool cannot grow, its queries share the connections that it has for this long. */
const POOL_BACKOFF_SECONDS = 0.1;

/** The codes that the driver and the operating system have for a connection that was closed. */
const CLOSED_CODES: ReadonlySet<string> = new Set([
  "CONNECTION_CLOSED",
  "CONNECTION_ENDED",
  "CONNECTION_DESTROYED",
  "ECONNRESET",
  "EPIPE",
]);
/**
 * The SQLSTATEs with which PostgreSQL ends a session for a shutdown, a crash, a dropped database, a timeout
 * of the session or its transaction, or a conflict with recovery.
 */
const SESSION_ENDED_CODE = /^(?:57P0[1245]|25P0[34]|40001)$/;

/** The error of the login that has failed last. The driver publishes it just before it calls `backoff`. */
let lastLoginError: unknown;
subscribe("tracing:postgres:connect:error", (login) => {
  lastLoginError = (login as { readonly error: unknown }).error;
});

/**
 * Creates a plain pool of the driver that only `options` configure. The driver reads a variable such as `PGSSLMODE` for
 * nearly each of its options, but only during this call. Those variables are meant for psql or for an application.
 */
export function plainPool(options: postgres.Options<Record<string, never>>): postgres.Sql {
  const { env } = process;
  process.env = filterEnvironment(env, (name) => !isLibpqVariable(name));
  try {
    return postgres(options);
  } finally {
    process.env = env;
  }
}

/**
 * Creates a pool, which does not connect until its first query. A query fails at once if the server has no
 * free connection. The driver alone would repeat that login until `connect_timeout`, or for ever without one,
 * and so would burden a full server, and make it look like one that hangs.
 */
export function openPool(options: postgres.Options<Record<string, never>>): postgres.Sql {
  const sql: postgres.Sql = plainPool({
    // A parameter has the type of its value, so that a query needs no cast for a boolean.
    infer: true,
    ...options,
    backoff: () => {
      // The callers retry when there is a reason to, so the driver must not wait before it reconnects. But while
      // another connection is busy, the driver repeats a refused login by itself.
      const seconds = sql.options.max === 1 ? 0 : POOL_BACKOFF_SECONDS;
      if (errorCode(lastLoginError) !== TOO_MANY_CONNECTIONS) return seconds;
      // The driver has no option for this. Its next step compares the time of its failures with this limit.
      const limit = sql.options.connect_timeout;
      sql.options.connect_timeout = -1;
      queueMicrotask(() => {
        if (limit !== -1) sql.options.connect_timeout = limit;
      });
      return seconds;
    },
  });
  return sql;
}

/**
 * Returns the error's code from PostgreSQL, the driver or the operating system, or an empty string if it has
 * none.
 */
export function errorCode(error: unknown): string {
  return error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : "";
}

/**
 * Checks whether an established connection was closed. Only a new connection shows what state the server is
 * in, and what became of the statement.
 */
export function isConnectionLost(error: unknown): boolean {
  return error instanceof postgres.PostgresError
    ? error.severity === "FATAL" && SESSION_ENDED_CODE.test(error.code)
    : CLOSED_CODES.has(errorCode(error));
}

/**
 * Checks whether PostgreSQL has refused the statement or the login. The error's class does not show that,
 * because the driver also passes on the last words of a session that was ended.
 */
export function isServerAnswer(error: unknown): error is postgres.PostgresError {
  return error instanceof postgres.PostgresError && !isConnectionLost(error);
}
