/** The script of docs/connect.md keeps one address on the primary's host, and clients verify the server's certificate by that address. */

import { afterAll, expect } from "bun:test";
import { chmodSync, chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster, LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster } from "../support/cluster-life.ts";
import { LOGIN } from "../support/cluster-story.ts";
import { blocksIn, documentAt } from "../support/documents.ts";
import { NamespaceNetwork } from "../support/network-namespaces.ts";
import { bareEnvironment } from "../support/tested-binary.ts";

/** Set aside for documentation (RFC 5737). */
const ADDRESS = "198.51.100.100";
const NAME = "orders-db.example";
/** A namespace that is removed with those of the hosts if this run is killed. */
const CLIENT = `guacamole-e2e-${process.pid}-client`;

function ip(...args: readonly string[]): string {
  const done = Bun.spawnSync(["ip", ...args], { stdout: "pipe", stderr: "pipe" });
  if (!done.success) throw new Error(`ip ${args.join(" ")}: ${done.stderr.toString().trim()}`);
  return done.stdout.toString();
}

/** What this test needs and may not be there. */
function whyNot(): string | null {
  if (process.getuid?.() !== 0) return "only root makes networks";
  if (Bun.which("arping") === null) return "arping is not installed";
  return NamespaceNetwork.refusal();
}

const refusal = whyNot();
const network = refusal === null ? new NamespaceNetwork(3) : null;
if (network !== null) connectToClient(network);
afterAll(() => {
  if (network !== null) ip("netns", "delete", CLIENT);
  network?.remove();
});

/** One network segment with all hosts and a client, besides the links between them. */
function connectToClient({ hosts }: NamespaceNetwork): void {
  ip("netns", "add", CLIENT);
  ip("-netns", CLIENT, "link", "add", "lan", "type", "bridge");
  ip("-netns", CLIENT, "address", "add", "198.51.100.1/24", "dev", "lan");
  ip("-netns", CLIENT, "link", "set", "lan", "up");
  for (const [index, { name }] of hosts.entries()) {
    const port = `port${index}`;
    ip("-netns", CLIENT, "link", "add", port, "type", "veth", "peer", "name", "lan", "netns", name);
    ip("-netns", CLIENT, "link", "set", port, "master", "lan", "up");
    // The virtual address is a /32: the way back to the client comes with the host's own address.
    ip("-netns", name, "address", "add", `198.51.100.${index + 2}/24`, "dev", "lan");
    ip("-netns", name, "link", "set", "lan", "up");
  }
}

/** Members that run as the unit has it: as PostgreSQL's user, with the right to change addresses. */
function makeHookedCluster(): LocalCluster {
  const user = postgresUser();
  const rights = ["--inh-caps=+net_admin,+net_raw", "--ambient-caps=+net_admin,+net_raw", "--no-new-privs"];
  const hosts = (network?.hosts ?? []).map(({ address, enter }) => ({
    address,
    enter: [...enter, "setpriv", `--reuid=${user.uid}`, `--regid=${user.gid}`, "--init-groups", ...rights],
  }));
  const cluster = makeCluster(3, undefined, hosts);
  const [text = ""] = blocksIn(documentAt("docs/connect.md"), "sh").filter((block) =>
    block.includes("arping"),
  );
  const script = join(cluster.root, "move-address");
  writeFileSync(script, text.replace("10.0.0.100", ADDRESS).replace("device=eth0", "device=lan"));
  chmodSync(script, 0o755);
  for (const { directory, configPath, postgresPort, host } of cluster.members) {
    mkdirSync(join(directory, "member"), { mode: 0o700 });
    chownSync(join(directory, "member"), user.uid, user.gid);
    const listen = `listen = "${host.address}:${postgresPort}"`;
    const config = readFileSync(configPath, "utf8").replace(
      listen,
      `listen = "0.0.0.0:${postgresPort}"\nadvertise = "${host.address}:${postgresPort}"\ncertificate-names = ["${NAME}", "${ADDRESS}"]`,
    );
    writeFileSync(configPath, `${config}\n[hooks]\non-role-change = "${script}"\n`);
  }
  return cluster;
}

