/** A PostgreSQL whose clients verify it by the company's CA, and log in with certificates of that CA, is taken over. */
import { expect } from "bun:test";
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ExistingServerDocument } from "../../../src/api/adopt/existing-server-documents.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { commonNameOf } from "../../../src/cluster/identity/common-name.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { runAs } from "../../support/adopt/old-servers.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { CompanyCa, type Issued } from "../../support/identity/company-ca.ts";
import { ALL_KEYS, fileOf, logIn, putFiles, switchTo, whoIs } from "../../support/identity/company-hosts.ts";
import { wording } from "../../support/wording/wording.ts";

const RULES = "local all all trust\nlocal replication all trust\nhostssl all app all cert\n";

let ca: CompanyCa;
let app: Issued;

function startOldServer(life: ClusterLife, member: LocalMember): void {
  const settings = {
    port: String(member.postgresPort),
    unix_socket_directories: member.socketDirectory,
    ssl: "on",
    ssl_cert_file: fileOf(member, "certificate-file"),
    ssl_key_file: fileOf(member, "key-file"),
    ssl_ca_file: fileOf(member, "client-ca-file"),
    ssl_crl_file: fileOf(member, "client-crl-file"),
  };
  const lines = Object.entries(settings).map(([name, value]) => `${name} = '${value}'\n`);
  appendFileSync(join(member.dataDirectory, "postgresql.conf"), lines.join(""));
  runAs(life, "pg_ctl", "-D", member.dataDirectory, "-w", "-l", `${member.dataDirectory}.log`, "start");
}

async function planOf(life: ClusterLife): Promise<ExistingServerDocument | null> {
  const { stdout } = await life.ask(
    life.cluster.member("m1"),
    "adopt",
    "m1",
    "--durability",
    "quorum",
    "--dry-run",
    "--output",
    "json",
  );
  return stdout === "" ? null : (JSON.parse(stdout) as ExistingServerDocument);
}

describeLife(
  "a database with the company's certificates",
  () => makeCluster(3),
  (part) => {
    part("is not taken over before each host's file names them, and the plan has the lines", async (life) => {
      const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
      ca = new CompanyCa(join(m1.directory, "ca"));
      app = ca.issue("app");
      for (const member of life.cluster.members) putFiles(member, ca);
      runAs(life, "initdb", "-N", "-D", m1.dataDirectory, "-U", "postgres", "--auth=trust");
      writeFileSync(join(m1.dataDirectory, "pg_hba.conf"), RULES);
      startOldServer(life, m1);
      await life.sql(m1, "CREATE ROLE app LOGIN");
      const from = ["-h", m1.socketDirectory, "-p", String(m1.postgresPort), "-U", "postgres"];
      runAs(life, "pg_basebackup", "-NR", "-D", m2.dataDirectory, "-c", "fast", ...from);
      startOldServer(life, m2);
      // A standby is compared by a whole page of WAL.
      await life.sql(m1, "CREATE TABLE kept AS SELECT generate_series(1, 1000)");
      expect(await logIn(life, m1, ca, "app", app)).toBe("app");
      await life.form();

      await life.until(
        "each host is in the way",
        async () =>
          (await planOf(life))?.obstacles.filter((each) => each.includes("client-ca-file")).length === 3,
      );
      const { stdout } = await life.ask(m1, "adopt", "m1", "--durability", "quorum", "--dry-run");
      for (const key of ALL_KEYS) expect(stdout).toContain(`${key} = "${fileOf(m2, key)}"`);
      expect((await life.ask(m1, "adopt", "m1", "--durability", "quorum", "--yes")).exitCode).toBe(3);
      for (const member of life.cluster.members) await switchTo(life, member, ALL_KEYS);
      await life.until("nothing is in the way", async () => (await planOf(life))?.obstacles.length === 0);
      expect((await life.ask(m1, "adopt", "m1", "--durability", "quorum", "--dry-run")).stdout).toContain(
        wording("can-sign-for-every-role"),
      );
    });

    part(
      "never shows its clients another certificate, nor refuses theirs, while it is taken over",
      async (life) => {
        const answers = new Set<string>();
        let isOver = false;
        const clients = life.cluster.members.map(async (member) => {
          while (!isOver) {
            answers.add(await logIn(life, member, ca, "app", app));
            await Bun.sleep(20);
          }
        });
        try {
          expect(
            await life.ask(life.cluster.member("m1"), "adopt", "m1", "--durability", "quorum", "--yes"),
          ).toMatchObject({
            exitCode: 0,
          });
          await life.untilWhole();
        } finally {
          isOver = true;
          await Promise.all(clients);
        }
        expect([...answers].filter((said) => /certificate|unknown ca|pg_hba/.test(said))).toEqual([]);
        for (const member of life.cluster.members)
          expect(await logIn(life, member, ca, "app", app)).toBe("app");
        const clones = life.cluster.members.map((member) =>
          life.countEvents(member, "supervisor.clone.started"),
        );
        expect(clones).toEqual([0, 0, 1]);
      },
    );

    part("lets them in after a failover, and its old primary is rewound", async (life) => {
      const [former, standbys] = [await life.primary(), await life.standbys()];
      for (const member of standbys) await life.cluster.killEverything(member);
      await life.sql(former, "SET synchronous_commit = local; CREATE TABLE forked ()");
      await life.cluster.killEverything(former);
      await Promise.all(standbys.map((member) => life.cluster.start(member)));
      const successor = await life.successorOf(former);
      expect(await logIn(life, successor, ca, "app", app, "target_session_attrs=read-write")).toBe("app");
      await life.cluster.start(former);
      await life.untilWhole();
      expect(life.countEvents(former, "supervisor.rewind.started")).toBe(1);
      expect(life.countEvents(former, "supervisor.clone.started")).toBe(0);
      expect(await logIn(life, former, ca, "app", app)).toBe("app");
    });

    part("refuses a certificate of the company with a member's name", async (life) => {
      for (const { id } of (await life.now()).members) {
        const named = ca.issue(commonNameOf(id as MemberId));
        const said = await logIn(
          life,
          await life.primary(),
          ca,
          "guacamole_replicator",
          named,
          "replication=true",
        );
        expect(said).toContain("no password supplied");
      }
    });

    part("keeps a removed member out, and lets the others in", async (life) => {
      const [primary, [gone, staying]] = [await life.primary(), await life.standbys()];
      if (gone === undefined || staying === undefined) throw new Error("there are two standbys");
      const conninfoOf = async (member: LocalMember) =>
        `${await life.sql(member, "SHOW primary_conninfo")} dbname=postgres`;
      const [old, present] = [await conninfoOf(gone), await conninfoOf(staying)];
      await life.cluster.killEverything(gone);
      expect(await whoIs(life, old)).toBe("guacamole_replicator");
      expect(await life.ask(primary, "member", "remove", gone.name, "--yes")).toMatchObject({ exitCode: 0 });
      await life.until("it is refused", async () =>
        (await whoIs(life, old)).includes("password authentication failed"),
      );
      await life.until(
        "the other gets in",
        async () => (await whoIs(life, present)) === "guacamole_replicator",
      );
    });
  },
);
