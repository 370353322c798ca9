/** docs/guide/connecting.md: an application on a host of its own finds the primary in three ways, through changes of the primary. */
import { expect } from "bun:test";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { LOGIN } from "../support/cluster-story.ts";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { addKeys, Page, succeed } from "./runner/page.ts";

const page = new Page("docs/guide/connecting.md");
const ADDRESS = "10.0.0.100";
const NAME = "orders-db.example";
const AS_APP = "user=app dbname=orders";
const VERIFIED = "sslmode=verify-full sslrootcert=/etc/haproxy/orders-ca.crt";
/** The hook that the page describes. */
const MOVE_ADDRESS = `#!/bin/sh
address=${ADDRESS}/32
if [ "$2" = primary ]; then
  ip address replace "$address" dev eth0
  arping -q -U -c 2 -I eth0 ${ADDRESS}
elif ip -oneline address show dev eth0 | grep -qF " $address "; then
  ip address delete "$address" dev eth0
fi
`;

/** The name of the host whose PostgreSQL answers, and whether it is a standby; or why none does. */
async function reached(story: ManualHosts, connection: string): Promise<string> {
  const { stdout, stderr } = await story
    .host("app")
    .run(
      ...["env", `PGPASSWORD=${LOGIN.password}`, "PGCONNECT_TIMEOUT=5", "psql", "-XAtq", connection],
      ...["-c", "SELECT right(current_setting('cluster_name'), 2), pg_is_in_recovery()"],
    );
  return `${stdout}${stderr}`.trim();
}

/** Load balancers and hooks take their time. */
async function untilReached(story: ManualHosts, connection: string, wanted: RegExp): Promise<void> {
  await story.until(`'${connection}' leads to ${wanted}`, async () =>
    wanted.test(await reached(story, connection)),
  );
}

async function holders({ hosts }: ManualHosts): Promise<readonly string[]> {
  const seen = await Promise.all(hosts.map((host) => host.run("ip", "-oneline", "address", "show")));
  return hosts.filter((_, at) => seen[at]?.stdout.includes(`${ADDRESS}/`)).map(({ name }) => name);
}

/** All three ways lead to the primary, and HAProxy's other port to a standby. */
async function untilAllLeadTo(story: ManualHosts, { name }: DebianHost): Promise<void> {
  const primary = new RegExp(`^${name}\\|f$`);
  await untilReached(story, page.code("postgresql://"), primary);
  await untilReached(story, `host=127.0.0.1 port=5000 ${AS_APP}`, primary);
  await untilReached(story, `host=127.0.0.1 port=5001 ${AS_APP}`, /^m\d\|t$/);
  await untilReached(story, `host=${ADDRESS} ${AS_APP} ${VERIFIED}`, primary);
  expect(await holders(story)).toEqual([name]);
}

/** @returns the next primary. Until it has the address, no two hosts have. */
async function untilMoved(story: ManualHosts, from: DebianHost): Promise<DebianHost> {
  let now: readonly string[] = [];
  await story.watchUntil(`the address has left ${from.name}`, async () => {
    // Hosts do not answer at the same moment: two have it at once only if both still have it afterwards.
    const before = await holders(story);
    now = (await holders(story)).filter((name) => before.includes(name));
    expect(now.length).toBeLessThan(2);
    return now.length === 1 && now[0] !== from.name;
  });
  return story.host(now[0] ?? "");
}

