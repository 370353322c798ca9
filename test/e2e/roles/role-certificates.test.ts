/** Roles that log in to a real PostgreSQL by a certificate of the cluster's authority, and what else such a certificate opens: nothing. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { AuthorityDocument } from "../../../src/api/identity/authority-documents.ts";
import type { RoleCertificatesDocument } from "../../../src/api/roles/role-certificate-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { wording, wordingLike } from "../../support/wording/wording.ts";

const filesIn = (life: ClusterLife) => join(life.cluster.root, "tls");

/** What becomes of a connection that shows the certificate of `role`; null: none. */
function connect(
  life: ClusterLife,
  member: LocalMember,
  user: string,
  role: string | null,
  more = "",
  directory = filesIn(life),
): string {
  const file = (name: string) => join(directory, name);
  const shown =
    role === null
      ? `sslcert=${file("none")}`
      : `sslcert=${file(`${role}.crt`)} sslkey=${file(`${role}.key`)}`;
  const place = `host=127.0.0.1 port=${member.postgresPort} user=${user} dbname=postgres gssencmode=disable`;
  const conninfo = `${place} sslmode=verify-full sslrootcert=${file("ca.crt")} ${shown} ${more}`;
  const run = Bun.spawnSync(
    [join(newestPostgres().binDirectory, "psql"), "-XAtwqc", "SELECT current_user", conninfo],
    { env: bareEnvironment() },
  );
  return run.success ? run.stdout.toString().trim() : run.stderr.toString();
}

async function certificatesOf(life: ClusterLife, member: LocalMember, role: string) {
  const listed = await life.ask(member, "role", "certificate", "list", role, "--output", "json");
  return (JSON.parse(listed.stdout) as RoleCertificatesDocument).certificates;
}

/** Returns once every member says that it refuses it. */
async function revoke(life: ClusterLife, serial: string): Promise<void> {
  const primary = await life.primary();
  const ran = await life.ask(primary, "role", "certificate", "revoke", "app", serial, "--no-wait");
  expect([ran.exitCode, ran.stderr]).toEqual([0, ""]);
  await life.until("every member refuses it", async () => {
    const certificates = await certificatesOf(life, primary, "app");
    return certificates.every(({ revoked }) => revoked === null || revoked.pendingOn.length === 0);
  });
}

/** Everywhere, and nobody else is. */
async function untilRefused(life: ClusterLife): Promise<void> {
  for (const member of life.cluster.members)
    await life.until(
      `app is refused on ${member.name}, and nobody else`,
      async () =>
        connect(life, member, "app", "app").includes("revoked") &&
        connect(life, member, "other", "other") === "other",
    );
}

/** A stream that stands was let in before: so each has to be let in anew. */
async function untilStreamsAreNew(life: ClusterLife): Promise<void> {
  const since = await life.sql(await life.primary(), "SELECT clock_timestamp()");
  await life.sql(await life.primary(), "SELECT pg_terminate_backend(pid) FROM pg_stat_replication");
  const news = `SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND backend_start > '${since}'`;
  await life.until(
    "both standbys stream anew",
    async () => (await life.sql(await life.primary(), news)) === "2",
  );
}

