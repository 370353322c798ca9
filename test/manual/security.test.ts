/** docs/guide/security.md and docs/reference/access-control.md, on the quick start's cluster: each part meets what those before it have set. */
import { afterAll, expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { CompanyCa, type Issued } from "../support/identity/company-ca.ts";
import { LocalIssuer } from "../support/identity/local-issuer.ts";
import { page as backupPage } from "./runner/backup-steps.ts";
import { archiveNow, ExampleTable, PASSWORD } from "./runner/example-data.ts";
import { describeManual, type ManualHosts, tokenIn } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";
import { tellWithdrawals } from "./runner/withdrawal-steps.ts";

const page = new Page("docs/guide/security.md", "docs/reference/access-control.md");
/** The tests' own end of the hosts' network. */
const ISSUER = { name: "id.example.org", address: "10.0.0.254" };
const COMPANY_CA = "/root/corp-ca.pem";
/** Debian has no WAL-G. This one keeps WAL in a directory, and only with both keys. */
const WAL_G = `#!/bin/sh -e
test "$AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY" = "the-id the-secret-key"
case $1 in
  wal-push) cp "$2" /backup/wal/ ;;
  wal-fetch) cp "/backup/wal/$2" "$3" ;;
esac
`;

let company: CompanyCa;
let issuer: LocalIssuer | undefined;
afterAll(() => issuer?.stop());

const read = (file: string) => readFileSync(file, "utf8");

function give(host: DebianHost, name: string, { certificateFile, keyFile }: Issued): void {
  host.write(`/root/${name}.crt`, read(certificateFile));
  host.write(`/root/${name}.key`, read(keyFile), 0o600);
}

/** From the client's host. @returns who the session is, or why there is none. */
async function logIn(story: ManualHosts, { address }: DebianHost, options: string): Promise<string> {
  const conninfo = `host=${address} dbname=orders user=app ${options}`;
  const { stdout, stderr } = await story.host("client").run("psql", "-XAtwc", "SELECT user", conninfo);
  return `${stdout}${stderr}`.trim();
}

async function untilAllAnswer(story: ManualHosts, options: string, answer: RegExp): Promise<void> {
  for (const host of story.hosts)
    await story.until(`${host.name} answers ${answer} to: ${options}`, async () =>
      answer.test(await logIn(story, host, options)),
    );
}

/** From the client's host, which verifies the API by this CA. @returns the status of the answer; 0: there was none. */
async function ask(story: ManualHosts, url: string, token: string, ca = COMPANY_CA): Promise<number> {
  const options = ["-so", "/dev/null", "-w", "%{http_code}", "--cacert", ca, "--oauth2-bearer", token];
  return Number((await story.host("client").run("curl", ...options, `https://${url}`)).stdout);
}

async function configure(story: ManualHosts, block: string): Promise<void> {
  for (const host of story.hosts) {
    page.configure(block, host);
    await page.inline("systemctl restart guacamole", host);
  }
  await story.untilWhole();
}

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  let admin = "";

  part("the cluster runs, and a client has a host of its own", async (story) => {
    const m1 = story.host("m1");
    company = new CompanyCa(join(story.directory, "company"));
    // The hosts trust it, by a bundle alone.
    for (const host of story.hosts) host.write("/etc/ssl/certs/ca-certificates.crt", read(company.rootFile));
    admin = await story.startCluster();
    await new ExampleTable(story, "orders", "customers").create();
    const client = await story.addHost("client", "10.0.0.7");
    for (const host of [m1, client]) host.write(COMPANY_CA, read(company.rootFile));
  });

  tellWithdrawals(part);

  part("clients of one network get in without TLS", async (story) => {
    const m1 = story.host("m1");
    const plain = `password=${PASSWORD} sslmode=disable`;
    expect(await logIn(story, m1, plain)).toContain("no encryption");
    await page.run("without-tls", m1);
    for (const host of story.hosts) expect(await logIn(story, host, plain)).toBe("app");
    expect(await page.inline("guacamole hba explain", m1)).toContain("10.0.0.0/24");
  });

  part(
    "clients that get both CAs in time verify members before and after the CA is replaced",
    async (story) => {
      const [m1, client] = [story.host("m1"), story.host("client")];
      const distribute = async (file: string): Promise<string> => {
        await page.inline("guacamole certificates ca > ca.crt", m1);
        client.write(file, await m1.succeed("cat", "/root/ca.crt"));
        return `password=${PASSWORD} sslmode=verify-full sslrootcert=${file}`;
      };
      const old = await distribute("/root/old-ca.crt");
      await succeed(m1, "guacamole certificates rotate-authority --hold");
      const both = await distribute("/root/cluster-ca.crt");
      for (const options of [old, both]) expect(await logIn(story, m1, options)).toBe("app");
      await succeed(m1, "guacamole certificates resume");
      await untilAllAnswer(story, old, /certificate verify failed/);
      for (const host of story.hosts) expect(await logIn(story, host, both)).toBe("app");
    },
  );

  part("the API shows the company's certificate", async (story) => {
    for (const host of story.hosts) {
      give(host, "db1", company.issue(host.name, { names: `IP:${host.address}` }));
      await host.succeed("install", "-m", "644", "/root/db1.crt", "/etc/ssl");
      await host.succeed("install", "-m", "640", "-g", "ssl-cert", "/root/db1.key", "/etc/ssl/private");
    }
    await configure(story, "api-certificate");
    const status = ["guacamole", "status", "--endpoint", "10.0.0.1:8008", "--token", admin];
    expect(await story.host("m1").run(...status)).toMatchObject({ exitCode: 0 });
    // A CA that is named replaces those of the host.
    expect((await story.host("m1").run(...status, "--ca", "/root/ca.crt")).stderr).toContain("certificate");
    for (const { address } of story.hosts) {
      expect(await ask(story, `${address}:8008/v1/cluster`, admin)).toBe(200);
      expect(await ask(story, `${address}:8008/v1/cluster`, admin, "/root/cluster-ca.crt")).toBe(0);
    }
  });

  part("PostgreSQL shows it too, without a restart", async (story) => {
    const left = company.issue("app");
    company.revoke(left);
    give(story.host("client"), "revoked", left);
    give(story.host("client"), "valid", company.issue("app"));
    for (const host of story.hosts) {
      host.write("/etc/ssl/company.crt", read(company.rootFile));
      host.write("/etc/ssl/company.crl", company.lists());
    }
    const postmasters = () => Promise.all(story.hosts.map((host) => story.postmaster(host)));
    const before = await postmasters();
    await configure(story, "postgres-certificate");
    await untilAllAnswer(
      story,
      `password=${PASSWORD} sslmode=verify-full sslrootcert=${COMPANY_CA}`,
      /^app$/,
    );
    expect(await postmasters()).toEqual(before);
    await page.inline("guacamole doctor", story.host("m1"));
  });

  part("a token may do what its scope says, until it is revoked", async (story) => {
    const token = tokenIn(await page.run("token", story.host("m1")));
    expect(await ask(story, "10.0.0.1:8008/v1/cluster", token)).toBe(200);
    expect(await ask(story, "10.0.0.1:8008/v1/tokens", token)).toBe(403);
    await page.inline("guacamole token revoke bob", story.host("m1"));
    expect(await ask(story, "10.0.0.1:8008/v1/cluster", token)).toBe(401);
  });

  part("a provider whose CA the hosts trust makes the group dba administrators", async (story) => {
    const { certificateFile, keyFile } = company.issue(ISSUER.name, { names: `DNS:${ISSUER.name}` });
    issuer = await LocalIssuer.start({ cert: read(certificateFile), key: read(keyFile) }, 443, ISSUER);
    for (const host of story.hosts) await succeed(host, `echo ${ISSUER.address} ${ISSUER.name} >>/etc/hosts`);
    await page.run("sign-on", story.host("m1"));
    const [dba, guest] = [await issuer.sign(), await issuer.sign({ claims: { groups: ["guests"] } })];
    expect(await ask(story, "10.0.0.1:8008/v1/tokens", dba)).toBe(200);
    expect(await ask(story, "10.0.0.1:8008/v1/tokens", guest)).toBe(403);
  });

  part("a client certificate replaces a token", async (story) => {
    const [m1, client] = [story.host("m1"), story.host("client")];
    await configure(story, "certificate-port");
    for (const host of [m1, client]) give(host, "ann", company.issue("ann/OU=dba"));
    m1.write("/root/ca.crt", read(company.rootFile));
    expect(await page.run("client-certificate", m1)).toContain("cluster orders");
    const curl = `curl -so /dev/null -w '%{http_code}' --cacert ${COMPANY_CA} --cert ann.crt --key ann.key`;
    expect(await succeed(client, `${curl} https://10.0.0.1:8010/v1/tokens`)).toBe("200");
  });

  part("roles log in by certificates of both CAs, unless these are revoked", async (story) => {
    const [m1, client] = [story.host("m1"), story.host("client")];
    await page.inline("guacamole role certificate issue", m1);
    await page.inline("guacamole hba add hostssl", m1);
    give(client, "app", {
      certificateFile: join(m1.root, "root/app.crt"),
      keyFile: join(m1.root, "root/app.key"),
    });
    const by = (name: string) => `sslmode=require sslcert=/root/${name}.crt sslkey=/root/${name}.key`;
    for (const name of ["app", "valid"]) await untilAllAnswer(story, by(name), /^app$/);
    await untilAllAnswer(story, by("revoked"), /certificate revoked/);
    await page.inline("guacamole role certificate revoke", m1);
    await untilAllAnswer(story, by("app"), /certificate revoked/);
    expect(await page.inline("guacamole role certificate list", m1)).toMatch(/Z by local$/m);
  });

  part(
    "break-glass access lets a superuser in by the printed command, until it is revoked",
    async (story) => {
      const [m1, client] = [story.host("m1"), story.host("client")];
      const said = await page.inline("guacamole break-glass request", m1);
      const [password, command] = [/password +(\S+)/, /^\s*(psql .*)$/m].map((each) => each.exec(said)?.[1]);
      const psql = `PGPASSWORD='${password}' ${command} -XAtwc 'SHOW is_superuser'`;
      expect(await succeed(client, psql)).toBe("on\n");
      const [{ id }] = JSON.parse(await m1.succeed("guacamole", "break-glass", "list", "-o", "json"));
      await succeed(m1, `guacamole break-glass revoke ${id.slice(0, 4)}`);
      await story.until("it is refused", async () => (await client.run("sh", "-c", psql)).exitCode === 2);

      const answers = { "postgres=#": "CREATE TABLE came AS SELECT current_setting('is_superuser') \\g \\q" };
      await succeed(m1, "sudo guacamole break-glass local --reason INC-4711", { answers });
      expect(await story.sql(m1, "TABLE came")).toBe("on");
      expect(await page.inline("guacamole audit", m1)).toContain("INC-4711");
    },
  );

  part("keys in a file reach the commands, and neither files of guacamole's nor logs", async (story) => {
    const m1 = story.host("m1");
    await backupPage.run("directories", m1);
    await backupPage.run("archive", m1);
    for (const host of story.hosts) host.write("/usr/local/bin/wal-g", WAL_G, 0o755);
    const fill = { "ID=…": "ID=the-id", "KEY=…": "KEY=the-secret-key" };
    await page.run("key-file", story.hosts, { fill });
    const primary = await story.primary();
    expect(await story.sql(primary, "SHOW archive_command")).toContain("wal-g");
    await story.sql(primary, "CREATE TABLE archived ()");
    await archiveNow(story);
    for (const host of story.hosts) {
      expect((await host.run("runuser", "-u", "nobody", "cat", "/etc/wal-g.env")).stderr).toContain("denied");
      const places = ["/var/lib/guacamole", `${story.dataDirectory}.guacamole`, "/var/log"];
      expect(await host.run("grep", "-rl", "the-secret-key", ...places)).toMatchObject({
        stdout: "",
        exitCode: 1,
      });
    }
  });
});
