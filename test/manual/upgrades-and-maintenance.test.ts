/** docs/reference/cluster-changes.md, and the guide's recipes for members and a minor upgrade, while an application writes. */
import { expect } from "bun:test";
import { join } from "node:path";
import type { DebianHost } from "../support/hosts/debian-hosts.ts";
import { regex, wording } from "../support/wording/wording.ts";
import {
  dataInodes,
  expectSound,
  runsPostgres,
  startTimes,
  threeOf,
  untilAllStream,
} from "./runner/looks.ts";
import { describeManual, type ManualHosts } from "./runner/manual-hosts.ts";
import { pretendOlderMinor } from "./runner/minor-versions.ts";
import { addKeys, Page, succeed } from "./runner/page.ts";

const page = new Page(
  "docs/guide/operations.md",
  "docs/guide/upgrades.md",
  "docs/reference/cluster-changes.md",
  "docs/reference/lost-cluster.md",
);
const EMPTY_STATE = "find /var/lib/guacamole -mindepth 1 -delete";

async function makePrimary(story: ManualHosts, host: DebianHost): Promise<void> {
  await story.untilWhole();
  if ((await untilAllStream(story)) !== host) await succeed(host, `guacamole switchover ${host.name}`);
  await story.untilWhole();
}

/** Runs the command that `member add` or `member replace` has printed. */
const joinAsSaid = (host: DebianHost, said: string) =>
  succeed(host, /GUACAMOLE_JOIN_TOKEN=.*/.exec(said)?.[0] ?? "false");

/** The host has this address alone, and its guacamole.toml says so. */
async function move(host: DebianHost, address: string): Promise<void> {
  await succeed(host, `ip -4 address flush dev eth0 && ip address add ${address}/8 dev eth0`);
  const sections = Object.entries({ api: 8008, peer: 8009, postgres: 5432 });
  addKeys(host, sections.map(([name, port]) => `[${name}]\nadvertise = "${address}:${port}"\n`).join(""));
}

async function untilRefused(story: ManualHosts, host: DebianHost): Promise<void> {
  const status = ["systemctl", "show", "--property=ExecMainStatus", "--value", "guacamole"];
  await story.until(
    `guacamole on ${host.name} has ended with 77`,
    async () => (await host.succeed(...status)) === "77\n",
  );
  await story.until(`PostgreSQL on ${host.name} is stopped`, async () => !(await runsPostgres(host)));
}

/** m2 and m3 are off. "Move it away, and let them join with a new token." */
async function joinAgain(story: ManualHosts): Promise<void> {
  const { m1, m2, m3 } = threeOf(story);
  for (const host of [m2, m3]) {
    await Bun.$`rm -r ${host.root}/var/lib/guacamole`;
    await host.boot();
    await story.join(host, m1);
  }
  expect(await expectSound(story)).toBe(m1);
  await story.untilWhole();
}

