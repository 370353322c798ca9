/** Questions to a server outside the cluster. */
import { MEMBER_DATABASES } from "../../cluster/hba/hba-own.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { type PsqlResult, psql } from "../psql.ts";

export interface Guest {
  readonly binDirectory: string;
  readonly server: ReplicationConnection;
  readonly signal: AbortSignal;
}

/** Commands of the replication protocol, which need only the attribute REPLICATION. The first line of the answer is the server's version. */
export function askAsStandby({ server, ...run }: Guest, commands: readonly string[]): Promise<PsqlResult> {
  const script = ["\\echo :SERVER_VERSION_NUM", ...commands.map((command) => `${command};`)].join("\n");
  return psql({ ...run, session: { kind: "replication", server }, script });
}

/** Asks in the members' second database if that fails in their first. */
export async function inMemberDatabase<Answer extends { readonly ok: boolean }>(
  ask: (database: string) => Promise<Answer>,
): Promise<Answer> {
  const [first, second] = MEMBER_DATABASES;
  const answer = await ask(first);
  return answer.ok ? answer : ask(second);
}

/** A script for `psql`, in the first database that lets the login in. */
export function askBySql(guest: Guest, script: string): Promise<PsqlResult> {
  return inMemberDatabase((database) => askInDatabase(guest, database, script));
}

/** The same in this database. */
export function askInDatabase(
  { server, ...run }: Guest,
  database: string,
  script: string,
): Promise<PsqlResult> {
  return psql({ ...run, session: { kind: "guest", server: { ...server, database } }, script });
}

/**
 * Whether the source keeps the login out of this database for good, by a rule or a privilege. A WAL sender for a database meets the same rules
 * as a session but no limit of connections, and a plain one shows that the server takes the login at all.
 */
export async function isKeptOut(guest: Guest, database: string): Promise<boolean> {
  if (!(await askAsStandby(guest, [])).ok) return false;
  const session = { kind: "replication", server: { ...guest.server, database }, mode: "database" } as const;
  const tried = await psql({ binDirectory: guest.binDirectory, signal: guest.signal, session, script: "" });
  return !tried.ok && tried.error.exitCode !== undefined && !tried.error.why.includes("max_wal_senders");
}
