/** TLS on both sides of a pooler, through everything that changes a certificate or the pooler's password. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, stateDirectoryOf } from "../../support/cluster-life.ts";
import { CompanyCa } from "../../support/identity/company-ca.ts";
import { ALL_KEYS, putFiles, switchTo } from "../../support/identity/company-hosts.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled, makePooledCluster, through, untilPooled } from "../../support/pooler/pooled-life.ts";
import { NodeLoad } from "../../support/pooler/pooled-load.ts";
import { wording } from "../../support/wording/wording.ts";

const SECOND_HOP = "SELECT ssl, client_dn FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
const POOLED = "t|/CN=guacamole_pooler/O=guacamole-roles";

function filesOf(member: LocalMember): Readonly<Record<string, string>> {
  const directory = join(stateDirectoryOf(member), "pooler");
  const names = readdirSync(directory).filter((name) => !name.startsWith("."));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), "utf8")]));
}

/** With server connections that are new, also those in which the pooler asks for logins. */
async function untilVerified(life: ClusterLife, more: string, members = life.cluster.members): Promise<void> {
  const end = "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_ssl WHERE client_dn LIKE '%pooler%'";
  for (const member of members) await life.sql(member, end);
  for (const member of members)
    for (const database of ["orders", "orders_ro"])
      await life.until(`a client verifies the pooler of ${member.name}`, async () => {
        const { stdout } = await through(life, member, SECOND_HOP, {
          database,
          more: `sslmode=verify-full ${more}`,
        });
        return stdout === POOLED;
      });
}

function untilVerifying(life: ClusterLife, mode: string, warning: string | null): Promise<void> {
  return life.until(`all poolers have ${mode}`, async () => {
    const { warnings } = JSON.parse(
      (await life.ask(life.cluster.member("m1"), "status", "--output", "json")).stdout,
    );
    const { text = null } =
      warnings.find(({ code }: { code: string }) => code === "pooler-servers-unverified") ?? {};
    const inis = life.cluster.members.map((member) => filesOf(member)["pgbouncer.ini"]);
    const isWarned = warning === null ? text === null : text?.includes(warning);
    return isWarned && inis.every((ini) => ini?.includes(`server_tls_sslmode = ${mode}\n`));
  });
}

async function byClusterCa(life: ClusterLife): Promise<string> {
  const file = join(life.cluster.member("m1").directory, "cluster-ca.crt");
  writeFileSync(file, await life.command("certificates", "ca"));
  return `sslrootcert=${file}`;
}

