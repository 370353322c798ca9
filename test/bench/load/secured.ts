/** Gives the peers what guacamole has by itself: TLS for clients and standbys, and SCRAM for clients. */
import { chmodSync, chownSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { TENANT } from "../applications/tenant.ts";
import { BENCH_USER } from "../failover/writers.ts";
import { output } from "../program.ts";

/** A standby logs in once, so its method costs nothing. */
const RULES = [
  "local all all trust",
  "local replication all trust",
  `hostssl all ${BENCH_USER},${TENANT.user} 0.0.0.0/0 scram-sha-256`,
  "hostssl all all 0.0.0.0/0 trust",
  "hostssl replication all 0.0.0.0/0 trust",
];

/** Makes the files in `directory`. @returns PostgreSQL's settings for them. */
export function secured(directory: string) {
  const settings = {
    ssl: "on",
    ssl_key_file: join(directory, "server.key"),
    ssl_cert_file: join(directory, "server.crt"),
    hba_file: join(directory, "pg_hba.conf"),
  };
  output([
    ...["openssl", "req", "-x509", "-noenc", "-subj", "/CN=bench"],
    ...["-addext", "subjectAltName=IP:127.0.0.1,DNS:localhost"],
    ...["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"],
    ...["-keyout", settings.ssl_key_file, "-out", settings.ssl_cert_file],
  ]);
  writeFileSync(settings.hba_file, `${RULES.join("\n")}\n`);
  const { uid, gid } = postgresUser();
  for (const file of [settings.ssl_key_file, settings.ssl_cert_file, settings.hba_file]) {
    chownSync(file, uid, gid);
    chmodSync(file, 0o600);
  }
  return settings;
}
