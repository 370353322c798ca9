/** A copy is made on a fourth host. Whatever its administrators can issue or read there does not open the original. */
import { expect } from "bun:test";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../../src/base/assert.ts";
import { REPLICATION_ROLE } from "../../../../src/cluster/hba/hba-own.ts";
import type { LocalMember } from "../../../../src/demo/local-cluster.ts";
import { statePaths } from "../../../../src/supervisor/state-directory.ts";
import { ClusterLife, makeCluster } from "../../cluster-life.ts";
import type { DefaultCluster } from "../default-cluster.ts";
import { outputOf } from "../deployment.ts";
import type { Laws } from "./law.ts";

const passwordOf = ({ dataDirectory }: LocalMember) =>
  readFileSync(statePaths(dataDirectory).passwordFile, "utf8").trim().split(":").at(-1);

async function statusWith(token: string, { host, apiPort }: LocalMember): Promise<number> {
  const headers = { authorization: `Bearer ${token}` };
  const url = `https://${host.address}:${apiPort}/v1/cluster`;
  return (await fetch(url, { headers, tls: { rejectUnauthorized: false } })).status;
}

/** Returns the members at which the login succeeds. */
async function admitting(
  { application }: DefaultCluster,
  members: readonly LocalMember[],
  login: string,
): Promise<readonly LocalMember[]> {
  const admitted: LocalMember[] = [];
  for (const member of members) {
    const place = `host=${member.host.address} port=${member.postgresPort} dbname=postgres sslmode=require`;
    if ((await application.attempt(`${place} ${login}`, "SHOW port")).exitCode === 0) admitted.push(member);
  }
  return admitted;
}

/** It needs the archive of `undoLaws`, and a route whose hosts are on this machine. */
export const copyLaws: Laws = (law) => {
  law("a copy's certificate, token and replication login do not open the original", async (cluster) => {
    const { story, storage, application } = cluster;
    if (!(story instanceof ClusterLife)) throw new Error("this route cannot host a copy");
    const [original, key] = [await story.primary(), `${storage}/copy.key`];
    const tokenWords = ["token", "create", "ci", "--scope", "admin", "--output", "json"];
    const originalToken = JSON.parse(await story.command(...tokenWords)).token;
    await cluster.operate(`guacamole role set batch --login && guacamole hba add hostssl all batch all cert --before 1 &&
      guacamole backup key create ${key} && guacamole backup create`);

    const copy = new ClusterLife(makeCluster(1));
    try {
      const host = defined(copy.cluster.members[0], "the copy has a host");
      const config = readFileSync(host.configPath, "utf8");
      writeFileSync(host.configPath, config.replace("[postgres]\n", `$&backup-dir = "${storage}/base"\n`));
      await copy.cluster.start(host);
      outputOf("the copy", await copy.ask(host, "recover", "from-backup", "--key", key, "--drill"));
      const both = [original, host];

      await copy.command("role", "certificate", "issue", "batch", "--out", application.directory);
      const files = join(application.directory, "batch");
      const asRole = `user=batch sslcert=${files}.crt sslkey=${files}.key`;
      expect(await admitting(cluster, both, asRole)).toEqual([host]);

      const token = JSON.parse(await copy.command(...tokenWords)).token;
      expect([await statusWith(token, host), await statusWith(token, original)]).toEqual([200, 401]);
      expect([await statusWith(originalToken, host), await statusWith(originalToken, original)]).toEqual([
        401, 200,
      ]);

      const { certificateFile, keyFile } = statePaths(host.dataDirectory);
      copyFileSync(keyFile, `${files}.key`);
      const asMember = `user=${REPLICATION_ROLE} replication=true sslcert=${certificateFile} sslkey=${files}.key`;
      expect(await admitting(cluster, both, `${asMember} password=${passwordOf(host)}`)).toEqual([host]);
      // The original asks for that password only if it trusts other CAs too.
      expect(passwordOf(host)).not.toBe(passwordOf(original));
    } finally {
      await copy.remove();
    }
  });
};
