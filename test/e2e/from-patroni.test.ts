/** A cluster of Patroni, with HAProxy before it and a writer that never stops, becomes guacamole's as docs/existing-databases.md has it. */
import { afterAll, expect } from "bun:test";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ExistingServerDocument } from "../../src/api/existing-server-documents.ts";
import type { TopologyDocument } from "../../src/api/policy-documents.ts";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { LedgerWriter } from "../../src/postgres/ledger-writer.ts";
import { type ClusterLife, describeLife, makeCluster } from "../support/cluster-life.ts";
import { LOGIN } from "../support/cluster-story.ts";
import { blocksIn, documentAt } from "../support/documents.ts";
import { followAdvice } from "../support/follow-advice.ts";
import { NamespaceNetwork } from "../support/network-namespaces.ts";
import {
  HEALTH_PORT,
  PASSWORD,
  PatroniCluster,
  POSTGRES_PORT,
  whyNoPatroni,
} from "../support/patroni-cluster.ts";
import { realClock } from "../support/postgres-clock.ts";
import { postgresMajors } from "../support/postgres-majors.ts";

/** Of Debian's, as Patroni is. */
const installation = postgresMajors().find(({ binDirectory }) =>
  binDirectory.startsWith("/usr/lib/postgresql/"),
);
const refusal =
  whyNoPatroni() ??
  (installation === undefined ? "Debian's PostgreSQL is missing" : NamespaceNetwork.refusal());
const network = refusal === null ? new NamespaceNetwork(3) : null;

let patroni: PatroniCluster | null = null;
let direct: LedgerWriter | null = null;
let balanced: LedgerWriter | null = null;
afterAll(async () => {
  for (const writer of [direct, balanced]) {
    await writer?.stop();
    await writer?.close();
  }
  await patroni?.remove();
  network?.remove();
});

function present<T>(value: T | null): T {
  if (value === null) throw new Error("an earlier part makes it");
  return value;
}

/** As the superuser on the member's host, who needs no password there. */
function sqlOn(life: ClusterLife, member: LocalMember, text: string): string {
  const { uid, gid } = postgresUser();
  const place = `host=${member.socketDirectory} port=${member.postgresPort} dbname=postgres`;
  const run = Bun.spawnSync([`${life.binDirectory}/psql`, "-XAtqc", text, place], { uid, gid, cwd: "/" });
  if (!run.success) throw new Error(run.stderr.toString());
  return run.stdout.toString().trim();
}

/** Until the first and the last writer have gone on after `change`. @returns how long no row was acknowledged. */
async function pauseOf(life: ClusterLife, change: () => Promise<unknown>): Promise<number> {
  const writer = present(direct);
  const goOn = async () => {
    const before = writer.acknowledged.length;
    await life.until("writes go on", async () => writer.acknowledged.length > before + 50);
  };
  await goOn();
  const fromMs = realClock.nowMs();
  await change();
  await goOn();
  return Math.round(writer.longestSilenceMs(fromMs, realClock.nowMs()));
}

const inodeOf = ({ dataDirectory }: LocalMember) => statSync(dataDirectory).ino;

/** One names all hosts, the other goes through HAProxy. */
async function startWriters(life: ClusterLife, primary: LocalMember): Promise<void> {
  for (const name of ["ledger", "balanced"])
    for (const text of [
      `CREATE ROLE ${name} LOGIN PASSWORD '${LOGIN.password}'`,
      `CREATE DATABASE ${name} OWNER ${name}`,
    ])
      sqlOn(life, primary, text);
  const options = { password: LOGIN.password, writers: 2, pauseMs: 4, clock: realClock };
  const servers = life.cluster.members.map(({ name, host }) => ({
    name,
    host: host.address,
    port: POSTGRES_PORT,
  }));
  direct = new LedgerWriter({ ...options, servers, username: "ledger", database: "ledger" });
  const balancer = { name: "haproxy", host: "127.0.0.1", port: present(patroni).balancerPort };
  balanced = new LedgerWriter({
    ...options,
    servers: [balancer],
    username: "balanced",
    database: "balanced",
  });
  for (const writer of [direct, balanced]) {
    await writer.prepare();
    writer.start();
  }
}

const MANUAL = blocksIn(documentAt("docs/existing-databases.md"), "toml").find((file) =>
  file.includes("health-listen"),
);

