/** What a healthy cluster costs its hosts while nothing happens: ours, Patroni's with its etcd, and the floor, during the same seconds. */
import { chmodSync, copyFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Clock } from "../../../src/base/clock.ts";
import type { Rival, Tuning } from "../failover/rival.ts";
import { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { PatroniServers } from "../failover/rivals/patroni.ts";
import { patroniInstallations } from "../failover/rivals/patroni-installations.ts";
import { PlainServers } from "../failover/rivals/plain.ts";
import { superuser } from "../failover/writers.ts";
import { mean, sum } from "../measured.ts";
import { output, say } from "../program.ts";
import { versionOf } from "../publish.ts";
import { memoryOf, ofLiving, processorSeconds } from "../resources.ts";
import type { Stage } from "../stage.ts";
import { CountedDisk } from "./counted-disk.ts";
import type { IdleCluster, IdleHost, IdleReport } from "./idle-report.ts";

interface Resting extends Pick<IdleCluster, "title" | "kind"> {
  readonly rival: Rival;
  readonly disk: CountedDisk;
}

/** Of the measured time. A runtime compiles and gives memory back for a while after its start. */
const WARM_UP_SHARE = 1 / 3;
/** A heap grows between its collections, so one look says little. */
const MEMORY_LOOKS = 8;
const DAY_MS = 86_400_000;

/**
 * @param seconds best a multiple of 10, which is Patroni's loop.
 * @param beside another build of guacamole, which runs with its defaults.
 */
export async function measureIdle(stage: Stage, seconds: number, beside?: string): Promise<IdleReport> {
  const { clock } = stage.common;
  const clusters = await bringUp(stage, beside);
  // The pages that the set-up has changed would otherwise be written during the measurement.
  for (const { rival } of clusters) {
    await vacuum(rival);
    await checkpoint(rival);
  }
  const warmUpMs = 1_000 * seconds * WARM_UP_SHARE;
  say(`bench: idle for ${Math.round(warmUpMs / 1_000)} s, and then measured for ${seconds} s`);
  await clock.sleep(warmUpMs);
  const watches = clusters.map((cluster) => watchCluster(cluster, clock));
  const beganMs = clock.nowMs();
  for (let look = 1; look <= MEMORY_LOOKS; look++) {
    await clock.sleep(Math.max(0, beganMs + (1_000 * seconds * look) / (MEMORY_LOOKS + 1) - clock.nowMs()));
    for (const watch of watches) watch.lookAtMemory();
  }
  await clock.sleep(Math.max(0, beganMs + 1_000 * seconds - clock.nowMs()));
  const measured = watches.map((watch) => watch.end());
  for (const { title, rival } of clusters)
    if (!(await rival.isSettled(null))) throw new Error(`${title} is not healthy after its rest`);
  return { seconds, clusters: measured, versions: [versionOf(stage.ours.binary)] };
}

async function bringUp(
  { common, ours, directory, cleanUps }: Stage,
  beside?: string,
): Promise<readonly Resting[]> {
  let disks = 0;
  const place = (title: string, kind: Resting["kind"], make: () => Rival): Resting => {
    const disk = new CountedDisk(join(directory, `d${++disks}`));
    cleanUps.add(() => disk.remove());
    const rival = disk.holding(make);
    cleanUps.add(() => rival.remove());
    return { title, kind, rival, disk };
  };
  const placeBuild = (title: string, kind: Resting["kind"], tuning: Tuning, build: string): Resting => {
    // Two clusters of one file would share its pages, and each seem smaller.
    const binary = join(directory, `guacamole-${tuning}`);
    copyFileSync(build, binary);
    chmodSync(binary, 0o755);
    return place(title, kind, () => new GuacamoleServers({ ...ours, tuning, binary }));
  };
  const own = [
    placeBuild("guacamole", "ours", "default", ours.binary),
    placeBuild("guacamole, `lan`", "ours", "lan", ours.binary),
    ...(beside === undefined ? [] : [placeBuild(versionOf(resolve(beside)), "beside", "beside", beside)]),
  ];
  const peers = patroniInstallations(common.postgresVersion).map((installation) =>
    place(installation.version, "peer", () => new PatroniServers("default", common, installation)),
  );
  if (peers.length === 0) say("bench: there is no Patroni for this PostgreSQL, so it is left out");
  const floor = place("baseline: no manager, an empty Bun program", "floor", () => new PlainServers(common));
  const empty = compileEmptyProgram(directory);
  for (const host of floor.rival.hosts.hosts) floor.rival.hosts.spawn(host, [empty], "empty.log");
  // Patroni mostly waits for its loop, so the others come up meanwhile.
  const inTurn = async (): Promise<void> => {
    for (const { rival } of [...own, floor]) await rival.bringUp();
  };
  await Promise.all([inTurn(), ...peers.map(({ rival }) => rival.bringUp())]);
  return [...own, ...peers, floor];
}

function compileEmptyProgram(directory: string): string {
  const program = join(directory, "empty");
  writeFileSync(`${program}.ts`, "setInterval(() => {}, 2 ** 30);\n");
  output([
    process.execPath,
    "build",
    "--compile",
    "--bytecode",
    "--format=esm",
    `${program}.ts`,
    "--outfile",
    program,
  ]);
  chmodSync(program, 0o755);
  return program;
}

/** Autovacuum would do this to a new cluster's catalogs in its first minutes. */
async function vacuum({ servers }: Rival): Promise<void> {
  for (const server of servers) {
    const list = superuser(server);
    const databases =
      await list`select datname from pg_database where datallowconn and not pg_is_in_recovery()`;
    await list.end({ timeout: 1 });
    for (const { datname } of databases) {
      const sql = superuser(server, datname);
      // Analyzing changes the catalogs once more.
      await sql`analyze`;
      await sql`vacuum freeze`.finally(() => sql.end({ timeout: 1 }));
    }
  }
}

/** Twice around: a standby can follow only a checkpoint that the primary has made. */
async function checkpoint({ servers }: Rival): Promise<void> {
  for (const server of [...servers, ...servers]) {
    const sql = superuser(server);
    await sql`checkpoint`.finally(() => sql.end({ timeout: 1 }));
  }
}

function watchCluster({ title, kind, rival, disk }: Resting, clock: Clock) {
  const [beforeBytes, beganMs] = [disk.writtenBytes(), clock.nowMs()];
  const hosts = rival.servers.map((_, index) => watchHost(rival, index, clock));
  return {
    lookAtMemory(): void {
      for (const host of hosts) host.lookAtMemory();
    },
    end(): IdleCluster {
      const measured = hosts.map((host) => host.end());
      const diskGb = gigabytesADay(disk.writtenBytes() - beforeBytes, clock.nowMs() - beganMs) / hosts.length;
      return { title, kind, hosts: measured, diskGb };
    },
  };
}

function watchHost({ hosts }: Rival, index: number, clock: Clock) {
  const host = hosts.host(index);
  const count = () => {
    const of = (pids: readonly number[]): number => sum(ofLiving(pids, processorSeconds));
    return {
      atMs: clock.nowMs(),
      manager: of(hosts.managerPids(host)),
      postgres: of(hosts.postgresPids(host)),
    };
  };
  const before = count();
  const memories: Pick<IdleHost, "pssMb" | "anonymousMb">[] = [];
  return {
    lookAtMemory(): void {
      const each = ofLiving(hosts.managerPids(host), memoryOf);
      memories.push({
        pssMb: sum(each.map(({ pssMb }) => pssMb)),
        anonymousMb: sum(each.map(({ anonymousMb }) => anonymousMb)),
      });
    },
    end(): IdleHost {
      const after = count();
      const percent = (whose: "manager" | "postgres"): number =>
        ((after[whose] - before[whose]) * 100_000) / (after.atMs - before.atMs);
      return {
        managerPercent: percent("manager"),
        postgresPercent: percent("postgres"),
        pssMb: mean(memories.map(({ pssMb }) => pssMb)),
        anonymousMb: mean(memories.map(({ anonymousMb }) => anonymousMb)),
      };
    },
  };
}

function gigabytesADay(bytes: number, forMs: number): number {
  return (bytes / 1e9) * (DAY_MS / forMs);
}
