/** docs/guide/ansible.md: two sites from six bare hosts, and then a killed primary, a handover and back, an upgrade and a restore. */
import { afterAll, expect } from "bun:test";
import { chmodSync, copyFileSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import type { HostFinding } from "../../src/cli/members/host-finding.ts";
import { S3, S3Store } from "../support/backup/s3-store.ts";
import { AptSources, POSTGRES_SOURCE } from "../support/hosts/apt-sources.ts";
import { type DebianHost, MACHINE_ADDRESS } from "../support/hosts/debian-hosts.ts";
import { CompanyCa } from "../support/identity/company-ca.ts";
import { WebhookReceiver } from "../support/monitoring/webhook-receiver.ts";
import { LoneServer } from "../support/replication/logical-consumers.ts";
import { ROOT } from "../support/source-tree.ts";
import { testedBinary } from "../support/tested-binary.ts";
import { regex, wording } from "../support/wording/wording.ts";
import { commandsOf } from "./runner/blocks.ts";
import { answerOf, dataInodes, startTimes, untilEachSays } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/ansible.md");
const COMMANDS_MAX = 10;
const SECRETS = "/etc/guacamole/secrets";
const MAJOR = "SELECT current_setting('server_version_num')::int / 10000";
const NOTES = "SELECT string_agg(note, ',' ORDER BY note) FROM notes";
const TABLES = `CREATE TABLE notes (note text PRIMARY KEY);
  CREATE TABLE ledger (row bigint PRIMARY KEY, written_at timestamptz NOT NULL DEFAULT now())`;

let ca: CompanyCa;
let store: S3Store;
let receiver: WebhookReceiver;
let consumer: LoneServer;
afterAll(async () => {
  consumer?.stop();
  receiver?.[Symbol.dispose]();
  await store?.stop();
});

const westOf = (story: ManualHosts) => ["s1", "s2", "s3"].map((name) => story.host(name));
const allOf = (story: ManualHosts) => [...story.hosts, ...westOf(story)];
const read = (host: DebianHost, path: string) => readFileSync(join(host.root, path), "utf8");
const secret = (story: ManualHosts, name: string) =>
  read(story.host("admin"), `/root/secrets/${name}`).trim();

/** All that the page presupposes. */
async function provide(story: ManualHosts): Promise<DebianHost> {
  ca = new CompanyCa(join(story.directory, "ca"));
  mkdirSync(join(story.directory, "store"));
  store = new S3Store(join(story.directory, "store"), ca, MACHINE_ADDRESS);
  const sources = new AptSources(join(story.directory, "apt"), [17, 18]);
  for (const number of [1, 2, 3]) story.addHostThatIsOff(`s${number}`, `10.2.0.${number}`);
  const admin = story.addHostThatIsOff("admin", "10.0.0.9");
  const hosts = allOf(story);
  for (const host of [admin, ...hosts]) sources.offerTo(host);
  await story.boot([admin, ...hosts]);
  await Promise.all(
    [admin, ...hosts].map(async (host) => {
      await host.succeed("apt-get", "update");
      await host.install(...(host === admin ? ["openssh-client"] : ["openssh-server", "python3-apt"]));
    }),
  );
  await succeed(admin, "ssh-keygen -qN '' -t ed25519 -f ~/.ssh/id_ed25519");
  const addresses = hosts.map(({ address }) => address).join(" ");
  await succeed(admin, `ssh-keyscan -T 60 -t ed25519 ${addresses} > ~/.ssh/known_hosts`);
  for (const host of hosts)
    host.write("/root/.ssh/authorized_keys", read(admin, "/root/.ssh/id_ed25519.pub"));

  const { file } = await story.package;
  const clone = join(admin.root, "root/guacamole");
  cpSync(join(ROOT, "src/packaging/ansible"), join(clone, "src/packaging/ansible"), { recursive: true });
  cpSync(file, join(clone, "dist/packages", basename(file)));
  cpSync(testedBinary(), join(clone, "dist/guacamole"));
  await store.untilReady();
  return admin;
}

/** Step 2. */
function handIn(story: ManualHosts, admin: DebianHost): void {
  const place = (name: string) => join(admin.root, "root/secrets", name);
  copyFileSync(ca.rootFile, place(page.code("company.crt")));
  admin.write(`/root/secrets/${page.code("s3")}`, `${S3.secret}\n`);
  for (const { name, address } of allOf(story)) {
    const { certificateFile, keyFile } = ca.issue(name, { names: `IP:${address}` });
    copyFileSync(certificateFile, place(`${name}.crt`));
    copyFileSync(keyFile, place(`${name}.key`));
  }
}

/** The page's client writes a note. @returns the address of the server that has taken it. */
async function write(story: ManualHosts, note: string): Promise<string> {
  const said = await page.run("client", story.host("admin"), {
    environment: { PGPASSWORD: secret(story, "app") },
    answers: { "orders=>": `INSERT INTO notes VALUES ('${note}') RETURNING inet_server_addr() \\g \\q` },
  });
  return /^ (10\.[\d.]+)$/m.exec(said)?.[1] ?? said;
}

/** By PostgreSQL itself: one host of that site takes writes, and the five others stream. @returns that one. */
async function untilAllStream(story: ManualHosts, writing: readonly DebianHost[]): Promise<DebianHost> {
  const hosts = allOf(story);
  const role = `SELECT CASE WHEN pg_is_in_recovery() THEN (SELECT status FROM pg_stat_wal_receiver) ELSE 'primary' END`;
  let primary: DebianHost | undefined;
  await story.untilNoneOf("one host writes, and five stream", async () => {
    const roles = await Promise.all(hosts.map((host) => answerOf(host, role)));
    primary = writing.find((host) => roles[hosts.indexOf(host)] === "primary");
    return hosts.flatMap((host, at) =>
      host === primary || (roles[at] === "streaming" && primary) ? [] : [`${host.name}: ${roles[at]}`],
    );
  });
  return story.host(primary?.name ?? "");
}

/** Writes go on, the primary has each acknowledged row, and the consumer gets each. */
async function expectNothingMissed(story: ManualHosts): Promise<void> {
  await story.untilWritesGoOn();
  await story.expectNothingLost();
  const rows = story.ledger.acknowledged.map(({ row }) => row);
  await story.untilNoneOf("the consumer has every row", async () => {
    const there = new Set(consumer.sql("SELECT row FROM ledger").split("\n").map(Number));
    const missing = rows.filter((row) => !there.has(row));
    return missing.length === 0 ? [] : [`it lacks rows from ${missing[0]} on`, consumer.lastError];
  });
}

/** A new slot, and one on a former primary, takes a while to be whole on the standbys. */
function untilSlotIsCopied(story: ManualHosts, hosts: readonly DebianHost[]): Promise<void> {
  const copies = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'warehouse' AND NOT temporary";
  return untilEachSays(story, copies, "1", { hosts });
}

function untilDoctorLacksNothing(story: ManualHosts, hosts: readonly DebianHost[]): Promise<void> {
  return story.untilNoneOf("doctor lacks nothing", async () => {
    const lacks: string[] = [];
    for (const host of hosts) {
      const { stdout } = await host.run("guacamole", "doctor", "--output", "json");
      for (const { subject, state, detail } of JSON.parse(stdout) as readonly HostFinding[])
        if (state !== "good" && !OF_THIS_MACHINE.test(subject))
          lacks.push(`${host.name}, ${subject}: ${detail}`);
    }
    return lacks;
  });
}
/** The containers share a clock and a busy disk, and their PgBouncer is not the newest. */
const OF_THIS_MACHINE = regex`^(?:clock|${wording("postgresqls-disk")}|${wording("member-disk")}|PgBouncer)$`;

function untilNothingWarns(story: ManualHosts): Promise<void> {
  return story.untilNoneOf("neither site has a warning", async () => {
    const sites = await Promise.all(["m1", "s1"].map((name) => story.seenBy(story.host(name))));
    return sites.flatMap((seen) => seen?.warnings.map(({ text }) => `${seen.name}: ${text}`) ?? "no answer");
  });
}

/** Runs a site switchover once its dry run says that the other site is ready. */
async function handOver(story: ManualHosts, from: DebianHost, to: readonly DebianHost[]): Promise<void> {
  await story.untilNoneOf("the other site is ready", async () => {
    const { exitCode, stdout, stderr } = await from.run("guacamole", "site", "handover", "--dry-run");
    return exitCode === 0 ? [] : [`${stdout}${stderr}`];
  });
  await succeed(from, "guacamole site handover");
  await untilAllStream(story, to);
  await expectNothingMissed(story);
}

/** @returns once the store has the WAL that the primary has now. */
async function untilArchived(story: ManualHosts, primary: DebianHost): Promise<void> {
  const file = await story.sql(primary, "SELECT pg_walfile_name(pg_logical_emit_message(false, 'a', 'b'))");
  await story.sql(primary, "SELECT pg_switch_wal()");
  const folder = `pgbackrest/archive/${story.hosts.includes(primary) ? "east" : "west"}`;
  await story.untilNoneOf("the store has the latest WAL", async () => {
    const ids = (await store.list(folder)).filter((name) => /^\d+-\d+$/.test(name));
    const files = await Promise.all(ids.map((id) => store.list(`${folder}/${id}/${file.slice(0, 16)}`)));
    return files.flat().some((name) => name.startsWith(file)) ? [] : [`${folder} lacks ${file}`];
  });
}

describeManual(import.meta.path, { image: "bare" }, (part) => {
  part("three files, the secrets and at most ten commands make two sites", async (story) => {
    const admin = await provide(story);
    await page.run("prepare", admin);
    handIn(story, admin);
    receiver = new WebhookReceiver(MACHINE_ADDRESS, secret(story, "webhook"));
    const fill = {
      "guacamole_VERSION_amd64.deb": basename((await story.package).file),
      [/deb \[.*/.exec(page.text("sites-playbook"))?.[0] ?? "its source"]: POSTGRES_SOURCE,
      "https://alerts.example/guacamole": receiver.url,
      "s3.example": `${MACHINE_ADDRESS}:${store.port}`,
      "ACCESS-KEY": S3.key,
    };
    await page.write("inventory", admin);
    await page.write("sites-playbook", admin, { fill });
    await page.write("sites-spec", admin);
    const told = await page.run("sites-play", admin, { only: "ansible-playbook" });

    const commands = ["prepare", "sites-play"].flatMap((name) => commandsOf({ text: page.text(name) }));
    expect(commands.length).toBeLessThanOrEqual(COMMANDS_MAX);
    expect(commands).toHaveLength(8);
    const list = (path: string) => readdirSync(join(admin.root, path)).filter((name) => name[0] !== ".");
    expect(list("root").toSorted().join(" ")).toBe(
      "guacamole hosts.ini production.yml roles secrets spec.yaml state.key",
    );
    // Seven that the commands make, thirteen from the CA, and one from the store.
    expect(list("root/secrets")).toHaveLength(21);
    for (const name of ["east", "west", "link", "app", "warehouse", "webhook", "s3"])
      expect(told).not.toContain(secret(story, name));
    await untilAllStream(story, story.hosts);
  });

  part("each host has its own files, and the spec was in force from the first start", async (story) => {
    const [, key = ""] = /signed-by=([^\]]+)/.exec(page.text("sites-playbook")) ?? [];
    for (const host of allOf(story)) {
      const names = ["app", "company.crt", "link", `${host.name}.crt`, `${host.name}.key`, "state.pub"];
      expect(readdirSync(join(host.root, SECRETS)).toSorted()).toEqual(
        [...names, "warehouse", "webhook"].toSorted(),
      );
      const modes = `stat --format='%a %U:%G' ${SECRETS}/* /etc/guacamole/*.*ml /etc/pgbackrest.conf | sort -u`;
      expect(await host.succeed("sh", "-c", modes)).toBe("640 root:postgres\n");
      expect(await host.succeed("journalctl")).not.toContain(secret(story, "link"));
      await host.succeed("test", "-s", key);
      const settings = ["wal_level", "max_connections", "archive_mode"].map((x) => `current_setting('${x}')`);
      expect(await story.sql(host, `${MAJOR}, ${settings.join(", ")}`)).toBe("17|logical|200|on");
    }
    const { members } = await story.now();
    expect(members.map(({ name, tags }) => `${name} ${tags.zone}`).toSorted()).toEqual([
      "m1 a",
      "m2 b",
      "m3 c",
    ]);
  });

  part("a client and a consumer that trust the company's CA get through", async (story) => {
    const [admin, primary] = [story.host("admin"), await story.primary()];
    await admin.install("postgresql-client-15");
    await succeed(admin, "cp secrets/company.crt .");
    await untilSlotIsCopied(story, [primary]);
    await story.sql(primary, `SET ROLE app; ${TABLES}`, "orders");
    // PostgreSQL's user has to get to its directory.
    chmodSync(story.directory, 0o755);
    consumer = new LoneServer(join(ROOT, ".tools/postgresql-17/bin"), join(story.directory, "consumer"));
    consumer.sql("ALTER SYSTEM SET wal_retrieve_retry_interval = '1s'");
    consumer.sql("ALTER SYSTEM SET wal_receiver_timeout = '15s'");
    const fill = { PASSWORD: secret(story, "warehouse"), "/etc/ssl/company.crt": ca.rootFile };
    for (const text of ["SELECT pg_reload_conf()", TABLES, page.text("consumer", { fill })])
      expect(consumer.sql(text)).not.toContain("ERROR");
    expect(await write(story, "a")).toBe(primary.address);
    await story.writeTo(
      allOf(story).map(({ name, address }) => ({ name, host: address, port: 6432 })),
      { username: "app", password: secret(story, "app"), database: "orders", pauseMs: 100 },
    );
    await expectNothingMissed(story);
  });

  part("doctor lacks nothing once the first backup is rehearsed", async (story) => {
    await untilDoctorLacksNothing(story, [story.host("m1"), story.host("s1")]);
    const said = await page.run("sites-play", story.host("admin"), { only: "doctor" });
    expect(said.match(/^ok +production /gm)).toHaveLength(6);
    const key = read(story.host("admin"), "/root/state.key");
    story.host("m1").write("/root/state.key", key);
    expect(await succeed(story.host("m1"), "guacamole backup key check state.key")).toMatch(/\d{8}-\d{6}F/);
  });

  part("a killed primary loses nothing, and the receiver is told", async (story) => {
    await untilSlotIsCopied(story, story.hosts);
    const former = await untilAllStream(story, story.hosts);
    const before = receiver.accepted.length;
    await former.cutPower();
    await expectNothingMissed(story);
    await former.boot();
    expect(await untilAllStream(story, story.hosts)).not.toBe(former);
    await story.until("the receiver is told", async () =>
      receiver.accepted.slice(before).some(({ name }) => name === "primary.promoted"),
    );
  });

  part("the other site takes over with the consumer's slot, and archives", async (story) => {
    const before = await dataInodes(story, allOf(story));
    await handOver(story, story.host("m1"), westOf(story));
    expect(await write(story, "b")).toStartWith("10.2.0.");
    await untilArchived(story, await untilAllStream(story, westOf(story)));
    expect(await dataInodes(story, allOf(story))).toEqual(before);
  });

  part("a second run of the playbook changes nothing, also while the other site writes", async (story) => {
    const said = await page.run("sites-play", story.host("admin"), { only: "ansible-playbook" });
    expect(said.match(/^changed: .*/gm) ?? []).toEqual([]);
    expect(said.match(/^[ms]\d +: ok=\d+ +changed=0 /gm)).toHaveLength(6);
    await untilAllStream(story, westOf(story));
  });

  part("the same command leads back", async (story) => {
    await handOver(story, story.host("s1"), story.hosts);
    expect(await write(story, "c")).toStartWith("10.0.0.");
  });

  part("the upgrade keeps every row, the consumer and the link", async (story) => {
    await page.run("install-18", story.host("admin"));
    await untilArchived(story, await story.primary());
    await succeed(story.host("m1"), "guacamole postgres upgrade --to 18");
    await expectNothingMissed(story);
    await succeed(story.host("m1"), "guacamole postgres finish");
    await untilEachSays(story, MAJOR, "18", { hosts: allOf(story) });
    await untilAllStream(story, story.hosts);
    expect(await write(story, "d")).toStartWith("10.0.0.");
    await untilEachSays(story, NOTES, "a,b,c,d", { hosts: allOf(story), database: "orders" });
    await expectNothingMissed(story);
    await untilNothingWarns(story);
  });

  part("a renewed certificate without its key stops the run at the first host", async (story) => {
    const [admin, m2] = [story.host("admin"), story.host("m2")];
    const [key, before] = [read(admin, "/root/secrets/m1.key"), read(m2, `${SECRETS}/m2.crt`)];
    handIn(story, admin);
    admin.write("/root/secrets/m1.key", key);
    const said = await page.run("sites-play", admin, { only: "ansible-playbook", exitCode: 2 });
    expect(said).toMatch(regex`WRONG +${wording("postgresqls-certificate")}`);
    expect(read(m2, `${SECRETS}/m2.crt`)).toBe(before);
    expect(await write(story, "e")).toStartWith("10.0.0.");
  });

  part("a run that still says 17 renews certificates, applies a spec and replaces a host", async (story) => {
    const admin = story.host("admin");
    const [lost = admin] = await story.standbys();
    const others = allOf(story).filter((host) => host !== lost);
    const started = await startTimes(story, others);
    await lost.cutPower();
    const data = [story.dataDirectory, `${story.dataDirectory}.guacamole`, "/var/lib/guacamole"];
    for (const path of [...data, "/etc/guacamole", "/etc/pgbackrest.conf"])
      rmSync(join(lost.root, path), { recursive: true });
    await lost.boot();
    await lost.succeed("dpkg", "--purge", "guacamole");
    handIn(story, admin);
    // With the paths that 'spec export --full' writes.
    const spec = page.text("sites-spec").replaceAll(SECRETS, "secrets");
    admin.write("/root/spec.yaml", spec.replace("max_connections: 200", "$&, work_mem: 9MB"));

    await page.run("sites-play", admin, { only: "ansible-playbook" });
    await untilAllStream(story, story.hosts);
    await untilEachSays(story, `${MAJOR}, current_setting('work_mem')`, "18|9MB", { hosts: allOf(story) });
    for (const { name, address } of allOf(story))
      for (const port of [5432, 6432])
        await story.until(`${name} shows its new certificate on ${port}`, async () => {
          const server = ["-starttls", "postgres", "-connect", `${address}:${port}`];
          const { stdout } = await admin.run("openssl", "s_client", ...server);
          const [shown = "none"] = /-----BEGIN[^-]+-----[^-]+/.exec(stdout) ?? [];
          return read(admin, `/root/secrets/${name}.crt`).startsWith(shown);
        });
    expect(await startTimes(story, others)).toEqual(started);
    await expectNothingMissed(story);
  });

  part("a restore gives both sites the rows of its moment", async (story) => {
    const primary = await story.primary();
    await story.untilNoneOf("a backup of the new major is complete", async () => {
      const listed = await primary.succeed("guacamole", "backup", "list");
      const ofThisMajor = new RegExp(
        regex`^(?!.*${wording("backup-commands-other-major")}).*\bfull {2}`,
        "m",
      );
      return ofThisMajor.test(listed) ? [] : [listed];
    });
    await story.untilWritesGoOn();
    await story.ledger.stop();
    await expect(story.ledger.findMissingRows()).resolves.toEqual([]);
    const moment = await story.sql(primary, "SELECT clock_timestamp() AT TIME ZONE 'UTC'");
    await write(story, "too late");
    await succeed(primary, `guacamole restore begin --to '${moment}'`);
    await untilEachSays(story, NOTES, "a,b,c,d,e", { hosts: allOf(story), database: "orders" });
    await untilAllStream(story, story.hosts);
    await story.expectNothingLost();
    expect(await write(story, "f")).toStartWith("10.0.0.");
    await untilEachSays(story, NOTES, "a,b,c,d,e,f", { hosts: allOf(story), database: "orders" });
    expect(consumer.sql("ALTER SUBSCRIPTION warehouse DISABLE")).toBe("");
    await page.run("new-slot", primary);
    await untilSlotIsCopied(story, [await story.primary()]);
  });
});
