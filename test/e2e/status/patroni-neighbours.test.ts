/** The real vip-manager and check_patroni, in their default settings, beside members that answer on Patroni's port. */

import { afterAll, expect } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { CHECK_PATRONI, VIP_MANAGER, whyNoNeighbours } from "../../support/status/patroni-neighbours.ts";

/** No route leads to this address, which is set aside for tests of networks. */
const VIP = "198.19.0.100";
/** The address gets a device of its own, because the kernel drops a device's routes with its last address. */
const DEVICE = "vip";
/** A member tells its supervisor of a change several times within this time, and nothing shows when it has. */
const NOTICE_MS = 2_000;

const refusal = whyNoNeighbours() ?? NamespaceNetwork.refusal();
const network = refusal === null ? new NamespaceNetwork(3) : null;
const vipManagers = new Map<LocalMember, Bun.Subprocess>();
afterAll(async () => {
  await Promise.all([...vipManagers.keys()].map(killVipManager));
  network?.remove();
});

function onPatronisPort(): LocalCluster {
  const cluster = makeCluster(3, undefined, network?.hosts);
  for (const { configPath } of cluster.members) {
    const config = readFileSync(configPath, "utf8");
    writeFileSync(configPath, config.replace("[api]\n", '[api]\nhealth-listen = "0.0.0.0:8008"\n'));
  }
  return cluster;
}

function hostOf(member: LocalMember) {
  const host = network?.hosts.find(({ address }) => address === member.host.address);
  if (host === undefined) throw new Error(`${member.name} has no host`);
  return host;
}

/** The environment has no proxy, so that the programs talk only to their own host. */
const startOn = (member: LocalMember, command: readonly string[], output: "pipe" | "ignore" = "pipe") =>
  Bun.spawn([...hostOf(member).enter, ...command], {
    env: { PATH: process.env["PATH"] },
    stdout: output,
    stderr: output,
  });

async function runOn(member: LocalMember, ...command: readonly string[]) {
  const run = startOn(member, command);
  const [stdout, stderr, exitCode] = await Promise.all([run.stdout?.text(), run.stderr?.text(), run.exited]);
  return { output: `${stdout}${stderr}`, exitCode };
}

async function ip(member: LocalMember, command: string): Promise<string> {
  const { output, exitCode } = await runOn(member, "ip", ...command.split(" "));
  if (exitCode !== 0) throw new Error(`ip ${command}: ${output}`);
  return output;
}

function startVipManager(member: LocalMember): void {
  const options = ["--dcs-type=patroni", `--ip=${VIP}`, "--netmask=32", `--interface=${DEVICE}`];
  vipManagers.set(member, startOn(member, [...VIP_MANAGER, ...options], "ignore"));
}

async function killVipManager(member: LocalMember): Promise<void> {
  vipManagers.get(member)?.kill("SIGKILL");
  await vipManagers.get(member)?.exited;
}

const ask = (member: LocalMember, path: string) => fetch(`http://${member.host.address}:8008${path}`);

const read = async <Body>(member: LocalMember, path: string) =>
  (await (await ask(member, path)).json()) as Body;

interface PatroniMember {
  readonly state: string;
  readonly timeline: number;
  readonly pending_restart?: true;
}

async function primaryAndStandby(life: ClusterLife): Promise<readonly [LocalMember, LocalMember]> {
  const [standby] = await life.standbys();
  if (standby === undefined) throw new Error("there is no standby");
  return [await life.primary(), standby];
}

async function untilVipIsOnlyOn(life: ClusterLife, wanted: LocalMember): Promise<void> {
  await life.until(`only ${wanted.name} has the virtual address`, async () => {
    for (const member of life.cluster.members) {
      const output = await ip(member, `address show dev ${DEVICE}`);
      if (output.includes(` ${VIP}/`) !== (member === wanted)) return false;
    }
    return true;
  });
}

async function cutOff(life: ClusterLife, primary: LocalMember): Promise<void> {
  for (const other of await life.standbys()) network?.cutBothWays(hostOf(primary), hostOf(other));
}

async function expectVipToFollowFailover(life: ClusterLife, former: LocalMember): Promise<void> {
  const successor = await life.successorOf(former);
  await untilVipIsOnlyOn(life, successor);
  expect((await ask(former, "/leader")).status).toBe(503);
  network?.mend();
  await life.untilWhole();
  await untilVipIsOnlyOn(life, successor);
}

/** Nagios' exit codes. */
const [OK, CRITICAL] = [0, 2];

const configCheckOf = ({ cluster }: ClusterLife) =>
  `cluster_config_has_changed --state-file ${cluster.root}/config.state --save`;

async function expectCheck(member: LocalMember, exitCode: number, check: string): Promise<void> {
  const run = await runOn(member, ...CHECK_PATRONI, ...check.split(" "));
  expect({ check, ...run }).toEqual({
    check,
    exitCode,
    output: expect.stringMatching(exitCode === OK ? /^\w+ OK/ : /^\w+ CRITICAL/),
  });
}

