/** A transaction that stays open until its server ends, or the test does. */
import { join } from "node:path";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import type { ClusterLife } from "./cluster-life.ts";

/** More subtransactions than a snapshot holds: a standby that starts from a checkpoint of this time admits no session. */
export const MANY_SAVEPOINTS = `DO $$ BEGIN FOR n IN 1..100 LOOP
  BEGIN INSERT INTO imported VALUES (n); EXCEPTION WHEN unique_violation THEN NULL; END;
END LOOP; END $$`;

/** Resolves once the statement is through. @returns the process id of its backend. */
export async function leaveOpen(
  life: ClusterLife,
  member: Pick<LocalMember, "socketDirectory" | "postgresPort">,
  statement: string,
  database = "postgres",
): Promise<number> {
  const place = `host=${member.socketDirectory} port=${member.postgresPort} user=postgres dbname=${database}`;
  const psql = Bun.spawn([join(life.binDirectory, "psql"), "-XAtq", "-v", "ON_ERROR_STOP=1", place], {
    stdin: "pipe",
    stdout: "pipe",
    stderr: "pipe",
  });
  psql.stdin.write(`BEGIN; ${statement}; SELECT pg_backend_pid();\nSELECT pg_sleep(3600);\n`);
  await psql.stdin.end();
  const { value } = await psql.stdout.getReader().read();
  const pid = Number(new TextDecoder().decode(value).trim());
  if (!(pid > 0)) throw new Error(`${statement}: ${await psql.stderr.text()}`);
  return pid;
}
