/** A running cluster gets a company's certificates and CA for PostgreSQL, host by host. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { MemberId } from "../../../src/base/ids.ts";
import type { ReleaseResult } from "../../../src/cli/adopt/released.ts";
import { commonNameOf } from "../../../src/cluster/identity/common-name.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { runAs } from "../../support/adopt/old-servers.ts";
import { type ClusterLife, describeLife, makeCluster, stateDirectoryOf } from "../../support/cluster-life.ts";
import { CompanyCa, type Issued } from "../../support/identity/company-ca.ts";
import { ALL_KEYS, logIn, putFile, putFiles, switchTo, whoIs } from "../../support/identity/company-hosts.ts";
import { guacamole } from "../../support/tested-binary.ts";
import { wording } from "../../support/wording/wording.ts";

const REPLICATOR = "guacamole_replicator";
const STREAMS = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'";
const PSS = ["-sigopt", "rsa_padding_mode:pss"];

let ca: CompanyCa;
let app: Issued;

const passwordOf = (member: LocalMember) =>
  readFileSync(join(stateDirectoryOf(member), "member.pgpass"), "utf8")
    .trim()
    .split(":")
    .at(-1) ?? "";

function untilIn(life: ClusterLife, member: LocalMember): Promise<void> {
  return life.until(
    `the company's client gets in on ${member.name}`,
    async () => (await logIn(life, member, ca, "app", app)) === "app",
  );
}

async function untilWarned(life: ClusterLife, ...words: readonly string[]): Promise<void> {
  await life.seen(`the warnings about certificates are: ${words.join("; ")}`, ({ warnings }) => {
    const texts = warnings.filter(({ code }) => code === "certificate").map(({ text }) => text);
    return texts.length === words.length && words.every((word) => texts.some((text) => text.includes(word)));
  });
}

/** Proves that new connections between members work, not only the old ones. */
async function reconnect(life: ClusterLife): Promise<void> {
  const primary = await life.primary();
  await life.sql(primary, "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_replication");
  await life.until("the standbys stream again", async () => (await life.sql(primary, STREAMS)) === "2");
  await life.untilWritesGoOn();
}

