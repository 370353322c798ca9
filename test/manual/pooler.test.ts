/** The guide's pooler and docs/reference/pgbouncer.md: node-postgres behind one address, through a switchover, maintenance and the loss of a host. */
import { expect } from "bun:test";
import { cpSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import type { PoolerDocument } from "../../src/api/pooler/pooler-documents.ts";
import { LOGIN } from "../support/cluster-story.ts";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { pgBouncerProgram } from "../support/pooler/pgbouncer.ts";
import type { Seen } from "../support/pooler/pooled-load.ts";
import { wording, wordingLike } from "../support/wording/wording.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/pooling.md", "docs/reference/pgbouncer.md", "docs/reference/haproxy.md");
const CLIENTS = 4;
const LOAD = join(import.meta.dir, "../support/pooler/node-postgres-load.mjs");
/** What node-postgres connects with. */
let place: object = {};

async function poolers(host: DebianHost): Promise<PoolerDocument["hosts"]> {
  return JSON.parse(await host.succeed("guacamole", "pooler", "show", "--output", "json")).hosts;
}

async function untilServing(story: ManualHosts): Promise<void> {
  await story.untilWhole();
  await story.until("all poolers serve", async () => {
    const all = await poolers(story.host("m1"));
    return all.filter(({ state }) => state === "serving").length === story.hosts.length;
  });
}

async function health(story: ManualHosts, { address }: DebianHost, path = "/pooler"): Promise<string> {
  const curl = ["curl", "-sk", "-o", "/dev/null", "-w", "%{http_code}", `https://${address}:8008${path}`];
  return (await story.host("app").run(...curl)).stdout;
}

const runsPgBouncer = async (host: DebianHost) =>
  (await host.run("pgrep", "-f", "pgbouncer.ini")).exitCode === 0;

/** `change` gets the host whose pooler all clients use. No acknowledged row may be lost. */
async function underLoad(story: ManualHosts, change: (used: DebianHost) => Promise<unknown>): Promise<Seen> {
  const onPrimary = async (sql: string) => story.sql(await story.primary(), sql, "orders");
  const untilRowsArrive = async () => {
    const count = async () => Number(await onPrimary("SELECT count(*) FROM pooled"));
    const first = await count();
    await story.until("rows arrive", async () => (await count()) > first + 5 * CLIENTS);
  };
  const clients = Array(CLIENTS).fill(place);
  const load = Bun.spawn(["node", LOAD, JSON.stringify({ clients, restMs: 40 })], { stdin: "pipe" });
  await untilRowsArrive();
  let used: string | undefined;
  await story.until("one pooler has all clients", async () => {
    used = (await poolers(story.host("m1"))).find((each) => each.clients === CLIENTS)?.member;
    return used !== undefined;
  });
  await change(story.host(used ?? ""));
  await untilRowsArrive();
  await load.stdin.end();
  const seen: Seen = JSON.parse(await load.stdout.text());
  const there = new Set((await onPrimary("SELECT id FROM pooled")).split("\n").map(Number));
  expect(seen.acknowledged.filter((id) => !there.has(id))).toEqual([]);
  return seen;
}

