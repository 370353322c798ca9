/**
 * docs/guide/production.md: one site from three bare Debian 13 hosts, by hand. Then TLS, the poolers, a killed primary and a PITR on that cluster,
 * the restricted rules of docs/guide/operations.md, and the recovery without a key of docs/reference/lost-cluster.md.
 */
import { afterAll, expect } from "bun:test";
import { copyFileSync, mkdirSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { CONFIGURATION } from "../support/hosts/debian-cluster.ts";
import { type DebianHost, MACHINE_ADDRESS } from "../support/hosts/debian-hosts.ts";
import { WebhookReceiver } from "../support/monitoring/webhook-receiver.ts";
import { wording } from "../support/wording/wording.ts";
import { archiveNow, NEW_PASSWORD, PASSWORD } from "./runner/example-data.ts";
import { TAKE_IT_OVER } from "./runner/former-servers.ts";
import { expectSound, failOver, untilAllStream, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/production.md");
const operations = new Page("docs/guide/operations.md");
const lostCluster = new Page("docs/reference/lost-cluster.md");
const NOTES = "SELECT string_agg(note, ',' ORDER BY note) FROM notes";
const POOLER_PORT = 6432;
const RANDOM = "the output of: openssl rand -hex 32";

let receiver: WebhookReceiver;
/** The names of the events that the webhook has got. The page signs none. */
const told: string[] = [];
afterAll(() => receiver?.[Symbol.dispose]());

/** All that the page presupposes: the mounted storage and a webhook. */
async function provide(story: ManualHosts): Promise<void> {
  const storage = join(story.directory, "backup");
  mkdirSync(storage);
  for (const host of story.hosts) host.mount(storage, "/backup");
  await story.boot();
  receiver = new WebhookReceiver(MACHINE_ADDRESS);
  receiver.answer = async (request) => {
    told.push(JSON.parse(await request.text()).name);
    return new Response(null, { status: 204 });
  };
}

/** The page's psql writes a note from the application's host. @returns the address of the server that has taken it. */
async function write(story: ManualHosts, note: string): Promise<string> {
  const insert = `INSERT INTO notes VALUES ('${note}') RETURNING inet_server_addr()`;
  const said = await page.run("balancer", story.host("app"), {
    only: "psql",
    answers: { "Password for user app:": PASSWORD, "orders=>": `\\conninfo \\\\ ${insert} \\g \\q` },
  });
  expect(said).toContain(`port "${POOLER_PORT}"`);
  return /^ (10\.[\d.]+)$/m.exec(said)?.[1] ?? said;
}

/** @returns the notes as the application reads them on `client`, or why it cannot. */
async function notesFor(client: DebianHost, server: DebianHost, port: number): Promise<string> {
  const target = `host=${server.address} port=${port} user=app dbname=orders sslmode=require`;
  const { stdout, stderr } = await client.run(
    "env",
    `PGPASSWORD=${PASSWORD}`,
    "psql",
    "-XAtc",
    NOTES,
    target,
  );
  return `${stdout}${stderr}`.trim();
}

/** The hosts come back with their packages and files, without data, and guacamole does not run. */
async function loseAll({ hosts, dataDirectory }: ManualHosts): Promise<void> {
  const lose = async (host: DebianHost): Promise<void> => {
    await host.succeed("systemctl", "disable", "guacamole");
    await host.cutPower();
    for (const place of [
      "/var/lib/guacamole",
      dataDirectory,
      `${dataDirectory}.guacamole`,
      `${dataDirectory}.before-restore`,
    ])
      rmSync(join(host.root, place), { recursive: true, force: true });
  };
  await Promise.all(hosts.map(lose));
  await Promise.all(hosts.map((host) => host.boot()));
}

function untilNothingLacks(story: ManualHosts): Promise<void> {
  return story.untilNoneOf("doctor lacks nothing for production, and status has no warning", async () => {
    const { stdout } = await story.host("m1").run("guacamole", "doctor");
    const warnings = (await story.now()).warnings.map(({ text }) => text);
    return /^ok +production /m.test(stdout) ? warnings : [stdout];
  });
}

describeManual(import.meta.path, { debian: 13, image: "bare" }, (part) => {
  part("the packages and three files on each host make a cluster", async (story) => {
    await provide(story);
    const { file } = await story.package;
    const install = (host: DebianHost) =>
      page.run("packages", host, {
        only: "apt-get",
        fill: { "guacamole_VERSION_amd64.deb": basename(host.receive(file)) },
        answers: { "[Y/n]": "" },
      });
    await Promise.all(story.hosts.map(install));
    expect(await story.host("m1").succeed("cat", "/etc/debian_version")).toStartWith("13.");
    const random = async () => (await succeed(story.host("m1"), "openssl rand -hex 32")).trim();
    const [secret, passphrase] = [await random(), await random()];
    for (const host of story.hosts) {
      for (const only of ["systemctl", "install -d"]) await page.run("packages", host, { only });
      const fill = {
        [RANDOM]: secret,
        "zone-a": `zone-${host.name}`,
        "https://alerts.example/guacamole": receiver.url,
      };
      await page.write("host-file", host, { fill });
      await page.write("spec", host);
      await page.write("repository", host, { fill: { "cipher-pass=": `cipher-pass=${passphrase}` } });
    }
    await page.run("start", story.hosts);
    await story.seen("three members", ({ members }) => members.length === 3);
    await story.untilWhole();
    await story.until("commits wait for a standby", async () =>
      (await page.inline("guacamole status", story.host("m2"))).includes(
        wording("synchronous-any-of", "1", "m"),
      ),
    );
  });

  part("the parameters are in effect, and the first backup is made and tested", async (story) => {
    const m1 = story.host("m1");
    await page.run("backups", m1);
    await untilEachSays(story, "SELECT count(*) FROM pg_settings WHERE pending_restart", "0");
    await untilEachSays(story, "SELECT current_setting('shared_buffers') <> '128MB'", "t");
    await untilNothingLacks(story);
    expect(await page.inline("guacamole operation list", m1)).toMatch(/rehearsal .*succeeded/);
    expect(await succeed(m1, "guacamole backup key check /root/orders.key")).toMatch(/\d{8}-\d{6}F/);
    expect(await succeed(m1, "sudo -u postgres pgbackrest info")).toContain("cipher: aes-256-cbc");
  });

  part("the application gets through a pooler with verified TLS, and not without TLS", async (story) => {
    const [m1, primary] = [story.host("m1"), await story.primary()];
    await page.run("application", m1, { only: "role set" });
    await page.run("application", m1, { only: "role password", answers: NEW_PASSWORD });
    for (const only of ["database set", "certificates ca", "haproxy.cfg", "orders.dsn"])
      await page.run("application", m1, { only });
    const app = await story.addHost("app", "10.1.0.7", "postgres");
    for (const file of ["orders-ca.crt", "haproxy.cfg", "orders.dsn"])
      copyFileSync(join(m1.root, "root", file), join(app.root, "root", file));
    await page.run("balancer", app, { only: "apt-get", answers: { "[Y/n]": "" } });
    for (const only of ["cp ", "systemctl"]) await page.run("balancer", app, { only });
    await story.sql(primary, "SET ROLE app; CREATE TABLE notes (note text PRIMARY KEY)", "orders");
    expect(await write(story, "a")).toBe(primary.address);
    const [other = m1] = await story.standbys();
    for (const port of [5432, POOLER_PORT]) {
      const psql = (mode: string) => {
        const target = `host=${primary.address} port=${port} user=app dbname=orders sslmode=${mode}`;
        return other.run("env", `PGPASSWORD=${PASSWORD}`, "psql", "-XAtc", NOTES, target);
      };
      expect((await psql("require")).stdout).toBe("a\n");
      expect((await psql("disable")).exitCode).toBe(2);
    }
    await story.writeTo(
      story.hosts.map(({ name, address }) => ({ name, host: address, port: POOLER_PORT })),
      { username: "app", password: PASSWORD, database: "orders", pauseMs: 100 },
    );
  });

  part("the webhook is reached, and a switchover loses nothing", async (story) => {
    const former = await story.primary();
    const said = await page.run("verify", story.host("m1"), { fill: { m1: former.name } });
    expect(said).toContain(wording("no-acknowledged-commit-is-lost"));
    expect(told.filter((name) => name === "notifications.test")).toHaveLength(3);
    expect(await expectSound(story)).not.toBe(former);
  });

  part("a primary whose power is cut loses nothing, and the webhook is told", async (story) => {
    const promotions = () => told.filter((name) => name === "primary.promoted").length;
    await story.until("the webhook is told of the switchover", async () => promotions() > 0);
    await untilNothingLacks(story);
    const [former, before] = [await story.primary(), promotions()];
    const successor = await failOver(story);
    await story.until("the webhook is told of the failover", async () => promotions() > before);
    await former.boot();
    expect(await expectSound(story)).toBe(successor);
    expect(await write(story, "b")).toBe(successor.address);
  });

  part("a PITR from the first backup, across both timelines, gives the rows of its moment", async (story) => {
    const primary = await story.primary();
    await story.ledger.stop();
    const moment = await story.sql(primary, "SELECT clock_timestamp()");
    await write(story, "too late");
    await page.inline("guacamole restore begin", primary, { fill: { TIME: `'${moment}'` } });
    await untilEachSays(story, NOTES, "a,b", { database: "orders" });
    const restored = await untilAllStream(story);
    await story.expectNothingLost();
    expect(await write(story, "c")).toBe(restored.address);
  });

  part("the restricted rules admit one network, also through each pooler, and no other", async (story) => {
    const [inside, outside] = [story.host("app"), await story.addHost("other", "10.2.0.7", "postgres")];
    const [m1, primary] = [story.host("m1"), await story.primary()];
    const ways = [...story.hosts.map((host) => ({ host, port: POOLER_PORT })), { host: primary, port: 5432 }];
    const answers = (client: DebianHost) =>
      Promise.all(ways.map(({ host, port }) => notesFor(client, host, port)));
    const admitted = ways.map(() => "a,b,c");
    expect(await answers(outside)).toEqual(admitted);
    await operations.write("rules", m1);
    await operations.run("restrict", m1);
    // Open server connections would hide that PostgreSQL refuses a pooler.
    await story.sql(primary, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'");
    expect(await answers(inside)).toEqual(admitted);
    for (const said of await answers(outside)) expect(said).toMatch(/no pg_hba.conf entry|login rejected/);
    expect(await notesFor(m1, primary, 5432)).toContain("certificate");
    await untilNothingLacks(story);
  });

  part("without the key, pgBackRest and a takeover bring the data into a new cluster", async (story) => {
    const m1 = story.host("m1");
    await story.sql(await story.primary(), "INSERT INTO notes VALUES ('d')", "orders");
    await archiveNow(story);
    await loseAll(story);
    for (const host of story.hosts)
      await host.succeed("sed", "-i", '/^init = "auto"$/d; /^spec-file = /d', CONFIGURATION);
    lostCluster.configure("new-stanza", story.hosts);
    await lostCluster.run("plain-restore", m1);
    await Promise.all(story.hosts.map((host) => host.succeed("systemctl", "start", "guacamole")));
    await lostCluster.inline("guacamole form", m1);
    for (const host of story.hosts.filter((each) => each !== m1)) await story.join(host, m1);
    await lostCluster.run("plain-adopt", m1, { only: "adopt", ...TAKE_IT_OVER });
    for (const only of ["hba reset", "backup set"]) await lostCluster.run("plain-adopt", m1, { only });
    await untilAllStream(story);
    await story.until(
      "the application has its password, and all notes",
      async () => (await notesFor(story.host("app"), m1, POOLER_PORT)) === "a,b,c,d",
    );
    await archiveNow(story);
  });
});
