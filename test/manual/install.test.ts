/**
 * docs/guide/install.md and docs/reference/systemd-and-containers.md with the package, on three bare hosts, with an application that writes through HAProxy: the package is installed,
 * upgraded and removed, and hosts reboot. `readme.test.ts` has the program alone.
 */
import { expect } from "bun:test";
import { basename } from "node:path";
import type { DebianCluster } from "../support/hosts/debian-cluster.ts";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { type DebianPackage, makePackages } from "../support/hosts/debian-packages.ts";
import { HeldSession, HeldSessions, holdReader, WRITING } from "../support/postgres/held-session.ts";
import { describeManual, tokenIn } from "./runner/manual-hosts.ts";
import { Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/install.md", "docs/reference/systemd-and-containers.md");
const quickStart = new Page("docs/guide/quick-start.md");
let packages: { readonly before: DebianPackage; readonly present: DebianPackage };

function held(story: DebianCluster, sessions: readonly HeldSession[]): HeldSessions {
  const until = (what: string, condition: () => Promise<boolean>) => story.until(what, condition);
  return new HeldSessions(sessions, until, () => story.haproxy.said);
}

/** A session for reads that leads to this host. */
function readerOn(story: DebianCluster, { name, address }: DebianHost): Promise<HeldSession> {
  return holdReader({
    port: story.haproxy.readPort,
    server: `${address}:5432`,
    until: (condition) => story.until(`HAProxy sends a reader to ${name}`, condition),
  });
}

/** One session that writes, and a reader on each standby, which all have to live through what `body` does. */
async function keepSessions(
  story: DebianCluster,
  body: (sessions: HeldSessions) => Promise<void>,
): Promise<void> {
  const readers = [];
  for (const standby of await story.standbys()) readers.push(await readerOn(story, standby));
  const sessions = held(story, [new HeldSession(story.haproxy.writePort, WRITING), ...readers]);
  try {
    await body(sessions);
  } finally {
    await sessions.end();
  }
}

/** How often systemd has restarted guacamole by itself. */
async function countRestarts(host: DebianHost): Promise<number> {
  return Number(await host.succeed("systemctl", "show", "--property=NRestarts", "--value", "guacamole"));
}

/**
 * The primary's host goes down as its administrator wants it, and comes back.
 *
 * Another member is primary before that, by a switchover: writers wait no longer than for one. The reader of the third notices nothing.
 */
async function goDown(story: DebianCluster, how: (host: DebianHost) => Promise<void>): Promise<void> {
  const before = await story.untilWhole();
  const primary = await story.primary();
  const standbys = await story.standbys();
  const readers = new Map<DebianHost, HeldSession>();
  for (const standby of standbys) readers.set(standby, await readerOn(story, standby));
  try {
    await how(primary);
    const after = await story.now();
    const successor = await story.primary();
    expect(successor).not.toBe(primary);
    expect(after.reign?.epoch).toBe((before.reign?.epoch ?? 0) + 1);
    expect(after).toMatchObject({
      switchoverCount: before.switchoverCount + 1,
      failoverCount: before.failoverCount,
    });
    await story.untilWritesGoOn();
    await story.untilWhole();
    const kept = standbys.filter((standby) => standby !== successor);
    expect(kept).toHaveLength(1);
    await held(
      story,
      kept.flatMap((standby) => readers.get(standby) ?? []),
    ).goOn(`${primary.name} went down`, 20);
    await story.expectNothingLost();
  } finally {
    await Promise.all([...readers.values()].map((reader) => reader.end()));
  }
}

describeManual(import.meta.path, { image: "bare" }, (part) => {
  part(
    "hosts run a cluster after 'apt install' and with one file on each, and no other command",
    async (story) => {
      packages = await makePackages(story.directory);
      await story.boot();
      const secret = await succeed(story.host("m1"), "openssl rand -hex 32");
      const file = [
        'init = "auto"',
        "[cluster]",
        'name = "orders"',
        'members = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]',
        `secret = "${secret.trim()}"`,
        "[postgres]",
        `data-dir = "${story.dataDirectory}"`,
      ];
      for (const host of story.hosts)
        host.write("/etc/guacamole/guacamole.toml", `${file.join("\n")}\n`, 0o640);
      const install = (host: DebianHost) =>
        quickStart.run("install", host, {
          fill: {
            "guacamole_VERSION_amd64.deb": basename(host.receive(packages.before.file)),
            "postgresql-17": "postgresql-15",
          },
          answers: { "[Y/n]": "" },
        });
      await Promise.all(story.hosts.map(install));
      await story.seen("three members", ({ members }) => members.length === 3);
      const { name } = await story.untilWhole();
      expect(name).toBe("orders");
      await story.startWriting();
    },
  );

  part("a token that is made on one host opens the API of another", async (story) => {
    const token = tokenIn(await page.run("token", story.host("m2")));
    const ask = (header: string) =>
      succeed(
        story.host("m2"),
        `curl -so /dev/null -w '%{http_code}' --cacert ca.crt ${header} https://10.0.0.3:8008/v1/tokens`,
      );
    await succeed(story.host("m2"), "guacamole certificates ca > ca.crt");
    expect([await ask(""), await ask(`-H 'Authorization: Bearer ${token}'`)]).toEqual(["401", "200"]);
  });

  part("they keep PostgreSQL and every session while the package is upgraded on each", async (story) => {
    const before = await story.now();
    const postmasters = await Promise.all(story.hosts.map((host) => story.postmaster(host)));
    await keepSessions(story, async (sessions) => {
      for (const host of story.hosts) {
        await story.install(host, packages.present);
        await story.untilOfRelease(host, packages.present);
        await sessions.goOn(`the upgrade of ${host.name}`);
        await story.untilWhole();
      }
    });
    expect(await Promise.all(story.hosts.map((host) => story.postmaster(host)))).toEqual(postmasters);
    expect((await story.now()).reign?.epoch).toBe(before.reign?.epoch ?? 0);
    await story.expectNothingLost();
  });

  part(
    "they keep every session while systemd restarts guacamole, killed or frozen, on each",
    async (story) => {
      const before = await story.now();
      await keepSessions(story, async (sessions) => {
        for (const host of story.hosts) {
          for (const signal of ["SIGKILL", "SIGSTOP"]) {
            const restarts = await countRestarts(host);
            await host.succeed("systemctl", "kill", "--kill-whom=main", `--signal=${signal}`, "guacamole");
            await story.until(
              `systemd restarts guacamole on ${host.name}`,
              async () => (await countRestarts(host)) > restarts,
            );
            await sessions.goOn(`${signal} on ${host.name}`);
            await story.untilWhole();
          }
        }
      });
      expect((await story.now()).reign?.epoch).toBe(before.reign?.epoch ?? 0);
      await story.expectNothingLost();
    },
  );

  part("they hand over before the primary's host reboots", async (story) => {
    await goDown(story, (host) => host.reboot());
  });

  part("they hand over before the primary's host is switched off", async (story) => {
    await goDown(story, async (host) => {
      await host.powerOff();
      await story.untilWritesGoOn();
      await host.boot();
    });
  });

  part(
    "they keep PostgreSQL when the package is removed, and look after it when it is back",
    async (story) => {
      const [host] = await story.standbys();
      if (host === undefined) throw new Error("there are standbys");
      const postmaster = await story.postmaster(host);
      await host.succeed("apt-get", "remove", "--yes", "guacamole");
      expect((await host.run("systemctl", "is-active", "guacamole")).stdout.trim()).toBe("inactive");
      await story.untilWritesGoOn();
      expect(await story.postmaster(host)).toBe(postmaster);
      await story.install(host, packages.present);
      await story.untilWhole();
      expect(await story.postmaster(host)).toBe(postmaster);
      await story.expectNothingLost();
    },
  );

  part(
    "with async, the primary outlasts a restart and an upgrade, and hands over at a removal",
    async (story) => {
      const host = await story.primary();
      await succeed(host, "guacamole topology set --durability async --yes");
      const before = await story.untilWhole();
      const postmaster = await story.postmaster(host);
      await host.succeed("systemctl", "restart", "guacamole");
      await story.untilWhole();
      await host.succeed("dpkg", "--install", host.receive(packages.present.file));
      await story.untilWhole();
      expect(await story.postmaster(host)).toBe(postmaster);

      await host.succeed("apt-get", "remove", "--yes", "guacamole");
      await story.untilWritesGoOn();
      await story.install(host, packages.present);
      expect(await story.untilWhole()).toMatchObject({
        switchoverCount: before.switchoverCount + 1,
        failoverCount: before.failoverCount,
      });
      await story.expectNothingLost();
    },
  );

  part("with async, a primary that cannot hand over at a removal keeps a temporary member", async (story) => {
    const host = await story.primary();
    const postmaster = await story.postmaster(host);
    for (const { name } of await story.standbys()) await succeed(host, `guacamole member stop ${name} --yes`);
    const { stdout, stderr } = await host.run("apt-get", "remove", "--yes", "guacamole");
    expect(stdout + stderr).toContain("A temporary member keeps PostgreSQL running");
    // Longer than a lease.
    await Bun.sleep(12_000);
    await story.untilWritesGoOn();
    expect(await story.postmaster(host)).toBe(postmaster);
  });
});
