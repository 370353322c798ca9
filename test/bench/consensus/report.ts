/** What was found, and how people read it. */
import { median } from "../measured.ts";
import type { Memory } from "../resources.ts";
import type { Seen } from "./closed-loop.ts";

export type Subject = "etcd" | "inside" | "api";

/** One load on one group, as often as there were rounds. */
export interface Cell {
  readonly subject: Subject;
  readonly kind: "write" | "read";
  readonly rounds: readonly Seen[];
}

export interface Growth {
  readonly voters: number;
  readonly learners: number;
  readonly oneClient: Seen;
  readonly manyClients: Seen;
}

export interface Restart {
  readonly entries: number;
  /** With its defaults; null where it is not on this machine. */
  readonly etcd: LongLog | null;
  /** Ours, kept from compacting its log. */
  readonly whole: LongLog;
  /** Ours with its defaults: the log compacts itself. */
  readonly compacted: LongLog;
}

export interface LongLog {
  /** From the start of a follower that missed all entries until it has applied them. */
  readonly catchUpMs: number;
  /** The same for one that missed nothing. */
  readonly restartMs: number;
  /** Of the process that takes most. */
  readonly memory: Memory;
  /** Null: not known. */
  readonly logEntries: number | null;
}

export interface Steady {
  readonly lastedMs: number;
  readonly busyProcesses: number;
  readonly elections: number;
  readonly commits: Seen;
}

export interface Replacement {
  readonly oursMs: readonly number[];
  readonly etcdMs: readonly number[];
  /** With our heartbeat and election time. */
  readonly etcdSameTimingMs: readonly number[];
}

export interface ConsensusReport {
  readonly place: string;
  readonly atWallMs: number;
  /** Of the last minute, before and after. */
  readonly loadAverages: readonly [number, number];
  readonly floor: readonly Seen[];
  readonly cells: readonly Cell[];
  readonly replacement: Replacement | null;
  readonly steady: Steady | null;
  readonly restart: Restart | null;
  readonly growth: readonly Growth[];
}

/** The median of each figure on its own. */
export function medianOf(rounds: readonly Seen[]): Seen {
  const of = (figure: keyof Seen): number => median(rounds.map((each) => each[figure]));
  return {
    clients: of("clients"),
    perSecond: of("perSecond"),
    p50Ms: of("p50Ms"),
    p99Ms: of("p99Ms"),
    clientProcessors: of("clientProcessors"),
  };
}

/** The medians of a subject by the number of clients, fewest first. */
export function series(report: ConsensusReport, subject: Subject, kind: "write" | "read"): readonly Seen[] {
  return report.cells
    .filter((cell) => cell.subject === subject && cell.kind === kind)
    .map(({ rounds }) => medianOf(rounds))
    .toSorted((a, b) => a.clients - b.clients);
}

const NONE = "–";

/** For docs/benchmarks.md and for the terminal alike: Markdown. */
export function markdown(report: ConsensusReport): string {
  const { replacement, restart, growth, steady } = report;
  const lines: string[] = [];
  if (report.cells.length > 0) {
    lines.push(
      "| operations per second | etcd | guacamole, inside a member | ÷ etcd | guacamole, HTTPS API | ÷ etcd |",
      "| --- | --- | --- | --- | --- | --- |",
      ...loadRows(report, (etcd, inside, api) => [
        rate(etcd),
        rate(inside),
        ratio(inside, etcd),
        rate(api),
        ratio(api, etcd),
      ]),
      "",
      "| median latency | etcd | guacamole, inside a member | guacamole, HTTPS API |",
      "| --- | --- | --- | --- |",
      ...loadRows(report, (...seen) => seen.map(latency)),
      "",
    );
    lines.push(floorLine(report), "");
  }
  if (replacement !== null) lines.push(...replacementLines(replacement), "");
  if (restart !== null) lines.push(...restartLines(restart), "");
  if (steady !== null) lines.push(steadyLine(steady), "");
  if (growth.length > 0) lines.push(...growthLines(growth), "");
  return lines.join("\n").trimEnd();
}

function floorLine(report: ConsensusReport): string {
  const floor = medianOf(report.floor);
  const multiple = (subject: Subject): string => {
    const alone = series(report, subject, "write").find(({ clients }) => clients === 1);
    return alone === undefined ? NONE : (alone.p50Ms / floor.p50Ms).toFixed(1);
  };
  return `Baseline in the same run: appending 256 bytes to a file and syncing it takes ${milliseconds(floor.p50Ms)} (p99 ${milliseconds(floor.p99Ms)}). One client's write takes ${multiple("etcd")} times as long with etcd, ${multiple("inside")} times inside a member, ${multiple("api")} times through the API.`;
}

