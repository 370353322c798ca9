/**
 * `make bench`: our consensus beside etcd, what a healthy cluster costs at rest and under load, and the pause of a major upgrade. What is
 * compared is measured in turn, in one run, on one machine: look at the ratios first. Failovers are `bench-failover.ts`'s.
 */
import { randomInt } from "node:crypto";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { cpus, loadavg, release, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { TIMING_PROFILES } from "../../src/cluster/spec/spec.ts";
import { systemClock } from "../../src/system/system-clock.ts";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { remember } from "../support/runner/left-behind.ts";
import {
  type ArchiveTimes,
  archiveTable,
  measureArchive,
  measurePipeline,
  type PipelineTimes,
  pipelineTable,
  SEGMENT_SIZES_MB,
} from "./archive-bench.ts";
import { CleanUps } from "./clean-ups.ts";
import { type CommandTimes, commandsTable, measureCommands } from "./commands-bench.ts";
import { ConsensusBench } from "./consensus/consensus-bench.ts";
import { CONSENSUS_PARTS, type ConsensusPart, DURATIONS, FULL, HOUR_MS, QUICK } from "./consensus/effort.ts";
import { drawLatencyOverLoad } from "./consensus/latency-plot.ts";
import { type ConsensusReport, markdown } from "./consensus/report.ts";
import { patroniInstallations } from "./failover/rivals/patroni-installations.ts";
import { DIMENSIONS } from "./growth/dimensions.ts";
import { KEPT_FIXTURES } from "./growth/fixtures.ts";
import { type Growth, growthTable, measureGrowth } from "./growth/growth-bench.ts";
import { leakTable, type MemoryAtRest, measureLeak } from "./growth/leak-bench.ts";
import { LoneMember } from "./growth/lone-member.ts";
import { measureHosts } from "./hosts/hosts-bench.ts";
import { costsTable, type HostsReport, hostsFacts, hostsTable } from "./hosts/hosts-report.ts";
import { measureIdle } from "./idle/idle-bench.ts";
import { type IdleReport, idleTable } from "./idle/idle-report.ts";
import { CACHE_SET_UPS, type CacheSetUp, measureCache } from "./load/cache-bench.ts";
import {
  type Caches,
  cacheTable,
  type Recoveries,
  recoveryTable,
  type Throughputs,
  throughputTable,
} from "./load/load-report.ts";
import { measureRecovery } from "./load/recovery-bench.ts";
import { measurePooler, measureThroughput } from "./load/throughput-bench.ts";
import { type MajorReport, majorTable, measureMajor } from "./major-upgrade/major-bench.ts";
import { say, testedPostgres, wholeNumber } from "./program.ts";
import { minuteOf, publishTables, versionOf } from "./publish.ts";
import type { Stage } from "./stage.ts";

const LOAD_PARTS = ["throughput", "pooler", "transaction-pooler", "recovery", "cache"] as const;
type Part =
  | ConsensusPart
  | (typeof LOAD_PARTS)[number]
  | "idle"
  | "hosts"
  | "major"
  | "commands"
  | "archive"
  | "tenfold"
  | "leak";

const ROOT = resolve(import.meta.dir, "../..");
const PICTURE = join(import.meta.dir, "consensus/latency-over-load.svg");
const MEASURED = join(import.meta.dir, "consensus/measured.json");

const HELP = `make bench ARGS="[what …] [options]"

  consensus              guacamole's Raft, compared with etcd and with a bare fsync
${DURATIONS.map(([part, quick, full]) => `    ${part.padEnd(20)} ${quick}; --full: ${full}`).join("\n")}
  idle                   CPU, memory and disk writes of an idle host, compared with Patroni with etcd (as root): 3.5 min
  hosts                  what up to 300 application hosts with HAProxy cost, and how soon they hear of a failover, compared with 0.8.0 (as root): 10 min
  load                   pgbench (as root)
    throughput           compared with the same servers without a manager: 4 min; --full: 10 min
    pooler               through the default pooler, compared with a plain PgBouncer in session mode: 4 min; --full: 9 min
    transaction-pooler   the same with transaction pooling, and the options of its reset: 6 min; --full: 16 min
    recovery             throughput after a crash and a switchover, compared with Patroni: 9 min; --full: 15 min
    cache                the same with skewed reads of more data than a host has memory: 10 min; --full: 16 min
  major                  downtime of a major upgrade, compared with a bare pg_upgrade --link: 6 min; --full: 10 min
  commands               how long everyday commands take, on a new cluster and on a large one: 3 min; --full: 6 min
  archive                archiving, checking and expiring WAL, compared with cp and sync (as root): 2 min; --full: 3 min
  tenfold                what each job costs at a usual size and at ten times that: 13 min; keeps ${KEPT_FIXTURES}
  leak                   memory at rest during a million health checks and 50,000 scrapes: 10 min; only if named

Without a name: everything else, quickly (about 75 min; --full: about 120 min).

  --full                 more rounds, more kills, longer loads
  --rounds N             of each load, of each upgrade, of each command, and of each failure under pgbench; hosts: of each kind of failover (20)
  --seconds N            idle (120), of each number of hosts (8), of each pgbench (6), or after a failure (9; cache: 10); warm-ups shrink with it
                         tenfold: the longest that a job is waited for (60; long jobs three times that)
  --dimensions A,B       of tenfold: ${Object.keys(DIMENSIONS).join(", ")}
  --binary BINARY        measure another build of guacamole
  --scale N              of pgbench's tables (10; recovery: 20)
  --set-ups A,B          of cache: ${CACHE_SET_UPS.join(", ")}
  --beside BINARY        idle: another build of guacamole in the same run; hosts: in the place of 0.8.0
  --kills N              of each group's leader
  --hour                 'steady' lasts an hour
  --json FILE            save all results as JSON
  --publish              rewrite the tables of docs/benchmarks.md and its appendix, with the chart and its data

etcd and Patroni are searched for on PATH. The Patroni of Debian's unstable with its etcd is also unpacked in .tools: 'idle' measures both,
'recovery' and 'cache' the first. Without them guacamole is measured alone.
`;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    full: { type: "boolean", default: false },
    hour: { type: "boolean", default: false },
    rounds: { type: "string" },
    seconds: { type: "string" },
    scale: { type: "string" },
    "set-ups": { type: "string" },
    dimensions: { type: "string" },
    binary: { type: "string" },
    beside: { type: "string" },
    kills: { type: "string" },
    json: { type: "string" },
    publish: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});

