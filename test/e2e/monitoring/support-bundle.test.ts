/** `guacamole support-bundle` on real members that have a secret in each place where people leave one. */

import { expect } from "bun:test";
import { appendFileSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, socketOf } from "../../support/cluster-life.ts";
import { guacamole, testedBinary } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const planted = new Set<string>();
let bundles = 0;

/** No pattern could tell it from other words. */
function secret(place: string): string {
  planted.add(`Zq7${place}+x9`);
  return `Zq7${place}+x9`;
}

function makePlantedCluster(): LocalCluster {
  const cluster = makeCluster(3);
  for (const member of cluster.members) {
    const hook = join(member.directory, "hook");
    writeFileSync(hook, `#!/bin/sh\necho ${secret("hook")} >&2\nexit 1\n`, { mode: 0o755 });
    const lines = [
      `# ${secret("comment")}`,
      `[hooks]\non-role-change = "${hook}"\non-event = "${hook}"\nattempts = 1`,
      `[notify]\nwebhook-url = "http://127.0.0.1:${member.apiPort}/${secret("webhook")}"`,
      `webhook-secret-file = "${hook}.key"`,
    ];
    writeFileSync(`${hook}.key`, btoa(secret("webhook-key-that-is-long-enough")), { mode: 0o600 });
    appendFileSync(member.configPath, `\n${lines.join("\n")}\n`);
  }
  return cluster;
}

/** Makes a bundle, unpacks it with the system's tar, and searches it for all secrets. */
async function bundleAt({ cluster }: ClusterLife, member: LocalMember) {
  bundles += 1;
  const directory = join(cluster.root, `bundle-${bundles}`);
  const file = `${directory}.tar.gz`;
  const run = await guacamole("support-bundle", file, "--config", member.configPath);
  expect(run).toMatchObject({ exitCode: 0, stderr: "" });
  expect(statSync(file).mode & 0o777).toBe(0o600);
  mkdirSync(directory);
  const tar = Bun.spawnSync(["tar", "-xzf", file, "-C", directory, "--strip-components=1"]);
  expect([tar.exitCode, tar.stderr.toString()]).toEqual([0, ""]);
  const read = (path: string) => readFileSync(join(directory, path), "utf8");
  const paths = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((path) =>
    statSync(join(directory, path)).isFile(),
  );
  const forms = [...planted].flatMap((text) => [
    text,
    encodeURIComponent(text),
    // In base64 a text has three forms, by its position.
    ...[0, 1, 2].map((shift) => btoa(text.slice(shift)).slice(0, -4)),
  ]);
  const leaks = paths.flatMap((path) =>
    read(path)
      .split("\n")
      .filter(
        (line) => forms.some((form) => line.includes(form)) || /PRIVATE KEY|SCRAM-SHA-256\$\d/.test(line),
      )
      .map((line) => `${path}: ${line}`),
  );
  expect(leaks).toEqual([]);
  return { file, said: run.stdout, read, paths };
}

async function plantInLog(life: ClusterLife, member: LocalMember): Promise<void> {
  for (const statement of [
    `ALTER ROLE app PASSWORD '${secret("alter")}'`,
    `SELECT 1,\n'${secret("second-line")}',\n'LOG:  database system ${secret("like-a-message")}'`,
    `CREATE SUBSCRIPTION s CONNECTION 'host=/nowhere password=${secret("subscription")}' PUBLICATION p`,
    `CREATE TEMP TABLE t (a text UNIQUE); INSERT INTO t VALUES ('${secret("row")}'), ('${secret("row")}')`,
    `SELECT '${secret("value")}'::int`,
    `DO $$ BEGIN RAISE LOG '${secret("raised")}'; END $$`,
    `SET application_name = '${secret("application")}'; CHECKPOINT; SELECT pg_switch_wal()`,
  ])
    await life.sql(member, statement);
}

