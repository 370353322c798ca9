/** Members that advertise IPv6 addresses, and have no `listen`, replicate, pool and fail over without IPv4 between them. */
import { afterAll, expect } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import type { LocalCluster } from "../../../src/demo/local-cluster.ts";
import { describeLife } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, makePooledCluster, untilPooled } from "../../support/pooler/pooled-life.ts";

const lacksIpv6 = existsSync("/proc/net/if_inet6") ? null : "this kernel has no IPv6";
const refusal = lacksIpv6 ?? NamespaceNetwork.refusal() ?? whyNoPgBouncer();
const network = refusal === null ? new NamespaceNetwork(3) : null;
const hosts = network?.hosts ?? [];
afterAll(() => network?.remove());

const DEFAULT_PORTS = { apiPort: 8008, peerPort: 8009, postgresPort: 5432, poolerPort: 6432 };

/** The tests still come by IPv4, which the default of `listen` takes, too. */
function makeIpv6Cluster(): LocalCluster {
  const cluster = makePooledCluster(hosts.length, hosts);
  for (const [index, member] of cluster.members.entries()) {
    const address = network?.addIpv6(index);
    const ports = Object.values(DEFAULT_PORTS);
    const config = readFileSync(member.configPath, "utf8");
    const advertised = config.replace(/^listen = .*$/gm, () => `advertise = "[${address}]:${ports.shift()}"`);
    writeFileSync(member.configPath, advertised);
    Object.assign(member, DEFAULT_PORTS);
  }
  return cluster;
}

describeLife(
  "a cluster on IPv6",
  makeIpv6Cluster,
  (part) => {
    part("is formed, and its standbys and poolers come by IPv6", async (life) => {
      await bringUpPooled(life);
      for (const from of hosts) for (const to of hosts) if (from !== to) network?.cut(from, to);
      await life.startWriting();
      const primary = await life.primary();
      expect(await life.sql(primary, "SELECT family(client_addr) FROM pg_stat_replication")).toBe("6\n6");
      const login = `host=fd00:77::2 port=6432 user=${APP.user} password=${APP.password} dbname=${APP.database}`;
      const psql = [`${life.binDirectory}/psql`, "-XAtqwc", "SELECT family(inet_client_addr())", login];
      expect((await Bun.spawn([...(hosts[0]?.enter ?? []), ...psql]).stdout.text()).trim()).toBe("6");
    });

    part("fails over, and the former primary returns", async (life) => {
      const primary = await life.primary();
      await life.cluster.killEverything(primary);
      await life.successorOf(primary);
      await life.untilWritesGoOn();
      await life.cluster.start(primary);
      await life.untilWhole();
      await untilPooled(life);
      await life.expectNothingLost();
    });
  },
  refusal,
);
