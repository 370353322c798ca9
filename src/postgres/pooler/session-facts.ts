/**
 * Asks a server for the facts that a session reads once at its login: the oids behind role and database
 * names, and their settings. The pooler's role may read all of them.
 */
import type { Login, LoginTimeValue } from "../../cluster/pooler/renewal.ts";
import { quoteSqlLiteral } from "../quote-sql.ts";
import type { Row } from "./pooler-session.ts";

/**
 * The query for the values that a session reads once at its login. The settings of a role or database may
 * contain a secret, so only their hash is sent. A reload applies the server's own settings to every session,
 * but PgBouncer sets `TimeZone` and `IntervalStyle` back to the values of a pool's first login, so the query
 * returns these two as well.
 */
const FACTS_SQL = `
  SELECT 'identity', rolname, '', oid::text FROM pg_roles
  UNION ALL SELECT 'identity', '', datname, oid::text FROM pg_database
  UNION ALL SELECT 'settings', coalesce(rolname, ''), coalesce(datname, ''), hashtextextended(setconfig::text, 0)::text
    FROM pg_db_role_setting LEFT JOIN pg_roles ON pg_roles.oid = setrole LEFT JOIN pg_database ON pg_database.oid = setdatabase
  UNION ALL SELECT 'settings', '', '', name || reset_val FROM pg_settings WHERE name IN ('TimeZone', 'IntervalStyle')`;

export interface ServerFacts {
  readonly digest: string;
  readonly facts: readonly LoginTimeValue[];
}

/**
 * Returns a query that sends the facts only if they differ from `known`.
 * @param logins the pairs of role and database whose `CONNECT` privilege the query also checks.
 */
export function factsQuery(known: ServerFacts | null, logins: readonly Login[]): string {
  const pairs = logins.map(
    ({ role, database }) => `(${quoteSqlLiteral(role)}, ${quoteSqlLiteral(database)})`,
  );
  const refusedSql = `UNION ALL SELECT 'refused', rolname, datname, '', ''
    FROM (VALUES ${pairs.join(", ")}) AS login (role, database)
      JOIN pg_roles ON rolname = role JOIN pg_database ON datname = database
    WHERE NOT has_database_privilege(pg_roles.oid, pg_database.oid, 'CONNECT')`;
  return `WITH fact (kind, role, database, value) AS (${FACTS_SQL}),
      whole (digest) AS (SELECT sum(hashtextextended(fact::text, 0))::text FROM fact)
    SELECT * FROM fact, whole WHERE digest <> ${quoteSqlLiteral(known?.digest ?? "")} ${pairs.length === 0 ? "" : refusedSql}`;
}

/**
 * Parses the result of `factsQuery`. `changed` is null if the facts equal the known ones. `refused` lists the
 * logins that lack `CONNECT`.
 */
export function parseFacts(rows: readonly Row[]): {
  readonly changed: ServerFacts | null;
  readonly refused: readonly Login[];
} {
  const loginOf = ({ role = "", database = "" }: Row) => ({ role, database });
  const factRows = rows.filter(({ kind }) => kind !== "refused");
  const facts = factRows.map(
    (row): LoginTimeValue => ({
      ...loginOf(row),
      kind: row["kind"] === "identity" ? "identity" : "settings",
      value: row["value"] ?? "",
    }),
  );
  const digest = factRows[0]?.["digest"];
  return {
    changed: digest === undefined ? null : { digest, facts },
    refused: rows.filter(({ kind }) => kind === "refused").map(loginOf),
  };
}
