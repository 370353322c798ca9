/** A removed member erases the cluster's secrets, loses its access, and keeps PostgreSQL's data usable. */
import { expect } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ReleaseResult } from "../../../src/cli/adopt/released.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { runAs } from "../../support/adopt/old-servers.ts";
import { describeLife, makeCluster, newestPostgres, stateDirectoryOf } from "../../support/cluster-life.ts";
import { bareEnvironment, guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const SECRET = "s3cret-of-the-test";

const ownFile = ({ directory }: LocalMember, name: string) => join(directory, "member", name);

/** The names of guacamole's files that have one of the texts. Logs are the host's own. */
function filesWith(member: LocalMember, texts: readonly string[]): readonly string[] {
  return [ownFile(member, ""), stateDirectoryOf(member)]
    .flatMap((directory) => readdirSync(directory, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile() && !/\.log$|probe/.test(entry.name))
    .filter(({ parentPath, name }) =>
      texts.some((text) => readFileSync(join(parentPath, name)).includes(text)),
    )
    .map(({ name }) => name);
}

function secretsOf(member: LocalMember): readonly string[] {
  const files = [ownFile(member, "store.key"), ownFile(member, "tls/member.key")];
  return [
    SECRET,
    ...[...files, join(stateDirectoryOf(member), "member.pgpass")].map((file) => readFileSync(file, "utf8")),
  ];
}

/** What a server answers to whoever has a member's files. */
async function sqlAsMember(files: string, server: LocalMember, text: string): Promise<string> {
  const place = `host=127.0.0.1 port=${server.postgresPort} user=guacamole_replicator dbname=postgres`;
  const proof = `sslmode=require sslcert=${files}/server.crt sslkey=${files}/server.key`;
  const psql = [join(newestPostgres().binDirectory, "psql"), "-XAtwqc", text, `${place} ${proof}`];
  const run = Bun.spawn(psql, { env: bareEnvironment(), stdout: "pipe", stderr: "pipe" });
  const said = await Promise.all([run.stdout.text(), run.stderr.text()]);
  return said.join("").trim();
}

describeLife(
  "the disk of a removed member",
  () => makeCluster(3),
  (part) => {
    part("has secrets while it is a member", async (life) => {
      await life.bringUp();
      await life.command("config", "set", `archive_cleanup_command=true ${SECRET}`);
      const ldap = [
        "ldap",
        "ldapserver=127.0.0.1",
        "ldapbasedn=o",
        "ldapbinddn=me",
        `ldapbindpasswd="a ${SECRET}"`,
      ];
      await life.command("hba", "add", "hostssl", "all", "staff", "127.0.0.1/32", ...ldap);
      await life.sql(await life.primary(), "CREATE TABLE kept AS SELECT 7");
      for (const standby of await life.standbys())
        await life.until("they have arrived", async () =>
          ["pg_hba.conf", "postgresql.conf"].every((name) => filesWith(standby, [SECRET]).includes(name)),
        );
    });

    part("keeps them while its host is down, which is said, and loses them at its return", async (life) => {
      const [away] = await life.standbys();
      if (away === undefined) throw new Error("a standby");
      const secrets = secretsOf(away);
      await life.cluster.killEverything(away);
      const said = await life.command("member", "remove", away.name);
      expect(said).toContain("guacamole certificates rotate-authority");
      // Its API may answer before it is told.
      await Promise.allSettled([life.cluster.start(away)]);
      expect(await away.process?.exited).toBe(77);
      expect(filesWith(away, secrets)).toEqual([]);
      await life.until("that is recorded", async () =>
        (await life.command("events")).includes(
          wording("has-erased-cluster-secrets-from-its-disk", away.name),
        ),
      );
    });

    part(
      "loses them and its sessions at once if it runs, and its data starts without guacamole",
      async (life) => {
        const primary = await life.primary();
        const names = (await life.now()).members.map(({ name }) => name);
        const gone = life.cluster.member(names.find((name) => name !== primary.name) ?? "");
        const secrets = secretsOf(gone);
        // The member erases its key, and this copy outlasts that.
        const copy = join(gone.directory, "copy");
        await Bun.$`mkdir ${copy} && cp -p ${stateDirectoryOf(gone)}/server.{crt,key} ${copy}`;
        expect(await sqlAsMember(copy, primary, "SELECT 'in'")).toBe("in");
        const standing = sqlAsMember(copy, primary, "SELECT pg_sleep('infinity')");

        const removed = await life.ask(primary, "member", "remove", gone.name);
        expect(removed.stdout).toContain(wording("has-erased-cluster-secrets", gone.name));
        expect(await gone.process?.exited).toBe(77);
        await life.until("its certificate is refused", async () =>
          (await sqlAsMember(copy, primary, "SELECT 1")).includes("certificate authentication failed"),
        );
        expect(await standing).toContain("terminating connection due to administrator command");
        expect(filesWith(gone, secrets)).toEqual([]);
        expect(existsSync(ownFile(gone, "guacamole.db"))).toBe(false);
        await expect(life.cluster.start(gone)).rejects.toThrow(wording("was-removed-from-its-cluster"));

        const released = await guacamole("release", "--config", gone.configPath, "--yes", "--output", "json");
        expect(released).toMatchObject({ exitCode: 0 });
        const [, ...options] = (JSON.parse(released.stdout) as ReleaseResult).startCommand.split(" ");
        runAs(life, "pg_ctl", ...options, "-w");
        expect(await life.sql(gone, "TABLE kept")).toBe("7");
        runAs(life, "pg_ctl", "-D", gone.dataDirectory, "stop");
      },
    );
  },
);
