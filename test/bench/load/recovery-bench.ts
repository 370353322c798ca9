/** How soon pgbench has its throughput back after a crash and after a switchover: with guacamole, and with Patroni. */
import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../failover/arena.ts";
import { postmasterPid, signal } from "../failover/bench-hosts.ts";
import { short } from "../failover/report.ts";
import { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { PatroniServers } from "../failover/rivals/patroni.ts";
import { ask } from "../failover/writers.ts";
import { say } from "../program.ts";
import type { Stage } from "../stage.ts";
import { judgeRecovery } from "./judge-recovery.ts";
import { FAILURES, type Failure, type Recoveries, type RecoveryTrial } from "./load-report.ts";
import { CLIENT_OPTIONS, CLIENTS, type LoadEffort, Loaded } from "./loaded.ts";
import { secured } from "./secured.ts";

/** guacamole's defaults. */
const PARAMETERS = { shared_buffers: "128MB", max_wal_size: "1GB", wal_keep_size: "512MB" };
const RETRY_MS = 50;
/** An ended pgbench takes the last lines of its log with it, so it runs on for a moment. */
const TAIL_MS = 500;
const WHOLE_POLL_MS = 250;
const WHOLE_MS_MAX = 120_000;

/** One cluster after the other. */
export async function measureRecovery(stage: Stage, effort: LoadEffort): Promise<Recoveries> {
  const contenders = {
    guacamole: () => new GuacamoleServers(stage.ours),
    "Patroni, shortest timeouts": () =>
      PatroniServers.find("tight", {
        ...stage.common,
        parameters: { ...PARAMETERS, ...secured(stage.directory) },
      }),
  };
  const columns: Recoveries["columns"][number][] = [];
  const versions: string[] = [];
  for (const [title, make] of Object.entries(contenders)) {
    const rival = make();
    if (rival === null) {
      say("bench: there is no Patroni for this PostgreSQL, so it is left out");
      continue;
    }
    const cluster = new Loaded(rival, stage);
    await cluster.fill(effort.scale, PARAMETERS);
    const trials: RecoveryTrial[] = [];
    for (const failure of Array.from({ length: effort.rounds }, () => FAILURES).flat()) {
      const trial = await runTrial(failure, cluster, stage, effort.seconds);
      trials.push(trial);
      const back = trial.backMs === null ? "90 % not reached" : `90 % after ${short(trial.backMs)}`;
      say(
        `bench: ${title}, ${failure}: ${Math.round(trial.beforePerSecond)}/s before, no writes for ${short(trial.silentMs)}, ${back}`,
      );
    }
    columns.push({ title, trials });
    versions.push(`${rival.version}, ${rival.settings}`);
    await stage.cleanUps.run();
  }
  return { ...effort, clients: CLIENTS, buffers: PARAMETERS.shared_buffers, columns, versions };
}

async function runTrial(
  failure: Failure,
  cluster: Loaded,
  stage: Stage,
  seconds: number,
): Promise<RecoveryTrial> {
  const { clock } = stage.common;
  const [afterMs, beforeMs, warmUpMs] = [1_000 * seconds, 500 * seconds, 150 * seconds];
  const primary = await cluster.settle();
  // A new primary begins with a checkpoint, after which each page goes into the WAL whole: so does the time that it is compared with.
  await ask(primary, "truncate pgbench_history");
  await ask(primary, "checkpoint");
  const clients = startClients(cluster, stage);
  let failedAtMs: number;
  let wholeMs: number;
  let watchedMs: number;
  try {
    await until(
      clock,
      "pgbench writes",
      async () => (await ask(primary, "select exists (select from pgbench_history)")) === true,
    );
    await clock.sleep(warmUpMs + beforeMs);
    failedAtMs = clock.wallMs();
    if (failure === "switchover") await cluster.rival.switchover();
    else {
      const pid = postmasterPid(primary.dataDirectory);
      if (pid === null) throw new Error("the primary has no postmaster");
      signal(pid, "SIGKILL");
    }
    // Seldom, since each try of a server costs a process and a handshake.
    do {
      if (clock.wallMs() > failedAtMs + WHOLE_MS_MAX)
        throw new Error(`both standbys do not stream again after a ${failure}`);
      await clock.sleep(WHOLE_POLL_MS);
    } while (!(await cluster.areWhole()));
    wholeMs = clock.wallMs() - failedAtMs;
    watchedMs = Math.max(afterMs, wholeMs + afterMs / 3);
    await clock.sleep(watchedMs - wholeMs + TAIL_MS);
  } finally {
    await clients.stop();
  }
  const commitsMs = clients.commitsMs().map((atMs) => atMs - failedAtMs);
  const stored = Number(await ask(await cluster.settle(), "select count(*) from pgbench_history"));
  if (stored < commitsMs.length)
    throw new Error(`${cluster.rival.system} has ${stored} of ${commitsMs.length} acknowledged transactions`);
  return { failure, wholeMs, ...judgeRecovery(commitsMs, beforeMs, watchedMs) };
}

/** pgbench ends when its connections do. It is started again, as an application's pool connects again. */
function startClients(cluster: Loaded, { directory, common: { clock } }: Stage) {
  const logs = mkdtempSync(join(directory, "logs-"));
  let isOver = false;
  let child: ReturnType<Loaded["start"]> | undefined;
  const running = (async () => {
    for (let attempt = 0; !isOver; attempt++) {
      const log = ["--log", `--log-prefix=${join(logs, String(attempt))}`];
      child = cluster.start(cluster.rival.servers, [...CLIENT_OPTIONS, "--no-vacuum", "--time=3600", ...log]);
      await child.exited;
      await clock.sleep(RETRY_MS);
    }
  })();
  return {
    async stop(): Promise<void> {
      isOver = true;
      child?.kill();
      await running;
    },
    /** On the wall clock. A line has client, number, latency, script, seconds and microseconds; a file's last one may be cut off. */
    commitsMs: (): readonly number[] =>
      readdirSync(logs)
        .flatMap((name) => [
          ...readFileSync(join(logs, name), "utf8").matchAll(/^\d+ \d+ \d+ \d+ (\d+) (\d+)\n/gm),
        ])
        .map(([, seconds, microseconds]) => 1_000 * Number(seconds) + Number(microseconds) / 1_000),
  };
}
