/** Members and poolers that know each other by name change their primary while DNS fails, and follow a name that gets another address. */
import { afterAll, expect } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LocalCluster, LocalMember } from "../../../src/demo/local-cluster.ts";
import { writeAtomically } from "../../../src/disk/durable-file.ts";
import { INI_FILE } from "../../../src/postgres/pooler/render-pooler.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import type { Zone } from "../../support/hosts/name-server.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { bringUpPooled, makePooledCluster, through, untilPooled } from "../../support/pooler/pooled-life.ts";
import { ROOT } from "../../support/source-tree.ts";

const refusal = NamespaceNetwork.refusal() ?? whyNoPgBouncer();
const network = refusal === null ? new NamespaceNetwork(4) : null;
const [dnsHost, ...hosts] = network?.hosts ?? [];
const etc = mkdtempSync(join(tmpdir(), "guacamole-etc-"));
const ZONE = Object.fromEntries(hosts.map(({ address }, index) => [`m${index + 1}.test`, [address]]));
/** On each host's own loopback, where no member listens. */
const NOBODY = ["::1", "127.0.0.9"];
let nameServer: Bun.Subprocess<"ignore", "pipe"> | null = null;
afterAll(() => {
  nameServer?.kill();
  network?.remove();
  rmSync(etc, { recursive: true });
});

function publish(zone: Zone): void {
  writeAtomically(join(etc, "zone"), JSON.stringify(zone), 0o644);
}

async function startNameServer(): Promise<void> {
  if (dnsHost === undefined) throw new Error("no host");
  publish(ZONE);
  const program = [process.execPath, join(ROOT, "test/support/hosts/name-server.ts")];
  nameServer = Bun.spawn([...dnsHost.enter, ...program, dnsHost.address, join(etc, "zone")]);
  expect((await nameServer.stdout.getReader().read()).done).toBe(false);
}

