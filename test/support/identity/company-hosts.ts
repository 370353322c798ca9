/** Hosts and clients with certificates of a company's CA. */
import { chownSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import type { ClusterLife } from "../cluster-life.ts";
import type { CompanyCa, Issued } from "./company-ca.ts";

const FILES = {
  "certificate-file": "company.crt",
  "key-file": "company.key",
  "client-ca-file": "company-root.crt",
  "client-crl-file": "company.crl",
} as const;

export type CompanyKey = keyof typeof FILES;

export const ALL_KEYS = Object.keys(FILES) as readonly CompanyKey[];

export const fileOf = (member: LocalMember, key: CompanyKey): string => join(member.directory, FILES[key]);

export function putFile(member: LocalMember, key: CompanyKey, text: string): void {
  writeFileSync(fileOf(member, key), text, { mode: 0o600 });
  const { uid, gid } = postgresUser();
  if (process.getuid?.() === 0) chownSync(fileOf(member, key), uid, gid);
}

export function putFiles(member: LocalMember, ca: CompanyCa, shown: Issued = ca.issue(member.name)): void {
  putFile(member, "certificate-file", readFileSync(shown.certificateFile, "utf8"));
  putFile(member, "key-file", readFileSync(shown.keyFile, "utf8"));
  putFile(member, "client-ca-file", readFileSync(ca.rootFile, "utf8"));
  putFile(member, "client-crl-file", ca.lists());
}

/** The host's file has exactly these of the keys afterwards. */
export function nameFiles(member: LocalMember, keys: readonly CompanyKey[]): void {
  const without = readFileSync(member.configPath, "utf8").replace(/^[a-z-]+-file = .*\n/gm, "");
  const lines = keys.map((key) => `${key} = "${fileOf(member, key)}"\n`).join("");
  writeFileSync(member.configPath, without.replace("[postgres]\n", `[postgres]\n${lines}`));
}

/** Its member starts again with these keys, and PostgreSQL runs on. */
export async function switchTo(
  life: ClusterLife,
  member: LocalMember,
  keys: readonly CompanyKey[],
): Promise<void> {
  nameFiles(member, keys);
  await life.cluster.killMemberProcess(member);
  await life.cluster.start(member);
}

/** A client that verifies the server by the company's CA and its name there. @returns who it is, or the error. */
export function logIn(
  life: ClusterLife,
  member: LocalMember,
  ca: CompanyCa,
  user: string,
  { certificateFile, keyFile }: Issued,
  more = "",
): Promise<string> {
  const server = `host=db.company.example hostaddr=127.0.0.1 port=${member.postgresPort} dbname=postgres`;
  const tls = `sslmode=verify-full sslrootcert=${ca.rootFile} sslcert=${certificateFile} sslkey=${keyFile}`;
  return whoIs(life, `${server} user=${user} ${tls} ${more}`);
}

/** The role of a session with this connection string, or the error. */
export async function whoIs(life: ClusterLife, conninfo: string): Promise<string> {
  const psql = join(life.binDirectory, "psql");
  const run = Bun.spawn([psql, "-XAtqwc", "SELECT current_user", conninfo], {
    env: { LC_ALL: "C" },
    stdout: "pipe",
    stderr: "pipe",
  });
  const [output, errors] = await Promise.all([run.stdout.text(), run.stderr.text()]);
  return `${output}${errors}`.trim();
}
