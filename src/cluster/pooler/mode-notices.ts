/**
 * The notices that explain the pool modes to users. The command line, the API and the warning share these
 * texts.
 */

import { formatFirstNames } from "../../base/first-names.ts";
import type { Pool } from "./pooler.ts";
import {
  isModeChosen,
  type KeepPreparedSettings,
  keepsPreparedStatements,
  modeOf,
  POOL_MODES,
  type PoolerSpec,
  type PoolMode,
  roleModeOverridesOf,
} from "./pooler-spec.ts";

export const DRIVER_WORKAROUNDS =
  "PHP's PDO needs PDO::PGSQL_ATTR_DISABLE_PREPARES => true, Perl's DBD::Pg needs pg_server_prepare => 0, Rails needs prepared_statements: false, and psycopg 3 needs prepare_threshold=None.";

/**
 * These drivers prepare an unnamed statement in a separate round trip, and the reset after each transaction
 * drops that statement.
 */
export const UNNAMED_STATEMENT_WORKAROUNDS =
  "Go's lib/pq needs binary_parameters=yes, and pgx needs QueryExecModeExec (version 4: PreferSimpleProtocol).";

export const TRANSACTION_POOLING_CAVEATS = [
  "Transaction pooling breaks some drivers, and those of PHP, Perl and Rails then report commits that were rolled back, without any error.",
  DRIVER_WORKAROUNDS,
  UNNAMED_STATEMENT_WORKAROUNDS,
  "pgJDBC loses its connection after a failed COPY, unless it has prepareThreshold=0.",
  "With every driver, nothing of a session lasts beyond a transaction: SET, LISTEN, advisory locks, temporary tables and SQL's PREPARE.",
  "After a migration that changes a type, a driver that keeps prepared statements can read wrong values: asyncpg needs statement_cache_size=0, and postgres.js needs prepare=false.",
  "The reset after each transaction can double the CPU time of a short read, and costs a prepared query its plan unless you set --keep-prepared yes. 'guacamole pooler set --reset no' is safe if no client leaves anything in its session, and you run 'guacamole pooler reconnect' after migrations.",
].join(" ");

export const KEEP_PREPARED_PRICE =
  "With kept prepared statements, run 'guacamole pooler reconnect' after each migration, or statements can fail with \"cached plan must not change result type\". A statement of SQL's PREPARE reaches the next client of its pool. A date or time in a statement's text is read with the TimeZone and DateStyle of the client that prepared it first, so give a role's clients the same ones.";

/** Returns a notice if `keepPrepared` is set, but has no effect. */
export function describeUnkeptStatements(settings: KeepPreparedSettings): string[] {
  return settings.keepPrepared !== true || keepsPreparedStatements(settings)
    ? []
    : [
        "Prepared statements are not kept while the cluster or any role has session pooling, because PgBouncer has one reset for all roles. Set --mode transaction for all, and connect the others directly.",
      ];
}

/** What a move to each mode means for connected clients. The supervisor's `ModeChange` disconnects them. */
const MODE_CHANGE_CONSEQUENCES: Readonly<Record<PoolMode, string>> = {
  session:
    "Connected clients that have prepared statements are disconnected. From then on each client needs a server connection of its own, and is disconnected when the primary changes.",
  transaction: "Connected clients are disconnected, because they would lose the state of their sessions.",
};

const ITEMS_LISTED_MAX = 10;

/**
 * Describes which roles a change of the spec's section `pooler` moves to another mode. If the change chooses
 * transaction pooling, the result also says what that mode breaks. The result is empty if neither applies.
 *
 * @param pools the pools of all hosts that have answered.
 */
export function describeModeChange(before: PoolerSpec, after: PoolerSpec, pools: readonly Pool[]): string[] {
  const rolesWithOwnMode = [
    ...new Set([...roleModeOverridesOf(before), ...roleModeOverridesOf(after)].map(([role]) => role)),
  ];
  const moveNotices = POOL_MODES.flatMap((mode) => {
    const isMoved = (role: string) => modeOf(before, role) !== mode && modeOf(after, role) === mode;
    const remainingRolesText =
      rolesWithOwnMode.length === 0 ? "all roles" : "all roles without a mode of their own";
    const isClusterMoved = before.mode !== mode && after.mode === mode;
    const movedRoles = [...(isClusterMoved ? [remainingRolesText] : []), ...rolesWithOwnMode.filter(isMoved)];
    if (movedRoles.length === 0) return [];
    const clients = describeClients(pools.filter(({ role }) => isMoved(role)));
    return [
      `This moves ${formatFirstNames(movedRoles, ITEMS_LISTED_MAX)} to ${mode} pooling. ${MODE_CHANGE_CONSEQUENCES[mode]} ${clients}`,
    ];
  });
  const choosesTransactionPooling = (role?: string) => {
    const [modeBefore, modeAfter] = [before, after].map((spec) =>
      role === undefined ? spec.mode : modeOf(spec, role),
    );
    return (
      modeAfter === "transaction" &&
      (modeBefore !== modeAfter || (isModeChosen(after, role) && !isModeChosen(before, role)))
    );
  };
  return choosesTransactionPooling() || rolesWithOwnMode.some(choosesTransactionPooling)
    ? [...moveNotices, TRANSACTION_POOLING_CAVEATS]
    : moveNotices;
}

/** Checks whether a notice comes from `describeModeChange`. */
export function isModeNotice(notice: string): boolean {
  return (
    notice === TRANSACTION_POOLING_CAVEATS ||
    POOL_MODES.some((mode) => notice.includes(MODE_CHANGE_CONSEQUENCES[mode]))
  );
}

function describeClients(pools: readonly Pool[]): string {
  const counts = [...Map.groupBy(pools, ({ role }) => role)].flatMap(([role, rolePools]) => {
    const count = rolePools.reduce((sum, pool) => sum + pool.activeClients + pool.waitingClients, 0);
    return count === 0 ? [] : [`${count} of ${role}`];
  });
  return counts.length === 0
    ? "No pooler reports an affected client now."
    : `Affected clients now: ${formatFirstNames(counts, ITEMS_LISTED_MAX)}.`;
}
