/** A PostgreSQL of no cluster on the applications' host. It has no TLS, and admits everybody. */
import { chownSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { newestPostgres } from "../cluster-life.ts";
import type { DefaultCluster } from "./default-cluster.ts";
import { outputOf } from "./deployment.ts";

/** It runs until the applications' host is removed. @returns its superuser's connection string. */
export async function startPlainServer(
  { application, story }: DefaultCluster,
  port: number,
): Promise<string> {
  const { uid, gid } = postgresUser();
  const data = join(application.directory, `server-${port}`);
  mkdirSync(data);
  chownSync(data, uid, gid);
  const asOwner = ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"];
  const program = (name: string) => [...asOwner, join(newestPostgres().binDirectory, name), "-D", data];
  outputOf("initdb", await application.run(...program("initdb"), "--no-sync", "-Atrust", "-Upostgres"));
  const rules = application.write(`rules-${port}`, "host all all all trust\n");
  const options = ["-h", application.address, "-p", `${port}`, "-k", data, "--wal_level=logical"];
  application.start(...program("postgres"), ...options, `--hba_file=${rules}`);

  const conninfo = `host=${application.address} port=${port} user=postgres dbname=postgres`;
  const answers = async () => (await application.attempt(conninfo, "SELECT")).exitCode === 0;
  await story.until("the plain server runs", answers);
  return conninfo;
}