describeLife(
  "TLS through poolers",
  () => makePooledCluster(),
  (part) => {
    part("both sides have it, and are verified by the cluster's CA", async (life) => {
      await bringUpPooled(life);
      await untilVerified(life, await byClusterCa(life));
      expect(filesOf(await life.primary())["pgbouncer.ini"]).toContain("server_tls_sslmode = verify-full");
    });

    part("a restart of the member changes no file, and no log has the password", async (life) => {
      const member = life.cluster.member("m3");
      await life.seen("it reads from its own host", ({ members }) => members[2]?.pooler?.standby === "m3");
      const before = filesOf(member);
      const told = life.countMemberEvents(member, "pooler.decided");
      await life.cluster.killMemberProcess(member);
      await life.cluster.start(member);
      await life.until("it has spoken", async () => life.countMemberEvents(member, "pooler.decided") > told);
      await life.untilWhole();
      await life.until("the files are as before", async () => Bun.deepEquals(filesOf(member), before));
      expect(life.countMemberEvents(member, "pooler.certificate-signed")).toBe(1);
      const password = before["users.txt"]?.split('"')[3] ?? "";
      const logs = ["postgresql", "supervisor", "pooler"].map((name) =>
        join(stateDirectoryOf(member), `${name}.log`),
      );
      for (const file of [member.logPath, ...logs])
        expect(readFileSync(file, "utf8")).not.toContain(password);
    });

    part("clients notice no replacement of the CA, and no revocation list", async (life) => {
      const before = filesOf(life.cluster.member("m1"));
      const load = await NodeLoad.start(life, life.cluster.members);
      await life.command("certificates", "rotate-authority");
      await life.command("role", "set", "app");
      await life.command(
        "role",
        "certificate",
        "app",
        "--out",
        join(life.cluster.member("m1").directory, "app"),
      );
      await life.command("role", "certificate", "revoke", "app", "--all");
      await load.untilRowsArrive();
      expect(await load.stop()).toMatchObject({ errors: [], lost: [], connects: load.clientCount });
      await untilVerified(life, await byClusterCa(life));
      const after = filesOf(life.cluster.member("m1"));
      for (const name of ["users.txt", "pooler.crt", "servers-ca.crt"])
        expect(after[name]).not.toBe(before[name]);
    });

    part("it shows the company's certificate, and then the next one, without a restart", async (life) => {
      const verifying = (ca: CompanyCa) =>
        `host=db.company.example hostaddr=127.0.0.1 sslrootcert=${ca.rootFile}`;
      const [first, next] = ["first", "next"].map(
        (name) => new CompanyCa(join(life.cluster.member("m1").directory, name)),
      );
      if (first === undefined || next === undefined) throw new Error("no CA");
      for (const member of life.cluster.members) {
        putFiles(member, first);
        await switchTo(life, member, ALL_KEYS);
        await untilPooled(life);
      }
      await untilVerified(life, verifying(first));
      await untilVerifying(
        life,
        "verify-ca",
        wording("describe-pooler-access-on", "m1, m2, m3", wording("certificate-does-not-name-host")),
      );
      const names = "DNS:db.company.example,IP:127.0.0.1";
      for (const member of life.cluster.members) putFiles(member, next, next.issue(member.name, { names }));
      await untilVerifying(life, "verify-full", null);
      const { certificateFile, keyFile } = next.issue("app");
      await untilVerified(life, `${verifying(next)} sslcert=${certificateFile} sslkey=${keyFile}`);
      const m3 = life.cluster.member("m3");
      // Its root is nowhere on the host.
      putFiles(m3, next, first.issue("m3", { names }));
      await untilVerifying(
        life,
        "require",
        wording("describe-pooler-access-on", "m3", wording("no-valid-chain")),
      );
      await life.until("m3 shows it", async () => {
        const login = { database: "orders_ro", more: `sslmode=verify-full ${verifying(first)}` };
        return (await through(life, m3, SECOND_HOP, login)).stdout === POOLED;
      });
      for (const member of life.cluster.members)
        expect(readFileSync(join(stateDirectoryOf(member), "pooler.log"), "utf8")).not.toMatch(
          /verify failed|not present in server cert/,
        );
      for (const member of life.cluster.members) {
        await switchTo(life, member, []);
        await untilPooled(life);
      }
      await untilVerified(life, await byClusterCa(life));
    });

    part("it takes no older TLS than PostgreSQL", async (life) => {
      const old = async () =>
        (
          await through(life, await life.primary(), "SELECT 1", {
            more: "sslmode=require ssl_max_protocol_version=TLSv1.2",
          })
        ).stdout;
      expect(await old()).toBe("1");
      await life.command("config", "set", "ssl_min_protocol_version=TLSv1.3");
      await life.until("TLS 1.2 is refused", async () => (await old()) === "");
      await untilVerified(life, await byClusterCa(life));
    });

    part("its password changes when a member is removed", async (life) => {
      await life.untilWhole();
      const [gone, left] = await life.standbys();
      if (gone === undefined || left === undefined) throw new Error("no standbys");
      const before = filesOf(left)["users.txt"];
      await life.command("member", "remove", gone.name, "--yes");
      await life.until("the pooler has another", async () => filesOf(left)["users.txt"] !== before);
      await untilVerified(life, await byClusterCa(life), [await life.primary(), left]);
    });
  },
  whyNoPgBouncer(),
);
