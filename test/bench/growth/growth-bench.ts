/** Runs each job whose work can grow at a usual size and at ten times that, and compares the costs. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { CleanUps } from "../clean-ups.ts";
import { say } from "../program.ts";
import { table } from "../publish.ts";
import { DIMENSIONS, type Dimension, READING } from "./dimensions.ts";
import { LoneMember } from "./lone-member.ts";
import { type Cost, measureCost } from "./meter.ts";

const FACTOR = 10;

export interface GrowthOptions {
  readonly binary: string;
  readonly directory: string;
  readonly dimensions: readonly string[];
  readonly limitMs: number;
  readonly cleanUps: CleanUps;
}

export interface Growth {
  readonly dimension: string;
  readonly size: number;
  readonly job: string;
  readonly usual: Cost;
  /** Null if an earlier job was cut short. */
  readonly large: Cost | null;
}

export async function measureGrowth(options: GrowthOptions): Promise<readonly Growth[]> {
  const growths: Growth[] = [];
  for (const name of options.dimensions) {
    const dimension = DIMENSIONS[name];
    if (dimension === undefined) throw new Error(`there is no dimension ${name}; --help lists them`);
    const { size } = dimension;
    const usualCosts = await measureSize(options, name, dimension, size);
    const largeCosts = await measureSize(options, name, dimension, size * FACTOR);
    for (const [job, usual] of usualCosts)
      growths.push({ dimension: name, size, job, usual, large: largeCosts.get(job) ?? null });
  }
  return growths;
}

async function measureSize(
  { binary, directory, limitMs, cleanUps }: GrowthOptions,
  name: string,
  dimension: Dimension,
  size: number,
): Promise<ReadonlyMap<string, Cost>> {
  const member = new LoneMember(join(directory, "growth"), binary);
  cleanUps.add(async () => {
    await member.remove();
    rmSync(member.directory, { recursive: true, force: true });
  });
  const costs = new Map<string, Cost>();
  const cutShort = new Error("a job that still runs would be counted with the next ones");
  const measure = async (job: string, work: (signal: AbortSignal) => Promise<unknown>, limits = 1) => {
    const cost = await measureCost(member, work, limits * limitMs);
    costs.set(job, cost);
    const cells = [
      secondsOf(cost),
      `${cost.rows} rows`,
      ...memoryOf(cost),
      stallOf(cost),
      cost.failure ?? "",
    ];
    say(`bench: ${size} ${name}, ${job}: ${cells.join("; ")}`);
    if (cost.isCutShort) throw cutShort;
  };
  try {
    await dimension.run({ member, size, measure });
  } catch (error) {
    if (error !== cutShort) throw error;
  }
  await cleanUps.run();
  return costs;
}

function secondsOf({ seconds, postgresSeconds, isCutShort, failure }: Cost): string {
  const prefix = isCutShort ? "more than " : failure === null ? "" : "fails after ";
  return `${prefix}${seconds.toFixed(2)} s (${postgresSeconds.toFixed(2)} s in PostgreSQL)`;
}

function memoryOf({ memberMb, supervisorMb }: Cost): readonly string[] {
  return [memberMb, supervisorMb].map((mb) => `${mb.toFixed(0)} MB`);
}

function stallOf({ stallMs, busyMs }: Cost): string {
  return `${stallMs.toFixed(0)} ms (${busyMs.toFixed(0)} ms of CPU)`;
}

/** Of the commands that only read, each dimension shows the one that costs most at the large size. */
export function growthTable(growths: readonly Growth[]): string {
  const reading = growths
    .filter(({ job }) => job.startsWith(READING))
    .toSorted((one, other) => (other.large?.seconds ?? 0) - (one.large?.seconds ?? 0));
  const shown = growths.filter(
    (each) =>
      !reading.includes(each) || each === reading.find(({ dimension }) => dimension === each.dimension),
  );
  const thousands = ({ rows }: Cost) => Math.round(rows / 1_000).toLocaleString("en");
  const tableOf = (header: readonly string[], cells: (growth: Growth) => readonly string[]): string =>
    table(
      ["usual size and job", ...header],
      shown.map((each) => [
        `${each.size.toLocaleString("en")} ${each.dimension.replace("-", " ")}: ${each.job.replace(READING, "")}`,
        ...cells(each),
      ]),
    );
  return [
    tableOf(["CPU time at the usual size", "at ten times the size", "ratio"], ({ usual, large }) => [
      secondsOf(usual),
      ...(large === null
        ? ["not reached", "–"]
        : [secondsOf(large), (large.seconds / usual.seconds).toFixed(1)]),
    ]),
    tableOf(
      ["thousands of rows read", "member's peak memory", "supervisor's peak memory", "slowest health check"],
      ({ usual, large }) =>
        large === null
          ? ["–", "–", "–", "–"]
          : [`from ${thousands(usual)} to ${thousands(large)}`, ...memoryOf(large), stallOf(large)],
    ),
  ].join("\n\n");
}
