/**
 * `make bench-failover`: how long writes stand still after each kind of failure, with us, with Patroni and etcd, with
 * pg_auto_failover, and with bare PostgreSQL failed over at once by somebody who knows everything. One harness, the same
 * writers, the same three hosts.
 */
import { randomInt } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { cpus, release } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { WAL_SEGMENT_SIZES_MB } from "../../src/api/status/cluster-documents.ts";
import { systemClock } from "../../src/system/system-clock.ts";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { CleanUps } from "./clean-ups.ts";
import { Contest } from "./failover/contest.ts";
import {
  BESIDE,
  chosenEffort,
  type Effort,
  ENTRANTS,
  type Entrant,
  FULL,
  GROWN,
  nameOf,
  PUBLISHED_RUNS,
  PUBLISHED_SCENARIOS,
  QUICK,
  REPLICATING,
} from "./failover/effort.ts";
import { drawGaps } from "./failover/gap-plot.ts";
import { type GrownReport, grownMarkdown } from "./failover/grown/grown-report.ts";
import { FULL_SIZE, type Plan } from "./failover/grown/growth.ts";
import { measureGrown } from "./failover/grown/measure-grown.ts";
import { measureIndependence } from "./failover/independence.ts";
import { CONTENDERS, chosenContenders } from "./failover/mishaps/contenders.ts";
import { measureMishaps } from "./failover/mishaps/measure-mishaps.ts";
import { chosenMishaps, MISHAPS } from "./failover/mishaps/mishap.ts";
import { type MishapSample, type MishapsReport, mishapsMarkdown } from "./failover/mishaps/mishaps-report.ts";
import { measurePooled, pooledMarkdown } from "./failover/pooled-switchovers.ts";
import {
  type FailoverReport,
  lostRows,
  markdown,
  publishedMarkdown,
  type Sample,
} from "./failover/report.ts";
import { MODES, type Rival, type Tuning } from "./failover/rival.ts";
import { BareServers } from "./failover/rivals/bare.ts";
import type { RivalOptions } from "./failover/rivals/common-ground.ts";
import { type GuacamoleOptions, GuacamoleServers } from "./failover/rivals/guacamole.ts";
import { PatroniServers } from "./failover/rivals/patroni.ts";
import { AutoFailoverServers } from "./failover/rivals/pg-auto-failover.ts";
import { UnmanagedServers } from "./failover/rivals/unmanaged.ts";
import { isBusy, SCENARIO_TEXTS, SCENARIOS } from "./failover/scenario.ts";
import { runAndExit, say, testedPostgres, wholeNumber } from "./program.ts";
import { minuteOf, publishTables } from "./publish.ts";

const ROOT = resolve(import.meta.dir, "../..");
const PICTURE = join(import.meta.dir, "failover/gaps.svg");
const MEASURED = join(import.meta.dir, "failover/measured.json");
const MEASURED_GROWN = join(import.meta.dir, "failover/grown/measured.json");
const MEASURED_MISHAPS = join(import.meta.dir, "failover/mishaps/measured.json");
const POOLED_RUNS = 3;
const MISHAP_ROUNDS = 3;

