/** What a healthy cluster costs its hosts while nothing happens: ours and Patroni's with its etcd, during the same seconds. */
import type { Clock } from "../../src/base/clock.ts";
import type { CleanUps } from "./clean-ups.ts";
import type { Rival } from "./failover/rival.ts";
import { table } from "./publish.ts";
import { memoryOf, processorSeconds } from "./resources.ts";

export interface IdleOptions {
  readonly rivals: readonly Rival[];
  readonly cleanUps: CleanUps;
  readonly clock: Clock;
  readonly say: (line: string) => void;
}

/** The manager is everything on a host that is not PostgreSQL. */
interface IdleHost {
  readonly managerPercent: number;
  readonly postgresPercent: number;
  readonly pssMb: number;
  readonly anonymousMb: number;
}

export interface IdleCluster {
  readonly version: string;
  readonly hosts: readonly IdleHost[];
}

const WARM_UP_MS = 20_000;
/** Four turns of Patroni's loop. */
const IDLE_MS = 40_000;

export async function measureIdle(options: IdleOptions): Promise<readonly IdleCluster[]> {
  const { rivals, cleanUps, clock, say } = options;
  for (const rival of rivals) cleanUps.add(() => rival.remove());
  for (const rival of rivals) await rival.bringUp();
  say(`bench: idle for ${(WARM_UP_MS + IDLE_MS) / 1000} s`);
  await clock.sleep(WARM_UP_MS);
  const watches = rivals.map((rival) => ({
    version: rival.version,
    ends: rival.servers.map((_, index) => watch(rival, index, clock)),
  }));
  await clock.sleep(IDLE_MS);
  return watches.map(({ version, ends }) => ({ version, hosts: ends.map((end) => end()) }));
}

/** @returns what tells the cost since this call. */
function watch({ hosts }: Rival, index: number, clock: Clock): () => IdleHost {
  const look = () => {
    const all = hosts.pids(hosts.host(index));
    const servers = hosts.postgresPids(hosts.host(index));
    const managers = all.filter((pid) => !servers.includes(pid));
    const memories = ofLiving(managers, memoryOf);
    return {
      atMs: clock.nowMs(),
      managerSeconds: sum(ofLiving(managers, processorSeconds)),
      postgresSeconds: sum(ofLiving(servers, processorSeconds)),
      pssMb: sum(memories.map(({ pssMb }) => pssMb)),
      anonymousMb: sum(memories.map(({ anonymousMb }) => anonymousMb)),
    };
  };
  const before = look();
  return () => {
    const { atMs, managerSeconds, postgresSeconds, ...memory } = look();
    const percent = (seconds: number): number => (seconds * 100_000) / (atMs - before.atMs);
    return {
      managerPercent: percent(managerSeconds - before.managerSeconds),
      postgresPercent: percent(postgresSeconds - before.postgresSeconds),
      ...memory,
    };
  };
}

function ofLiving<T>(pids: readonly number[], read: (pid: number) => T): readonly T[] {
  return pids.flatMap((pid) => {
    try {
      return [read(pid)];
    } catch (error) {
      // It ended meanwhile, and its time is its parent's now.
      if (error instanceof Error && "code" in error && ["ENOENT", "ESRCH"].includes(String(error.code)))
        return [];
      throw error;
    }
  });
}

const ROWS: readonly (readonly [title: string, unit: "%" | "MB", of: (host: IdleHost) => number])[] = [
  ["share of a core, the manager", "%", (host) => host.managerPercent],
  ["share of a core, PostgreSQL", "%", (host) => host.postgresPercent],
  ["share of a core, both", "%", (host) => host.managerPercent + host.postgresPercent],
  ["memory of the manager, proportional (PSS)", "MB", (host) => host.pssMb],
  ["of that, not backed by a file", "MB", (host) => host.anonymousMb],
];

/** Ours comes first; its ratios are to the second. */
export function idleTable(clusters: readonly IdleCluster[]): string {
  const rows = ROWS.map(([title, unit, of]) => {
    const text = (value: number): string => value.toFixed(unit === "%" ? 2 : 0);
    const values = clusters.map(({ hosts }) => hosts.map(of));
    const [ours = Number.NaN, peer] = values.map(mean);
    return [
      title,
      ...values.map(
        (each) => `${text(mean(each))} ${unit} (${text(Math.min(...each))} to ${text(Math.max(...each))})`,
      ),
      ...(peer === undefined ? [] : [(ours / peer).toFixed(2)]),
    ];
  });
  const columns = clusters.length > 1 ? ["guacamole", "Patroni and etcd", "ratio"] : ["guacamole"];
  return table([`a host during ${IDLE_MS / 1000} s: mean of three (least to most)`, ...columns], rows);
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

function mean(values: readonly number[]): number {
  return sum(values) / values.length;
}