/** The manual's file, with this host's name, address and directories. */
function configure(life: ClusterLife, member: LocalMember): void {
  const text = JSON.stringify;
  const own = [
    `data-dir = ${text(member.dataDirectory)}`,
    `bin-dir = ${text(life.binDirectory)}`,
    `socket-dir = ${text(member.socketDirectory)}`,
    `user = ${text(postgresUser().name)}`,
  ];
  const file = (MANUAL ?? "")
    .replace(/data-dir = .*/, own.join("\n"))
    .replace('"m1"', `"${member.name}"\ndata-dir = ${text(join(member.directory, "member"))}`)
    .replaceAll("10.0.0.1", member.host.address);
  writeFileSync(member.configPath, file);
  Object.assign(member, { apiPort: 8018, peerPort: 8009, postgresPort: POSTGRES_PORT });
}

/** Who answers a load balancer on Patroni's port, and how. */
async function check({ host }: LocalMember, path: string): Promise<string> {
  const url = `http://${host.address}:${HEALTH_PORT}${path}`;
  const answer = await fetch(url, { keepalive: false }).catch((error: unknown) => String(error));
  if (typeof answer === "string") return answer;
  return `${answer.headers.get("server")?.includes("Python") ? "patroni" : "guacamole"} ${answer.status}`;
}

async function planOf(life: ClusterLife, { name }: LocalMember, ...more: readonly string[]) {
  const shown = await life.ask(
    life.cluster.member(name),
    "adopt",
    name,
    "--dry-run",
    "--output",
    "json",
    ...more,
  );
  expect(shown).toMatchObject({ exitCode: 0 });
  expect(shown.stdout).not.toContain(PASSWORD);
  return JSON.parse(shown.stdout) as ExistingServerDocument;
}

