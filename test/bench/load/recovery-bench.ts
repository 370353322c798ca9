/** How much of pgbench's work a crash and a switchover cost: with guacamole, and with Patroni. */
import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../../src/base/clock.ts";
import { until } from "../failover/arena.ts";
import { postmasterPid, signal } from "../failover/bench-hosts.ts";
import { short } from "../failover/report.ts";
import type { RivalServer } from "../failover/rival.ts";
import { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { PatroniServers } from "../failover/rivals/patroni.ts";
import { diverge, hasLabelSince } from "../failover/trial.ts";
import { ask, SLOW, Writers } from "../failover/writers.ts";
import { say } from "../program.ts";
import type { Stage } from "../stage.ts";
import { judgeRecovery } from "./judge-recovery.ts";
import { type Failure, kindOf, type Recoveries, type RecoveryTrial } from "./load-report.ts";
import { CLIENT_OPTIONS, CLIENTS, type LoadEffort, Loaded } from "./loaded.ts";
import { secured } from "./secured.ts";

/** guacamole's defaults. */
const PARAMETERS = { shared_buffers: "128MB", max_wal_size: "1GB", wal_keep_size: "512MB" };
const RETRY_MS = 50;
/** A pgbench whose server does not answer never ends by itself. */
const END_MS_MAX = 5_000;
const WHOLE_POLL_MS = 250;
const WHOLE_MS_MAX = 120_000;
/** A paused pgbench's last commits reach the standbys within this time, and its sessions notice a dead postmaster. */
const DRAIN_MS = 100;

/** What is to happen. A crash is arranged so that the former primary needs a rewind, or most likely needs none. */
export type Plan = Pick<RecoveryTrial, "failure" | "wasRewound">;

const PLANS: readonly Plan[] = [
  { failure: "crash", wasRewound: false },
  { failure: "crash", wasRewound: true },
  { failure: "switchover", wasRewound: false },
];

interface Watch<Count> {
  readonly warmUpMs: number;
  readonly beforeMs: number;
  readonly afterMs: number;
  /** pgbench's options for the load. Each run of the first script must add one row to `pgbench_history`. */
  readonly scripts: readonly string[];
  /** Counts something for this long: over `beforeMs` up to the failure, and over `afterMs` from it. */
  count(forMs: number): Promise<Count>;
}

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
    const trials = await repeatPlans(PLANS, effort.rounds, title, (plan) =>
      watchFailure(plan, cluster, stage, {
        warmUpMs: 150 * effort.seconds,
        beforeMs: 500 * effort.seconds,
        afterMs: 1_000 * effort.seconds,
        scripts: ["--builtin=tpcb-like"],
        count: (forMs) => stage.common.clock.sleep(forMs),
      }),
    );
    columns.push({ title, trials });
    versions.push(rival.version);
    await stage.cleanUps.run();
  }
  return { ...effort, clients: CLIENTS, buffers: PARAMETERS.shared_buffers, columns, versions };
}

/** Runs each plan until `rounds` trials have gone as it says, or twice that often. A trial that went otherwise is kept as what it was. */
export async function repeatPlans<Trial extends RecoveryTrial>(
  plans: readonly Plan[],
  rounds: number,
  title: string,
  run: (plan: Plan) => Promise<Trial>,
): Promise<readonly Trial[]> {
  const trials: Trial[] = [];
  for (const plan of Array.from({ length: 2 * rounds }, () => plans).flat()) {
    if (trials.filter((trial) => kindOf(trial) === kindOf(plan)).length >= rounds) continue;
    const trial = await run(plan);
    trials.push(trial);
    sayTrial(title, trial);
  }
  return trials;
}

function sayTrial(title: string, trial: RecoveryTrial): void {
  say(
    `bench: ${title}, ${kindOf(trial)}: ${Math.round(trial.beforePerSecond)}/s before, no writes for ${short(trial.downtimeMs)}, ${short(trial.lostMs)} of work lost`,
  );
}

