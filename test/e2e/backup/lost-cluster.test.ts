/** All hosts are lost with their disks. One command on a new host brings back the data, the spec, the tokens and the CA, with either tool. */

import { expect } from "bun:test";
import { appendFileSync, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import { readKeyFile } from "../../../src/cli/backup/key-file.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { openStateFile } from "../../../src/recovery/open-state-file.ts";
import { BACKUP_TOOLS, commandOf, PGBACKREST } from "../../support/backup/backup-tools.ts";
import {
  keyFileOf,
  ROWS,
  recovered,
  recoverOn,
  refused,
  rename,
  wipe,
  writeArchived,
} from "../../support/backup/lost-hosts.ts";
import { type ClusterLife, describeLife, movePeerPort, socketOf } from "../../support/cluster-life.ts";
import { guacamole, testedBinary } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const VERIFIER = "select rolpassword from pg_authid where rolname = 'shop'";
const SECRET = "only-the-state-has-this";

const backupsOf = async (life: ClusterLife) =>
  (JSON.parse(await life.command("backup", "list", "-o", "json")) as BackupsDocument).backups;
const stateFilesIn = (directory: string) =>
  readdirSync(directory).filter((name) => name.startsWith("guacamole-state"));

async function setPassword(life: ClusterLife, password: string): Promise<void> {
  const command = [
    testedBinary(),
    "role",
    "password",
    "shop",
    "--stdin",
    "--socket",
    socketOf(await life.primary()),
  ];
  expect(await Bun.spawn(command, { stdin: Buffer.from(password), stderr: "ignore" }).exited).toBe(0);
}

for (const tool of BACKUP_TOOLS) {
  const before = { spec: "", rows: "", verifier: "", caFile: "", timeline: 0 };
  /** The tests' own command names the member's data directory, which a host's pgbackrest.conf does elsewhere. */
  const fetching = (life: ClusterLife) =>
    tool === PGBACKREST ? ["--restore-command", `${commandOf(life)} archive-get %f "%p"`] : [];

  describeLife(
    `a cluster that is lost, with ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("has its state in each backup once it has a key, and nowhere in clear", async (life) => {
        await life.bringUp("orders");
        await tool.setUp(life);
        await life.sql(await life.primary(), "create table ledger (entry int)");
        await life.command("role", "set", "shop", "--login");
        await setPassword(life, "before-the-backup");
        await life.command("config", "set", `application_name=${SECRET}`);
        await tool.backUp(life);
        const { id } = JSON.parse(
          await life.command("backup", "key", "create", keyFileOf(life), "-o", "json"),
        );
        expect(statSync(keyFileOf(life)).mode & 0o777).toBe(0o600);
        expect(
          (await life.ask(await life.primary(), "backup", "key", "check", keyFileOf(life))).exitCode,
        ).toBe(5);
        await tool.backUp(life);
        await life.command("config", "set", "work_mem=7MB");
        await life.command("backup", "create", ...(tool === PGBACKREST ? ["--type", "differential"] : []));
        expect((await backupsOf(life)).map(({ stateKeys }) => stateKeys)).toEqual([[], [id], [id]]);
        expect(await life.command("backup", "key", "check", keyFileOf(life))).toContain(
          wording("key-is-intact-and-fits"),
        );
        for (const member of life.cluster.members) expect(stateFilesIn(member.dataDirectory)).toEqual([]);
        before.spec = await life.command("spec", "export");

        const plain = join(life.cluster.root, "plain.state");
        expect(await life.command("backup-state", plain)).toContain(id);
        expect(readFileSync(plain, "utf8")).not.toContain("PRIVATE KEY");
        const opened = await openStateFile(plain, await readKeyFile(keyFileOf(life)));
        await Bun.write(plain, opened.ok ? opened.value : opened.error);
        const secrets = [SECRET, /PRIVATE KEY-----\\+n([\w+/]{40})/, /secretHash\\?":\\?"(\w{64})/].map(
          (each) => (typeof each === "string" ? each : (each.exec(readFileSync(plain, "utf8"))?.[1] ?? "")),
        );
        for (const secret of secrets)
          expect(secret !== "" && readFileSync(plain, "utf8").includes(secret)).toBe(true);
        let copy = (await backupsOf(life)).at(-1)?.path ?? "";
        if (tool === PGBACKREST) {
          copy = join(life.cluster.root, "pgbackrest-spool-path", "copy");
          const restore = [
            "runuser",
            "-u",
            "postgres",
            "--",
            ...commandOf(life).split(" "),
            `--pg1-path=${copy}`,
            "restore",
          ];
          expect(
            Bun.spawnSync(process.getuid?.() === 0 ? restore : restore.slice(4), { cwd: "/" }).exitCode,
          ).toBe(0);
        }
        expect(stateFilesIn(copy)).toEqual([`guacamole-state.${id}.jwe`]);
        const found = Bun.spawnSync(["grep", "-rlF", ...secrets.flatMap((each) => ["-e", each]), copy]);
        expect([found.exitCode, found.stdout.toString()]).toEqual([1, ""]);
      });

      part("goes on through a failover and a new password", async (life) => {
        await writeArchived(life);
        const former = await life.primary();
        await life.cluster.killEverything(former);
        const primary = await life.successorOf(former);
        await setPassword(life, "after-the-backup");
        await writeArchived(life);
        before.rows = await life.sql(primary, ROWS);
        before.verifier = await life.sql(primary, VERIFIER);
        before.timeline = (await life.now()).reign?.timeline ?? 0;
        before.caFile = join(life.cluster.root, "ca.crt");
        await Bun.write(before.caFile, Bun.file(join(primary.directory, "member", "tls", "ca.crt")));
        expect(before.rows).toBe("1,2");
      });

      part("is not made a second time while it answers", async (life) => {
        const primary = await life.primary();
        expect((await recoverOn(life, primary)).stderr).toContain(wording("belongs-to-cluster-already"));
        const spare = life.cluster.members.find(({ process }) => process === null) as LocalMember;
        await wipe(life, [spare]);
        await life.cluster.start(spare);
        expect(await refused(life, spare)).toContain(
          wording("member-of-answers-at", "orders", `127.0.0.1:${primary.apiPort}`),
        );
        for (const member of life.cluster.members)
          if (member !== spare) await life.cluster.killMemberProcess(member);
        expect(await refused(life, spare)).toContain(
          wording("something-listens-at", `127.0.0.1:${primary.postgresPort}`),
        );
      });

      part("comes back on hosts with other names and addresses", async (life) => {
        const [first, ...others] = life.cluster.members as [LocalMember, ...LocalMember[]];
        await wipe(life, life.cluster.members);
        rename(first, "n1");
        for (const member of life.cluster.members) movePeerPort(member);
        for (const member of life.cluster.members) await life.cluster.start(member);
        const made = await recovered(life, first, ...fetching(life));
        expect(made).toMatchObject({
          cluster: "orders",
          member: "n1",
          timeline: before.timeline,
          missing: null,
        });
        expect(await life.sql(first, ROWS)).toBe(before.rows);
        expect(await life.sql(first, "insert into ledger values (3)")).toBe("");
        expect(made.joinCommands).toHaveLength(2);
        expect(await life.command("status")).not.toContain(
          wording("operation-is-running-guacamole-operation"),
        );
        for (const [at, member] of others.entries()) {
          const [, token = "", address = ""] =
            /=(\S+) guacamole join (\S+)/.exec(made.joinCommands[at] ?? "") ?? [];
          expect((await life.ask(member, "join", address, "--token", token)).exitCode).toBe(0);
        }
        await life.seen("all have joined", ({ members }) => members.length === 3);
        await life.untilWhole();
        for (const member of life.cluster.members) expect(stateFilesIn(member.dataDirectory)).toEqual([]);
        expect(existsSync(join(first.directory, "member", "from-backup.state"))).toBe(false);
        const secretHalf = readFileSync(keyFileOf(life), "utf8").trim().slice(-64);
        const kept = Bun.spawnSync(["grep", "-rlF", secretHalf, first.directory, first.logPath]);
        expect(kept.stdout.toString()).toBe("");
        expect(await life.command("audit", "-o", "json")).not.toContain(secretHalf);
      });

      part("has the spec, the token and the CA, and does not set the password back", async (life) => {
        const { apiPort } = await life.primary();
        const asOld = ["--endpoint", `127.0.0.1:${apiPort}`, "--ca", before.caFile, "--token", life.token];
        const exported = await guacamole("spec", "export", ...asOld);
        const withoutDrift = (spec: string) => spec.replace(/^ *(#|drift:).*\n/gm, "");
        expect(withoutDrift(exported.stdout)).toBe(withoutDrift(before.spec));
        await life.until(
          "the role differs",
          async () => (await life.command("role", "list")).match(/^shop +drift/m) !== null,
        );
        expect(await life.sql(await life.primary(), VERIFIER)).toBe(before.verifier);
      });

      part("archives, makes backups and fails over", async (life) => {
        await writeArchived(life);
        await tool.backUp(life);
        expect((await backupsOf(life)).at(-1)?.stateKeys).toHaveLength(1);
        await life.command("confirm", "recovered-tokens");
        await life.seen("a standby could take over", ({ warnings }) =>
          warnings.every(({ code }) => code.startsWith("declar")),
        );
        const former = await life.primary();
        await life.cluster.killEverything(former);
        expect(await life.sql(await life.successorOf(former), ROWS)).toBe("1,2,3,4");
      });

      if (tool === PGBACKREST)
        part("does not list a state that pgBackRest's own file excludes", async (life) => {
          const [id] = (await backupsOf(life)).at(-1)?.stateKeys ?? [];
          appendFileSync(join(life.cluster.root, "pgbackrest.conf"), `exclude=guacamole-state.${id}.jwe\n`);
          await tool.backUp(life);
          expect((await backupsOf(life)).at(-1)?.stateKeys).toEqual([]);
        });
    },
    tool.refusal,
  );
}
