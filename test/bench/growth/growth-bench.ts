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
    const cells = [secondsOf(cost), `${cost.rows} rows`, memoryOf(cost), stallOf(cost), cost.failure ?? ""];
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
  return `${prefix}${seconds.toFixed(2)} (${postgresSeconds.toFixed(2)})`;
}

function memoryOf({ memberMb, supervisorMb }: Cost): string {
  return `${memberMb.toFixed(0)}, ${supervisorMb.toFixed(0)}`;
}

function stallOf({ stallMs, busyMs }: Cost): string {
  return `${stallMs.toFixed(0)} (${busyMs.toFixed(0)})`;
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
  return table(
    [
      "usual size: job",
      "CPU seconds (PostgreSQL and its tools)",
      "at ten times the size",
      "ratio",
      "thousands of rows read",
      "peak MB: member, supervisor",
      "slowest health check, ms (CPU)",
    ],
    shown.map(({ dimension, size, job, usual, large }) => [
      `${size.toLocaleString("en")} ${dimension.replace("-", " ")}: ${job.replace(READING, "")}`,
      secondsOf(usual),
      ...(large === null
        ? ["not reached", "–", "–", "–", "–"]
        : [
            secondsOf(large),
            (large.seconds / usual.seconds).toFixed(1),
            `${thousands(usual)} to ${thousands(large)}`,
            memoryOf(large),
            stallOf(large),
          ]),
    ]),
  );
}