/** Causes one failure under pgbench. @throws if an acknowledged write is missing afterwards. */
export async function watchFailure<Count>(
  plan: Plan,
  cluster: Loaded,
  stage: Stage,
  { warmUpMs, beforeMs, afterMs, scripts, count }: Watch<Count>,
): Promise<RecoveryTrial & { readonly counted: { readonly before: Count; readonly after: Count } }> {
  const { clock } = stage.common;
  const primary = await cluster.settle();
  // A new primary begins with a checkpoint, after which each page goes into the WAL whole: so does the time that it is compared with.
  await ask(primary, "truncate pgbench_history");
  await ask(primary, "checkpoint");
  const clients = startClients(cluster, stage, scripts);
  // These find the new primary over open connections, as in the failover benchmark, so pgbench's restart is no part of the downtime.
  await ask(primary, "truncate ledger");
  const writers = new Writers({
    servers: cluster.rival.servers,
    password: cluster.password,
    clock,
    pace: SLOW,
  });
  writers.start();
  let failedAtMs: number;
  let downtimeMs: number;
  let wholeMs: number;
  let watchedMs: number;
  let before: Count;
  let after: Count;
  try {
    await until(
      clock,
      "pgbench writes",
      async () => (await ask(primary, "select exists (select from pgbench_history)")) === true,
    );
    await writers.prepare("watchful");
    await clock.sleep(warmUpMs);
    before = await count(beforeMs);
    failedAtMs = clock.wallMs();
    const fromMs = clock.nowMs();
    const fail = () =>
      plan.failure === "crash" ? crash(primary, plan.wasRewound, clients, clock) : cluster.rival.switchover();
    [after, wholeMs] = await Promise.all([
      count(afterMs),
      timeUntilWhole(plan.failure, fail, cluster, clock),
    ]);
    watchedMs = Math.max(afterMs, wholeMs + afterMs / 3);
    await clock.sleep(Math.max(0, failedAtMs + watchedMs - clock.wallMs()));
    downtimeMs = writers.silence(fromMs, clock.nowMs()).allMs;
  } finally {
    await Promise.all([clients.stop(), writers.stop()]);
  }
  const commits = clients.commits();
  const written = commits.filter(({ script }) => script === 0).length;
  const stored = Number(await ask(await cluster.settle(), "select count(*) from pgbench_history"));
  if (stored < written)
    throw new Error(`${cluster.rival.system} has ${stored} of ${written} acknowledged transactions`);
  const commitsMs = commits.map(({ atMs }) => atMs - failedAtMs);
  return {
    failure: plan.failure,
    wasRewound: hasLabelSince(primary, failedAtMs),
    downtimeMs,
    wholeMs,
    counted: { before, after },
    ...judgeRecovery(commitsMs, beforeMs, watchedMs),
  };
}

/** Kills the postmaster, either with WAL that no standby has, or while pgbench pauses, so that the standbys have all of it. */
async function crash(
  primary: RivalServer,
  diverges: boolean,
  clients: ReturnType<typeof startClients>,
  clock: Clock,
): Promise<void> {
  const pid = postmasterPid(primary.dataDirectory);
  if (pid === null) throw new Error("the primary has no postmaster");
  if (diverges) {
    for (const each of [pid, ...(await diverge(primary))]) signal(each, "SIGKILL");
    return;
  }
  clients.signal("SIGSTOP");
  await clock.sleep(DRAIN_MS);
  signal(pid, "SIGKILL");
  await clock.sleep(DRAIN_MS);
  clients.signal("SIGCONT");
}

/** @returns the time from the failure until both standbys stream again. */
async function timeUntilWhole(
  failure: Failure,
  fail: () => Promise<void>,
  cluster: Loaded,
  clock: Clock,
): Promise<number> {
  const failedAtMs = clock.nowMs();
  await fail();
  // Seldom, since each try of a server costs a process and a handshake.
  do {
    if (clock.nowMs() > failedAtMs + WHOLE_MS_MAX)
      throw new Error(`both standbys do not stream again after a ${failure}`);
    await clock.sleep(WHOLE_POLL_MS);
  } while (!(await cluster.areWhole()));
  return clock.nowMs() - failedAtMs;
}

/** pgbench ends when its connections do. It is started again, as an application's pool connects again. */
function startClients(cluster: Loaded, { directory, common: { clock } }: Stage, scripts: readonly string[]) {
  const logs = mkdtempSync(join(directory, "logs-"));
  let isOver = false;
  let child: ReturnType<Loaded["start"]> | undefined;
  const running = (async () => {
    for (let attempt = 0; !isOver; attempt++) {
      const log = ["--log", `--log-prefix=${join(logs, String(attempt))}`];
      child = cluster.start(cluster.rival.servers, [
        ...CLIENT_OPTIONS,
        ...scripts,
        "--no-vacuum",
        "--time=3600",
        ...log,
      ]);
      await child.exited;
      await clock.sleep(RETRY_MS);
    }
  })();
  return {
    signal: (name: "SIGSTOP" | "SIGCONT") => child?.kill(name),
    async stop(): Promise<void> {
      isOver = true;
      // The alarm tells pgbench that its time is over. Any other signal loses the last lines of its log.
      child?.kill("SIGALRM");
      const timer = setTimeout(() => child?.kill(), END_MS_MAX);
      await running;
      clearTimeout(timer);
    },
    /** On the wall clock. A line has client, number, latency, script, seconds and microseconds; a file's last one may be cut off. */
    commits: () =>
      readdirSync(logs)
        .flatMap((name) => [
          ...readFileSync(join(logs, name), "utf8").matchAll(/^\d+ \d+ \d+ (\d+) (\d+) (\d+)\n/gm),
        ])
        .map(([, script, seconds, microseconds]) => ({
          script: Number(script),
          atMs: 1_000 * Number(seconds) + Number(microseconds) / 1_000,
        })),
  };
}
