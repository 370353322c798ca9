/** What was found with the grown cluster, and how people read it. */
import { median } from "../../measured.ts";
import { table } from "../../publish.ts";
import { type Entrant, nameOf } from "../effort.ts";
import { COLUMNS, short } from "../report.ts";
import { SCENARIO_TEXTS, SCENARIOS, type Scenario } from "../scenario.ts";
import type { Trial } from "../trial.ts";
import { STALL_MS } from "../writers.ts";
import type { Found, Plan, Size } from "./growth.ts";

export interface GrownSample extends Trial, Entrant {
  readonly version: string;
  readonly settings: string;
  readonly scenario: Scenario;
  readonly isGrown: boolean;
  /** Of each server, right before the failure. */
  readonly found: readonly Found[];
  /** The primary that failed. */
  readonly from: string;
  /** Of the machine's last minute. */
  readonly load: number;
}

export interface GrownReport {
  readonly place: string;
  readonly size: Plan;
  readonly samples: readonly GrownSample[];
}

const PARTS = ["spareMb", "tables", "dirtyMb"] as const;
/** A server that has less than this share of any part was not grown. */
const GROWN_SHARE = 0.95;

/** For the terminal. The times of day lead to the lines of the logs. */
export function trialLines(sample: GrownSample, size: Size): readonly string[] {
  const { atWallMs, stalls = [], wholeMs, lost, problem } = sample;
  const timeOfDay = (afterMs: number): string => new Date(atWallMs + afterMs).toISOString().slice(11, 23);
  const outcome = [
    short(sample.gapMs),
    wholeMs === null ? "did not recover" : `full redundancy after ${short(wholeMs)}`,
    ...(sample.wasRewound === true ? ["rewound"] : []),
    `${sample.acknowledged} rows checked`,
    ...(lost > 0 ? [`${lost} ROWS LOST`] : []),
    ...(isShort(sample, size) ? ["NOT FULLY GROWN"] : []),
    ...(problem === null ? [] : [problem]),
  ];
  const title = `${SCENARIO_TEXTS[sample.scenario].title}, ${sample.isGrown ? "grown" : "empty"}`;
  const silences = stalls.map(({ afterMs, forMs }) => `${short(forMs)} from ${timeOfDay(afterMs)}`);
  return [
    `bench: ${titleOf(sample)}: ${title}: ${outcome.join(", ")}`,
    `  ${sample.from} at ${timeOfDay(0)} UTC; no writes for ${silences.join(", ")}`,
    ...(sample.isGrown
      ? [`  ${sample.found.map((each) => `${each.server}: ${sizeText(each)}`).join("; ")}`]
      : []),
  ];
}

export function grownMarkdown({ size, samples }: GrownReport): string {
  const contenders = [...Map.groupBy(samples, titleOf)];
  const tables = SCENARIOS.flatMap((scenario) => {
    const columns = [
      ...Map.groupBy(
        samples.filter((each) => each.scenario === scenario),
        titleOf,
      ),
    ];
    if (columns.length === 0) return [];
    const header = [SCENARIO_TEXTS[scenario].title, ...columns.map(([title]) => title)];
    return [
      table(
        header,
        rowsOf(
          columns.map(([, own]) => own),
          size,
        ),
      ),
    ];
  });
  const lines = contenders.map(([title, own]) => {
    const found = own.filter(({ isGrown }) => isGrown).flatMap((each) => each.found);
    const least = (part: keyof Size): number => Math.min(...found.map((each) => each[part]));
    const smallest = { spareMb: least("spareMb"), tables: least("tables"), dirtyMb: least("dirtyMb") };
    const sum = (part: "acknowledged" | "lost"): string =>
      count(own.reduce((total, each) => total + each[part], 0));
    const facts = [
      ...new Set(own.flatMap(({ version, settings }) => [version, settings])),
      ...(found.length === 0 ? [] : [`minimum on any server before a failure: ${sizeText(smallest)}`]),
      `${sum("lost")} of ${sum("acknowledged")} acknowledged rows lost`,
    ];
    return `- ${title}: ${facts.join("; ")}`;
  });
  return [
    `Each grown server has ${sizeText(size)}. The recycled WAL segments are ${size.isWritten ? "written in full" : "allocated, but not written"}.${size.diverges === true ? " Each crash leaves diverged WAL." : ""}`,
    ...tables,
    lines.join("\n"),
  ].join("\n\n");
}