describeLife(
  "a cluster of Patroni",
  () => makeCluster(3, installation, network?.hosts),
  (part) => {
    let primary: LocalMember;
    let standby: LocalMember;
    /** It has the tags nofailover and noloadbalance. */
    let reporting: LocalMember;
    let inodes: readonly number[] = [];

    part("has port 8008, and guacamole with its defaults says what to do", async (life) => {
      const { members } = life.cluster;
      for (const member of members) configure(life, member);
      patroni = new PatroniCluster(life.cluster, {
        dynamic: { synchronous_mode: true, failsafe_mode: true, slots: { barman: { type: "physical" } } },
        tags: { m1: { dc: "ams" }, m2: { dc: "ams" }, m3: { nofailover: true, noloadbalance: true } },
      });
      await patroni.start();
      primary = await patroni.leader();
      standby = life.cluster.member(primary.name === "m1" ? "m2" : "m1");
      reporting = life.cluster.member("m3");
      const file = readFileSync(primary.configPath, "utf8");
      writeFileSync(primary.configPath, file.replace(/.*listen = .*\n/g, "").replace(":8018", ":8008"));
      await expect(life.cluster.start(primary)).rejects.toThrow(/If it is Patroni.*8018.*health-listen/);
      configure(life, primary);
    });

    part("is looked at while Patroni goes on, and nothing is touched", async (life) => {
      const { members } = life.cluster;
      const postmasters = members.map((member) => life.cluster.postmasterPid(member));
      inodes = members.map(inodeOf);
      await life.form("orders");
      const shut = await life.ask(primary, "adopt", primary.name, "--dry-run");
      expect(shut.stderr).toMatch(/local all postgres peer.*patroni\.yml.*patronictl reload/);
      present(patroni).putRuleFirst("local all postgres peer");
      present(patroni).control("reload", "orders", "--force");
      // Patroni makes a standby's slot in its next round only: until then it runs, and does not stream.
      await life.until("the members have seen two standbys that stream, and Patroni's slot", async () => {
        if ((await life.ask(primary, "adopt", primary.name, "--dry-run")).exitCode !== 0) return false;
        const { others, standbys, slots, obstacles } = await planOf(life, primary);
        return others.length === 2 && standbys.length === 2 && slots.length === 3 && obstacles.length === 3;
      });
      const seen = await planOf(life, primary);
      expect(seen.kept).toContainEqual({ name: "max_connections", value: "150" });
      expect(seen.others.join()).toMatch(/standby is taken over as it is.*standby is taken over as it is/);
      expect(seen.obstacles.filter((text) => text.includes("patroni"))).toHaveLength(3);
      expect(seen.warnings.join()).toMatch(/Durability is quorum.*degrade.*commits wait for no standby/);
      expect(seen.warnings.join()).toContain("failsafe_mode");
      const chosen = await planOf(life, primary, "--durability", "async");
      expect(chosen.warnings.join()).toMatch(/Durability is async.*your choice. Until now: quorum/);
      const refused = await life.ask(primary, "adopt", primary.name, "--yes");
      expect(refused).toMatchObject({ exitCode: 3 });
      expect(refused.stderr).toContain("patronictl pause");
      expect(members.map((member) => life.cluster.postmasterPid(member))).toEqual(postmasters);
    });

    part("keeps its port when it restarts", async (life) => {
      await present(patroni).stopManager(reporting);
      await life.until("the member has seen that Patroni is gone", async () => {
        const { obstacles } = await planOf(life, primary);
        return !obstacles.some((text) => /patroni \(process.* on m3/.test(text));
      });
      present(patroni).startManager(reporting);
      await life.until("Patroni answers", async () => (await check(reporting, "/health")) === "patroni 200");
      expect(life.countMemberEvents(reporting, "member.health-port.opened")).toBe(0);
    });

    part("is taken over with its standbys, and HAProxy ends no session before the restart", async (life) => {
      const manager = present(patroni);
      await startWriters(life, primary);
      const place = `host=127.0.0.1 port=${manager.balancerPort} user=ledger password=${LOGIN.password}`;
      const held = Bun.spawn([`${life.binDirectory}/psql`, "-Xc", "SELECT pg_sleep(86400)", place], {
        env: { LC_ALL: "C" },
        stderr: "pipe",
      });
      const sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
      await life.until("the session is there", async () => sqlOn(life, primary, sleepers) === "1");
      const timesDown = await manager.timesDown(primary);

      manager.control("pause", "--wait");
      for (const member of life.cluster.members) await manager.stopManager(member);
      await manager.untilChecked(primary);
      expect(await check(primary, "/primary")).toBe("guacamole 200");
      expect(await check(standby, "/primary")).toBe("guacamole 503");
      expect(await check(standby, "/replica?tag_dc=ams")).toBe("guacamole 200");
      expect(await check(reporting, "/replica")).toBe("guacamole 503");
      const plan = await planOf(life, primary);
      expect(plan.obstacles).toEqual([]);
      expect(plan.changes).toContainEqual(
        expect.objectContaining({ member: "m3", subject: "tags", after: "no-failover, no-load-balance" }),
      );
      const status = await life.ask(primary, "status");
      expect(status.stdout).not.toContain("guacamole init");
      expect(await manager.timesDown(primary)).toBe(timesDown);

      const pauseMs = await pauseOf(life, () => followAdvice(primary, status.stdout, "--yes"));
      process.stdout.write(`no writes for: takeover ${pauseMs} ms\n`);
      // PostgreSQL's own farewell: a session that HAProxy ends gets none.
      expect(await held.stderr.text()).toContain("terminating connection due to administrator command");
      await life.untilWhole();
      expect(await life.primary()).toBe(primary);
      expect(life.cluster.members.map(inodeOf)).toEqual([...inodes]);
      for (const member of life.cluster.members) {
        expect(life.countEvents(member, "supervisor.clone.started")).toBe(0);
        expect(sqlOn(life, member, "SHOW work_mem")).toBe("7MB");
      }
    });

    part("has its durability and its tags, also after a restart of the members", async (life) => {
      const { durability } = await primary.api.get<TopologyDocument>("/v1/topology");
      expect(durability).toMatchObject({ mode: "quorum", synchronousStandbys: 1, onQuorumLoss: "degrade" });
      for (const member of [standby, reporting]) {
        await life.cluster.killMemberProcess(member);
        await life.cluster.start(member);
        await life.untilWhole();
      }
      await life.until(
        "readers find the standby by its tag",
        async () => (await check(standby, "/replica?tag_dc=ams")) === "guacamole 200",
      );
      expect(await check(standby, "/replica?tag_dc=fra")).toBe("guacamole 503");
      expect(await check(reporting, "/replica")).toBe("guacamole 503");
    });

    part("does not promote the member with nofailover, and keeps the permanent slot", async (life) => {
      const slots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'barman'";
      // Without its tag it would be the first choice.
      await life.command("member", "set", "m3", "--failover-priority", "100");
      await life.seen("commits wait for a standby", ({ reign }) => reign?.cohort.k === 1);
      await life.cluster.killEverything(primary);
      expect(await life.successorOf(primary)).toBe(standby);
      await life.until("the new primary has the slot", async () => sqlOn(life, standby, slots) === "1");
    });

    part("has lost nothing, neither directly nor through HAProxy", async (life) => {
      const writer = present(balanced);
      const before = writer.acknowledged.length;
      await life.until("HAProxy finds the primary", async () => writer.acknowledged.length > before + 20);
      expect(await present(direct).missing()).toEqual([]);
      expect(await writer.missing()).toEqual([]);
    });
  },
  refusal,
);
