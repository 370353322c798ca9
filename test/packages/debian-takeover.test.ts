/**
 * Debian's cluster `main` on three hosts with systemd, with default ports and paths: taken over, failed over, rebooted, and given back.
 * m1 is the primary under Debian's service, m2 a standby under a unit of its own, and m3's data directory was emptied.
 */
import { expect } from "bun:test";
import type { ExistingServerDocument } from "../../src/api/existing-server-documents.ts";
import type { Released } from "../../src/cli/released.ts";
import { describeStory, LOGIN } from "../support/cluster-story.ts";
import { DebianCluster } from "../support/debian-cluster.ts";
import { type DebianHost, DebianHosts } from "../support/debian-hosts.ts";
import { makePackages } from "../support/debian-packages.ts";

const DATA = "/var/lib/postgresql/15/main";
const ETC = "/etc/postgresql/15/main";
const BIN = "/usr/lib/postgresql/15/bin";
const AS_POSTGRES = ["runuser", "-u", "postgres", "--", "env", "--chdir=/"];

/** As Red Hat's, but it restarts its server. */
const OWN_UNIT = `[Service]
Type=notify
User=postgres
Environment=PGDATA=${DATA}
ExecStart=${BIN}/postgres -D \${PGDATA} -c config_file=${ETC}/postgresql.conf
KillMode=mixed
Restart=always
[Install]
WantedBy=multi-user.target
`;
const PATRONI_UNIT = `[Service]
User=postgres
WorkingDirectory=/etc/patroni
ExecStart=/opt/venv/bin/python3 -s -m patroni config.yml
[Install]
WantedBy=multi-user.target
`;

function hostsOf({ hosts: [m1, m2, m3] }: DebianCluster) {
  if (m1 === undefined || m2 === undefined || m3 === undefined) throw new Error("there are three hosts");
  return { m1, m2, m3 };
}

/** By Debian's `psql`, which finds the server by the files in /etc/postgresql. */
async function sql(host: DebianHost, text: string): Promise<string> {
  const { stdout, stderr } = await host.run(...AS_POSTGRES, "psql", "-XAtqc", text);
  return `${stdout}${stderr}`.trim();
}

async function planOn(host: DebianHost): Promise<ExistingServerDocument> {
  const { stdout } = await host.run("guacamole", "adopt", "m1", "--dry-run", "--output", "json");
  return JSON.parse(stdout) as ExistingServerDocument;
}

async function runsPostgres(host: DebianHost): Promise<boolean> {
  return (await host.run("sh", "-c", "grep -qsx postgres /proc/[0-9]*/comm")).exitCode === 0;
}