/** A look-up that gets no answer takes minutes there, so whatever waits for one stays stuck. */
function makeNamedCluster(): LocalCluster {
  const files = {
    "resolv.conf": `nameserver ${dnsHost?.address}\noptions timeout:30 attempts:5\n`,
    "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(etc, name), text, { mode: 0o644 });
  const mounts = Object.keys(files).map((name) => `mount --bind ${etc}/${name} /etc/${name}`);
  const boot = ["unshare", "--mount", "sh", "-c", [...mounts, 'exec "$@"'].join(" && "), "sh"];
  const booted = hosts.map(({ address, enter }) => ({ address, enter: [...enter, ...boot] }));
  const cluster = makePooledCluster(hosts.length, booted);
  for (const { name, configPath } of cluster.members) {
    const config = readFileSync(configPath, "utf8");
    writeFileSync(configPath, config.replace(/^listen = ".*:(\d+)"$/gm, `$&\nadvertise = "${name}.test:$1"`));
  }
  return cluster;
}

async function writeThroughPoolers(life: ClusterLife): Promise<void> {
  await untilPooled(life);
  for (const member of life.cluster.members)
    expect(await through(life, member, "INSERT INTO notes VALUES (1) RETURNING 1")).toMatchObject({
      stdout: "1",
    });
}

/** Until this member has looked the name up, and remembers these addresses. */
function untilKnown(life: ClusterLife, member: LocalMember, host: string, addresses: readonly string[]) {
  return life.until(`${member.name} knows the addresses of ${host}`, async () => {
    const known = JSON.parse(
      readFileSync(join(member.directory, "member", "addresses.json"), "utf8"),
    ) as Zone;
    return known?.[host]?.toSorted().join() === addresses.toSorted().join();
  });
}

/** The name server falls silent, and the primary's host dies with WAL that no standby has, so that it needs a rewind. */
async function failOverInSilence(life: ClusterLife): Promise<void> {
  const [primary, standbys] = [await life.primary(), await life.standbys()];
  const hostOf = ({ host }: LocalMember) => hosts.filter(({ address }) => address === host.address);
  const rewinds = life.countEvents(primary, "supervisor.rewind.started");
  const clones = life.countMemberEvents(primary, "cloning");
  publish(null);
  for (const from of hostOf(primary)) for (const to of standbys.flatMap(hostOf)) network?.cut(from, to);
  await life.sql(primary, "SET synchronous_commit = local; CREATE TABLE forked ()");
  await life.cluster.killEverything(primary);
  await life.successorOf(primary);
  network?.mend();
  await life.untilWritesGoOn();
  await life.cluster.start(primary);
  await life.untilWhole();
  expect(life.countEvents(primary, "supervisor.rewind.started")).toBe(rewinds + 1);
  expect(life.countMemberEvents(primary, "cloning")).toBe(clones);
}

async function bootAll(life: ClusterLife, zone: Zone): Promise<void> {
  const { members } = life.cluster;
  await Promise.all(members.map((member) => life.cluster.killEverything(member)));
  publish(zone);
  await Promise.all(members.map((member) => life.cluster.start(member)));
  await life.untilWhole();
  await life.untilWritesGoOn();
}

describeLife(
  "a cluster whose name server fails",
  makeNamedCluster,
  (part) => {
    part("is formed, and writes", async (life) => {
      await startNameServer();
      await bringUpPooled(life);
      await life.startWriting();
      await through(life, await life.primary(), "CREATE TABLE notes (id int)");
      await writeThroughPoolers(life);
    });

    part(
      "keeps a working stream when its name moves, and takes the new address for the next",
      async (life) => {
        const [primary, [standby]] = [await life.primary(), await life.standbys()];
        if (standby === undefined) throw new Error("no standby");
        const name = `${primary.name}.test`;
        const receiver = () => life.sql(standby, "SELECT pid FROM pg_stat_wal_receiver");
        const before = await receiver();
        publish({ ...ZONE, [name]: ["127.0.0.9"] });
        await untilKnown(life, standby, name, ["127.0.0.9"]);
        await life.command("config", "set", "work_mem=5MB");
        expect(await life.sql(standby, "SHOW work_mem")).toBe("5MB");
        expect(await receiver()).toBe(before);

        life.cluster.killPostmaster(standby);
        await life.until("the standby connects to the new address", async () =>
          (await life.sql(standby, "SHOW primary_conninfo")).includes("127.0.0.9"),
        );
        publish(ZONE);
        await life.untilWhole();
        await writeThroughPoolers(life);
      },
    );

    part("switches over and clones while no name exists", async (life) => {
      const [primary, [standby]] = [await life.primary(), await life.standbys()];
      if (standby === undefined) throw new Error("no standby");
      for (const member of life.cluster.members)
        for (const [name, addresses] of Object.entries(ZONE)) await untilKnown(life, member, name, addresses);
      publish({});
      await life.seen("the names are reported", ({ warnings }) =>
        warnings.some(({ code }) => code === "name-unresolved"),
      );
      await life.command("switchover", standby.name, "--yes");
      await life.untilWritesGoOn();
      await writeThroughPoolers(life);
      await life.untilWhole();
      await life.command("member", "reinit", primary.name, "--yes");
      await life.untilWhole();
      publish(ZONE);
      await life.untilNoWarning(/name-unresolved/);
    });

    part("fails over and rewinds from the first second of a silence", async (life) => {
      // Otherwise the poolers would still avoid names because of the last outage.
      for (const member of life.cluster.members)
        await life.until(`the pooler of ${member.name} verifies names again`, async () =>
          readFileSync(join(statePaths(member.dataDirectory).poolerDirectory, INI_FILE), "utf8").includes(
            "server_tls_sslmode = verify-full",
          ),
        );
      await failOverInSilence(life);
      await writeThroughPoolers(life);
    });

    part("starts all hosts in a silence, with names of several addresses", async (life) => {
      const several = Object.entries(ZONE).map(
        ([name, addresses]) => [name, [...NOBODY, ...addresses]] as const,
      );
      await bootAll(life, Object.fromEntries(several));
      for (const member of life.cluster.members)
        for (const [name, addresses] of several) await untilKnown(life, member, name, addresses);
      await bootAll(life, null);
      await untilPooled(life);
      await life.expectNothingLost();
    });
  },
  refusal,
);