describeManual(import.meta.path, {}, (part) => {
  part("the connection strings lead past standbys to the primary, or to a standby", async (story) => {
    const m1 = story.host("m1");
    await Promise.all([story.startCluster(), story.addHost()]);
    await succeed(m1, `guacamole role set app --login && guacamole database set orders --owner app`);
    await succeed(m1, `echo ${LOGIN.password} | guacamole role password app`);
    await m1.succeed("guacamole", "switchover", "m3");
    await story.untilWhole();
    const all = page.code("postgresql://");
    expect(await reached(story, all)).toBe("m3|f");
    expect(
      await reached(
        story,
        /postgresql:\S+/.exec(await page.inline("guacamole dsn --format libpq", m1))?.[0] ?? "",
      ),
    ).toBe("m3|f");
    const forReads = page.code("target_session_attrs=prefer");
    expect(await reached(story, all.replace(/\?.*/, `?${forReads}`))).toBe("m1|t");
    expect(await reached(story, `${all}&sslmode=disable`)).toMatch(
      /no pg_hba.conf entry for host .*, no encryption/,
    );
  });

  part("HAProxy has a port for the primary and one for the standbys", async (story) => {
    const [m1, app] = [story.host("m1"), story.host("app")];
    await page.run("print", m1, { only: "haproxy.cfg" });
    copyFileSync(join(m1.root, "root/haproxy.cfg"), join(app.root, "root/haproxy.cfg"));
    await page.run("haproxy", app, { only: "apt-get", answers: { "[Y/n]": "" } });
    for (const only of ["cp ", "systemctl"]) await page.run("haproxy", app, { only });
    app.write("/etc/haproxy/orders-ca.crt", await m1.succeed("guacamole", "certificates", "ca"));
    const [dsn = ""] = /postgresql:\S+/.exec(await page.run("print", m1, { only: "dsn" })) ?? [];
    await untilReached(story, dsn, /^m3\|f$/);
    await untilReached(story, `host=127.0.0.1 port=5000 ${AS_APP}`, /^m3\|f$/);
    await untilReached(story, `host=127.0.0.1 port=5001 ${AS_APP}`, /^m[12]\|t$/);
  });

  part("the virtual address is on the primary's host, and in its certificate", async (story) => {
    const capabilities = ["AmbientCapabilities", "CapabilityBoundingSet"].map(
      (key) => `${page.code(key)}=${page.code("CAP_NET_ADMIN")}\n`,
    );
    for (const host of story.hosts) {
      await succeed(host, "apt-get install iputils-arping", { answers: { "[Y/n]": "" } });
      host.write("/usr/local/bin/move-address", MOVE_ADDRESS);
      await host.succeed("chmod", "755", "/usr/local/bin/move-address");
      addKeys(host, `[postgres]\ncertificate-names = ["${ADDRESS}", "${NAME}"]`);
      addKeys(host, `[hooks]\n${page.code("on-role-change")} = "/usr/local/bin/move-address"`);
      host.write("/root/typed", `[Service]\n${capabilities.join("")}`);
      await page.inline("systemctl edit guacamole", host, { environment: { EDITOR: "cp /root/typed" } });
      await succeed(host, "systemctl restart guacamole");
      await story.untilWhole();
    }
    await untilAllLeadTo(story, story.host("m3"));
    const byName = (name: string) => reached(story, `host=${name} hostaddr=${ADDRESS} ${AS_APP} ${VERIFIED}`);
    expect(await byName(NAME)).toBe("m3|f");
    expect(await byName("another.example")).toContain("does not match host name");
  });

  part("all ways follow a failover, a switchover and the loss of a host", async (story) => {
    await story.startLedger();
    const changes = [
      async (host: DebianHost) => host.succeed("kill", "-KILL", await story.postmaster(host)),
      (host: DebianHost) => host.succeed("guacamole", "switchover"),
      (host: DebianHost) => host.cutPower(),
    ];
    for (const change of changes) {
      const from = await story.primary();
      const [to] = await Promise.all([untilMoved(story, from), change(from)]);
      await untilAllLeadTo(story, to);
      if (!from.isRunning) await from.boot();
      await story.untilWhole();
    }
    await story.expectNothingLost();
  });

  part("the address is back after all hosts were off, and PostgreSQL has no right to it", async (story) => {
    await story.ledger.stop();
    await Promise.all(story.hosts.map((host) => host.cutPower()));
    await Promise.all(story.hosts.map((host) => host.boot()));
    await story.untilWhole();
    const primary = await story.primary();
    await untilAllLeadTo(story, primary);
    const status = await primary.succeed("cat", `/proc/${await story.postmaster(primary)}/status`);
    expect(status).toMatch(/^CapEff:\s+0+$/m);
    await story.expectNothingLost();
  });
});
