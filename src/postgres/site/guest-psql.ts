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
