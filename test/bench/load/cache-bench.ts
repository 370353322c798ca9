/** What a successor's cold cache costs after a crash and after a switchover, on hosts whose memory is smaller than the data. */
import { readFileSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { until } from "../failover/arena.ts";
import { postmasterPid, signal } from "../failover/bench-hosts.ts";
import type { Rival } from "../failover/rival.ts";
import type { RivalOptions } from "../failover/rivals/common-ground.ts";
import { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { PatroniServers } from "../failover/rivals/patroni.ts";
import { ask } from "../failover/writers.ts";
import { sum } from "../measured.ts";
import { say } from "../program.ts";
import { ofLiving } from "../resources.ts";
import type { Stage } from "../stage.ts";
import { evictFiles } from "./evict.ts";
import { HostLimits } from "./host-limits.ts";
import { type Caches, type CacheTrial, FAILURES } from "./load-report.ts";
import { CLIENTS, Loaded } from "./loaded.ts";
import { type Plan, repeatPlans, watchFailure } from "./recovery-bench.ts";
import { secured } from "./secured.ts";
import { MAKE_TABLE, readRows, skewedScripts } from "./skewed-load.ts";

export const CACHE_SET_UPS = ["warmed", "unwarmed", "patroni"] as const;
export type CacheSetUp = (typeof CACHE_SET_UPS)[number];

export interface CacheEffort {
  readonly rounds: number;
  readonly seconds: number;
  readonly setUps: readonly CacheSetUp[];
}

const MEMORY_MB = 384;
const READS_PER_SECOND = 1_500;
/** The buffers are a quarter of the memory. The WAL is small like the host, since a rewind reads it through the same cache and disk. */
const PARAMETERS = { shared_buffers: "96MB", max_wal_size: "128MB", wal_keep_size: "128MB" };
/** What the clients read in about 20 s. */
const WARM_UP_ROWS = 130_000;
const PLANS = FAILURES.map((failure): Plan => ({ failure, wasRewound: false }));
const WARM_POLL_ROWS = 500;
const WARM_POLL_MS = 500;
const PAGE_BYTES = 8_192;
const TMPFS = 0x01021994;

const TITLES: Readonly<Record<CacheSetUp, string>> = {
  warmed: "guacamole, warm standbys",
  unwarmed: "guacamole, no warming",
  patroni: "Patroni, shortest timeouts",
};

/** One cluster after the other. */
export async function measureCache(stage: Stage, effort: CacheEffort): Promise<Caches> {
  if (statfsSync(stage.directory).type === TMPFS)
    throw new Error(`${stage.directory} is in memory, so nothing is read from a disk: set TMPDIR=/var/tmp`);
  const columns: Caches["columns"][number][] = [];
  const versions = new Set<string>();
  let isLimited = true;
  for (const setUp of effort.setUps) {
    const limits = tryLimits(stage);
    isLimited &&= limits !== null;
    const rival = newRival(setUp, stage, limits?.enter);
    if (rival === null) {
      say("bench: there is no Patroni for this PostgreSQL, so it is left out");
      continue;
    }
    const cluster = new Loaded(rival, stage);
    // guacamole raises `wal_keep_size` by itself, as after the restart that sets these.
    await cluster.fill(1, {
      shared_buffers: PARAMETERS.shared_buffers,
      max_wal_size: PARAMETERS.max_wal_size,
    });
    const first = await cluster.settle();
    for (const statement of [MAKE_TABLE, "vacuum analyze items", "checkpoint"]) await ask(first, statement);
    const ours = rival instanceof GuacamoleServers ? rival : null;
    const trials = await repeatPlans(PLANS, effort.rounds, TITLES[setUp], async (plan) => {
      await ours?.setWarmStandbys(false);
      await prepareCaches(cluster, stage);
      if (ours !== null && setUp === "warmed") await warmStandbys(ours, cluster, stage);
      return runTrial(plan, cluster, limits, stage, effort.seconds);
    });
    columns.push({ title: TITLES[setUp], trials });
    versions.add(rival.version);
    await stage.cleanUps.run();
  }
  return {
    seconds: effort.seconds,
    clients: CLIENTS,
    buffers: PARAMETERS.shared_buffers,
    limits: isLimited ? { memoryMb: MEMORY_MB, readsPerSecond: READS_PER_SECOND } : null,
    columns,
    versions: [...versions],
  };
}

function tryLimits({ directory, cleanUps, common }: Stage): HostLimits | null {
  try {
    return new HostLimits(MEMORY_MB, directory, cleanUps, common.clock);
  } catch (error) {
    say(`bench: the hosts get no limits, and only the standbys' files are evicted: ${String(error)}`);
    return null;
  }
}

function newRival(setUp: CacheSetUp, stage: Stage, enter: RivalOptions["enter"]): Rival | null {
  if (setUp !== "patroni") return new GuacamoleServers({ ...stage.ours, parameters: PARAMETERS, enter });
  const parameters = { ...PARAMETERS, ...secured(stage.directory) };
  return PatroniServers.find("tight", { ...stage.common, parameters, enter });
}

/** Leaves the caches as a long time in these roles would. A standby is otherwise warm from the loading, or from its time as the primary. */
async function prepareCaches(cluster: Loaded, { common: { clock } }: Stage): Promise<void> {
  const primary = await cluster.settle();
  await ask(primary, readRows(WARM_UP_ROWS));
  const standbys = cluster.rival.servers.filter((server) => server !== primary);
  await Promise.all(
    standbys.map(async ({ name, dataDirectory }) => {
      // Only a restart empties the shared buffers. The manager starts the server again.
      const pid = postmasterPid(dataDirectory);
      if (pid === null) throw new Error(`${name} has no postmaster`);
      signal(pid, "SIGINT");
      await until(
        clock,
        `${name} starts again`,
        async () => ![null, pid].includes(postmasterPid(dataDirectory)),
      );
    }),
  );
  if ((await cluster.settle()) !== primary)
    throw new Error("the primary changed while the standbys restarted");
  // A shutdown writes the dirty buffers through the page cache, so this comes last.
  for (const { dataDirectory } of standbys) evictFiles(join(dataDirectory, "base"));
}

/** Switching the warming on makes a list at once, which saves the wait for the next one. */
async function warmStandbys(
  rival: GuacamoleServers,
  cluster: Loaded,
  { common: { clock } }: Stage,
): Promise<void> {
  const primary = await cluster.settle();
  const sinceMs = clock.wallMs();
  await rival.setWarmStandbys(true);
  await until(clock, "both standbys are warm", async () => {
    // An idle primary makes no further list, and a standby needs one if it has lost blocks during its first pass.
    await ask(primary, readRows(WARM_POLL_ROWS));
    await clock.sleep(WARM_POLL_MS);
    return rival.areWarm(sinceMs);
  });
}

async function runTrial(
  plan: Plan,
  cluster: Loaded,
  limits: HostLimits | null,
  stage: Stage,
  seconds: number,
): Promise<CacheTrial> {
  const { rival } = cluster;
  const { clock } = stage.common;
  const [afterMs, beforeMs, warmUpMs] = [1_000 * seconds, 300 * seconds, 50 * seconds];
  const readsNow = (): readonly number[] => limits?.reads() ?? pagesRead(rival);
  const readsDuring = async (forMs: number): Promise<readonly number[]> => {
    const before = readsNow();
    await clock.sleep(forMs);
    return readsNow().map((reads, index) => reads - (before[index] ?? Number.NaN));
  };
  const former = rival.servers.indexOf(await cluster.settle());
  limits?.limitReads(READS_PER_SECOND);
  const watch = { afterMs, beforeMs, warmUpMs, scripts: skewedScripts(stage.directory), count: readsDuring };
  const { counted, ...trial } = await watchFailure(plan, cluster, stage, watch);
  // The preparation of the next trial stands for a long time, in which the limit does not matter.
  limits?.limitReads(null);
  if (limits?.hasKilled()) throw new Error(`a host of ${rival.system} ran out of its ${MEMORY_MB} MB`);
  const successor = rival.servers.indexOf(await cluster.settle());
  if (successor === former) throw new Error(`${rival.system} has the same primary after a ${plan.failure}`);
  return {
    ...trial,
    readsBeforePerSecond: (1_000 * (counted.before[former] ?? Number.NaN)) / beforeMs,
    readsAfter: counted.after[successor] ?? Number.NaN,
  };
}

/** Without cgroups the kernel counts bytes, for each process with its ended children. */
function pagesRead({ hosts }: Rival): readonly number[] {
  const bytesOf = (pid: number): number =>
    Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1]);
  return hosts.hosts.map((host) => sum(ofLiving(hosts.pids(host), bytesOf)) / PAGE_BYTES);
}