if (flags.help) {
  process.stdout.write(HELP);
  process.exit();
}

// Some parts find the executable by this variable.
if (flags.binary !== undefined) process.env["TESTED_BINARY"] = resolve(flags.binary);
const BINARY = resolve(process.env["TESTED_BINARY"] ?? join(ROOT, "dist/guacamole"));
const cleanUps = new CleanUps();
const directory = mkdtempSync(join(tmpdir(), "guacamole-bench-"));
// PostgreSQL's user has files there.
chmodSync(directory, 0o755);
// Where it is told to end, too.
remember({ remove: removeAll });

try {
  await main(chosenParts(positionals));
} catch (error) {
  process.exitCode = 1;
  say(`bench: stopped: ${error instanceof Error ? error.message : String(error)}`);
} finally {
  await removeAll();
}
process.exit();

async function removeAll(): Promise<void> {
  await cleanUps.run();
  rmSync(directory, { recursive: true, force: true });
}

async function main(parts: ReadonlySet<Part>): Promise<void> {
  say(`bench: ${place()}; the last minute's load: ${loadNow().toFixed(2)}`);
  const consensusParts = new Set(CONSENSUS_PARTS.filter((part) => parts.has(part)));
  const setUps = chosenSetUps();
  if (flags.beside !== undefined && Bun.which(resolve(flags.beside)) === null)
    throw new Error(`--beside ${flags.beside}: there is no such executable`);
  const results: Record<string, unknown> = {};
  try {
    if (consensusParts.size > 0) results["consensus"] = await runConsensus(consensusParts);
    if (parts.has("idle")) results["idle"] = await runIdle();
    if (parts.has("hosts")) results["hosts"] = await runHosts();
    if (parts.has("throughput"))
      results["throughput"] = await runThroughput("throughput", measureThroughput, 6);
    for (const [part, mode] of [
      ["pooler", "session"],
      ["transaction-pooler", "transaction"],
    ] as const)
      if (parts.has(part))
        results[part] = await runThroughput(part, (...args) => measurePooler(mode, ...args), 3);
    if (parts.has("recovery")) results["recovery"] = await runRecovery();
    if (parts.has("cache")) results["cache"] = await runCache(setUps);
    if (parts.has("major")) results["major"] = await runMajor();
    if (parts.has("commands")) results["commands"] = await runCommands();
    if (parts.has("archive")) results["archive"] = await runArchive();
    if (parts.has("tenfold")) results["tenfold"] = await runGrowth();
    if (parts.has("leak")) results["leak"] = await runLeak();
  } finally {
    if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(results, null, 2)}\n`);
  }
}

async function runConsensus(parts: ReadonlySet<ConsensusPart>): Promise<ConsensusReport> {
  const etcd = Bun.which("etcd") ?? patroniInstallations(testedPostgres().postgresVersion)[0]?.etcd ?? null;
  if (etcd === null) {
    say("bench: there is no etcd on PATH, so ours is measured alone (Debian: apt-get install etcd-server)");
  }
  const { lan } = TIMING_PROFILES;
  const before = loadNow();
  const usual = flags.full ? FULL : QUICK;
  const effort = {
    ...usual,
    rounds: chosen("rounds", usual.rounds),
    kills: wholeNumber("--kills", flags.kills ?? String(usual.kills)),
  };
  const bench = new ConsensusBench({
    parts,
    effort: flags.hour ? { ...effort, steadyMs: HOUR_MS } : effort,
    etcd,
    directory,
    timing: { heartbeatMs: lan.heartbeatMs, electionMs: lan.electionMsMin },
    cleanUps,
    integer: randomInteger,
    say,
  });
  const report = (): ConsensusReport => ({
    place: etcd === null ? place() : `${place()}, ${etcdVersion(etcd)}`,
    atWallMs: Date.now(),
    loadAverages: [before, loadNow()],
    ...bench.results,
  });
  try {
    await bench.run();
  } finally {
    // What was measured before a failure is worth something still.
    process.stdout.write(`\n${report().place}\n\n${markdown(report())}\n`);
  }
  if (flags.publish) publish(report());
  return report();
}

async function runIdle(): Promise<IdleReport> {
  const report = await measureIdle(stage(), chosen("seconds", 120), flags.beside);
  await conclude("idle", idleTable(report), report.versions);
  return report;
}

async function runHosts(): Promise<HostsReport> {
  const effort = { rounds: chosen("rounds", 20), seconds: chosen("seconds", 8) };
  const report = await measureHosts(stage(), effort, flags.beside && resolve(flags.beside));
  if (flags.publish)
    writeFileSync(join(import.meta.dir, "hosts/measured.json"), `${JSON.stringify(report)}\n`);
  await conclude("hosts", hostsTable(report), hostsFacts(report));
  await conclude("costs of hosts", costsTable(report), hostsFacts(report));
  return report;
}

async function runThroughput(
  name: string,
  measure: typeof measureThroughput,
  rounds: number,
): Promise<Throughputs> {
  const effort = {
    rounds: chosen("rounds", flags.full ? 3 * rounds : rounds),
    // Rounds of 2 s overstated the cost of guacamole by about a tenth of the throughput.
    seconds: chosen("seconds", 6),
    scale: chosen("scale", 10),
  };
  const report = await measure(stage(), effort);
  await conclude(name, throughputTable(report), report.versions);
  return report;
}

async function runRecovery(): Promise<Recoveries> {
  const effort = {
    rounds: chosen("rounds", flags.full ? 5 : 3),
    seconds: chosen("seconds", 9),
    scale: chosen("scale", 20),
  };
  const report = await measureRecovery(stage(), effort);
  await conclude("recovery", recoveryTable(report), report.versions);
  return report;
}

async function runCache(setUps: readonly CacheSetUp[]): Promise<Caches> {
  const effort = { rounds: chosen("rounds", flags.full ? 5 : 3), seconds: chosen("seconds", 10), setUps };
  const report = await measureCache(stage(), effort);
  await conclude("cache", cacheTable(report), report.versions);
  return report;
}

function chosenSetUps(): readonly CacheSetUp[] {
  return (flags["set-ups"]?.split(",") ?? CACHE_SET_UPS).map((name) => {
    const setUp = CACHE_SET_UPS.find((each) => each === name);
    if (setUp === undefined) throw new Error(`there is no set-up ${name}; --help lists them`);
    return setUp;
  });
}

function stage(): Stage {
  const refusal = NamespaceNetwork.refusal();
  if (refusal !== null) throw new Error(refusal);
  const common = { mode: "sync", ...testedPostgres(), parameters: {}, clock: systemClock } as const;
  const ours = {
    ...common,
    tuning: "default",
    binary: BINARY,
    integer: randomInteger,
    logsDirectory: null,
  } as const;
  return { common, ours, directory, cleanUps };
}

/** Prints a part's tables, publishes them where that is wanted, and removes its servers. */
async function conclude(name: string, table: string, versions: readonly string[]): Promise<void> {
  const facts = [...versions, `PostgreSQL ${testedPostgres().postgresVersion}, ${place()}`];
  const tables = `${table}\n\n${facts.join("; ")}; measured ${minuteOf(Date.now())} UTC.`;
  process.stdout.write(`\n${tables}\n`);
  if (flags.publish) publishTables(name, tables);
  await cleanUps.run();
}

function chosen(flag: "rounds" | "seconds" | "scale", usual: number): number {
  return wholeNumber(`--${flag}`, flags[flag] ?? String(usual));
}

async function runMajor(): Promise<MajorReport> {
  const rounds = chosen("rounds", flags.full ? 5 : 3);
  const report = await measureMajor(rounds, cleanUps);
  const facts = [
    versionOf(BINARY),
    `PostgreSQL ${report.from} to ${report.to}, ${place()}`,
    `measured ${minuteOf(Date.now())} UTC`,
    rounds === 1 ? "one round" : `medians of ${rounds} rounds`,
  ];
  const tables = `${majorTable(report)}\n\n${facts.join("; ")}.`;
  process.stdout.write(`\n${tables}\n`);
  if (flags.publish) publishTables("major upgrade", tables);
  return report;
}

async function runCommands(): Promise<CommandTimes> {
  const rounds = chosen("rounds", flags.full ? 15 : 5);
  const times = await measureCommands(rounds, directory, cleanUps);
  await conclude("commands", commandsTable(times), [versionOf(BINARY), `rounds: ${rounds}`]);
  return times;
}

async function runArchive(): Promise<{ times: readonly ArchiveTimes[]; pipelines: PipelineTimes[] }> {
  const rounds = chosen("rounds", flags.full ? 100 : 30);
  const times = measureArchive(BINARY, directory, rounds);
  const pipelines: PipelineTimes[] = [];
  for (const segmentMb of SEGMENT_SIZES_MB) {
    pipelines.push(await measurePipeline(segmentMb, directory, cleanUps));
    await cleanUps.run();
  }
  const facts = `${versionOf(BINARY)}; ${place()}; measured ${minuteOf(Date.now())} UTC; medians of ${rounds} files, load average ${loadNow().toFixed(1)}.`;
  const tables = `${archiveTable(times)}\n\n${pipelines.map(pipelineTable).join("\n\n")}\n\n${facts}`;
  process.stdout.write(`\n${tables}\n`);
  if (flags.publish) publishTables("archive", tables);
  return { times, pipelines };
}

async function runGrowth(): Promise<readonly Growth[]> {
  const dimensions = flags.dimensions?.split(",") ?? Object.keys(DIMENSIONS);
  const limitMs = 1_000 * chosen("seconds", 60);
  const growths = await measureGrowth({ binary: BINARY, directory, dimensions, limitMs, cleanUps });
  await conclude("tenfold", growthTable(growths), [
    versionOf(BINARY),
    `load average ${loadNow().toFixed(1)}`,
  ]);
  return growths;
}

async function runLeak(): Promise<readonly MemoryAtRest[]> {
  const member = new LoneMember(join(directory, "leak"), BINARY);
  cleanUps.add(() => member.remove());
  const readings = await measureLeak(member);
  await conclude("leak", leakTable(readings), [versionOf(BINARY)]);
  return readings;
}

function publish(report: ConsensusReport): void {
  writeFileSync(PICTURE, drawLatencyOverLoad(report));
  writeFileSync(MEASURED, `${JSON.stringify(report, null, 2)}\n`);
  const loads = report.loadAverages.map((load) => load.toFixed(1)).join(" before and ");
  const rounds = report.cells[0]?.rounds.length ?? 1;
  const how = `${rounds === 1 ? "one round" : `the first two tables have medians of ${rounds} rounds`}, load average ${loads} after`;
  const facts = `${versionOf(BINARY)}; ${report.place}; measured ${minuteOf(report.atWallMs)} UTC; ${how}.`;
  publishTables("consensus", `${markdown(report)}\n\n${facts}`);
}

function chosenParts(names: readonly string[]): ReadonlySet<Part> {
  const all: readonly Part[] = [
    ...CONSENSUS_PARTS,
    "idle",
    "hosts",
    ...LOAD_PARTS,
    "major",
    "commands",
    "archive",
    "tenfold",
  ];
  const groups: Readonly<Record<string, readonly Part[]>> = {
    consensus: CONSENSUS_PARTS,
    load: LOAD_PARTS,
    leak: ["leak"],
  };
  if (names.length === 0) return new Set(all);
  return new Set(
    names.flatMap((name) => {
      const named = groups[name] ?? all.filter((part) => part === name);
      if (named.length === 0) throw new Error(`there is no part ${name}; --help lists them`);
      return named;
    }),
  );
}

function place(): string {
  return `${cpus().length} cores, Linux ${release()}, Bun ${Bun.version}`;
}

function etcdVersion(program: string): string {
  const said = Bun.spawnSync([program, "--version"]).stdout.toString();
  return `etcd ${/etcd Version: (\S+)/.exec(said)?.[1] ?? "of an unknown version"}`;
}

function loadNow(): number {
  return loadavg()[0] ?? Number.NaN;
}

function randomInteger(min: number, max: number): number {
  return randomInt(min, max + 1);
}
