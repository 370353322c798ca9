/** A copy for staging, with backups of its own. Its hosts have the original's guacamole.toml, and may write to the original's storage. */
import { expect } from "bun:test";
import {
  appendFileSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import { defined } from "../../../src/base/assert.ts";
import { REPLICATION_ROLE } from "../../../src/cluster/hba/hba-own.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { VERIFIER_QUERY } from "../../../src/postgres/member-password.ts";
import { archiveOf, BACKUP_TOOLS, makeOwned, PGBACKREST } from "../../support/backup/backup-tools.ts";
import {
  keyFileOf,
  ROWS,
  recovered,
  recoverOn,
  wipe,
  writeArchived,
} from "../../support/backup/lost-hosts.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";

const placeOf = ({ cluster }: ClusterLife, name: string) => join(cluster.root, name);
const hostOf = ({ cluster }: ClusterLife): LocalMember => cluster.member("m1");

async function plainStateOf(life: ClusterLife): Promise<string> {
  await life.command("backup-state", placeOf(life, "plain.state"), "--force");
  return readFileSync(placeOf(life, "plain.state"), "utf8");
}

for (const tool of BACKUP_TOOLS) {
  const isStanza = tool === PGBACKREST;
  const storageOf = (life: ClusterLife) =>
    isStanza
      ? ["archive", "backup"].map((each) => placeOf(life, `pgbackrest-repo1-path/${each}/orders`))
      : [archiveOf(life), placeOf(life, "backups")];
  const archiveOptionOf = (life: ClusterLife) =>
    isStanza ? ["--archive-stanza", "orders"] : ["--archive-dir", archiveOf(life)];
  /** Lists the original's storage, with the time at which anything about each file last changed. */
  const filesOf = (life: ClusterLife) =>
    storageOf(life).flatMap((root) =>
      ["", ...readdirSync(root, { recursive: true, encoding: "utf8" })]
        .map((name) => `${root}/${name} ${statSync(join(root, name)).ctimeMs}`)
        .sort(),
    );
  const original = { verifier: "", files: [] as readonly string[], secrets: [] as readonly string[] };

  describeLife(
    `a copy with backups of its own, by ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("has an original with a backup", async (life) => {
        const host = hostOf(life);
        await life.cluster.start(host);
        for (const words of [["form", "--name", "orders"], ["init"]])
          expect(await life.ask(host, ...words)).toMatchObject({ exitCode: 0 });
        if (!isStanza) makeOwned(archiveOf(life));
        await life.command("backup", "set", ...archiveOptionOf(life), "--keep-full", "1", "--restart");
        await life.untilWhole();
        await life.sql(host, "create table ledger (entry int)");
        await life.sql(host, `alter role ${REPLICATION_ROLE} password 'of the original'`);
        original.verifier = await life.sql(host, VERIFIER_QUERY);
        expect(original.verifier).toStartWith("SCRAM");
        const state = await plainStateOf(life);
        original.secrets = [
          /PRIVATE KEY-----\\+n[\w+/]{64}\\+n([\w+/]{40})/,
          /secretHash\\?":\\?"(\w{64})/,
        ].map((pattern) => defined(pattern.exec(state)?.[1], `the state has ${pattern}`));
        await life.command("backup", "key", "create", keyFileOf(life));
        await tool.backUp(life);
        writeFileSync(placeOf(life, "live.yaml"), await life.command("spec", "export"));
        await writeArchived(life);
        await wipe(life, [host]);
        await life.cluster.start(host);
        original.files = filesOf(life);
      });

      part("refuses the original's name and storage, however it is spelled", async (life) => {
        const link = placeOf(life, "link");
        symlinkSync(defined(storageOf(life)[0], "there is an archive"), link);
        const backup = () =>
          join(placeOf(life, "backups"), readdirSync(placeOf(life, "backups")).sort().at(-1) ?? "");
        const places = isStanza
          ? ["orders", "no/stanza"]
          : [link, `${archiveOf(life)}/../backups/`, backup(), placeOf(life, "missing")];
        const attempts = [
          ...places.map((place) => ["--drill", "--own-backups", place]),
          ["--drill", "--name", "orders"],
          ["--name", "staging"],
        ];
        for (const words of attempts) {
          const { exitCode } = await recoverOn(life, hostOf(life), ...words);
          expect({ words, isRefused: exitCode !== 0 }).toEqual({ words, isRefused: true });
          expect(await life.cluster.cluster(hostOf(life))).toBeNull();
        }
      });

      part("has the data, none of the original's secrets, and grows to three members", async (life) => {
        const host = hostOf(life);
        const directory = makeOwned(placeOf(life, "staging"));
        if (isStanza)
          appendFileSync(placeOf(life, "pgbackrest.conf"), `[staging]\nrepo1-path=${directory}\n`);
        const place = isStanza ? "staging" : directory;
        const copy = await recovered(life, host, "--drill", "--name", "staging", "--own-backups", place);
        expect(copy.cluster).toBe("staging");
        const state = await plainStateOf(life);
        for (const secret of [...original.secrets, archiveOf(life), "stanza=orders"])
          expect(state).not.toContain(secret);
        const found = Bun.spawnSync([
          "grep",
          "-rlF",
          ...original.secrets.flatMap((each) => ["-e", each]),
          host.directory,
        ]);
        expect([found.exitCode, found.stdout.toString()]).toEqual([1, ""]);
        for (const other of life.cluster.members.filter((each) => each !== host)) {
          await life.cluster.start(other);
          await life.cluster.join(other, host);
        }
        await life.seen("all have joined", ({ members }) => members.length === 3);
        await life.untilWhole();
        expect(await life.sql(life.cluster.member("m3"), ROWS)).toBe("1");
        expect(await life.sql(host, VERIFIER_QUERY)).not.toBe(original.verifier);
      });

      part("cannot be turned towards the original's archive", async (life) => {
        for (const words of [
          ["apply", "--file", placeOf(life, "live.yaml")],
          ["backup", "set", ...archiveOptionOf(life)],
          ["config", "set", `archive_command=cp %p ${archiveOf(life)}/%f`],
          ["config", "reset", "archive_command"],
          ["spec", "rollback", "1"],
        ]) {
          const { exitCode, stderr } = await life.ask(hostOf(life), ...words);
          expect({ words, isRefused: exitCode !== 0, stderr }).toEqual({
            words,
            isRefused: true,
            stderr: expect.stringMatching(words[0] === "spec" ? /version|generation/ : /--drill/),
          });
        }
        writeFileSync(placeOf(life, "copy.yaml"), await life.command("spec", "export"));
        await life.command("apply", "--file", placeOf(life, "copy.yaml"));
      });

      part(
        "backs up and expires after a failover, and leaves the original's storage as it was",
        async (life) => {
          const backupsOf = async () =>
            (JSON.parse(await life.command("backup", "list", "-o", "json")) as BackupsDocument).backups;
          expect(await backupsOf()).toEqual([]);
          await tool.backUp(life);
          await life.untilNoWarning(/^no-failover$/);
          const former = await life.primary();
          await life.cluster.killEverything(former);
          await life.successorOf(former);
          await life.cluster.start(former);
          await life.untilWhole();
          await writeArchived(life);
          await life.command("backup", "create", "--type", "full");
          expect(await backupsOf()).toHaveLength(2);
          await life.command("backup", "rehearse");
          await life.command("backup", "set", "--keep-full", "1");
          await life.command("backup", "expire");
          await life.until("the older backup is removed", async () => (await backupsOf()).length === 1);
          expect(filesOf(life)).toEqual([...original.files]);
        },
      );

      part("is recovered from its own backups as the same copy", async (life) => {
        const [host, directory] = [hostOf(life), placeOf(life, "staging")];
        rmSync(keyFileOf(life));
        await life.command("backup", "key", "create", keyFileOf(life));
        await tool.backUp(life);
        const authority = await life.command("certificates", "ca");
        await writeArchived(life);
        await wipe(life, life.cluster.members);
        const config = readFileSync(host.configPath, "utf8")
          .replace('stanza = "orders"', 'stanza = "staging"')
          .replace(placeOf(life, "backups"), `${directory}/${readdirSync(directory)[0]}/base`);
        writeFileSync(host.configPath, config);
        await life.cluster.start(host);
        expect(await recovered(life, host)).toMatchObject({ cluster: "staging", isDrill: true });
        expect(await life.command("certificates", "ca")).toBe(authority);
        expect(await life.sql(host, ROWS)).toBe("1,2,3");
        expect(filesOf(life)).toEqual([...original.files]);
      });
    },
    tool.refusal,
  );
}
