/** "VIP with keepalived" of docs/guide/connecting.md: an application on a host of its own writes to the one address. */
import { expect } from "bun:test";
import { createLedgerDatabase } from "../../src/postgres/ledger-writer.ts";
import { LOGIN } from "../support/cluster-story.ts";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { expectSound, runsPostgres, untilAllStream } from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { Page } from "./runner/page.ts";

const page = new Page("docs/guide/connecting.md");
const ADDRESS = "10.0.0.100";

async function holders({ hosts }: ManualHosts): Promise<readonly string[]> {
  const seen = await Promise.all(hosts.map((host) => host.run("ip", "-oneline", "address", "show")));
  return hosts.filter((_, at) => seen[at]?.stdout.includes(`${ADDRESS}/`)).map(({ name }) => name);
}

/** Until the primary of these hosts alone has the address, and rows are written through it. @returns that primary. */
async function untilItLeadsToPrimary(story: ManualHosts, hosts = story.hosts): Promise<DebianHost> {
  const primary = await untilAllStream(story, hosts);
  await story.until(
    `only ${primary.name} has the address`,
    async () => (await holders(story)).join() === primary.name,
  );
  expect(await expectSound(story, hosts)).toBe(primary);
  await story.seen("commits wait for a standby", ({ reign }) => reign?.cohort.k === 1);
  return primary;
}

const without = (story: ManualHosts, lost: DebianHost) => story.hosts.filter((host) => host !== lost);

/** systemd would start the member again within a second. */
async function killMemberForGood(host: DebianHost): Promise<void> {
  host.write("/etc/systemd/system/guacamole.service.d/dead.conf", "[Service]\nRestart=no\n");
  await host.succeed("systemctl", "daemon-reload");
  await host.succeed("systemctl", "kill", "--kill-whom=main", "--signal=KILL", "guacamole");
}

describeManual(import.meta.path, { debian: 13 }, (part) => {
  part("the address is on the primary's host, and in its certificate", async (story) => {
    const m1 = story.host("m1");
    await story.startCluster();
    page.configure("keepalived-keys", story.hosts);
    await Promise.all(
      story.hosts.map((host) =>
        page.inline("apt-get install keepalived", host, { answers: { "[Y/n]": "" } }),
      ),
    );
    await page.write("keepalived-conf", story.hosts);
    for (const host of story.hosts) {
      await page.run("keepalived-start", host);
      await story.untilWhole();
    }
    await createLedgerDatabase({ ...LOGIN, socketDirectory: m1.live("/run/postgresql"), port: 5432 });
    await story.until("a host has the address", async () => (await holders(story)).length > 0);
    await story.writeTo([{ name: "the address", host: ADDRESS, port: 5432 }], { pauseMs: 50 });
    expect(await untilItLeadsToPrimary(story)).toBe(m1);

    const m2 = story.host("m2");
    m2.write("/root/ca.crt", await m1.succeed("guacamole", "certificates", "ca"));
    const target = `postgresql://${LOGIN.username}:${LOGIN.password}@${ADDRESS}/${LOGIN.database}`;
    const verified = `${target}?sslmode=verify-full&sslrootcert=/root/ca.crt`;
    expect(await m2.succeed("psql", "-XAtc", "SELECT pg_is_in_recovery()", verified)).toBe("f\n");
  });

  part("it stays while guacamole restarts", async (story) => {
    const m1 = story.host("m1");
    const changes = () => m1.succeed("journalctl", "--unit=keepalived", "--grep=Entering");
    const before = await changes();
    await m1.succeed("systemctl", "restart", "guacamole");
    await story.untilWhole();
    expect(await untilItLeadsToPrimary(story)).toBe(m1);
    expect(await changes()).toBe(before);
  });

  part("it follows a switchover", async (story) => {
    await story.host("m1").succeed("guacamole", "switchover", "m2");
    expect(await untilItLeadsToPrimary(story)).toBe(story.host("m2"));
  });

  part(
    "it leaves a host whose member was killed, in a failover while PostgreSQL runs there",
    async (story) => {
      const former = await story.primary();
      const others = without(story, former);
      await killMemberForGood(former);
      await story.seen("the others have a leader", ({ raft }) => raft.leader !== former.name);
      expect(await untilItLeadsToPrimary(story)).toBe(former);
      await others[0]?.succeed("guacamole", "failover", "--yes");
      await untilItLeadsToPrimary(story, others);
      expect((await former.run("systemctl", "is-active", "guacamole")).stdout).toBe("failed\n");
      await former.succeed("systemctl", "start", "guacamole");
      expect(await untilItLeadsToPrimary(story)).not.toBe(former);
    },
  );

  part("it leaves a host whose member and PostgreSQL were killed", async (story) => {
    const former = await story.primary();
    await killMemberForGood(former);
    await former.succeed("kill", "-KILL", await story.postmaster(former));
    await untilItLeadsToPrimary(story, without(story, former));
    expect((await former.run("systemctl", "is-active", "guacamole")).stdout).toBe("failed\n");
    await former.succeed("systemctl", "start", "guacamole");
    expect(await untilItLeadsToPrimary(story)).not.toBe(former);
  });

  part("it leaves a host where nothing answers the check", async (story) => {
    const former = await story.primary();
    await killMemberForGood(former);
    await former.succeed("systemctl", "kill", "--signal=KILL", "guacamole");
    await untilItLeadsToPrimary(story, without(story, former));
    expect(await runsPostgres(former)).toBe(false);
    await former.succeed("systemctl", "start", "guacamole");
    await untilItLeadsToPrimary(story);
  });

  part("it follows the loss of a host, which does not take it back when it boots", async (story) => {
    const former = await story.primary();
    await former.cutPower();
    const successor = await untilItLeadsToPrimary(story, without(story, former));
    await former.boot();
    expect(await untilItLeadsToPrimary(story)).toBe(successor);
    await former.succeed("systemctl", "is-active", "keepalived");
    expect(await former.succeed("journalctl", "--boot", "--unit=keepalived")).not.toContain("MASTER");
  });
});