const HELP = `make bench-failover ARGS="[set-up …] [options]"

Set-ups: ${[...new Set(ENTRANTS.map(nameOf))].join(", ")}, and, only if named, ${nameOf(REPLICATING)}:
guacamole with cascading replication, physical slots for members and a backup tool, and a logical slot

Failures, each of the current primary:
${SCENARIOS.map((scenario) => `  ${scenario.padEnd(16)} ${SCENARIO_TEXTS[scenario].how}`).join("\n")}

With --mishaps the set-ups are ${CONTENDERS.map(({ system }) => system).join(", ")} (which never fails over), and the incidents are:
${MISHAPS.map(({ name, title }) => `  ${name.padEnd(16)} ${title}`).join("\n")}

Without options: sync mode, ${PUBLISHED_RUNS} runs of ${PUBLISHED_SCENARIOS.join(", ")}, and all set-ups but pg_auto_failover-default (about 20 min).

  --full                 both modes and all set-ups, 20 runs of guacamole and 3 of each peer, and --independence (some hours)
  --scenarios A,B        only these failures, in this order; A=5 runs it five times
  --modes A,B            of ${MODES.join(", ")}
  --beside BINARY        another build of guacamole in the same run, as 'guacamole-beside'
  --rounds N             repeat everything, the set-ups in turn, so that changes on the machine affect all of them
  --runs N               runs of each failure, for every set-up (for frozen-agent, which takes a minute: the maximum)
  --independence         whether guacamole's downtime depends on the size of the database and the number of clients;
                         with --full, --no-independence leaves it out
  --only-pooled          only errors and the longest wait at a switchover behind PgBouncer, for guacamole and Patroni (2 min);
                         they are also measured when no failures and no set-ups are named
  --grown                only crashes and switchovers of a cluster, first empty and then grown: bare, guacamole and Patroni,
                         4 runs each (12 min); --json, --continue and --publish then apply to its samples and table only
  --spare-mb N           with --grown: recycled WAL on each host (${FULL_SIZE.spareMb})
  --write-spare          with --grown: write those files in full, which is slow; otherwise their blocks are only allocated
  --diverge              with --grown: each crash leaves WAL that no standby has, so that every set-up has to rewind
  --tables N             with --grown: tables (${FULL_SIZE.tables})
  --dirty-mb N           with --grown: dirty buffers of each server (${FULL_SIZE.dirtyMb})
  --segment-mb A,B       with --grown: guacamole with each of these WAL segment sizes; --beside keeps its default
  --mishaps              only transient incidents: write downtime and sessions ended, each set-up synchronous and with its default
                         timeouts, in ${MISHAP_ROUNDS} rounds of one run (80 min); set-ups and --scenarios choose among those above;
                         --json, --continue and --publish then apply to its samples and table only
  --json FILE            save all samples as JSON, after each run
  --continue             add to the samples in that file, or else to the published ones; with --rounds 0, add nothing
  --publish              rewrite the chart, its data and the tables of docs/benchmarks.md or of its appendix
  --keep-logs DIR        keep the logs of guacamole's members, of Patroni and of their PostgreSQL

It needs root, for network namespaces. Patroni, etcd, HAProxy and pg_auto_failover are searched for on PATH (Debian: patroni,
etcd-server, haproxy, pg-auto-failover-cli, postgresql-15-auto-failover), PgBouncer first in .tools, and Patroni last there (Debian unstable's).
A peer that is missing is left out.
Write downtime is the longest time in which none of four writers gets a commit acknowledged. Every acknowledged row is checked afterwards.
`;

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  allowNegative: true,
  options: {
    full: { type: "boolean", default: false },
    scenarios: { type: "string", default: "" },
    modes: { type: "string", default: "" },
    beside: { type: "string" },
    rounds: { type: "string" },
    runs: { type: "string" },
    independence: { type: "boolean" },
    "only-pooled": { type: "boolean", default: false },
    grown: { type: "boolean", default: false },
    "spare-mb": { type: "string" },
    "write-spare": { type: "boolean" },
    diverge: { type: "boolean" },
    tables: { type: "string" },
    "dirty-mb": { type: "string" },
    "segment-mb": { type: "string" },
    mishaps: { type: "boolean", default: false },
    json: { type: "string" },
    continue: { type: "boolean", default: false },
    publish: { type: "boolean", default: false },
    "keep-logs": { type: "string" },
    help: { type: "boolean", default: false },
  },
});

if (flags.help) {
  process.stdout.write(HELP);
  process.exit();
}

const cleanUps = new CleanUps();
await runAndExit(main, cleanUps);

async function main(): Promise<void> {
  const refusal = NamespaceNetwork.refusal();
  if (refusal !== null) throw new Error(refusal);
  const { binDirectory, postgresVersion } = testedPostgres();
  const place = `PostgreSQL ${postgresVersion}, ${cpus().length} cores, Linux ${release()}, Bun ${Bun.version}`;
  say(`bench: ${place}`);
  const common = { binDirectory, postgresVersion, clock: systemClock };
  if (flags["only-pooled"]) return comparePooled(common, place);
  if (flags.grown && flags.mishaps) throw new Error("--grown and --mishaps are two runs");
  if (flags.grown) return compareGrown(common, place);
  for (const flag of ["spare-mb", "write-spare", "diverge", "tables", "dirty-mb", "segment-mb"] as const)
    if (flags[flag] !== undefined) throw new Error(`--${flag} needs --grown`);
  if (flags.mishaps) return compareMishaps(common, place);
  const effort = effortFrom(flags.full ? FULL : QUICK);
  const before = earlier<FailoverReport>(MEASURED);
  if (before !== null && before.place !== place)
    throw new Error(`--continue: the earlier samples are of ${before.place}`);
  const contest = new Contest(
    {
      effort,
      newRival: (entrant, mode, parameters) => newRival(entrant, { ...common, mode, parameters }),
      pgbench: join(binDirectory, "pgbench"),
      cleanUps,
      clock: systemClock,
      say,
      keep: () => keep(report()),
    },
    before ?? { samples: [], bringUps: [], described: [] },
  );
  const { samples, bringUps, described } = contest;
  const report = (): FailoverReport => ({ place, described, bringUps, samples });
  try {
    for (let round = 0; round < chosenRounds(1); round += 1) await contest.run();
    const isWanted = flags.independence ?? effort.independenceRuns > 0;
    if (isWanted && effort.entrants.some(({ system }) => system === "guacamole")) {
      const runs = chosenRuns() ?? Math.max(effort.independenceRuns, 3);
      await measureIndependence({ contest, runs, clock: systemClock, say });
    }
  } finally {
    // What was measured before a failure is worth something still.
    keep(report());
    process.stdout.write(`\n${markdown(report())}\n`);
  }
  if (flags.publish) publish(report());
  const ours = samples.filter(({ system, mode }) => system === "guacamole" && mode === "sync");
  if (lostRows(ours) > 0) process.exitCode = 1;
  if (positionals.length === 0 && flags.scenarios === "" && flags.rounds !== "0")
    await comparePooled(common, place);
}

