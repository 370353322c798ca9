/**
 * Reads the members of groups in the way that PostgreSQL resolves them for `pg_hba.conf`. The query needs no
 * privileges.
 */
import type { Group, GroupMembers, GroupsRequest } from "../../cluster/pooler/group-members.ts";
import { hexOf } from "./login-function.ts";
import type { Row } from "./pooler-session.ts";

/**
 * Returns the query for the members of these groups. Names are sent as their bytes in hexadecimal, so that
 * they are read as in a login, without conversion of the encoding.
 */
export function groupQuery({ names, ofDatabases }: GroupsRequest): string {
  const hex = names.map((name) => Buffer.from(name).toString("hex")).join(",");
  const isDatabase = "rolname IN (SELECT datname FROM pg_catalog.pg_database)";
  return `WITH RECURSIVE held(name, is_database, id) AS (
      SELECT rolname, ${isDatabase}, oid FROM pg_catalog.pg_roles
      WHERE rolname IN (SELECT convert_from(decode(unnest('{${hex}}'::text[]), 'hex'), getdatabaseencoding()))
        OR ${ofDatabases ? isDatabase : "false"}
      UNION SELECT name, is_database, member FROM pg_catalog.pg_auth_members JOIN held ON roleid = id)
    SELECT ${hexOf("name")} AS name, is_database, string_agg(${hexOf("rolname")}, ' ' ORDER BY rolname) AS members
    FROM held JOIN pg_catalog.pg_roles ON oid = id GROUP BY held.name, is_database ORDER BY 1`;
}

/** Parses the result of `groupQuery`. */
export function parseGroups(asked: GroupsRequest, rows: readonly Row[]): GroupMembers {
  return { asked, found: rows.map(parseGroup) };
}

function parseGroup({ name: hex = "", is_database, members: memberHexes = "" }: Row): Group {
  const [name, allMembers] = [textOf(hex), memberHexes.split(" ").map(textOf)];
  const members = canBeWritten(name) ? allMembers.filter(canBeWritten) : [];
  return { name, members, isWhole: members.length === allMembers.length, isDatabase: is_database === "t" };
}

function textOf(hex: string): string {
  return Buffer.from(hex, "hex").toString();
}

/**
 * Checks whether a name can be written into PgBouncer's HBA file. A line break in the name would inject a
 * rule, and a name that is not UTF-8 would be written as a different name.
 */
function canBeWritten(name: string): boolean {
  return !/[\n\r\ufffd]/.test(name);
}