function hasAddress({ cluster }: ClusterLife, member: LocalMember): boolean {
  const host = network?.hosts[cluster.members.indexOf(member)];
  return host !== undefined && ip("-netns", host.name, "-oneline", "address", "show").includes(`${ADDRESS}/`);
}

const holders = (life: ClusterLife) =>
  life.cluster.members.filter((member) => hasAddress(life, member)).map(({ name }) => name);

/** Only one host listens on this port: who answers is the one that is meant. */
async function asked(life: ClusterLife, { postgresPort }: LocalMember, host: string): Promise<string> {
  const place = `host=${host} hostaddr=${ADDRESS} port=${postgresPort} user=${LOGIN.username} dbname=${LOGIN.database} sslmode=verify-full sslrootcert=${join(life.cluster.root, "ca.crt")}`;
  const psql = [join(life.cluster.binDirectory, "psql"), "-XAtqc", "select pg_is_in_recovery()", place];
  const run = Bun.spawn(["nsenter", `--net=/run/netns/${CLIENT}`, ...psql], {
    env: { ...bareEnvironment(), PGPASSWORD: LOGIN.password },
    stdout: "pipe",
    stderr: "pipe",
  });
  const [output, errors] = await Promise.all([run.stdout.text(), run.stderr.text()]);
  return `${output}${errors}`.trim();
}

describeLife(
  "a virtual address that a hook moves",
  makeHookedCluster,
  (part) => {
    part("is on the primary's host, and the certificate is valid for it and for its name", async (life) => {
      await life.bringUp();
      await life.startWriting();
      const primary = await life.primary();
      await life.until("the primary has it", async () => hasAddress(life, primary));
      const ca = await life.ask(primary, "certificates", "ca");
      writeFileSync(join(life.cluster.root, "ca.crt"), ca.stdout);
      expect(await asked(life, primary, NAME)).toBe("f");
      expect(await asked(life, primary, ADDRESS)).toBe("f");
      expect(await asked(life, primary, "another.example")).toContain("does not match host name");
    });

    part("moves with a failover and a switchover, and is never on two hosts", async (life) => {
      const seen = new Set<string>();
      const untilMoved = async (from: LocalMember): Promise<LocalMember> => {
        let to = from;
        await life.until(`it has left ${from.name}`, async () => {
          // Hosts are asked one after the other: two have it at once only if both still have it afterwards.
          const before = holders(life);
          const now = holders(life).filter((name) => before.includes(name));
          seen.add(now.join(" and "));
          to = life.cluster.member(now[0] ?? from.name);
          return to !== from;
        });
        await life.untilWhole();
        expect((await life.primary()).name).toBe(to.name);
        expect(await asked(life, to, NAME)).toBe("f");
        return to;
      };
      const first = await life.primary();
      life.cluster.killPostmaster(first);
      const second = await untilMoved(first);
      // On a busy machine another standby may be faster than the one that was chosen: the address moves all the same.
      await life.ask(second, "switchover");
      await untilMoved(second);
      expect([...seen].filter((names) => names.includes(" and "))).toEqual([]);
    });

    part("is there again after all hosts were rebooted", async (life) => {
      await life.ledger.stop();
      for (const member of life.cluster.members) await life.cluster.killEverything(member);
      for (const [index, member] of life.cluster.members.entries()) {
        if (hasAddress(life, member))
          ip("-netns", network?.hosts[index]?.name ?? "", "address", "delete", `${ADDRESS}/32`, "dev", "lan");
        // Another boot of the host has another id.
        const told = join(member.directory, "member", "told-role");
        const [role = ""] = readFileSync(told, "utf8").split("\n");
        writeFileSync(told, `${role}\nthe boot before\n`);
      }
      await Promise.all(life.cluster.members.map((member) => life.cluster.start(member)));
      await life.untilWhole();
      const primary = await life.primary();
      await life.until("the primary has it", async () => hasAddress(life, primary));
      expect(holders(life)).toEqual([primary.name]);
      expect(await asked(life, primary, NAME)).toBe("f");
      await life.expectNothingLost();
    });
  },
  refusal,
);
