/** A cluster of Patroni, with HAProxy before it and a writer that never stops, becomes guacamole's as docs/existing-databases.md has it. */
import { afterAll, expect } from "bun:test";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import type { ExistingServerDocument } from "../../src/api/existing-server-documents.ts";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { LedgerWriter } from "../../src/postgres/ledger-writer.ts";
import { type ClusterLife, describeLife, makeCluster } from "../support/cluster-life.ts";
import { LOGIN } from "../support/cluster-story.ts";
import { followAdvice } from "../support/follow-advice.ts";
import { NamespaceNetwork } from "../support/network-namespaces.ts";
import { HEALTH_PORT, PatroniCluster, whyNoPatroni } from "../support/patroni-cluster.ts";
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
const SWITCHOVERS = 3;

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

describeLife(
  "a cluster of Patroni",
  () => makeCluster(3, installation, network?.hosts),
  (part) => {
    let primary: LocalMember;
    let inodes: readonly number[] = [];

    part("is looked at while Patroni goes on, and nothing is touched", async (life) => {
      const { members } = life.cluster;
      patroni = new PatroniCluster(life.cluster);
      await patroni.start();
      primary = await patroni.leader();
      for (const name of ["ledger", "balanced"])
        for (const text of [
          `CREATE ROLE ${name} LOGIN PASSWORD '${LOGIN.password}'`,
          `CREATE DATABASE ${name} OWNER ${name}`,
        ])
          sqlOn(life, primary, text);
      const options = { password: LOGIN.password, writers: 2, pauseMs: 4, clock: realClock };
      const servers = members.map(({ name, host, postgresPort }) => ({
        name,
        host: host.address,
        port: postgresPort,
      }));
      direct = new LedgerWriter({ ...options, servers, username: "ledger", database: "ledger" });
      const balancer = { name: "haproxy", host: "127.0.0.1", port: patroni.balancerPort };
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
      const postmasters = members.map((member) => life.cluster.postmasterPid(member));
      inodes = members.map(inodeOf);

      await life.form("orders");
      const look = async () => {
        const shown = await life.ask(primary, "adopt", primary.name, "--dry-run", "--output", "json");
        expect(shown).toMatchObject({ exitCode: 0 });
        return JSON.parse(shown.stdout) as ExistingServerDocument;
      };
      // Patroni makes a standby's slot in its next round only: until then it runs, and does not stream.
      await life.until("the members have seen two standbys that stream", async () => {
        const { others, standbys } = await look();
        return others.length === 2 && standbys.length === 2;
      });
      const seen = await look();
      expect(seen.kept).toContainEqual({ name: "max_connections", value: "150" });
      expect(seen.others.join()).toMatch(/standby is taken over as it is.*standby is taken over as it is/);
      expect(seen.obstacles.filter((text) => text.includes("patroni"))).toHaveLength(3);
      const refused = await life.ask(primary, "adopt", primary.name, "--yes");
      expect(refused).toMatchObject({ exitCode: 3 });
      expect(refused.stderr).toContain("patronictl pause");
      expect(members.map((member) => life.cluster.postmasterPid(member))).toEqual(postmasters);
    });

    part("is taken over with its standbys, and nobody clones", async (life) => {
      const manager = present(patroni);
      await manager.pause();
      for (const member of [...life.cluster.members.filter((each) => each !== primary), primary]) {
        const config = readFileSync(member.configPath, "utf8");
        const health = `health-listen = "${member.host.address}:${HEALTH_PORT}"`;
        writeFileSync(member.configPath, config.replace("[api]\n", `[api]\n${health}\n`));
        await manager.stopManager(member);
        member.process?.kill("SIGTERM");
        await member.process?.exited;
        await life.cluster.start(member);
      }
      await life.until("the former manager is gone for everybody", async () => {
        const shown = await life.ask(primary, "adopt", primary.name, "--dry-run", "--output", "json");
        return (
          shown.exitCode === 0 && (JSON.parse(shown.stdout) as ExistingServerDocument).obstacles.length === 0
        );
      });
      sqlOn(life, primary, "SELECT pg_create_physical_replication_slot('barman', true)");
      const plan = await life.ask(primary, "adopt", primary.name, "--dry-run", "--output", "json");
      const { toDo } = JSON.parse(plan.stdout) as ExistingServerDocument;
      const status = await life.ask(primary, "status");
      expect(status.stdout).not.toContain("guacamole init");
      const pauseMs = await pauseOf(life, () => followAdvice(primary, status.stdout, "--yes"));
      await life.untilWhole();
      sqlOn(life, primary, /Afterwards: (SELECT .*)/.exec(toDo.join("\n"))?.[1] ?? "no advice");
      expect(sqlOn(life, primary, "SELECT slot_name FROM pg_replication_slots")).toBe("barman");
      await followAdvice(primary, toDo.find((line) => line.includes("barman")) ?? "");
      expect(await life.primary()).toBe(primary);
      expect(life.cluster.members.map(inodeOf)).toEqual([...inodes]);
      for (const member of life.cluster.members) {
        expect(life.countEvents(member, "supervisor.clone.started")).toBe(0);
        expect(sqlOn(life, member, "SHOW work_mem")).toBe("7MB");
      }
      const switchovers: number[] = [];
      for (let count = 0; count < SWITCHOVERS; count += 1) {
        switchovers.push(
          await pauseOf(life, async () => {
            expect(await life.ask(primary, "switchover")).toMatchObject({ exitCode: 0 });
          }),
        );
        await life.untilWhole();
      }
      process.stdout.write(
        `no writes for: takeover ${pauseMs} ms, switchovers ${switchovers.join(", ")} ms\n`,
      );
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
