/** With `repo1-host`, backups work, or guacamole says at once that they will not. pgBackRest's own server on loopback is that host. */
import { afterAll, expect } from "bun:test";
import { chownSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { makeOwned, PGBACKREST } from "../../support/backup/backup-tools.ts";
import {
  archiveInStanza,
  fileOf,
  makeClusterWithFiles,
  startPgBackRest,
  writeFileOf,
} from "../../support/backup/own-files.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { CompanyCa } from "../../support/identity/company-ca.ts";
import { freePort } from "../../support/ports-in-turn.ts";
import { bareEnvironment, testedBinary } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const ADDRESS = "127.0.0.1";
const ADVICE = wording("install-or-newer");

let server: Bun.Subprocess | undefined;
afterAll(() => server?.kill());

function startRepositoryHost({ cluster }: ClusterLife): void {
  const ca = new CompanyCa(join(cluster.root, "ca"));
  const { certificateFile, keyFile } = ca.issue(ADDRESS, { names: `DNS:${ADDRESS},IP:${ADDRESS}` });
  chownSync(keyFile, postgresUser().uid, postgresUser().gid);
  const [port, file] = [freePort(), join(cluster.root, "repository.conf")];
  const tls = [`ca-file=${ca.rootFile}`, `cert-file=${certificateFile}`, `key-file=${keyFile}`];
  const serving = [...tls, `address=${ADDRESS}`, `port=${port}`, `auth=${ADDRESS}=orders`];
  const places = ["repo1-path", "lock-path"].map((key) => `${key}=${makeOwned(join(cluster.root, key))}`);
  const lines = ["[global]", ...places, "log-level-file=off", ...serving.map((each) => `tls-server-${each}`)];
  writeFileSync(file, `${lines.join("\n")}\n`);
  server = startPgBackRest(file, "server");
  const host = [...tls, "type=tls", `port=${port}`, `config=${file}`].map((each) => `repo1-host-${each}`);
  for (const member of cluster.members)
    writeFileOf(member, `[orders]\npg1-path=${member.dataDirectory}\n`, [
      `repo1-host=${ADDRESS}`,
      ...host,
      "compress-type=lz4",
    ]);
}

async function doctor(life: ClusterLife): Promise<string> {
  const member = await life.primary();
  const env = { ...bareEnvironment(), PGBACKREST_CONFIG: fileOf(member) };
  return Bun.spawn([testedBinary(), "doctor", "--config", member.configPath], { env }).stdout.text();
}

describeLife(
  "a repository on another host",
  makeClusterWithFiles,
  (part) => {
    part(
      "takes backups from release 2.55 on, and an earlier release is named as the obstacle",
      async (life) => {
        startRepositoryHost(life);
        await life.bringUp();
        await archiveInStanza(life);
        const told = await life.command("backup", "set", "--keep-full", "1", "--yes");
        if (Number(/ 2\.(\d+)/.exec(`${Bun.spawnSync(["pgbackrest", "version"]).stdout}`)?.[1]) < 55) {
          expect(told).toContain(wording("no-backups-can-be-made", "m1, m2, m3"));
          const { exitCode, stderr } = await life.ask(await life.primary(), "backup", "create");
          expect(exitCode).toBe(5);
          for (const said of [told, stderr, await doctor(life)]) expect(said).toContain(ADVICE);
          return;
        }
        expect(`${told}${await doctor(life)}`).not.toContain(ADVICE);
        await life.command("config", "set", "archive_timeout=2s");
        await life.startWriting();
        await life.command("backup", "create");
        await life.command("backup", "create");
        await life.command("backup", "rehearse");
        await life.until("the older backup is removed", async () => {
          const { backups }: BackupsDocument = JSON.parse(await life.command("backup", "list", "-o", "json"));
          return backups.length === 1;
        });
      },
    );
  },
  PGBACKREST.refusal,
);
