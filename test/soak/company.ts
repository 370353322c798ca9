/** The files that a company gives each host: certificates of its CA, and the secret of its receiver of notifications. */
import { chownSync, readFileSync, writeFileSync } from "node:fs";
import { defined } from "../../src/base/assert.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { SECRET } from "../support/monitoring/webhook-receiver.ts";
import type { Host } from "./host.ts";
import type { World } from "./world.ts";

/** By their keys in `[postgres]`. */
export const TLS_FILES = {
  "certificate-file": "/etc/guacamole/company.crt",
  "key-file": "/etc/guacamole/company.key",
  "client-ca-file": "/etc/guacamole/company-root.crt",
  "client-crl-file": "/etc/guacamole/company.crl",
} as const;
const SECRET_FILE = "/etc/guacamole/webhook.secret";

const hasCertificate = (world: World, host: Host): boolean =>
  world.companyCa !== null && !world.witnesses.has(host);

/** For the section `[postgres]` of the host's `guacamole.toml`. */
export function certificateLines(world: World, host: Host): string {
  const files = hasCertificate(world, host) ? Object.entries(TLS_FILES) : [];
  return files.map(([key, file]) => `${key} = "${file}"\n`).join("");
}

/** Of each host's `guacamole.toml`. */
export function notifySection({ receiver }: World): string {
  if (receiver === null) return "";
  return `[notify]\nwebhook-url = "${receiver.url}"\nwebhook-secret-file = "${SECRET_FILE}"\n`;
}

/** On a host that is on, for PostgreSQL's user alone. */
export function putFile(host: Host, file: string, text: string): void {
  const { uid, gid } = postgresUser();
  writeFileSync(host.path(file), text, { mode: 0o600 });
  chownSync(host.path(file), uid, gid);
}

/** A new pair for the host's address, in PEM. */
export function issueFor(world: World, host: Host): { readonly certificate: string; readonly key: string } {
  const ca = defined(world.companyCa, "the cluster has own certificates");
  const { certificateFile, keyFile } = ca.issue(host.name, { names: `IP:${host.link.address}` });
  return { certificate: readFileSync(certificateFile, "utf8"), key: readFileSync(keyFile, "utf8") };
}

/** All files that the lines above name. The host is on. */
export function putCompanyFiles(world: World, host: Host): void {
  if (world.receiver !== null) putFile(host, SECRET_FILE, SECRET);
  if (world.companyCa === null || !hasCertificate(world, host)) return;
  const { certificate, key } = issueFor(world, host);
  putFile(host, TLS_FILES["certificate-file"], certificate);
  putFile(host, TLS_FILES["key-file"], key);
  putFile(host, TLS_FILES["client-ca-file"], readFileSync(world.companyCa.rootFile, "utf8"));
  putFile(host, TLS_FILES["client-crl-file"], world.companyCa.lists());
}
