/**
 * docs/guide/migrating.md with Debian's cluster `main`: taken over, failed over, rebooted, and given back.
 * m1 is the primary under Debian's service, m2 a standby under a unit of its own, and m3's data directory was emptied.
 */
import { expect } from "bun:test";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { regex, verbatim, wording, wordingLike } from "../support/wording/wording.ts";
import {
  BIN,
  createDebiansCluster,
  DATA,
  ETC,
  formCluster,
  planOf,
  startApplication,
  TAKE_IT_OVER,
} from "./runner/former-servers.ts";
import {
  AS_POSTGRES,
  dataInodes,
  expectSound,
  runsPostgres,
  startTimes,
  threeOf,
  untilAllStream,
  untilEachSays,
} from "./runner/looks.ts";
import { describeManual } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/migrating.md", "docs/reference/adoption.md");
const AS_ROOT = wording("as-root");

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

/** By Debian's `psql`, which finds the server by the files in /etc/postgresql. */
async function debiansSql(host: DebianHost, text: string): Promise<string> {
  return (await host.succeed(...AS_POSTGRES, "psql", "-XAtqc", text)).trim();
}

describeManual(import.meta.path, { data: "/var/lib/postgresql/15/main" }, (part) => {
  part("Debian's cluster runs on untouched while guacamole's is formed", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await story.boot();
    const rules = ["host replication postgres 10.0.0.0/24 trust"];
    await Promise.all(story.hosts.map((host) => createDebiansCluster(host, ["work_mem = 7MB"], rules)));
    await m1.succeed("pg_ctlcluster", "15", "main", "start");
    for (const host of [m2, m3]) await host.succeed("find", DATA, "-mindepth", "1", "-delete");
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
    await untilAllStream(story, [m1, m2]);
    await startApplication(story, m1);

    const started = await startTimes(story, [m1, m2]);
    await story.startGuacamole(story.hosts, page.text("data-dir"));
    await formCluster(story);
    expect(await startTimes(story, [m1, m2])).toEqual(started);
  });

  part(
    "it is not taken over while a unit would start it, and the plan's commands stop no server",
    async (story) => {
      const { m1, m2 } = threeOf(story);
      const started = await startTimes(story, [m1, m2]);
      expect(await page.run("plan", m1)).toContain(
        wording("would-start-postgresql-again", "database.service"),
      );
      const { obstacles, changes } = await planOf(story);
      expect(obstacles).toEqual([
        expect.stringMatching(
          regex`^${wording("former-ways-on", "m2")}${wording("would-start-postgresql-again", "database.service")}.*systemctl mask`,
        ),
        expect.stringMatching(
          regex`^${wording("former-ways-on", "m3")}${wording("at-each-boot", "ha.service", wording("former-service-starts", "patroni"))}.*systemctl disable ha\.service$`,
        ),
      ]);
      for (const { name: member } of story.hosts) {
        const start = { member, subject: `${ETC}/start.conf`, before: "auto", after: "disabled" };
        expect(changes).toContainEqual(expect.objectContaining(start));
        expect(changes).toContainEqual(
          expect.objectContaining({ member, subject: `${ETC}/postgresql.conf` }),
        );
      }
      await page.run("adopt", m1, { exitCode: 3 });
      expect(await m1.succeed("cat", `${ETC}/start.conf`)).toMatch(/^auto$/m);
      for (const obstacle of obstacles) {
        const [, name = "", command = ""] =
          regex`^${wordingLike("former-ways-on", /(\w+)/)}.*${AS_ROOT}(.*)$`.exec(obstacle) ?? [];
        await succeed(story.host(name), command);
      }
      expect((await planOf(story)).obstacles).toEqual([]);
      expect(await startTimes(story, [m1, m2])).toEqual(started);
    },
  );

  part("it is taken over with its standby as it is, and Debian's service leaves it alone", async (story) => {
    const { m1, m2 } = threeOf(story);
    const inodes = await dataInodes(story, [m1, m2]);
    await page.run("adopt", m1, TAKE_IT_OVER);
    expect(await expectSound(story)).toBe(m1);
    expect(await dataInodes(story, [m1, m2])).toEqual(inodes);
    const started = await startTimes(story);
    for (const host of story.hosts) {
      expect(await host.succeed("cat", `${ETC}/start.conf`)).toMatch(/^disabled$/m);
      expect(await host.succeed("cat", `${ETC}/postgresql.conf`)).toStartWith(verbatim("# NOT IN USE"));
      expect((await host.run("pg_ctlcluster", "15", "main", "reload")).stderr).toContain("disabled");
      expect((await host.run("pg_ctlcluster", "15", "main", "stop")).stdout).toContain("not running");
      // As an upgrade of Debian's packages may do it.
      await host.run("systemctl", "restart", "postgresql");
      await host.run("systemctl", "stop", "postgresql");
      expect(await debiansSql(host, "SHOW work_mem")).toBe("7MB");
      expect(await page.inline("pg_lsclusters", host)).toContain("down");
      expect((await host.run("guacamole", "doctor")).stdout).not.toContain(wording("former-service"));
    }
    expect(await startTimes(story)).toEqual(started);
    await m1.succeed("systemctl", "start", "pg_dump@15-main");
  });

  part("there is one primary when the former one's host boots after a failover", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    // So that guacamole cannot stop a second primary before it is seen.
    await m1.succeed("systemctl", "disable", "guacamole");
    // Commits wait for no standby, as before the takeover: the last ones would be lost.
    await succeed(m1, "guacamole topology set --durability quorum");
    await story.seen("commits wait for a standby", ({ reign }) => reign?.cohort.k === 1);
    await story.untilWritesGoOn();
    await m1.cutPower();
    await expectSound(story, [m2, m3]);
    await m1.boot();
    expect(await runsPostgres(m1)).toBe(false);

    await m1.succeed("sh", "-c", `echo auto > ${ETC}/start.conf`);
    const advice = (await m1.run("guacamole", "doctor", "--output", "json")).stdout;
    expect(advice).toContain(wording("start-postgresql-at-each-boot"));
    await m1.reboot();
    expect(await runsPostgres(m1)).toBe(false);
    expect(await m1.succeed("journalctl", "--boot", "--unit=postgresql@15-main")).toContain(
      "only_guacamole_starts_this_server",
    );
    const remedy = regex`${AS_ROOT}(printf .*?start\.conf)"`.exec(advice)?.[1];
    await m1.succeed("sh", "-c", JSON.parse(`"${remedy}"`));

    await m1.succeed("systemctl", "enable", "guacamole");
    await m1.reboot();
    expect(await expectSound(story)).not.toBe(m1);
  });

  part(
    "it is Debian's again after a release, with the present settings, rules and replication",
    async (story) => {
      const primary = await untilAllStream(story);
      await succeed(
        primary,
        "guacamole config set work_mem=9MB && guacamole topology set --durability async --yes",
      );
      await untilEachSays(story, "SHOW work_mem", "9MB");
      await untilEachSays(story, "SHOW synchronous_standby_names", "", { hosts: [primary] });
      await page.run("hold", primary);
      for (const host of [...story.hosts.filter((each) => each !== primary), primary]) {
        const said = await page.run("release", host, { answers: { [wording("release-it-y-n")]: "y" } });
        expect(said.split(wording("release-it-y-n"))[0]).toContain("server.crt is not renewed");
        await succeed(
          host,
          regex`${wording("postgresql-is-debian-cluster-again")}\n(.*)`.exec(said)?.[1] ?? "false",
        );
        await page.inline("systemctl daemon-reload", host);
        await story.untilWritesGoOn();
      }
      const expectDebians = async () => {
        expect(await expectSound(story)).toBe(primary);
        for (const host of story.hosts) {
          expect(await host.succeed("pg_lsclusters")).toMatch(
            host === primary ? /15 +main +5432 +online +postgres/ : /15 +main +5432 +online,recovery/,
          );
          expect(await host.succeed("systemctl", "is-active", "postgresql@15-main")).toBe("active\n");
          expect(await debiansSql(host, "SHOW work_mem")).toBe("9MB");
          expect(await debiansSql(host, "SHOW hba_file")).toBe(`${ETC}/pg_hba.conf`);
          expect(await debiansSql(host, "SHOW synchronous_standby_names")).toBe("");
        }
      };
      await expectDebians();
      for (const host of story.hosts) await host.reboot();
      await expectDebians();
      primary.write(`${ETC}/conf.d/later.conf`, "work_mem = 11MB\n");
      await primary.succeed("pg_ctlcluster", "15", "main", "reload");
      await untilEachSays(story, "SHOW work_mem", "11MB", { hosts: [primary] });
    },
  );

  part("it is taken over again, and a file that guacamole may not write is a warning", async (story) => {
    const primary = await untilAllStream(story);
    for (const host of story.hosts) await host.succeed("sh", "-c", "rm -r /var/lib/guacamole/*");
    for (const host of story.hosts) await host.succeed("systemctl", "enable", "--now", "guacamole");
    await formCluster(story);
    await succeed(primary, `guacamole adopt ${primary.name} --durability quorum --yes`);
    await expectSound(story);

    // A configuration tool puts the former file back: as its owner on one host, and as root's on another.
    const { m1, m2 } = threeOf(story);
    await m2.succeed("chown", "root", `${ETC}/postgresql.conf`);
    for (const host of [m1, m2])
      await succeed(host, `sed -i /guard-former/d ${ETC}/postgresql.conf && rm ${ETC}/pgdata`);
    const warned = async () => {
      const { warnings } = JSON.parse(await m1.succeed("guacamole", "status", "--output", "json"));
      return (warnings as { code: string; hint: string }[]).filter(
        ({ code }) => code === "purge-deletes-data",
      );
    };
    await story.until("status warns", async () => (await warned()).length > 0);
    expect(await warned()).toMatchObject([
      { text: expect.stringMatching(regex`^${wording("warnings-on", "m2")}`) },
    ]);
    expect((await m2.run("guacamole", "doctor")).stdout).toContain("apt purge");
    await succeed(m2, (await warned())[0]?.hint.replace(AS_ROOT, "") ?? "false");
    await story.until("the warning ends", async () => (await warned()).length === 0);
    await story.until(
      "m1 has mended its files",
      async () => (await m1.run("ls", `${ETC}/pgdata`)).exitCode === 0,
    );
  });

  part("pg_dropcluster and a purge leave the data, and every server runs on", async (story) => {
    const primary = await untilAllStream(story);
    const [dropped = primary, bare = primary] = story.hosts.filter((host) => host !== primary);
    const [started, inodes] = [await startTimes(story), await dataInodes(story, story.hosts)];
    // As after a major upgrade, the programs in use stay.
    for (const host of story.hosts)
      await succeed(host, "tar -C / -cf /root/programs.tar usr/lib/postgresql usr/share/postgresql");
    await dropped.succeed("pg_dropcluster", "--stop", "15", "main");
    expect(await debiansSql(dropped, "SELECT 1")).toBe("1");
    // Without postgresql-common the purge has no pg_dropcluster, and goes by the directory's name.
    await bare.succeed("apt-get", "remove", "--yes", "postgresql-common");
    for (const host of [primary, bare]) {
      expect(await host.succeed("apt-get", "purge", "--yes", "postgresql-15")).toContain(
        "Dropping cluster main",
      );
      await succeed(host, "tar -C / -xf /root/programs.tar --skip-old-files");
    }
    expect(await dataInodes(story, story.hosts)).toEqual(inodes);
    expect(await startTimes(story)).toEqual(started);
    await expectSound(story);
  });
});
