/** What was found, and how people read it. */
import { median } from "../measured.ts";
import { table } from "../publish.ts";
import { BESIDE, type Entrant, LAN, nameOf, REPLICATING } from "./effort.ts";
import { MODES, type Mode, type System, type Tuning } from "./rival.ts";
import { SCENARIO_TEXTS, SCENARIOS, type Scenario } from "./scenario.ts";
import type { Trial } from "./trial.ts";

/** What else is the case: `plain` is a small database and four writers. */
export const CONDITIONS = ["plain", "before", "200 idle clients", "2 GB database", "10 GB database"] as const;
export type Condition = (typeof CONDITIONS)[number];

export interface Sample extends Trial {
  readonly system: System;
  readonly tuning: Tuning;
  readonly mode: Mode;
  readonly scenario: Scenario;
  readonly condition: Condition;
  /** Of the machine's last minute. */
  readonly load: number;
}

export interface BringUp {
  readonly system: System;
  readonly tuning: Tuning;
  readonly mode: Mode;
  readonly atWallMs: number;
  readonly tookMs: number;
}

export interface Described {
  readonly system: System;
  readonly tuning: Tuning;
  readonly mode: Mode;
  readonly version: string;
  readonly settings: string;
}

export interface FailoverReport {
  readonly place: string;
  readonly described: readonly Described[];
  readonly bringUps: readonly BringUp[];
  readonly samples: readonly Sample[];
}

/** In tables and pictures, from left to right and from top to bottom. */
export const COLUMNS: readonly (Entrant & { readonly title: string })[] = [
  { system: "bare", tuning: "default", title: "bare PostgreSQL" },
  { system: "guacamole", tuning: "default", title: "guacamole" },
  { ...LAN, title: "guacamole, lan" },
  { ...BESIDE, title: "guacamole, another build" },
  { ...REPLICATING, title: "guacamole, with a cascade and slots" },
  { system: "patroni", tuning: "tight", title: "Patroni, shortest timeouts" },
  { system: "patroni", tuning: "default", title: "Patroni, defaults" },
  { system: "pg_auto_failover", tuning: "tight", title: "pg_auto_failover, short timeouts" },
  { system: "pg_auto_failover", tuning: "default", title: "pg_auto_failover, defaults" },
];

const NONE = "–";

export function samplesOf(
  { samples }: Pick<FailoverReport, "samples">,
  entrant: Entrant,
  mode: Mode,
  scenario: Scenario,
  condition: Condition = "plain",
): readonly Sample[] {
  return samples.filter(
    (sample) =>
      nameOf(sample) === nameOf(entrant) &&
      sample.mode === mode &&
      sample.scenario === scenario &&
      sample.condition === condition,
  );
}

export function lostRows(samples: readonly Sample[]): number {
  return samples.reduce((sum, { lost }) => sum + lost, 0);
}

/** For docs/benchmarks.md, which has the time to full redundancy elsewhere, with and without a rewind apart. */
export function publishedMarkdown(report: FailoverReport): string {
  return [gapTables(report, columnsOf(report)), lossLine(report), settingsLines(report)].join("\n\n");
}

/** For the terminal. */
export function markdown(report: FailoverReport): string {
  const columns = columnsOf(report);
  const parts = [
    gapTables(report, columns),
    wholeTable(report, columns),
    independenceTable(report),
    bringUpLine(report, columns),
    lossLine(report),
    settingsLines(report),
  ];
  return parts.filter((part) => part !== "").join("\n\n");
}

type Columns = typeof COLUMNS;

function columnsOf({ samples }: FailoverReport): Columns {
  return COLUMNS.filter((column) => samples.some((each) => nameOf(each) === nameOf(column)));
}

/** The medians, the longest runs, and the medians as multiples of the baseline's. */
function gapTables(report: FailoverReport, columns: Columns): string {
  const managers = columns.filter(({ system }) => system !== "bare");
  const gapsOf = (samples: readonly Sample[]) => samples.map(({ gapMs }) => gapMs);
  const runs: number[] = [];
  const tableOf = (
    heading: string,
    shown: Columns,
    cell: (samples: readonly Sample[], floorMs: number) => string,
  ): string =>
    table(
      [heading, ...shown.map(({ title }) => title)],
      eachRow(report, shown, (scenario, mode) => {
        const floor = report.samples.filter(
          (each) => each.system === "bare" && each.scenario === scenario && each.mode === mode,
        );
        return shown.map((column) => {
          const samples = column.system === "bare" ? floor : samplesOf(report, column, mode, scenario);
          if (samples.length === 0) return NONE;
          runs.push(samples.length);
          return cell(samples, median(gapsOf(floor)));
        });
      }),
    );
  return [
    tableOf("median write downtime", columns, medianCell),
    tableOf("longest write downtime", managers, (samples) => short(Math.max(...gapsOf(samples)))),
    tableOf("median ÷ that of bare PostgreSQL", managers, (samples, floorMs) =>
      Number.isFinite(floorMs) ? ratioText(median(gapsOf(samples)) / floorMs) : NONE,
    ),
    `Runs in each cell: ${[...new Set([Math.min(...runs), Math.max(...runs)])].join(" to ")}.`,
  ].join("\n\n");
}

