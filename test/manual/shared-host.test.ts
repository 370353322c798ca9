/**
 * One host from arriving to leaving: Debian's own cluster, the manual's placeholders, a second cluster beside the first
 * (docs/reference/systemd-and-containers.md), and the uninstallation of docs/guide/migrating.md.
 */
import { expect } from "bun:test";
import { appendFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { PLACEHOLDER } from "../../src/config/placeholder.ts";
import { CONFIGURATION } from "../support/hosts/debian-cluster.ts";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/reference/systemd-and-containers.md");
const leaving = new Page("docs/guide/migrating.md");
const lost = new Page("docs/reference/lost-cluster.md");
const BILLING = "/etc/guacamole/clusters/billing.toml";
const MOUNT = "/var/lib/postgresql";

const ordersFile = (secret: string) => `init = "auto"
[cluster]
name = "orders"
size = 1
members = ["10.0.0.1"]
secret = "${secret}"
[postgres]
data-dir = "/var/lib/postgresql/orders"
[backup]
tool = "pgbackrest"
stanza = "orders"
`;
const repositoryFile = (name: string, passphrase: string) =>
  `[global]\nrepo1-path=/backup/${name}\nrepo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=${passphrase}\n`;

const asPostgres = (host: DebianHost, command: string) =>
  host.run("runuser", "-u", "postgres", "--", "sh", "-c", `cd / && ${command}`);
const doctor = async (host: DebianHost) => (await host.run("guacamole", "doctor")).stdout;
const pidOf = (host: DebianHost, unit: string) => host.succeed("systemctl", "show", "-P", "MainPID", unit);
const postmasters = (host: DebianHost) =>
  host.succeed("head", "-qn1", ...["orders", "billing"].map((name) => `${MOUNT}/${name}/postmaster.pid`));

function untilServes(story: ManualHosts, port: number, name: string): Promise<void> {
  const query = `psql -XAtq -p ${port} -c 'CREATE TEMP TABLE t ()' -c 'SHOW data_directory'`;
  return story.until(`${name} takes writes`, async () => {
    const { stdout, stderr } = await asPostgres(story.host("m1"), query);
    return stderr === "" && stdout === `${MOUNT}/${name}\n`;
  });
}

function untilStatusSays(story: ManualHosts, text: string): Promise<void> {
  return story.until(`status says: ${text}`, async () => {
    const { stdout, stderr } = await story.host("m1").run("guacamole", "status");
    return `${stdout}${stderr}`.replace(/\s+/g, " ").includes(text);
  });
}

describeManual(import.meta.path, { members: 1, shared: ["/backup"] }, (part) => {
  part(
    "doctor names Debian's cluster also while it is stopped, and its advice disables it",
    async (story) => {
      const host = story.host("m1");
      mkdirSync(join(host.root, "var/log/journal"), { recursive: true });
      appendFileSync(join(host.root, "etc/fstab"), `${MOUNT} ${MOUNT} none bind,nofail 0 0\n`);
      await story.boot();
      await host.install("pgbackrest");
      await story.installGuacamole();
      host.write(CONFIGURATION, ordersFile(PLACEHOLDER));
      host.write("/etc/pgbackrest.conf", repositoryFile("first", PLACEHOLDER));
      await host.succeed("pg_createcluster", "15", "main", "--", "--no-sync");
      const advice = /\$ (echo disabled .*)/.exec(await doctor(host))?.[1] ?? "false";
      await host.succeed("pg_ctlcluster", "15", "main", "start");
      await host.succeed("sh", "-c", advice);
      expect(await doctor(host)).toMatch(/^ok +ports /m);
      expect(await doctor(host)).not.toContain("15/main");
    },
  );

  part("the placeholders form no cluster", async (story) => {
    const host = story.host("m1");
    await host.succeed("systemctl", "start", "guacamole");
    await untilStatusSays(story, "[cluster] secret is the manual's placeholder");
    expect((await host.run("guacamole", "form", "--name", "orders")).stderr).toContain("placeholder");
    host.write(CONFIGURATION, ordersFile("known to this host only"));
    await host.succeed("systemctl", "restart", "guacamole");
    await untilStatusSays(story, "/etc/pgbackrest.conf is the manual's placeholder");
    host.write("/etc/pgbackrest.conf", repositoryFile("first", "private"));
    await untilServes(story, 5432, "orders");
  });

  part("a cluster that has them restarts, and doctor's advice replaces both", async (story) => {
    const host = story.host("m1");
    host.write(CONFIGURATION, ordersFile(PLACEHOLDER));
    host.write("/etc/pgbackrest.conf", repositoryFile("first", PLACEHOLDER));
    await host.succeed("systemctl", "restart", "guacamole");
    await story.untilWhole();
    await host.succeed(
      "guacamole",
      "backup",
      "set",
      "--archive-stanza",
      "orders",
      "--keep",
      "14d",
      "--restart",
      "--yes",
    );
    await host.succeed("guacamole", "backup", "create");
    const said = await doctor(host);
    expect(said).toContain("[cluster] secret is the manual's placeholder");

    const postmaster = await story.postmaster(host);
    host.write(CONFIGURATION, ordersFile("known to this host only"));
    await host.succeed("systemctl", "restart", "guacamole");
    await story.untilWhole();
    host.write("/etc/pgbackrest.conf", repositoryFile("second", "private"));
    const create = /run '(pgbackrest [^']*)' once/.exec(said)?.[1] ?? "false";
    expect(await asPostgres(host, create)).toMatchObject({ exitCode: 0 });
    await host.succeed("guacamole", "backup", "create");
    await host.succeed("guacamole", "backup", "rehearse");
    expect(await doctor(host)).not.toContain("placeholder");
    expect(await story.postmaster(host)).toBe(postmaster);
  });

  part("a second cluster that shares a port does not start, and the first one still does", async (story) => {
    const host = story.host("m1");
    await page.write("second-file", host, { fill: { "5433": "5432" } });
    const conflict = `port 5432 (postgres.listen) is also used by ${CONFIGURATION}`;
    expect(await host.run("guacamole", "doctor", "--config", BILLING)).toMatchObject({
      exitCode: 5,
      stdout: expect.stringContaining(conflict),
    });
    expect((await asPostgres(host, `guacamole run --config ${BILLING}`)).stderr).toContain(conflict);
    await host.succeed("systemctl", "restart", "guacamole");
  });

  part("two clusters run, and stopping one leaves the other alone", async (story) => {
    const host = story.host("m1");
    await page.write("second-file", host);
    await page.run("second-start", host);
    await untilServes(story, 5433, "billing");
    const before = [await postmasters(host), await pidOf(host, "guacamole")];
    await host.succeed("systemctl", "stop", "guacamole@billing", "guacamole-handover@billing");
    await host.succeed("guacamole", "status");
    await host.succeed("systemctl", "start", "guacamole@billing");
    expect([await postmasters(host), await pidOf(host, "guacamole")]).toEqual(before);
    await host.succeed("guacamole", "shutdown", "--yes", "--config", BILLING);
    expect((await asPostgres(host, "pg_isready -p 5433")).exitCode).toBe(2);
    expect(before[0]).toStartWith(`${await story.postmaster(host)}\n`);
    await host.succeed("guacamole", "shutdown", "--cancel", "--config", BILLING);
    await untilServes(story, 5433, "billing");
  });

  part("at a terminal a command must name its cluster, unless it needs none", async (story) => {
    const host = story.host("m1");
    expect(await succeed(host, "guacamole status", { exitCode: 2 })).toContain(BILLING);
    expect(await succeed(host, `guacamole status --config ${BILLING}`)).toContain("cluster billing");
    await succeed(host, "guacamole version && guacamole status --help");
  });

  part("the second cluster starts again without data, and the first one is left alone", async (story) => {
    const host = story.host("m1");
    const before = [await story.postmaster(host), await pidOf(host, "guacamole")];
    await host.succeed("guacamole", "shutdown", "--yes", "--config", BILLING);
    await host.succeed("rm", "-r", `${MOUNT}/billing`);
    const fill = {
      "/orders": "/billing",
      "own=/var/lib/guacamole": "own=/var/lib/guacamole-billing",
      "unit=guacamole": "unit=guacamole@billing",
    };
    expect((await lost.start("start-again", host, { fill }).ended).exitCode).toBe(0);
    await page.run("second-start", host);
    await untilServes(story, 5433, "billing");
    await host.succeed("guacamole", "status");
    expect([await story.postmaster(host), await pidOf(host, "guacamole")]).toEqual(before);
  });

  part("doctor does not call the other cluster's WAL unused", async (story) => {
    const host = story.host("m1");
    const wal = `${MOUNT}/wal`;
    const layout = `mkdir -p ${wal}/live/archive_status ${wal}/lost/archive_status ${MOUNT}/third && ln -s ${wal}/live ${MOUNT}/third/pg_wal`;
    expect(await asPostgres(host, layout)).toMatchObject({ exitCode: 0 });
    host.write("/etc/guacamole/clusters/third.toml", `[postgres]\ndata-dir = "${MOUNT}/third"\n`);
    const { stdout } = await host.run("env", `GUACAMOLE_POSTGRES_WAL_DISK=${wal}`, "guacamole", "doctor");
    expect(stdout).toContain(`does not use ${wal}/lost\n`);
    await host.succeed("rm", "/etc/guacamole/clusters/third.toml");
  });

  part("a package upgrade restarts both members, and a removal stops them, but no server", async (story) => {
    const host = story.host("m1");
    const [servers, member] = [await postmasters(host), await pidOf(host, "guacamole@billing")];
    await story.installGuacamole();
    expect([member, "0\n"]).not.toContain(await pidOf(host, "guacamole@billing"));
    await host.succeed("dpkg", "--remove", "guacamole");
    expect((await host.run("pgrep", "-f", "guacamole run")).stdout).toBe("");
    await story.installGuacamole();
    expect(await pidOf(host, "guacamole@billing")).not.toBe("0\n");
    expect(await postmasters(host)).toBe(servers);
  });

  part("both stop cleanly before their disk is unmounted, and return after the reboot", async (story) => {
    const host = story.host("m1");
    await host.reboot();
    const journal = await host.succeed("journalctl", "--boot=-1", "--output=cat", "--no-pager");
    expect(journal).not.toContain("ordering cycle");
    expect(journal).toMatch(/Stopped guacamole-handover@billing.*Unmounting var-lib-postgresql\.mount/s);
    const after = await host.succeed(
      "systemctl",
      "show",
      "-P",
      "After",
      "system-guacamole\\x2dhandover.slice",
    );
    expect(after).toContain("var-lib-postgresql.mount");
    for (const [port, name] of [
      [5432, "orders"],
      [5433, "billing"],
    ] as const) {
      await untilServes(story, port, name);
      const log = await host.succeed("sh", "-c", `cat ${MOUNT}/${name}.guacamole/postgres*.log`);
      expect(log).not.toContain("not properly shut down");
    }
  });

  part("release says what ends, and the server survives the uninstallation and a reboot", async (story) => {
    const host = story.host("m1");
    await host.succeed("pg_dropcluster", "15", "main");
    await host.succeed("systemctl", "disable", "--now", "guacamole");
    await host.succeed("systemctl", "stop", "guacamole@billing");
    const said = await host.succeed("guacamole", "release", "--yes");
    for (const each of [
      "Old backups",
      "archiving WAL",
      "pg1-path=",
      "server.crt is not renewed",
      "Uninstall",
    ])
      expect(said).toContain(each);
    expect(await host.succeed("guacamole", "release", "--yes", "--config", BILLING)).not.toMatch(
      /backups|WAL|pooler/,
    );

    // So is PostgreSQL marked where guacamole's package has brought it.
    await host.succeed("apt-mark", "auto", "postgresql-15", "postgresql-common");
    expect(await host.succeed("apt-get", "--simulate", "purge", "--autoremove", "guacamole")).toContain(
      "Purg postgresql-15",
    );
    await leaving.write("plain-unit", host, { fill: { "/17/": "/15/" } });
    await leaving.run("uninstall", host, {
      fill: { "postgresql-17": "postgresql-15" },
      answers: { "[Y/n]": "" },
    });
    await host.succeed("apt-get", "autoremove", "--yes");
    expect(await host.succeed("find", "/etc/systemd", "/usr/bin", "-name", "guacamole*.service")).toBe("");
    await host.reboot();
    await untilServes(story, 5432, "orders");
    await story.sql(host, "DO 'BEGIN PERFORM pg_switch_wal(); END'");
    const check = "pgbackrest --stanza=orders --pg1-path=/var/lib/postgresql/orders --pg1-port=5432 check";
    expect(await asPostgres(host, check)).toMatchObject({ exitCode: 0 });
  });
});