function effortFrom(base: Effort): Effort {
  const chosen = chosenEffort(base, {
    names: positionals,
    scenarios: flags.scenarios.split(",").filter(Boolean),
    modes: flags.modes.split(",").filter(Boolean),
    runs: chosenRuns(),
  });
  return flags.beside === undefined ? chosen : { ...chosen, entrants: [...chosen.entrants, BESIDE] };
}

async function compareGrown(common: Omit<RivalOptions, "mode" | "parameters">, place: string): Promise<void> {
  const effort = effortFrom(GROWN);
  if (effort.scenarios.some(isBusy) || effort.modes.includes("async"))
    throw new Error("--grown has neither the busy failures nor async mode");
  const size = chosenSize();
  const before = earlier<GrownReport>(MEASURED_GROWN);
  if (before !== null && !Bun.deepEquals([before.size, before.place], [size, place]))
    throw new Error(`--continue: the earlier samples are of ${JSON.stringify(before.size)}, ${before.place}`);
  const samples = [...(before?.samples ?? [])];
  const report: GrownReport = { place, size, samples };
  const segmentSizes = chosenSegmentSizes();
  const contenders = effort.entrants.flatMap((entrant) =>
    (entrant.system === "guacamole" && entrant !== BESIDE ? segmentSizes : [undefined]).map((segmentMb) => ({
      entrant,
      newRival: (parameters: RivalOptions["parameters"]) =>
        newRival(entrant, { ...common, mode: "sync", parameters }, segmentMb),
    })),
  );
  for (let round = 0; round < chosenRounds(1); round += 1) {
    for (const contender of contenders) {
      try {
        for await (const sample of measureGrown({
          ...contender,
          effort,
          size,
          cleanUps,
          clock: systemClock,
          say,
        })) {
          samples.push(sample);
          keep(report);
        }
      } catch (error) {
        // The others are measured still.
        process.exitCode = 1;
        say(
          `bench: ${nameOf(contender.entrant)} failed: ${error instanceof Error ? error.message : String(error)}`,
        );
      }
      await cleanUps.run();
    }
  }
  if (samples.length === 0) throw new Error("nothing was measured");
  const tables = `${grownMarkdown(report)}\n\n${place}; ${when(report)}.`;
  process.stdout.write(`\n${tables}\n`);
  if (samples.some(({ system, lost }) => system === "guacamole" && lost > 0)) process.exitCode = 1;
  if (!flags.publish) return;
  writeFileSync(MEASURED_GROWN, `${JSON.stringify(report)}\n`);
  publishTables("grown cluster", tables);
}

async function compareMishaps(
  common: Omit<RivalOptions, "mode" | "parameters">,
  place: string,
): Promise<void> {
  if (flags.full || flags.modes !== "" || (flags.runs ?? flags.beside ?? flags.independence) !== undefined)
    throw new Error(
      "--mishaps has no --full, --modes, --runs, --beside or --independence; --rounds repeats it",
    );
  const mishaps = chosenMishaps(flags.scenarios.split(",").filter(Boolean));
  const contenders = chosenContenders(positionals);
  const before = earlier<MishapsReport>(MEASURED_MISHAPS);
  if (before !== null && before.place !== place)
    throw new Error(`--continue: the earlier samples are of ${before.place}`);
  const samples = [...(before?.samples ?? [])];
  const report: MishapsReport = { place, samples };
  const rounds = chosenRounds(MISHAP_ROUNDS);
  const keepSample = (sample: MishapSample): void => {
    samples.push(sample);
    keep(report);
  };
  for (let round = 0; round < rounds; round += 1) {
    for (const contender of contenders) {
      const isComplete = await measureMishaps({
        contender,
        newRival: () => newRival(contender, { ...common, mode: "sync", isStrict: true, parameters: {} }),
        mishaps,
        phase: (round + 0.5) / rounds,
        cleanUps,
        clock: systemClock,
        say,
        keep: keepSample,
      });
      if (!isComplete) process.exitCode = 1;
    }
  }
  if (samples.length === 0) throw new Error("nothing was measured");
  const tables = `${mishapsMarkdown(report)}\n\n${place}; ${when(report)}.`;
  process.stdout.write(`\n${tables}\n`);
  if (samples.some(({ system, lost }) => system === "guacamole" && lost > 0)) process.exitCode = 1;
  if (!flags.publish) return;
  writeFileSync(MEASURED_MISHAPS, `${JSON.stringify(report)}\n`);
  publishTables("mishaps", tables);
}

