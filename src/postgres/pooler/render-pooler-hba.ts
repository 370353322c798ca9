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
 * @param blockedNames the database names that clients must not use.
 */
export function renderPoolerHba(
  { primaryRules, standbyRules }: Pick<PoolerAccess, "primaryRules" | "standbyRules">,
  readers: ReadonlyMap<string, string>,
  blockedNames: readonly string[],
): string {
  const rejectAll = { type: "host", databases: null, users: null, address: "all", method: "reject" } as const;
  const rules: readonly PooledRule[] = [
    { ...rejectAll, databases: blockedNames },
    { ...rejectAll, users: [POOLER_ROLE] },
    ...standbyRules.flatMap((rule) => rulesForReaders(rule, readers)),
    { ...rejectAll, databases: [...readers.keys()] },
    ...primaryRules,
    rejectAll,
  ];
  // `trust` is safe, because only PostgreSQL's system user can reach the socket.
  return [`local all ${POOLER_ROLE} trust`, ...rules.flatMap(renderRule), ""].join("\n");
}

/** Checks whether the rules may admit a client that does not use TLS. */
export function admitsPlainText(rules: readonly PooledRule[]): boolean {
  const isForEverybody = ({ databases, users, address }: PooledRule) =>
    databases === null && users === null && address === "all";
  const decidingRule = rules.find(
    (rule) => rule.type !== "hostssl" && (rule.method !== "reject" || isForEverybody(rule)),
  );
  return decidingRule !== undefined && decidingRule.method !== "reject";
}

/** Translates a rule, so that it matches the `NAME_ro` names of the databases that it applies to. */
function rulesForReaders(
  { databases, isSameUser, ...rule }: PooledRule,
  readers: ReadonlyMap<string, string>,
): readonly PooledRule[] {
  const readersAmong = (names: readonly string[] | null) => {
    const wanted = names === null ? null : new Set(names);
    return [...readers].filter(([, database]) => wanted?.has(database) ?? true);
  };
  const matchingReaders = readersAmong(databases);
  const sameUserReaders = isSameUser ? readersAmong(rule.users) : [];
  return [
    { ...rule, databases: matchingReaders.map(([name]) => name) },
    ...sameUserReaders.map(([name, database]) => ({ ...rule, databases: [name], users: [database] })),
  ];
}

function renderRule({ type, databases, isSameUser, users, address, method }: PooledRule): readonly string[] {
  const fields = [[...quotedNames(databases), ...(isSameUser ? ["sameuser"] : [])], quotedNames(users)];
  if (fields.some((names) => names.length === 0)) return [];
  return [[type, ...fields.map((names) => names.join(",")), address, method].join(" ")];
}

/**
 * Formats a list of names, or `all` for null. Names are always quoted, because PgBouncer has keywords for
 * roles that PostgreSQL has only for databases.
 */
function quotedNames(names: readonly string[] | null): readonly string[] {
  return names?.map((name) => `"${name.replaceAll('"', '""')}"`) ?? ["all"];
}