const untilStreaming = (story: DebianCluster, primary: DebianHost, count: number) =>
  story.until(
    `${count} standbys stream from ${primary.name}`,
    async () =>
      (await sql(primary, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")) ===
      `${count}`,
  );

describeStory(
  "Debian's cluster 'main'",
  () => new DebianCluster(DATA),
  (part) => {
    part("runs on three hosts, to which guacamole comes", async (story) => {
      const { m1, m2, m3 } = hostsOf(story);
      const { present } = await makePackages(story.directory);
      await Promise.all(story.hosts.map((host) => host.boot()));
      await Promise.all(
        story.hosts.map((host) => host.succeed("apt-get", "install", "--yes", "postgresql-15")),
      );
      m1.write(`${ETC}/conf.d/own.conf`, "listen_addresses = '*'\nwork_mem = 7MB\n");
      const rules = "host all all 10.0.0.0/24 scram-sha-256\\nhost replication postgres 10.0.0.0/24 trust\\n";
      await m1.succeed("sh", "-c", `printf '${rules}' >> ${ETC}/pg_hba.conf`);
      await m1.succeed("pg_ctlcluster", "15", "main", "restart");
      expect(await sql(m1, `CREATE ROLE ${LOGIN.username} LOGIN PASSWORD '${LOGIN.password}'`)).toBe("");
      expect(await sql(m1, `CREATE DATABASE ${LOGIN.database} OWNER ${LOGIN.username}`)).toBe("");
      for (const host of [m2, m3]) {
        await host.succeed("pg_ctlcluster", "15", "main", "stop");
        await host.succeed("find", DATA, "-mindepth", "1", "-delete");
      }
      await m2.succeed(
        ...AS_POSTGRES,
        `${BIN}/pg_basebackup`,
        "-h",
        m1.address,
        "-D",
        DATA,
        "-R",
        "-c",
        "fast",
      );
      m2.write("/etc/systemd/system/database.service", OWN_UNIT);
      await m2.succeed("systemctl", "enable", "--now", "database");
      m3.write("/etc/patroni/config.yml", `postgresql:\n  data_dir: ${DATA}\n`);
      m3.write("/etc/systemd/system/ha.service", PATRONI_UNIT);
      await m3.succeed("systemctl", "enable", "ha");
      await untilStreaming(story, m1, 1);
      await story.startWritingToHosts();

      story.configureDataDirectory();
      await Promise.all(story.hosts.map((host) => story.install(host, present)));
      await m1.succeed("guacamole", "form", "--name", "orders");
      for (const host of [m2, m3]) {
        const { token } = JSON.parse(await m1.succeed("guacamole", "member", "add", "--output", "json"));
        await host.succeed("guacamole", "join", `${m1.address}:8008`, "--token", token);
      }
    });

    part(
      "is not taken over while a unit would start it, and the plan's commands stop no server",
      async (story) => {
        const { m1, m2 } = hostsOf(story);
        await story.until(
          "the members have said what is there",
          async () => (await planOn(m1)).others.length === 2,
        );
        const { obstacles, changes } = await planOn(m1);
        expect(obstacles).toEqual([
          expect.stringMatching(/^On m2, database\.service would start PostgreSQL again.*systemctl mask/),
          expect.stringMatching(
            /^On m3, ha\.service starts patroni at each boot.*systemctl disable ha\.service$/,
          ),
        ]);
        for (const { name: member } of story.hosts) {
          const start = { member, subject: `${ETC}/start.conf`, before: "auto", after: "disabled" };
          expect(changes).toContainEqual(expect.objectContaining(start));
          expect(changes).toContainEqual(
            expect.objectContaining({ member, subject: `${ETC}/postgresql.conf` }),
          );
        }
        expect((await m1.run("guacamole", "adopt", "m1", "--yes")).exitCode).toBe(3);
        expect(await m1.succeed("cat", `${ETC}/start.conf`)).toMatch(/^auto$/m);
        const standby = await story.postmaster(m2);
        for (const obstacle of obstacles) {
          const [, name, command = ""] = /^On (\w+), .*As root: (.*)$/.exec(obstacle) ?? [];
          await story.hosts.find((host) => host.name === name)?.succeed("sh", "-c", command);
        }
        expect((await planOn(m1)).obstacles).toEqual([]);
        expect(await story.postmaster(m2)).toBe(standby);
      },
    );

    part("is taken over, and Debian's service leaves it alone", async (story) => {
      await hostsOf(story).m1.succeed("guacamole", "adopt", "m1", "--yes");
      await story.untilWhole();
      await story.untilWritesGoOn();
      for (const host of story.hosts) {
        const postmaster = await story.postmaster(host);
        expect(await host.succeed("cat", `${ETC}/start.conf`)).toMatch(/^disabled$/m);
        expect(await host.succeed("cat", `${ETC}/postgresql.conf`)).toStartWith("# NOT IN USE");
        expect((await host.run("pg_ctlcluster", "15", "main", "reload")).stderr).toContain("disabled");
        // As an upgrade of Debian's packages may do it.
        await host.run("systemctl", "restart", "postgresql");
        await host.run("systemctl", "stop", "postgresql");
        expect(await story.postmaster(host)).toBe(postmaster);
        expect(await sql(host, "SHOW work_mem")).toBe("7MB");
        expect((await host.run("guacamole", "doctor")).stdout).not.toContain("former service");
      }
      await story.expectNothingLost();
    });

    part("has one primary when the former one's host boots after a failover", async (story) => {
      const { m1 } = hostsOf(story);
      // So that guacamole cannot stop a second primary before it is seen.
      await m1.succeed("systemctl", "disable", "guacamole");
      await m1.cutPower();
      await story.seen(
        "another member takes writes",
        (seen) => seen.reign?.primary !== "m1" && seen.isWritable,
      );
      await story.untilWritesGoOn();
      await m1.boot();
      expect(await runsPostgres(m1)).toBe(false);

      await m1.succeed("sh", "-c", `echo auto > ${ETC}/start.conf`);
      const advice = (await m1.run("guacamole", "doctor", "--output", "json")).stdout;
      expect(advice).toContain("start PostgreSQL at each boot");
      await m1.reboot();
      expect(await runsPostgres(m1)).toBe(false);
      expect(await m1.succeed("journalctl", "--boot", "--unit=postgresql@15-main")).toContain(
        "only_guacamole_starts_this_server",
      );
      await m1.succeed("sh", "-c", JSON.parse(`"${/As root: (printf .*?start\.conf)"/.exec(advice)?.[1]}"`));

      await m1.succeed("systemctl", "enable", "guacamole");
      await m1.reboot();
      await story.untilWhole();
      expect(await sql(m1, "SELECT pg_is_in_recovery()")).toBe("t");
      await story.untilWritesGoOn();
      await story.expectNothingLost();
    });

    part(
      "is Debian's again after a release, with the present settings, rules and replication",
      async (story) => {
        const primary = await story.primary();
        const standbys = await story.standbys();
        await primary.succeed("guacamole", "config", "set", "work_mem=9MB");
        for (const host of story.hosts)
          await story.until(
            `${host.name} has the setting`,
            async () => (await sql(host, "SHOW work_mem")) === "9MB",
          );
        await primary.succeed("guacamole", "pause", "--reason", "back to plain PostgreSQL");
        for (const host of [...standbys, primary]) {
          await host.succeed("systemctl", "disable", "--now", "guacamole");
          const released: Released = JSON.parse(
            await host.succeed("guacamole", "release", "--yes", "--output", "json"),
          );
          expect(released.startCommand).toBe("pg_ctlcluster 15 main start");
          await host.succeed("sh", "-c", released.startCommand);
          // Without a majority of the members, the primary's lease ends.
          if (host !== standbys.at(-1)) await story.untilWritesGoOn();
        }
        const expectDebians = async () => {
          await untilStreaming(story, primary, 2);
          for (const host of story.hosts) {
            expect(await host.succeed("pg_lsclusters")).toMatch(
              host === primary ? /15 +main +5432 +online +postgres/ : /15 +main +5432 +online,recovery/,
            );
            expect(await host.succeed("systemctl", "is-active", "postgresql@15-main")).toBe("active\n");
            expect(await sql(host, "SHOW work_mem")).toBe("9MB");
            expect(await sql(host, "SHOW hba_file")).toBe(`${ETC}/pg_hba.conf`);
          }
          await story.untilWritesGoOn();
          await story.expectNothingLost();
        };
        await expectDebians();
        for (const host of story.hosts) await host.reboot();
        await expectDebians();
        primary.write(`${ETC}/conf.d/later.conf`, "work_mem = 11MB\n");
        await primary.succeed("pg_ctlcluster", "15", "main", "reload");
        await story.until(
          "conf.d counts again",
          async () => (await sql(primary, "SHOW work_mem")) === "11MB",
        );
      },
    );
  },
  DebianHosts.refusal(),
);