/** A row for writes and for reads with each number of clients. */
function loadRows(
  report: ConsensusReport,
  cells: (etcd: Seen | undefined, inside: Seen, api: Seen | undefined) => readonly string[],
): readonly string[] {
  return (["write", "read"] as const).flatMap((kind) =>
    series(report, "inside", kind).map((inside) => {
      const { clients } = inside;
      const of = (subject: Subject) => series(report, subject, kind).find((each) => each.clients === clients);
      const what = kind === "write" ? "writes" : "linearizable reads";
      const who = clients === 1 ? "1 client" : `${clients} clients`;
      return `| ${what}, ${who} | ${cells(of("etcd"), inside, of("api")).join(" | ")} |`;
    }),
  );
}

function rate(seen: Seen | undefined): string {
  return seen === undefined ? NONE : thousands(seen.perSecond);
}

function latency(seen: Seen | undefined): string {
  return seen === undefined ? NONE : `${milliseconds(seen.p50Ms)} (p99 ${milliseconds(seen.p99Ms)})`;
}

/** Of the throughputs: above 1, ours is faster. */
function ratio(ours: Seen | undefined, theirs: Seen | undefined): string {
  if (ours === undefined || theirs === undefined) return NONE;
  return (ours.perSecond / theirs.perSecond).toFixed(2);
}

function replacementLines({ oursMs, etcdMs, etcdSameTimingMs }: Replacement): readonly string[] {
  const row = (who: string, samplesMs: readonly number[]): readonly string[] =>
    samplesMs.length === 0
      ? []
      : [`| ${who} | ${samplesMs.length} | ${whole(median(samplesMs))} | ${whole(Math.max(...samplesMs))} |`];
  return [
    "| time from killing the leader to the next committed write | runs | median | max |",
    "| --- | --- | --- | --- |",
    ...row("guacamole", oursMs),
    ...row("etcd", etcdMs),
    ...row("etcd with guacamole's heartbeat and election timeout", etcdSameTimingMs),
  ];
}

function restartLines({ entries, etcd, whole: kept, compacted }: Restart): readonly string[] {
  const row = (what: string, cell: (found: LongLog) => string): string =>
    `| ${what} | ${etcd === null ? NONE : cell(etcd)} | ${cell(kept)} | ${cell(compacted)} |`;
  return [
    `| after ${thousands(entries)} entries | etcd | guacamole, no compaction | guacamole, defaults |`,
    "| --- | --- | --- | --- |",
    row("entries left in the log", ({ logEntries }) => (logEntries === null ? NONE : thousands(logEntries))),
    row("restart of a follower", ({ restartMs }) => whole(restartMs)),
    row("restart and catch-up of a follower that missed all entries", ({ catchUpMs }) => whole(catchUpMs)),
    row("memory of the largest process (PSS)", ({ memory }) => megabytes(memory)),
  ];
}

function steadyLine({ lastedMs, busyProcesses, elections, commits }: Steady): string {
  const lasted = lastedMs >= 3_600_000 ? "an hour" : `${Math.round(lastedMs / 1000)} s`;
  return `Elections during ${lasted} with ${busyProcesses} processes keeping every core busy: ${elections}. Meanwhile, one client made ${rate(commits)} writes a second, with a median latency of ${latency(commits)}.`;
}

function growthLines(growth: readonly Growth[]): readonly string[] {
  return [
    "| size of the Raft group | writes a second, 1 client | their median latency | writes a second, 64 clients | their median latency |",
    "| --- | --- | --- | --- | --- |",
    ...growth.map(({ voters, learners, oneClient, manyClients }) => {
      const group = learners === 0 ? `${voters} voters` : `${voters} voters, ${learners} learners`;
      return `| ${group} | ${[oneClient, manyClients].flatMap((seen) => [rate(seen), latency(seen)]).join(" | ")} |`;
    }),
  ];
}

function thousands(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}

function milliseconds(value: number): string {
  return `${value < 10 ? value.toFixed(2) : value.toFixed(0)} ms`;
}

function whole(value: number): string {
  return `${thousands(value)} ms`;
}

function megabytes({ pssMb }: Memory): string {
  return `${Math.round(pssMb)} MB`;
}
