/** What runs on the hosts before guacamole comes, and the steps that every takeover begins with. */
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import type { ExistingServerDocument } from "../../../src/api/adopt/existing-server-documents.ts";
import type { LedgerServer } from "../../../src/postgres/ledger-writer.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { wording } from "../../support/wording/wording.ts";
import type { ManualHosts } from "./manual-hosts.ts";

export const DATA = "/var/lib/postgresql/15/main";
export const ETC = "/etc/postgresql/15/main";
export const BIN = "/usr/lib/postgresql/15/bin";
export const TAKE_IT_OVER = { answers: { [wording("take-it-over-y-n")]: "y" } };

/** Debian's cluster `main`, which does not run yet. It takes passwords from the other hosts, where none of these rules comes first. */
export async function createDebiansCluster(
  host: DebianHost,
  settings: readonly string[],
  rules: readonly string[] = [],
): Promise<void> {
  await host.succeed("pg_createcluster", "15", "main");
  host.write(`${ETC}/conf.d/own.conf`, ["listen_addresses = '*'", ...settings, ""].join("\n"));
  const all = [...rules, "host all all 10.0.0.0/8 scram-sha-256", ""];
  appendFileSync(join(host.root, ETC, "pg_hba.conf"), all.join("\n"));
}

/** From now on the application writes, on servers that no guacamole knows. It names all hosts, unless it has a load balancer. */
export async function startApplication(
  story: ManualHosts,
  primary: DebianHost,
  balancer?: LedgerServer,
): Promise<void> {
  await story.sql(primary, `CREATE ROLE ${LOGIN.username} LOGIN PASSWORD '${LOGIN.password}'`);
  await story.sql(primary, `CREATE DATABASE ${LOGIN.database} OWNER ${LOGIN.username}`);
  await (balancer === undefined ? story.startWritingToHosts() : story.writeTo([balancer]));
}

/** Of the hosts on which guacamole runs, and without `guacamole init`. */
export async function formCluster(story: ManualHosts): Promise<void> {
  const m1 = story.host("m1");
  await m1.succeed("guacamole", "form", "--name", "orders");
  for (const host of story.hosts.slice(1)) await story.join(host, m1);
}

export async function planOf(story: ManualHosts, durability: "quorum" | "async" = "quorum") {
  const command = ["guacamole", "adopt", "m1", "--durability", durability, "--dry-run", "--output", "json"];
  return JSON.parse(await story.host("m1").succeed(...command)) as ExistingServerDocument;
}