/** Each figure has a row for the empty cluster and one for the grown cluster. */
function rowsOf(columns: readonly (readonly GrownSample[])[], size: Size): readonly (readonly string[])[] {
  const only = (samples: readonly GrownSample[], isGrown: boolean) =>
    samples.filter((each) => each.isGrown === isGrown);
  const both = (title: string, cell: (samples: readonly GrownSample[]) => string) =>
    [false, true].map((isGrown) => [
      `${title}, ${isGrown ? "grown" : "empty"}`,
      ...columns.map((samples) => cell(only(samples, isGrown))),
    ]);
  const middle =
    (times: (sample: GrownSample) => number | readonly number[]) => (samples: readonly GrownSample[]) =>
      short(median(samples.flatMap(times)));
  const ratios = columns.map((samples) => {
    const gapMs = (isGrown: boolean) => median(only(samples, isGrown).map((each) => each.gapMs));
    const ratio = gapMs(true) / gapMs(false);
    return Number.isFinite(ratio) ? ratio.toFixed(2) : "–";
  });
  return [
    ...both("write downtime", (samples) => gapCell(samples, size)),
    ["write downtime, grown ÷ empty", ...ratios],
    ...both(
      `downtime with all stalls of ${STALL_MS} ms or more`,
      middle(({ stalls = [] }) => stalls.reduce((sum, { forMs }) => sum + forMs, 0)),
    ),
    // The floor's third server is built by the benchmark.
    ...both(
      "time to full redundancy",
      middle(({ system, wholeMs }) => (system === "bare" ? [] : (wholeMs ?? []))),
    ),
    ...both("runs with a rewind", rewindsCell),
  ];
}

/** A return with a rewind takes about twice as long, so times compare only where these counts do. */
function rewindsCell(samples: readonly GrownSample[]): string {
  const known = samples.filter(({ system, wasRewound }) => system !== "bare" && wasRewound !== undefined);
  return known.length === 0
    ? "–"
    : `${known.filter(({ wasRewound }) => wasRewound).length} of ${known.length}`;
}

function gapCell(samples: readonly GrownSample[], size: Size): string {
  if (samples.length === 0) return "–";
  const gaps = samples.map(({ gapMs }) => gapMs);
  const remarks = [
    [samples.reduce((sum, { lost }) => sum + lost, 0), "rows lost"],
    [samples.filter(({ problem }) => problem !== null).length, "did not recover"],
    [samples.filter((each) => isShort(each, size)).length, "not fully grown"],
  ] as const;
  return [
    `${short(median(gaps))}${gaps.length === 1 ? "" : ` (longest of ${gaps.length} runs: ${short(Math.max(...gaps))})`}`,
    ...remarks.flatMap(([times, text]) => (times === 0 ? [] : [`**${count(times)} ${text}**`])),
  ].join(", ");
}

function isShort({ isGrown, found }: GrownSample, size: Size): boolean {
  return isGrown && found.some((each) => PARTS.some((part) => each[part] < GROWN_SHARE * size[part]));
}

function titleOf(sample: GrownSample): string {
  const title = COLUMNS.find((column) => nameOf(column) === nameOf(sample))?.title ?? nameOf(sample);
  return `${title}, ${sample.found[0]?.segmentMb} MB segments`;
}

function sizeText({ spareMb, tables, dirtyMb }: Size): string {
  return `${count(spareMb)} MB of recycled WAL, ${count(tables)} tables, ${count(dirtyMb)} MB of dirty buffers`;
}

function count(number: number): string {
  return number.toLocaleString("en-US");
}