describeLife(
  "a role with a certificate",
  () => makeCluster(3),
  (part) => {
    part("logs in with it on the primary and on a standby, and nobody logs in without one", async (life) => {
      await life.bringUp("orders");
      const primary = await life.primary();
      const ask = async (...args: readonly string[]) => {
        const ran = await life.ask(primary, ...args);
        expect([args.join(" "), ran.exitCode, ran.stderr]).toEqual([args.join(" "), 0, ""]);
        return ran.stdout;
      };
      await ask("role", "set", "app", "--login");
      await ask("role", "set", "other", "--login");
      const early = await ask("role", "certificate", "app", "--out", filesIn(life));
      expect(early).toContain(wording("no-rule-for-connections-accepts"));
      await ask("hba", "add", "hostssl", "all", "app,other", "127.0.0.1/32", "cert", "--before", "1");
      const made = await ask("role", "certificate", "app", "--for", "90d", "--out", filesIn(life));
      expect(made).not.toContain(wording("no-rule"));
      await ask("role", "certificate", "other", "--out", filesIn(life));
      for (const member of life.cluster.members) {
        await life.until(
          `app is let in on ${member.name}`,
          async () => connect(life, member, "app", "app") === "app",
        );
        expect(connect(life, member, "other", "other")).toBe("other");
        expect(connect(life, member, "app", "other")).toContain("certificate authentication failed");
        expect(connect(life, member, "app", null)).toContain("requires a valid client certificate");
      }
    });

    part("gets no other identity from it: neither a superuser's nor a member's", async (life) => {
      const primary = await life.primary();
      expect(connect(life, primary, "postgres", "app")).not.toBe("postgres");
      expect(connect(life, primary, "guacamole_replicator", "app")).toContain(
        "certificate authentication failed",
      );
      expect(connect(life, primary, "guacamole_replicator", "app", "replication=1")).toContain(
        "certificate authentication failed",
      );
      const file = (name: string) => readFileSync(join(filesIn(life), name), "utf8");
      const tls = { ca: file("ca.crt"), cert: file("app.crt"), key: file("app.key") };
      // The API asks for a token, whatever certificate is shown.
      const url = `https://127.0.0.1:${primary.apiPort}/v1/cluster`;
      expect((await fetch(url, { tls, keepalive: false })).status).toBe(401);
    });

    part("is listed on every member", async (life) => {
      for (const member of life.cluster.members)
        await life.until(
          `${member.name} knows of both`,
          async () => (await certificatesOf(life, member, "app")).length === 2,
        );
    });

    part(
      "is refused everywhere once the certificate is revoked; others and replication continue",
      async (life) => {
        await life.startWriting();
        const primary = await life.primary();
        const [early, made] = await certificatesOf(life, primary, "app");
        const postmasters = life.cluster.members.map((member) => life.cluster.postmasterPid(member));
        await revoke(life, early?.serial ?? "");
        for (const member of life.cluster.members)
          await life.until(
            `another one is let in on ${member.name}`,
            async () => connect(life, member, "app", "app") === "app",
          );
        // As 'guacamole certificates show' has it.
        await revoke(life, made?.serial.slice(0, 16) ?? "");
        await untilRefused(life);
        expect(await certificatesOf(life, primary, "app")).toMatchObject([
          { serial: early?.serial, revoked: { by: "local", pendingOn: [] } },
          { serial: made?.serial, revoked: { by: "local", pendingOn: [] } },
        ]);
        expect(life.cluster.members.map((member) => life.cluster.postmasterPid(member))).toEqual(postmasters);
        const trail = await life.trail(primary);
        expect(trail.filter(({ kind }) => kind === "revoke-role-certificates")).toHaveLength(2);
        await untilStreamsAreNew(life);
        await life.untilWritesGoOn();
      },
    );

    part("stays refused after a failover, also on the old primary when it is back", async (life) => {
      const former = await life.primary();
      await life.cluster.killEverything(former);
      const successor = await life.successorOf(former);
      expect(connect(life, successor, "app", "app")).toContain("revoked");
      expect(connect(life, successor, "other", "other")).toBe("other");
      await life.cluster.start(former);
      await life.untilWhole();
      await untilRefused(life);
      await life.untilWritesGoOn();
    });

    part("stays refused while the CA is replaced, and members accept each other", async (life) => {
      const primary = await life.primary();
      const ran = await life.ask(primary, "certificates", "rotate-authority", "--hold", "--no-wait");
      expect(ran.exitCode).toBe(0);
      await life.until("every member trusts both authorities", async () => {
        const { change } = await primary.api.get<AuthorityDocument>("/v1/certificates/authority");
        return change?.members.every(({ waitsFor }) => waitsFor === null) === true;
      });
      await untilRefused(life);
      await untilStreamsAreNew(life);
      await life.command("role", "certificate", "app", "--out", filesIn(life));
      for (const member of life.cluster.members) expect(connect(life, member, "app", "app")).toBe("app");
      expect(await primary.api.get<AuthorityDocument>("/v1/certificates/authority")).toMatchObject({
        rolesToRenewIfCancelled: ["app"],
      });
      const resumed = await life.ask(primary, "certificates", "resume");
      expect([resumed.exitCode, resumed.stderr]).toEqual([
        0,
        expect.stringContaining(wording("end-with-old-ca", "other")),
      ]);
      await life.until("the new one signs alone", async () => {
        const { trusted } = await primary.api.get<AuthorityDocument>("/v1/certificates/authority");
        return trusted.length === 1;
      });
      await untilStreamsAreNew(life);
      await life.untilWritesGoOn();
      expect(connect(life, primary, "app", "app")).toBe("app");
      expect(await certificatesOf(life, primary, "other")).toEqual([]);
      const warned = async () =>
        (await life.ask(primary, "status")).stdout
          .replace(/^WARNING: .*/, "")
          .match(new RegExp(wordingLike("newest-certificate-of-role", /\w+/), "g"));
      expect(await warned()).toEqual([wording("newest-certificate-of-role", "other")]);
      await life.ask(primary, "role", "certificate", "revoke", "other", "--all", "--no-wait");
      expect(await warned()).toBeNull();
      await life.expectNothingLost();
    });

    part(
      "is refused when the role may not log in, and loses the certificate when the role is dropped",
      async (life) => {
        const primary = await life.primary();
        const issue = async (name: string) =>
          expect(
            (await life.ask(primary, "role", "certificate", name, "--out", filesIn(life))).exitCode,
          ).toBe(0);
        await issue("app");
        await issue("other");
        expect(connect(life, primary, "app", "app")).toBe("app");
        expect((await life.ask(primary, "role", "set", "app", "--no-login")).exitCode).toBe(0);
        expect(connect(life, primary, "app", "app")).toContain("not permitted to log in");
        expect(connect(life, primary, "other", "other")).toBe("other");
        expect((await life.ask(primary, "role", "drop", "other")).exitCode).toBe(0);
        // Whoever is called so next is somebody else.
        expect((await life.ask(primary, "role", "set", "other", "--login")).exitCode).toBe(0);
        for (const member of life.cluster.members)
          await life.until(`it is refused on ${member.name}`, async () =>
            connect(life, member, "other", "other").includes("revoked"),
          );
      },
    );
  },
);