describeLife(
  "PostgreSQL with a company's certificates",
  () => makeCluster(3),
  (part) => {
    part("gets them host by host, without a restart, and warns while the hosts differ", async (life) => {
      await life.bringUp();
      await life.startWriting();
      ca = new CompanyCa(join(life.cluster.member("m1").directory, "ca"), ["rsa:2048"]);
      app = ca.issue("app");
      await life.sql(await life.primary(), "CREATE ROLE app LOGIN");
      await life.command("hba", "add", "hostssl", "all", "app", "all", "cert", "--before", "1");
      const before = await life.now();
      const postmasters = () => life.cluster.members.map((member) => life.cluster.postmasterPid(member));
      const started = postmasters();
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      putFiles(primary, ca, ca.issue(primary.name, { key: ["rsa:2048"], signature: PSS }));
      await switchTo(life, primary, ALL_KEYS);
      await untilIn(life, primary);
      await untilWarned(life, wording("shows-cluster-certificate"), wording("does-not-trust-ca"));
      await reconnect(life);
      for (const member of standbys) {
        // It lets members in without a password, as a server would that does not know it.
        const conninfo = await life.sql(member, "SHOW primary_conninfo");
        expect(await whoIs(life, `${conninfo} port=${member.postgresPort} dbname=postgres`)).toContain(
          "channel binding required",
        );
        putFiles(member, ca);
        await switchTo(life, member, ALL_KEYS);
        await untilIn(life, member);
      }
      await untilWarned(life);
      await reconnect(life);
      expect(postmasters()).toEqual(started);
      expect((await life.now()).reign?.epoch).toBe(before.reign?.epoch);
      expect(await life.command("hba", "show")).toContain("clientcert=verify-ca");
    });

    part("lets no certificate of the company in as a member, nor the password alone", async (life) => {
      const primary = await life.primary();
      const [{ id } = { id: "" }] = (await life.now()).members;
      const named = ca.issue(commonNameOf(id as MemberId));
      for (const protocol of ["", "replication=true"]) {
        const said = await logIn(life, primary, ca, REPLICATOR, named, `password=guessed ${protocol}`);
        expect(said).toContain("password authentication failed");
      }
      const server = `host=127.0.0.1 port=${primary.postgresPort} dbname=postgres sslmode=require`;
      expect(await whoIs(life, `${server} user=${REPLICATOR} password=${passwordOf(primary)}`)).toContain(
        "requires a valid client certificate",
      );
      for (const member of life.cluster.members) {
        const state = stateDirectoryOf(member);
        const files = [
          member.logPath,
          ...["postgresql.conf", "postgresql.log", "supervisor.log"].map((name) => join(state, name)),
        ];
        for (const file of files) expect(readFileSync(file, "utf8")).not.toContain(passwordOf(member));
      }
    });

    part("takes a replaced certificate, and keeps the old one while the pair does not fit", async (life) => {
      const primary = await life.primary();
      const next = ca.issue(primary.name, { days: 3 });
      putFile(primary, "certificate-file", readFileSync(next.certificateFile, "utf8"));
      await untilWarned(life, wording("does-not-belong-to-certificate"));
      await switchTo(life, primary, ALL_KEYS);
      await untilWarned(life, wording("does-not-belong-to-certificate"));
      expect(await logIn(life, primary, ca, "app", app)).toBe("app");
      putFile(primary, "key-file", readFileSync(next.keyFile, "utf8"));
      await untilWarned(life, wording("postgresqls-own-certificate", wording("is-valid-until")));
      const leaf = readFileSync(next.certificateFile, "utf8").split("\n").slice(1, 4).join("\n");
      const command = [
        "openssl",
        "s_client",
        "-starttls",
        "postgres",
        "-connect",
        `127.0.0.1:${primary.postgresPort}`,
      ];
      await life.until("a client sees it", async () =>
        Bun.spawnSync(command).stdout.toString().includes(leaf),
      );
      putFiles(primary, ca);
      await untilWarned(life);
      putFile(primary, "client-crl-file", ca.lists().replace("\n", "\n!\n"));
      await untilWarned(life, wording("it-would-not-start"));
      putFile(primary, "client-crl-file", ca.lists());
      await untilWarned(life);
    });

    part("refuses what either CA has revoked, and says where it cannot", async (life) => {
      const primary = await life.primary();
      const stolen = ca.issue("app");
      expect(await logIn(life, primary, ca, "app", stolen)).toBe("app");
      ca.revoke(stolen);
      putFile(primary, "client-crl-file", ca.lists());
      await life.until("it is refused", async () =>
        (await logIn(life, primary, ca, "app", stolen)).includes("revoked"),
      );

      const directory = join(primary.directory, "ca");
      expect(await life.command("role", "certificate", "app", "--out", directory)).toContain(
        wording("note-postgresql-shows-certificate", "CN=Company Issuing"),
      );
      const ours = { certificateFile: join(directory, "app.crt"), keyFile: join(directory, "app.key") };
      expect(await logIn(life, primary, ca, "app", ours)).toBe("app");
      await life.command("role", "certificate", "revoke", "app", "--all");
      await life.until("it is refused", async () =>
        (await logIn(life, primary, ca, "app", ours)).includes("revoked"),
      );
      expect(await logIn(life, primary, ca, "app", app)).toBe("app");

      await switchTo(
        life,
        primary,
        ALL_KEYS.filter((key) => key !== "client-crl-file"),
      );
      await untilWarned(
        life,
        wording("accepts-revoked-role-certificates"),
        wording("has-no-revocation-lists"),
      );
      expect(await logIn(life, primary, ca, "app", app)).toBe("app");
      await switchTo(life, primary, ALL_KEYS);
      await untilWarned(life);
      await reconnect(life);
    });

    part("changes the members' password with the cluster's CA, and repairs it", async (life) => {
      const primary = await life.primary();
      const before = passwordOf(primary);
      await life.command("certificates", "rotate-authority");
      await reconnect(life);
      expect(passwordOf(primary)).not.toBe(before);
      const verifier = () =>
        life.sql(primary, `SELECT rolpassword FROM pg_authid WHERE rolname = '${REPLICATOR}'`);
      const right = await verifier();
      await life.sql(primary, `ALTER ROLE ${REPLICATOR} PASSWORD 'of an earlier time'`);
      await life.until("the role has its password again", async () => (await verifier()) === right);
      await life.sql(primary, `ALTER ROLE ${REPLICATOR} VALID UNTIL '2020-01-01'`);
      const end = `SELECT rolvaliduntil FROM pg_authid WHERE rolname = '${REPLICATOR}'`;
      await life.until("it does not expire", async () => (await life.sql(primary, end)) === "infinity");
      await reconnect(life);
      expect(await logIn(life, primary, ca, "app", app)).toBe("app");
    });

    part("gives them up on one host, and fails over from there", async (life) => {
      const primary = await life.primary();
      await switchTo(life, primary, []);
      await untilWarned(life, wording("shows-cluster-certificate"), wording("does-not-trust-ca"));
      const rule = `SELECT DISTINCT auth_method FROM pg_hba_file_rules WHERE type = 'hostssl' AND user_name = '{${REPLICATOR}}'`;
      await life.until("it asks for no password", async () => (await life.sql(primary, rule)) === "cert");
      await reconnect(life);
      await life.cluster.killEverything(primary);
      await untilIn(life, await life.successorOf(primary));
      await life.cluster.start(primary);
      await life.untilWhole();
      await life.expectNothingLost();
    });

    part("is let go with the same certificate, and with standbys that stream", async (life) => {
      const [primary, standbys] = [await life.primary(), await life.standbys()];
      await life.command("pause", "--reason", "no more guacamole");
      await life.untilWhole();
      for (const member of life.cluster.members) await life.cluster.killMemberProcess(member);
      for (const member of [...standbys, primary]) {
        const released = await guacamole(
          "release",
          "--config",
          member.configPath,
          "--yes",
          "--output",
          "json",
        );
        expect(released).toMatchObject({ exitCode: 0 });
        const [, ...options] = (JSON.parse(released.stdout) as ReleaseResult).startCommand.split(" ");
        runAs(life, "pg_ctl", ...options, "-w");
      }
      await life.until("its standbys stream", async () => (await life.sql(primary, STREAMS)) === "2");
      expect(await logIn(life, primary, ca, "app", app)).toBe("app");
      for (const { dataDirectory } of life.cluster.members)
        runAs(life, "pg_ctl", "-D", dataDirectory, "stop");
    });
  },
);