describeLife(
  "programs that were written for Patroni",
  onPatronisPort,
  (part) => {
    part("vip-manager gives the address to the primary", async (life) => {
      await life.bringUp();
      for (const member of life.cluster.members) {
        await ip(member, `link add name ${DEVICE} up type veth`);
        startVipManager(member);
      }
      await untilVipIsOnlyOn(life, await life.primary());
    });

    part("check_patroni finds a healthy cluster, and each member's role", async (life) => {
      const [primary, standby] = await primaryAndStandby(life);
      const { timeline } = await read<PatroniMember>(primary, "/patroni");
      await life.until("the primary's member knows that both standbys stream", async () => {
        const { members } = await read<{ members: PatroniMember[] }>(primary, "/cluster");
        return (
          members.filter((each) => each.state === "streaming" && each.timeline === timeline).length === 2
        );
      });
      for (const check of [
        "cluster_has_leader",
        "cluster_has_replica --critical 2:",
        "cluster_has_scheduled_action",
        "cluster_is_in_maintenance",
        "cluster_node_count --critical 3:3 --healthy-critical 3:3",
        "node_is_alive",
        "node_is_leader",
        "node_is_pending_restart",
        "node_is_primary",
        "node_patroni_version --patroni-version 4.1.0",
        `node_tl_has_changed --timeline ${timeline}`,
      ])
        await expectCheck(primary, OK, check);
      // The first run has no earlier configuration to compare with.
      for (const exitCode of [CRITICAL, OK]) await expectCheck(primary, exitCode, configCheckOf(life));
      await expectCheck(standby, OK, "node_is_replica");
      await expectCheck(standby, CRITICAL, "node_is_leader");
    });

    part("monitoring finds a standby's replay time, and a pending restart", async (life) => {
      const [primary, standby] = await primaryAndStandby(life);
      await life.sql(primary, "CREATE TABLE replayed ()");
      await life.until("the metric has PostgreSQL's replay time", async () => {
        const metric = /^patroni_xlog_replayed_timestamp\S+ (.*)/m.exec(
          await (await ask(standby, "/metrics")).text(),
        );
        const actual = await life.sql(
          standby,
          "SELECT round(extract(epoch FROM pg_last_xact_replay_timestamp()), 3)",
        );
        return actual !== "" && Math.abs(Number(metric?.[1]) - Number(actual)) < 0.002;
      });
      await life.command("config", "set", "shared_buffers=24MB");
      await life.until("/cluster shows the pending restarts", async () => {
        const { members } = await read<{ members: PatroniMember[] }>(primary, "/cluster");
        return members.every((each) => each.pending_restart === true);
      });
      await expectCheck(primary, CRITICAL, "node_is_pending_restart");
      await expectCheck(primary, CRITICAL, configCheckOf(life));
    });

    part("the supervisor answers vip-manager while the member is stopped", async (life) => {
      const primary = await life.primary();
      primary.process?.kill("SIGTERM");
      await primary.process?.exited;
      await killVipManager(primary);
      await ip(primary, `address delete ${VIP}/32 dev ${DEVICE}`);
      startVipManager(primary);
      await untilVipIsOnlyOn(life, primary);
      for (const path of ["//v1/cluster", "//host/leader"])
        expect(await (await ask(primary, path)).json()).toMatchObject({ code: "starting" });
      await life.cluster.start(primary);
      await life.untilWhole();
      expect(await life.primary()).toBe(primary);
    });

    part(
      "/leader never fails while commits wait for a standby, even if the member restarts",
      async (life) => {
        const [primary, standby] = await primaryAndStandby(life);
        const statuses = new Set<number>();
        const untilWatched = (what: string, condition: () => Promise<boolean>) =>
          life.until(what, async () => {
            statuses.add((await ask(primary, "/leader")).status);
            return condition();
          });
        await life.command("topology", "set", "--synchronous-standbys", "2", "--yes");
        await life.seen("commits wait for both standbys", ({ reign }) => reign?.cohort.k === 2);
        await life.cluster.killEverything(standby);
        await untilWatched("commits wait", async () => (await ask(primary, "/primary")).status === 503);
        const waitingSinceMs = performance.now();
        await untilWatched(
          "the supervisor knows that too",
          async () => performance.now() - waitingSinceMs > NOTICE_MS,
        );
        primary.process?.kill("SIGTERM");
        await primary.process?.exited;
        const started = life.cluster.start(primary);
        await untilWatched("the member answers again", async () => (await ask(primary, "/liveness")).ok);
        await started;
        statuses.add((await ask(primary, "/leader")).status);
        expect([...statuses]).toEqual([200]);
        await life.cluster.start(standby);
        await life.untilWhole();
        await life.command("topology", "set", "--synchronous-standbys", "1", "--yes");
        await life.seen("commits wait for one standby", ({ reign }) => reign?.cohort.k === 1);
      },
    );

    part("the address leaves a primary that is cut off, and /history names its successor", async (life) => {
      const primary = await life.primary();
      await cutOff(life, primary);
      await expectVipToFollowFailover(life, primary);
      const { reign } = await life.now();
      const history = await read<string[][]>(await life.primary(), "/history");
      expect<unknown>(history.at(-1)?.slice(3)).toEqual([
        reign?.since.replace("Z", "+00:00"),
        reign?.primary,
      ]);
    });

    part("it leaves one that is cut off during a pause", async (life) => {
      const [primary, standby] = await primaryAndStandby(life);
      await life.command("pause", "--reason", "work on the network");
      await cutOff(life, primary);
      await life.until(
        "the others end the pause",
        async () => (await life.ask(standby, "resume")).exitCode === 0,
      );
      await expectVipToFollowFailover(life, primary);
    });

    part("it leaves an asynchronous primary whose lease has ended", async (life) => {
      await life.command("topology", "set", "--durability", "async", "--yes");
      await life.seen("commits wait for no standby", ({ reign }) => reign?.cohort.k === 0);
      const primary = await life.primary();
      await cutOff(life, primary);
      await expectVipToFollowFailover(life, primary);
    });
  },
  refusal,
);