describeManual(import.meta.path, {}, (part) => {
  part("an empty section gives each host a pooler", async (story) => {
    const m1 = story.host("m1");
    const keys = '[postgres]\ncertificate-names = ["10.0.0.9"]\n';
    await Promise.all([story.startCluster({ keys }), story.addHost()]);
    await succeed(m1, "guacamole role set app --login && guacamole database set orders --owner app");
    await succeed(m1, `echo ${LOGIN.password} | guacamole role password app`);
    await story.sql(m1, "SET ROLE app; CREATE TABLE pooled (id bigserial PRIMARY KEY, note text)", "orders");
    for (const host of story.hosts) {
      cpSync(dirname(pgBouncerProgram()), join(host.root, "opt/pgbouncer"), { recursive: true });
      symlinkSync("/opt/pgbouncer/pgbouncer", join(host.root, "usr/sbin/pgbouncer"));
      page.configure("section", host);
      await page.run("restart", host);
    }
    await untilServing(story);
    const [dsn = ""] = /postgresql:\S+/.exec(await page.session("first", story.hosts)) ?? [];
    const psql = ["env", `PGPASSWORD=${LOGIN.password}`, "psql", "-XAtqc", "SELECT inet_server_addr()", dsn];
    expect((await story.host("app").succeed(...psql)).trim()).toBe("10.0.0.2");
  });

  part("one role gets transaction pooling, and is told what that breaks", async (story) => {
    expect(await page.run("role", story.host("m1"))).toContain(wording("pooling-for", "transaction", "app"));
    expect((await story.now()).warnings.map(({ code }) => code)).not.toContain("pooler-mode-unchosen");
  });

  part("sizes reach every PgBouncer, which may open enough files", async (story) => {
    await page.run("sizes", story.host("m1"));
    for (const host of story.hosts) {
      const ini = await host.succeed("cat", `${story.dataDirectory}.guacamole/pooler/pgbouncer.ini`);
      expect(ini).toContain("default_pool_size = 30\n");
    }
    const said = await story.host("m1").succeed("guacamole", "doctor");
    expect(said).toContain(`${wording("pooler-uses")} 6432`);
    const [, limit, needed] =
      wordingLike("may-open-and-about", "PgBouncer", /(\d+)/, /(\d+)/).exec(said) ?? [];
    expect(Number(limit)).toBeGreaterThan(Number(needed));
  });

  part(
    "behind HAProxy, a switchover, a restart of guacamole and maintenance give no error",
    async (story) => {
      const [m1, app] = [story.host("m1"), story.host("app")];
      await app.install("haproxy");
      const ca = await m1.succeed("guacamole", "certificates", "ca");
      // The load runs on another host, so this is a shared HAProxy.
      app.write("/etc/haproxy/haproxy.cfg", await m1.succeed("guacamole", "haproxy", "--bind", "0.0.0.0"));
      await app.succeed("systemctl", "restart", "haproxy");
      const [dsn = ""] =
        /postgresql:\S+/.exec(await page.inline("guacamole dsn --pooler --address", m1)) ?? [];
      const connectionString = dsn.replace("@127.0.0.1", `:${LOGIN.password}@${app.address}`);
      place = { connectionString, database: "orders", ssl: { ca } };
      await untilServing(story);
      const seen = await underLoad(story, async (used) => {
        await m1.succeed("guacamole", "switchover");
        await used.succeed("systemctl", "stop", "guacamole");
        expect(await health(story, used)).toBe("200");
        await used.succeed("systemctl", "start", "guacamole");
        await untilServing(story);
        await m1.succeed("guacamole", "maintenance", "on", used.name);
        await story.until("HAProxy drains the host", async () => {
          const { stdout } = await app.run("journalctl", "--unit=haproxy");
          return stdout.includes(`orders_poolers/${used.name} is DOWN`);
        });
        expect(await health(story, used)).toBe("503");
        await m1.succeed("guacamole", "maintenance", "off", used.name);
        await untilServing(story);
      });
      expect(seen).toMatchObject({ errors: [], connects: CLIENTS });
    },
  );

  part("a query is cancelled through HAProxy", async (story) => {
    const psql = ["psql", "-Xc", "SELECT pg_sleep(600)", "host=10.0.0.9 port=6432 user=app dbname=orders"];
    const app = story.host("app");
    const asked = app.run("env", `PGPASSWORD=${LOGIN.password}`, ...psql);
    const sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND usename = 'app'";
    await story.until("it runs", async () => (await story.sql(await story.primary(), sleepers)) === "1");
    const pid = (await app.succeed("pgrep", "--newest", "--exact", "psql")).trim();
    await app.succeed("kill", "-INT", pid);
    expect((await asked).stderr).toContain("canceling statement due to user request");
  });

  part("HAProxy runs beside a member's pooler, on another port", async (story) => {
    const m1 = story.host("m1");
    await m1.install("haproxy");
    const [dsn] = /postgresql:\S+/.exec(await page.run("on-a-member", m1)) ?? [];
    await m1.succeed("cp", "/root/haproxy.cfg", "/etc/haproxy/haproxy.cfg");
    await m1.succeed("systemctl", "restart", "haproxy");
    const psql = [
      "env",
      `PGPASSWORD=${LOGIN.password}`,
      "psql",
      "-XAtc",
      "SELECT pg_is_in_recovery()",
      `${dsn}`,
    ];
    expect(await m1.succeed(...psql)).toBe("f\n");
    await m1.succeed("systemctl", "disable", "--now", "haproxy");
  });

  part(
    "the clients' pooler dies with the primary's host, and they go on through the one address",
    async (story) => {
      const seen = await underLoad(story, async (used) => {
        if ((await story.primary()) !== used) await used.succeed("guacamole", "switchover", used.name);
        await story.untilWhole();
        await used.cutPower();
        await story.until("another host is primary", async () => {
          const others = story.hosts.filter((host) => host !== used);
          return (await Promise.all(others.map((host) => health(story, host, "/primary")))).includes("200");
        });
      });
      expect(seen.connects).toBeGreaterThanOrEqual(2 * CLIENTS);
      for (const host of story.hosts) if (!host.isRunning) await host.boot();
      await untilServing(story);
    },
  );

  part("'pooler stop', a removal of the package and 'release' leave no PgBouncer", async (story) => {
    const [m1, m2, m3] = [story.host("m1"), story.host("m2"), story.host("m3")];
    expect((await m1.run("guacamole", "pooler", "stop")).stderr).toContain(wording("stop-it-first"));
    expect(await page.run("replace", m1)).toContain(wording("pooler-has-ended"));
    await untilServing(story);
    await m1.succeed("guacamole", "pause", "--reason", "the end");
    expect([await runsPgBouncer(m2), await runsPgBouncer(m3)]).toEqual([true, true]);
    await m2.succeed("dpkg", "--remove", "guacamole");
    expect(await story.sql(m2, "SELECT 1")).toBe("1");
    await succeed(m3, "systemctl stop guacamole && guacamole release --yes");
    expect([await runsPgBouncer(m2), await runsPgBouncer(m3)]).toEqual([false, false]);
  });
});