function medianCell(samples: readonly Sample[]): string {
  const lost = lostRows(samples);
  const failed = samples.filter(({ problem }) => problem !== null).length;
  return [
    short(median(samples.map(({ gapMs }) => gapMs))),
    ...(lost > 0 ? [`**${lost.toLocaleString("en-US")} rows lost**`] : []),
    ...(failed > 0 ? [`**${failed} did not recover**`] : []),
  ].join(", ");
}

function wholeTable(report: FailoverReport, columns: Columns): string {
  const managers = columns.filter(({ system }) => system !== "bare");
  const rows = eachRow(report, managers, (scenario, mode) =>
    managers.map((column) => {
      const times = samplesOf(report, column, mode, scenario).flatMap(({ wholeMs }) =>
        wholeMs === null ? [] : [wholeMs],
      );
      if (times.length === 0) return NONE;
      return times.length === 1
        ? short(median(times))
        : `${short(median(times))} (${short(Math.max(...times))})`;
    }),
  );
  return table(["time to full redundancy: median (max)", ...managers.map(({ title }) => title)], rows);
}

/** A row for each scenario and mode of which there is anything. */
function eachRow(
  report: FailoverReport,
  columns: Columns,
  cells: (scenario: Scenario, mode: Mode) => readonly string[],
): readonly (readonly string[])[] {
  return SCENARIOS.flatMap((scenario) =>
    MODES.flatMap((mode) => {
      const isSeen = columns.some((column) => samplesOf(report, column, mode, scenario).length > 0);
      return isSeen ? [[`${SCENARIO_TEXTS[scenario].title}, ${mode}`, ...cells(scenario, mode)]] : [];
    }),
  );
}

function independenceTable(report: FailoverReport): string {
  const ours = report.samples.filter(
    ({ system, condition }) => system === "guacamole" && condition !== "plain",
  );
  const conditions = CONDITIONS.filter((condition) => ours.some((each) => each.condition === condition));
  if (ours.length === 0) return "";
  const rows = SCENARIOS.filter((scenario) => ours.some((each) => each.scenario === scenario)).map(
    (scenario) => [
      `${SCENARIO_TEXTS[scenario].title}, sync`,
      ...conditions.map((condition) => {
        const found = ours.filter((each) => each.scenario === scenario && each.condition === condition);
        if (found.length === 0) return NONE;
        const gap = median(found.map(({ gapMs }) => gapMs));
        const whole = median(found.flatMap(({ wholeMs }) => (wholeMs === null ? [] : [wholeMs])));
        return `${short(gap)}, full redundancy after ${short(whole)}, n=${found.length}`;
      }),
    ],
  );
  const heads = conditions.map((condition) => (condition === "before" ? "small, four writers" : condition));
  return table(["guacamole, medians", ...heads], rows);
}

function bringUpLine(report: FailoverReport, columns: Columns): string {
  const found = columns.flatMap((column) => {
    const times = report.bringUps
      .filter((each) => nameOf(each) === nameOf(column))
      .map(({ tookMs }) => tookMs);
    return times.length === 0 ? [] : [`${column.title} ${short(median(times))}`];
  });
  return found.length === 0
    ? ""
    : `Time to create a cluster with two streaming standbys: ${found.join("; ")}.`;
}

function lossLine({ samples }: FailoverReport): string {
  const ours = samples.filter(({ system }) => system === "guacamole");
  const sum = ours.reduce((total, { acknowledged }) => total + acknowledged, 0);
  const lost = (["sync", "async"] as const).flatMap((mode) => {
    const measured = ours.filter((each) => each.mode === mode);
    return measured.length === 0 ? [] : [`${lostRows(measured)} in ${mode} mode`];
  });
  if (ours.length === 0) return "";
  return `Data loss: guacamole acknowledged ${sum.toLocaleString("en-US")} rows during ${ours.length} failures and switchovers, and lost ${lost.join(" and ")}.`;
}

function settingsLines({ described }: FailoverReport): string {
  return COLUMNS.flatMap((column) => {
    const own = described.filter((each) => nameOf(each) === nameOf(column));
    const [first] = own;
    if (first === undefined) return [];
    const settings = own.map(({ mode, settings: text }) => `${mode}: ${text}`);
    return [`- ${column.title}: ${first.version}; ${[...new Set(settings)].join("; ")}`];
  }).join("\n");
}

/** Of a duration: milliseconds below ten seconds. */
export function short(durationMs: number): string {
  if (!Number.isFinite(durationMs)) return NONE;
  if (durationMs < 1_000) return `${Math.round(durationMs)} ms`;
  return `${(durationMs / 1000).toFixed(durationMs < 9_950 ? 2 : 1)} s`;
}

export function ratioText(ratio: number): string {
  return ratio < 10 ? ratio.toFixed(1) : Math.round(ratio).toLocaleString("en-US");
}
