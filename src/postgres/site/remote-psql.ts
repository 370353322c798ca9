/** Runs `psql` against a server outside the cluster. */
import { REWIND_DATABASES } from "../../cluster/hba/hba-own.ts";
import type { ReplicationConnection } from "../conninfo.ts";
import { type PsqlResult, psql } from "../psql.ts";

/** What is needed to run `psql` against a server outside the cluster. */
export interface RemoteAccess {
  readonly binDirectory: string;
  readonly server: ReplicationConnection;
  readonly signal: AbortSignal;
}

/**
 * Sends commands of the replication protocol, which need only the attribute REPLICATION. The first line of
 * the answer is the server's version number.
 */
export function askByReplicationProtocol(
  { server, ...run }: RemoteAccess,
  commands: readonly string[],
): Promise<PsqlResult> {
  const script = ["\\echo :SERVER_VERSION_NUM", ...commands.map((command) => `${command};`)].join("\n");
  return psql({ ...run, session: { kind: "replication", server }, script });
}

/** Runs `ask` in the first of `REWIND_DATABASES`, and in the second if that fails. */
export async function inMemberDatabase<Answer extends { readonly ok: boolean }>(
  ask: (database: string) => Promise<Answer>,
): Promise<Answer> {
  const [first, second] = REWIND_DATABASES;
  const answer = await ask(first);
  return answer.ok ? answer : ask(second);
}

/** Runs a `psql` script in the first of `REWIND_DATABASES` in which it succeeds. */
export function askBySql(remote: RemoteAccess, script: string): Promise<PsqlResult> {
  return inMemberDatabase((database) => askInDatabase(remote, database, script));
}

/** Runs a `psql` script in the given database. */
export function askInDatabase(
  { server, ...run }: RemoteAccess,
  database: string,
  script: string,
): Promise<PsqlResult> {
  return psql({ ...run, session: { kind: "guest", server: { ...server, database } }, script });
}

/**
 * Checks whether the source permanently denies the login access to this database, by a `pg_hba.conf` rule or
 * a missing privilege. A physical replication connection first shows that the server accepts the login at
 * all. A replication connection to the database is then subject to the same rules as a session, but not to
 * its connection limits.
 */
export async function isDeniedDatabase(remote: RemoteAccess, database: string): Promise<boolean> {
  if (!(await askByReplicationProtocol(remote, [])).ok) return false;
  const session = { kind: "replication", server: { ...remote.server, database }, mode: "database" } as const;
  const attempt = await psql({
    binDirectory: remote.binDirectory,
    signal: remote.signal,
    session,
    script: "",
  });
  return (
    !attempt.ok && attempt.error.exitCode !== undefined && !attempt.error.why.includes("max_wal_senders")
  );
}