describeLife("a support bundle", makePlantedCluster, (part) => {
  part("has the files of all members, and none of the planted secrets", async (life) => {
    await life.bringUp("orders");
    const [m1, m2] = [life.cluster.member("m1"), life.cluster.member("m2")];
    const setArchive = (key: string) =>
      life.command("config", "set", `archive_command=echo ${secret(key)}; false`, "archive_mode=on");
    await setArchive("former-archive");
    await life.command("config", "set", "log_statement=all", "log_line_prefix=%m [%p] %a ", "work_mem=5MB");
    await life.command("config", "set", `app.tenant=${secret("parameter")}`, "--declare");
    for (const [name, format] of Object.entries({ m2: "csvlog", m3: "jsonlog" }))
      await life.command(
        "config",
        "set",
        "logging_collector=on",
        `log_destination=${format}`,
        "--member",
        name,
      );
    const ldap = `ldapserver=localhost ldapbasedn=dc=x ldapbinddn=${secret("dn")} ldapbindpasswd=${secret("ldap")}`;
    await life.command(
      "hba",
      "add",
      `host all nobody 192.0.2.1/32 ldap ${ldap}`,
      "--comment",
      secret("rule"),
    );
    await life.command("role", "set", "app", "--login", "--set", `app.code=${secret("role-setting")}`);
    const password = [testedBinary(), "role", "password", "app", "--stdin", "--socket", socketOf(m1)];
    expect(await Bun.spawn(password, { stdin: Buffer.from(secret("password")) }).exited).toBe(0);
    for (const command of [
      ["token", "create", "ann", "--scope", "viewer"],
      ["member", "add"],
    ]) {
      const { token } = JSON.parse(await life.command(...command, "--output", "json"));
      planted.add(token);
    }
    await life.command("restart", "--yes");
    await life.untilWhole();
    const primary = await life.primary();
    for (const member of life.cluster.members) await plantInLog(life, member);
    await life.until(
      "the archiver fails",
      async () => (await life.sql(primary, "SELECT failed_count > 0 FROM pg_stat_archiver")) === "t",
    );
    await setArchive("archive");
    await life.seen("failed notifications are a warning", ({ warnings }) =>
      warnings.some(({ code }) => code.startsWith("notif")),
    );
    expect(readFileSync(`${m1.dataDirectory}.guacamole/postgresql.log`, "utf8")).toContain(secret("raised"));

    const { file, said, read } = await bundleAt(life, m2);
    expect(said).toContain(wording("with-files-of", "m1, m2, m3"));
    const roles = life.cluster.members.map(
      ({ name }) => JSON.parse(read(`members/${name}/consensus.json`)).role,
    );
    expect(roles.toSorted()).toEqual(["follower", "follower", "leader"]);
    for (const { name } of life.cluster.members) {
      expect(read(`members/${name}/metrics.txt`)).toContain("guacamole_");
      expect(read(`members/${name}/member.log`)).toContain("hook.failed");
      expect(read(`members/${name}/supervisor.log`)).toContain("supervisor.");
      expect(read(`members/${name}/guacamole.toml`)).toContain('notify.webhook-url = "***"');
      expect(read(`members/${name}/postgresql-settings.txt`)).toContain('work_mem = "5120"');
      expect(read(`members/${name}/postgresql-control.txt`)).toContain("Database cluster state");
      const log = read(`members/${name}/postgresql${name === "m1" ? "" : "-collector"}.log`);
      expect(log).toContain("LOG:  database system is ready");
      expect(log).toMatch(regex`${wording("server-messages-left-out")}.*ERROR`);
    }
    expect(JSON.stringify(await life.trail(m2))).toContain("GET /v1/support-files");
    const bytes = readFileSync(file);
    const again = await life.ask(m2, "support-bundle", file);
    expect(again).toMatchObject({
      exitCode: 2,
      stderr: expect.stringContaining(wording("support-bundle-command-already-exists")),
    });
    expect(readFileSync(file)).toEqual(bytes);
  });

  part("names a dead member, and has the failover; on that host it has the host's files", async (life) => {
    const dead = await life.primary();
    await life.cluster.killEverything(dead);
    const successor = await life.successorOf(dead);
    const { said, read } = await bundleAt(life, successor);
    for (const text of [said, read("CONTENTS.txt")])
      expect(text).toContain(
        wording("bundle-contents-of", "all", dead.name, wording("support-routes-it-does-not-answer")),
      );
    expect(read(`members/${successor.name}/failovers.json`)).toContain("evidence");

    const alone = await bundleAt(life, dead);
    expect(alone.said).toContain(wording("no-member-answers"));
    expect(alone.read(`members/${dead.name}/postgresql.log`)).toContain("database system is ready");
    expect(alone.read(`members/${dead.name}/postgresql-control.txt`)).toContain("Database cluster state");
  });

  part("is made without a majority, and names a frozen member", async (life) => {
    const [frozen, last] = life.cluster.members.filter((member) => member.process !== null);
    if (frozen === undefined || last === undefined) throw new Error("two members are left");
    life.cluster.freezeEverything(frozen);
    try {
      await life.until("there is no leader", async () => {
        return (await life.ask(last, "consensus", "--linearizable")).exitCode === 4;
      });
      const { said, read } = await bundleAt(life, last);
      expect(said).toContain(wording("with-files-of", last.name));
      expect(said).toContain(
        wording("bundle-contents-of", "all", frozen.name, wording("support-routes-it-does-not-answer")),
      );
      expect(read(`members/${last.name}/events.jsonl`)).toContain("primary.appointed");
    } finally {
      life.cluster.thawEverything(frozen);
    }
  });
});