describeManual(import.meta.path, { shared: ["/backup"] }, (part) => {
  part(
    "a minor version is installed beside the running servers, and a rolling restart starts it",
    async (story) => {
      const { m1 } = threeOf(story);
      await story.startCluster();
      await story.startLedger();
      const started = await startTimes(story);
      const program = `readlink /proc/$(head -n 1 ${story.dataDirectory}/postmaster.pid)/exe`;
      const upgrade = async (host: DebianHost) => {
        await pretendOlderMinor(host);
        await page.run("minor-version", host, { only: "apt-get", answers: { "[Y/n]": "y" } });
        expect(await succeed(host, program)).toContain("(deleted)");
      };
      await Promise.all(story.hosts.map(upgrade));
      expect(await startTimes(story)).toEqual(started);
      await page.run("minor-version", m1, { only: "guacamole" });
      expect(await expectSound(story)).not.toBe(m1);
      for (const host of story.hosts)
        expect(await succeed(host, program)).toBe("/usr/lib/postgresql/15/bin/postgres\n");
    },
  );

  part("a pending restart waits for the maintenance window, and happens in it", async (story) => {
    const { m1 } = threeOf(story);
    const started = await startTimes(story);
    const said = await page.run("window", m1);
    expect(said).toMatch(/^Sun \S+ 03:00:00 \+0[12]:00/m);
    expect(said).toMatch(
      regex`${wording("render-parameters-pending-restart-for", "shared_buffers")}\s+${wording("api-pending-restarts-happen-in-maintenance")}`,
    );
    expect(await startTimes(story)).toEqual(started);
    // A member's status has it only after its next check.
    await story.seen("each member waits for a restart", ({ members }) =>
      members.every(({ pendingRestart }) => pendingRestart.length > 0),
    );
    await succeed(m1, "guacamole maintenance window set --schedule 'every 20s' --duration 19s");
    await story.seen(
      "the restart is over",
      ({ members, runningOperations }) =>
        members.every(({ pendingRestart }) => pendingRestart.length === 0) && runningOperations.length === 0,
    );
    await expectSound(story);
    for (const host of story.hosts) expect(await story.sql(host, "SHOW shared_buffers")).toBe("192MB");
    expect(await page.inline("guacamole maintenance window show", m1)).toContain("every 20s");
    expect(await page.inline("guacamole maintenance window remove", m1)).toContain(
      wording("no-maintenance-window"),
    );
  });

  part("a host in maintenance stays without PostgreSQL, also after a reboot", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await makePrimary(story, m1);
    const { failoverCount } = await story.now();
    await page.run("maintenance", m1, { only: " on " });
    expect(await runsPostgres(m1)).toBe(false);
    await expectSound(story, [m2, m3]);
    expect((await story.now()).raft.leader).not.toBe("m1");
    await m1.reboot();
    await story.until("m1 knows that it is to stay stopped", async () =>
      /^m1 .* stopped-by-operator/m.test((await m1.run("guacamole", "status")).stdout),
    );
    expect(await runsPostgres(m1)).toBe(false);
    await page.run("maintenance", m1, { only: " off " });
    await expectSound(story);
    expect(await story.now()).toMatchObject({ failoverCount });
  });

  part("all hosts move at once while PostgreSQL runs, and back one at a time", async (story) => {
    const primary = await untilAllStream(story);
    const started = await startTimes(story);
    await Promise.all(story.hosts.map((host) => move(host, host.address.replace(".0.0.", ".0.1."))));
    await story.until("status names the command", async () =>
      (await primary.run("guacamole", "status")).stdout.includes(
        "guacamole recover set-address m1=ADDRESS m2=ADDRESS m3=ADDRESS",
      ),
    );
    await page.run("set-address", [primary, ...story.hosts.filter((host) => host !== primary)]);
    const senders =
      "SELECT string_agg(host(client_addr), ' ') FROM pg_stat_replication WHERE state = 'streaming'";
    await story.until("the standbys stream in the new network", async () =>
      /^10\.0\.1\.\d 10\.0\.1\.\d$/.test(await story.sql(primary, senders)),
    );
    await story.sql(primary, "CREATE TABLE moved ()");
    expect(await startTimes(story)).toEqual(started);
    for (const host of story.hosts) {
      if ((await untilAllStream(story)) === host) await page.inline("guacamole switchover", host);
      await move(host, host.address);
      await page.inline("systemctl restart guacamole", host);
      await story.seen(`${host.name} is known at its address`, ({ members }) =>
        members.some(({ peerAddress }) => peerAddress === `${host.address}:8009`),
      );
      await story.untilWhole();
    }
    await expectSound(story);
  });

  part("a member is removed for good, and joins again with its data", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await makePrimary(story, m1);
    const inodes = await dataInodes(story);
    await page.run("remove", m3);
    await untilRefused(story, m1);
    expect(await expectSound(story, [m2, m3])).toBe(m2);
    await succeed(m1, `${EMPTY_STATE} && systemctl start guacamole`);
    await joinAsSaid(m1, await page.inline("guacamole member add", m2));
    expect(await expectSound(story)).toBe(m2);
    expect(await dataInodes(story)).toEqual(inodes);
  });

  part("a host that was set back to a snapshot is refused, and replaced", async (story) => {
    const { m1, m3 } = threeOf(story);
    await m3.cutPower();
    const disks = ["guacamole", "postgresql"].map((name) => join(m3.root, "var/lib", name));
    await Bun.$`cp -a ${disks} ${m3.root}/root/`;
    await m3.boot();
    await succeed(m1, "guacamole config set work_mem=9MB");
    await expectSound(story);
    await m3.cutPower();
    await Bun.$`rm -r ${disks} && mv ${m3.root}/root/guacamole ${m3.root}/root/postgresql ${m3.root}/var/lib/`;
    await m3.boot();
    await untilRefused(story, m3);
    const said = await page.inline("guacamole member replace m3", m1);
    await succeed(m3, `${EMPTY_STATE} && systemctl start guacamole`);
    await joinAsSaid(m3, said);
    await expectSound(story);
  });

  part("a lost host is replaced by one with empty disks", async (story) => {
    const { m1, m3 } = threeOf(story);
    await m3.cutPower();
    await Bun.$`rm -r ${m3.root}/var/lib/guacamole ${m3.root}/var/lib/postgresql/orders*`;
    const said = await page.inline("guacamole member replace m3", m1);
    await m3.boot();
    await joinAsSaid(m3, said);
    await expectSound(story);
    await story.seen(
      "the old one is removed",
      ({ members, raft }) => members.length === 3 && raft.voters.length === 3,
    );
  });

  part("a standby goes on alone when the majority is gone, and the others join it", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await succeed(
      m1,
      "guacamole backup key create /root/orders.key && guacamole backup-state /backup/guacamole.state && chown postgres /backup/guacamole.state",
    );
    await makePrimary(story, m2);
    // So that each acknowledged commit is on m1.
    await m3.cutPower();
    await story.untilWritesGoOn();
    await m2.cutPower();
    await page.run("new-group", m1, { answers: { [wording("type-cluster-name-to-continue")]: "orders" } });
    expect(await expectSound(story, [m1])).toBe(m1);
    await joinAgain(story);
  });

  part("a cluster without any member's own data starts from a backup of the state", async (story) => {
    const { m1 } = threeOf(story);
    await Promise.all(story.hosts.map((host) => host.cutPower()));
    await Bun.$`rm -r ${m1.root}/var/lib/guacamole`;
    await m1.boot();
    await page.run("restore-state", m1);
    expect(await expectSound(story, [m1])).toBe(m1);
    await joinAgain(story);
  });

  part("survivors are ranked by their logs, and a majority is told to start instead", async (story) => {
    const { m1, m2, m3 } = threeOf(story);
    await m3.succeed("systemctl", "stop", "guacamole");
    await story.until(
      "m1 and m2 have a leader",
      async () => (await m2.run("guacamole", "config", "set", "work_mem=8MB")).exitCode === 0,
    );
    await m1.succeed("systemctl", "stop", "guacamole");
    for (const host of [m1, m3])
      await page.inline("sudo -u postgres guacamole recover inspect", host, { fill: { m1: host.name } });
    m1.receive(join(m3.root, "root/m3.json"));
    expect(await page.inline("guacamole recover compare", m1)).toMatch(
      new RegExp(regex`^m1 .*^m3 .*${wording("majority-start-them-instead")}`, "ms"),
    );
    for (const host of [m1, m3]) await host.succeed("systemctl", "start", "guacamole");
    await story.untilWhole();
  });

  part("a copy of a host becomes a new member", async (story) => {
    const { m1, m3 } = threeOf(story);
    const m4 = await story.addHost("m4", "10.0.0.4");
    await m3.cutPower();
    await Bun.$`cp -a ${m3.root}/var/lib/guacamole ${m3.root}/var/lib/postgresql ${m4.root}/var/lib/`;
    await m3.boot();
    await succeed(m4, EMPTY_STATE);
    await story.startGuacamole([m4]);
    await joinAsSaid(m4, await page.inline("guacamole member add", m1));
    await expectSound(story, [...story.hosts, m4]);
  });
});