function chosenSize(): Plan {
  const chosen = (flag: "spare-mb" | "tables" | "dirty-mb", full: number): number =>
    wholeNumber(`--${flag}`, flags[flag] ?? String(full), 0);
  return {
    spareMb: chosen("spare-mb", FULL_SIZE.spareMb),
    tables: chosen("tables", FULL_SIZE.tables),
    dirtyMb: chosen("dirty-mb", FULL_SIZE.dirtyMb),
    isWritten: flags["write-spare"] === true,
    ...(flags.diverge === true ? { diverges: true } : {}),
  };
}

/** Undefined: the default. */
function chosenSegmentSizes(): readonly (number | undefined)[] {
  const sizes = flags["segment-mb"]?.split(",").map((text) => {
    const size = WAL_SEGMENT_SIZES_MB.find((each) => String(each) === text);
    if (size === undefined)
      throw new Error(`--segment-mb ${text}: there are ${WAL_SEGMENT_SIZES_MB.join(", ")}`);
    return size;
  });
  return sizes ?? [undefined];
}

async function comparePooled(
  common: Omit<RivalOptions, "mode" | "parameters">,
  place: string,
): Promise<void> {
  const options = { ...common, mode: "sync", parameters: {} } as const;
  const measured = await measurePooled({
    newOurs: (pgbouncer) => new GuacamoleServers({ ...ourOptions("default", options), pgbouncer }),
    newPatroni: () => PatroniServers.find("tight", options),
    runs: chosenRuns() ?? POOLED_RUNS,
    cleanUps,
    clock: systemClock,
  });
  if (measured.length === 0) return;
  const samples = measured.flatMap((each) => each.samples);
  const tables = `${pooledMarkdown(measured)}\n\n${place}; ${when({ samples })}.`;
  process.stdout.write(`\n${tables}\n`);
  if (flags.publish) publishTables("pooled switchovers", tables);
  if (measured[0]?.samples.some(({ errors, lost }) => errors.length + lost > 0) === true)
    process.exitCode = 1;
}

function ourOptions(tuning: Tuning, options: RivalOptions): GuacamoleOptions {
  const ours = process.env["TESTED_BINARY"] ?? join(ROOT, "dist/guacamole");
  const binary = resolve(tuning === "beside" ? (flags.beside ?? ours) : ours);
  const integer = (min: number, max: number): number => randomInt(min, max + 1);
  return { ...options, tuning, binary, integer, logsDirectory: flags["keep-logs"] ?? null };
}

function newRival({ system, tuning }: Entrant, options: RivalOptions, segmentMb?: number): Rival | null {
  const peerTuning = tuning === "tight" ? tuning : "default";
  switch (system) {
    case "bare":
      return tuning === "unmanaged" ? new UnmanagedServers(options) : new BareServers(options);
    case "patroni":
      return PatroniServers.find(peerTuning, { ...options, logsDirectory: flags["keep-logs"] ?? null });
    case "pg_auto_failover":
      return AutoFailoverServers.versions() === null ? null : new AutoFailoverServers(peerTuning, options);
    case "guacamole":
      return new GuacamoleServers({ ...ourOptions(tuning, options), segmentMb });
  }
}

function earlier<Report>(published: string): Report | null {
  if (!flags.continue) return null;
  const file = flags.json ?? published;
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Report) : null;
}

function keep(report: FailoverReport | GrownReport | MishapsReport): void {
  if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(report, null, 2)}\n`);
}

function publish(report: FailoverReport): void {
  if (report.samples.length === 0) throw new Error("nothing was measured, so nothing is published");
  writeFileSync(PICTURE, drawGaps(report));
  writeFileSync(MEASURED, `${JSON.stringify(report)}\n`);
  publishTables("failovers", `${publishedMarkdown(report)}\n\n${report.place}; ${when(report)}.`);
}

function when({ samples }: { readonly samples: readonly Pick<Sample, "atWallMs">[] }): string {
  const times = samples.map(({ atWallMs }) => atWallMs);
  return `measured ${minuteOf(Math.min(...times))} UTC`;
}

function chosenRounds(byDefault: number): number {
  return flags.rounds === undefined ? byDefault : wholeNumber("--rounds", flags.rounds, 0);
}

function chosenRuns(): number | null {
  return flags.runs === undefined ? null : wholeNumber("--runs", flags.runs);
}
