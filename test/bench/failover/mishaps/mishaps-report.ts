/** What the mishaps cost each contender, and where we do worse than the better of the others. */
import { median, sum } from "../../measured.ts";
import { table } from "../../publish.ts";
import type { System } from "../rival.ts";
import type { Stall } from "../writers.ts";
import { CONTENDERS, type Contender, OURS } from "./contenders.ts";
import { MISHAPS } from "./mishap.ts";
import { type Defeat, type TradeOff, tradeOffFor } from "./trade-offs.ts";

export interface MishapSample {
  readonly system: System;
  readonly version: string;
  readonly settings: string;
  readonly mishap: string;
  readonly atWallMs: number;
  /** Of the machine's last minute. */
  readonly load: number;
  readonly stalls: readonly Stall[];
  /** Open on the primary before the mishap. */
  readonly sessions: number;
  readonly ended: number;
  /** Acknowledged rows that the primary does not have in the end. */
  readonly lost: number;
  /** Another server is the primary in the end. */
  readonly isReplaced: boolean;
  /** False: writes or a standby did not come back in time, and a silence may have gone on. */
  readonly isWhole: boolean;
}

export interface MishapsReport {
  readonly place: string;
  readonly samples: readonly MishapSample[];
}

/** A busy machine causes shorter silences by itself: they neither add up nor decide a row. */
const NOISE_MS = 500;

interface Measure {
  readonly measure: Defeat["measure"];
  /** The figure of one set-up's runs. */
  of(runs: readonly MishapSample[]): number;
  readonly tolerance: number;
  text(more: number): string;
}

/** A median would hide a lost row or a failed recovery in one run of three, so those count over all runs. */
const MEASURES: readonly Measure[] = [
  {
    measure: "downtime",
    of: (runs) => median(runs.map(silentMs)),
    tolerance: NOISE_MS,
    text: (more) => `${seconds(more)} s more downtime`,
  },
  {
    measure: "sessions",
    of: (runs) => median(runs.map(({ ended }) => ended)),
    tolerance: 0,
    text: (more) => `${more} more sessions ended`,
  },
  {
    measure: "rows",
    of: (runs) => sum(runs.map(({ lost }) => lost)),
    tolerance: 0,
    text: (more) => `${more} more rows lost`,
  },
  {
    measure: "recovery",
    of: (runs) => runs.filter(({ isWhole }) => !isWhole).length,
    tolerance: 0,
    text: (more) => `${more} more runs without recovery`,
  },
];

export interface JudgedDefeat extends Defeat {
  /** Null: the defeat is unexplained. */
  readonly tradeOff: TradeOff | null;
}

/** The longest silence, and every other one that is no noise. */
export function silentMs({ stalls }: Pick<MishapSample, "stalls">): number {
  const [longest = 0, ...others] = stalls.map(({ forMs }) => forMs).sort((a, b) => b - a);
  return others.filter((forMs) => forMs >= NOISE_MS).reduce((sum, forMs) => sum + forMs, longest);
}

/** Of one mishap's samples: each measure in which we are worse than the best other set-up. */
export function defeats(samples: readonly MishapSample[]): readonly JudgedDefeat[] {
  const ours = samplesOf(OURS, samples);
  const mishap = ours[0]?.mishap;
  if (mishap === undefined) return [];
  return MEASURES.flatMap(({ measure, of, tolerance, text }) => {
    const figureOf = (contender: Contender): number => of(samplesOf(contender, samples));
    const others = CONTENDERS.filter((each) => each !== OURS && samplesOf(each, samples).length > 0);
    const [best] = others.sort((a, b) => figureOf(a) - figureOf(b));
    if (best === undefined) return [];
    const more = figureOf(OURS) - figureOf(best);
    const winners = others.filter((each) => figureOf(each) === figureOf(best)).map(({ title }) => title);
    const defeat = { measure, more, text: `${text(more)} than with ${winners.join(" or ")}` };
    return more > tolerance ? [{ ...defeat, tradeOff: tradeOffFor(defeat, { mishap, ours }) }] : [];
  });
}

/** For the terminal. The time of day leads to the lines of the logs. */
export function sampleLine({ title }: Contender, sample: MishapSample): string {
  const silences = sample.stalls
    .filter(({ forMs }) => forMs >= NOISE_MS)
    .map(({ afterMs, forMs }) => `; none for ${seconds(forMs)} s after ${seconds(afterMs)} s`);
  const timeOfDay = new Date(sample.atWallMs).toISOString().slice(11, 23);
  return `bench: ${title}: ${sample.mishap} at ${timeOfDay} UTC: ${downtimeCell([sample])}; ${sample.ended} sessions ended${silences.join("")}`;
}

export function mishapsMarkdown({ samples }: MishapsReport): string {
  const contenders = CONTENDERS.filter((each) => samplesOf(each, samples).length > 0);
  const rows = MISHAPS.flatMap(({ name, title }) => {
    const own = samples.filter(({ mishap }) => mishap === name);
    const cells = contenders.map((each) => samplesOf(each, own));
    return own.length === 0 ? [] : [{ title, cells, worse: defeats(own) }];
  });
  const rounds = span(rows.flatMap(({ cells }) => cells.map(({ length }) => length)));
  const tableOf = (heading: string, cell: (runs: readonly MishapSample[]) => string): string =>
    table(
      [heading, ...contenders.map(({ title }) => title)],
      rows.map(({ title, cells }) => [title, ...cells.map((runs) => (runs.length === 0 ? "–" : cell(runs)))]),
    );
  const verdicts = rows.flatMap(({ title, worse }) => worse.map((defeat) => verdict(title, defeat)));
  const parts = [
    tableOf("write downtime", downtimeCell),
    tableOf(`sessions ended, of ${span(samples.map(({ sessions }) => sessions))}`, sessionsCell),
    ...(verdicts.length === 0 ? [] : ["guacamole does worse in these cases:", verdicts.join("\n")]),
    `Each range is that of ${rounds} runs. Acknowledged rows lost: ${sum(samples.map(({ lost }) => lost))}. Measured on ${[...new Set(samples.map(({ version }) => version))].join("; ")}.`,
  ];
  return parts.join("\n\n");
}

function verdict(incident: string, { text, tradeOff }: JudgedDefeat): string {
  return `- **When ${incident}:** ${text}. ${tradeOff?.reason ?? "This is **unexplained**."}`;
}

function sessionsCell(samples: readonly MishapSample[]): string {
  return span(samples.map(({ ended }) => ended));
}

function downtimeCell(samples: readonly MishapSample[]): string {
  const remark = (text: string, isSo: (sample: MishapSample) => boolean): readonly string[] => {
    const times = samples.filter(isSo).length;
    if (times === 0) return [];
    return [times === samples.length ? text : `${text} in ${times} of ${samples.length}`];
  };
  const lost = samples.map((each) => each.lost);
  return [
    `${span(samples.map(silentMs), seconds)} s`,
    ...remark("with a failover", ({ isReplaced }) => isReplaced),
    ...remark("**did not recover**", ({ isWhole }) => !isWhole),
    ...(Math.max(...lost) > 0 ? [`**acknowledged rows lost: ${span(lost)}**`] : []),
  ].join(", ");
}

function samplesOf({ system }: Contender, samples: readonly MishapSample[]): readonly MishapSample[] {
  return samples.filter((sample) => sample.system === system);
}

function span(figures: readonly number[], text: (figure: number) => string = String): string {
  return [...new Set([Math.min(...figures), Math.max(...figures)].map((each) => text(each)))].join(" to ");
}

function seconds(durationMs: number): string {
  return (durationMs / 1000).toFixed(1);
}
