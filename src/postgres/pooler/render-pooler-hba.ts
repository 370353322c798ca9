/**
 * Renders PgBouncer's `auth_hba_file`. PgBouncer skips a line that it does not understand, so only the
 * plainest forms of rules are written.
 */
import { POOLER_ROLE, type PooledRule, type PoolerAccess } from "../../cluster/pooler/pooler-access.ts";

/**
 * Renders the file. No line has the keyword `replication`, so physical replication is refused. Logical
 * replication needs a role that the login function refuses.
 *
 * @param readers maps each name that is routed to the standby (`NAME_ro`) to its database.
 * @param closed the database names that clients must not use.
 */
export function renderPoolerHba(
  { primaryRules, standbyRules }: Pick<PoolerAccess, "primaryRules" | "standbyRules">,
  readers: ReadonlyMap<string, string>,
  closed: readonly string[],
): string {
  const refusal = { type: "host", databases: null, users: null, address: "all", method: "reject" } as const;
  const rules: readonly PooledRule[] = [
    { ...refusal, databases: closed },
    { ...refusal, users: [POOLER_ROLE] },
    ...standbyRules.flatMap((rule) => forReaders(rule, readers)),
    { ...refusal, databases: [...readers.keys()] },
    ...primaryRules,
    refusal,
  ];
  // `trust` is safe, because only PostgreSQL's system user can reach the socket.
  return [`local all ${POOLER_ROLE} trust`, ...rules.flatMap(renderRule), ""].join("\n");
}

/** Translates a rule, so that it matches the `NAME_ro` names of the databases that it applies to. */
function forReaders(
  { databases, isSameUser, ...rule }: PooledRule,
  readers: ReadonlyMap<string, string>,
): readonly PooledRule[] {
  const named = [...readers].filter(([, database]) => databases?.includes(database) ?? true);
  const own = isSameUser ? [...readers].filter(([, database]) => rule.users?.includes(database) ?? true) : [];
  return [
    { ...rule, databases: named.map(([name]) => name) },
    ...own.map(([name, database]) => ({ ...rule, databases: [name], users: [database] })),
  ];
}

function renderRule({ type, databases, isSameUser, users, address, method }: PooledRule): readonly string[] {
  const fields = [[...listOf(databases), ...(isSameUser ? ["sameuser"] : [])], listOf(users)];
  if (fields.some((names) => names.length === 0)) return [];
  return [[type, ...fields.map((names) => names.join(",")), address, method].join(" ")];
}

/**
 * Formats a list of names, or `all` for null. Names are always quoted, because PgBouncer has keywords for
 * roles that PostgreSQL has only for databases.
 */
function listOf(names: readonly string[] | null): readonly string[] {
  return names?.map((name) => `"${name.replaceAll('"', '""')}"`) ?? ["all"];
}
