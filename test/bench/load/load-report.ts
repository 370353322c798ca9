/** The order of turns under load, and the tables of what was measured. */
import { short } from "../failover/report.ts";
import { mean, median } from "../measured.ts";
import { table } from "../publish.ts";
import type { Recovery } from "./judge-recovery.ts";
import { ROWS_PER_READ, SKEW, TABLE_MB, THINK_MS, WRITE_PERCENT } from "./skewed-load.ts";

/** The first two are pgbench's own scripts. */
export type Workload = "tpcb-like" | "select-only" | "prepared-join";

export const FAILURES = ["crash", "switchover"] as const;
export type Failure = (typeof FAILURES)[number];

interface Measured {
  readonly rounds: number;
  readonly seconds: number;
  readonly scale: number;
  readonly clients: number;
  readonly versions: readonly string[];
}

/** One of pgbench. */
export interface Run {
  readonly perSecond: number;
  /** Of processor time for a transaction, in all servers and poolers. A busy machine changes it far less than the throughput. */
  readonly microseconds: number;
  /** Of a core, all hosts together. */
  readonly managersPercent: number;
}

export type Turn = Readonly<Partial<Record<Workload, Run>>>;

export interface Throughputs extends Measured {
  /** Ratios are to the last. */
  readonly columns: readonly {
    readonly title: string;
    readonly rounds: readonly Turn[];
  }[];
  readonly differing: readonly string[];
}

export interface RecoveryTrial extends Recovery {
  readonly failure: Failure;
  /** The former primary was rewound or cloned. */
  readonly wasRewound: boolean;
  /** The longest time in which none of the failover benchmark's writers got a commit. pgbench's own silence includes its restart. */
  readonly downtimeMs: number;
  readonly wholeMs: number;
}

export interface Recoveries extends Measured {
  readonly buffers: string;
  readonly columns: readonly { readonly title: string; readonly trials: readonly RecoveryTrial[] }[];
}

export interface CacheTrial extends RecoveryTrial {
  /** From disk, on the primary's host. */
  readonly readsBeforePerSecond: number;
  /** From disk, on the successor's host, in the report's seconds after the failure. */
  readonly readsAfter: number;
}

export interface Caches extends Pick<Measured, "seconds" | "clients" | "versions"> {
  readonly buffers: string;
  /** Of each host. Null: the machine gave no cgroups. */
  readonly limits: { readonly memoryMb: number; readonly readsPerSecond: number } | null;
  readonly columns: readonly { readonly title: string; readonly trials: readonly CacheTrial[] }[];
}

type Measure<Trial> = readonly [title: string, of: (trial: Trial) => number, text: (value: number) => string];

const BEFORE: Measure<RecoveryTrial> = [
  "transactions per second before the failure",
  ({ beforePerSecond }) => beforePerSecond,
  count,
];
const LOST: Measure<RecoveryTrial> = [
  "lost work",
  ({ lostMs }) => lostMs,
  (ms) => `${(ms / 1_000).toFixed(1)} s`,
];
const DOWNTIME: Measure<RecoveryTrial> = ["write downtime", ({ downtimeMs }) => downtimeMs, short];
const WHOLE: Measure<RecoveryTrial> = ["time to full redundancy", ({ wholeMs }) => wholeMs, short];

/** Of pgbench's tables with their indexes. */
const MB_PER_SCALE = 15;
/** Names and places, which cost nothing, and sums of other settings. */
const OF_NO_WEIGHT =
  /_file$|_director(y|ies)$|^shared_memory_size|^(cluster_name|listen_addresses|port|synchronous_standby_names)$/;

/** Every second round goes backwards, so that a steady drift of the machine favours nobody. */
export function turnsOf<T>(setUps: readonly T[], rounds: number): readonly T[] {
  return Array.from({ length: rounds }, (_, round) =>
    round % 2 === 0 ? setUps : setUps.toReversed(),
  ).flat();
}

/** Our settings that the other side does not have, each with the other's value. */
export function differences(
  ours: ReadonlyMap<string, string>,
  theirs: ReadonlyMap<string, string>,
): readonly string[] {
  return [...ours]
    .filter(([name, value]) => theirs.get(name) !== value && !OF_NO_WEIGHT.test(name))
    .map(([name, value]) => `\`${name}\` ${value || "empty"} (${theirs.get(name) || "empty"})`);
}

/** A ratio is the mean of the rounds' ratios, with its standard error. */
export function throughputTable({
  columns,
  differing,
  clients,
  scale,
  rounds,
  seconds,
}: Throughputs): string {
  const [ours, peer] = [columns.slice(0, -1), columns.at(-1)];
  const measures: readonly (readonly [string, keyof Run, (value: number) => string])[] = [
    ["transactions per second", "perSecond", count],
    ["CPU time per transaction", "microseconds", (value) => `${count(value)} µs`],
    ["CPU of all managers, of one core", "managersPercent", (value) => `${value.toFixed(1)} %`],
  ];
  const figures = (Object.keys(peer?.rounds[0] ?? {}) as Workload[]).flatMap((workload) =>
    measures.map(([title, key, text]) => {
      const of = (column: typeof peer) =>
        column?.rounds.map((round) => round[workload]?.[key] ?? Number.NaN) ?? [];
      const ratio = (column: typeof peer) =>
        withError(of(column).map((value, index) => value / (of(peer)[index] ?? Number.NaN)));
      return {
        title: `\`${workload}\`: ${title}`,
        spreads: columns.map((column) => spread(of(column), text)),
        ratios: key === "managersPercent" ? null : ours.map(ratio),
      };
    }),
  );
  return [
    table(
      ["median (min to max)", ...columns.map(({ title }) => title)],
      figures.map(({ title, spreads }) => [title, ...spreads]),
    ),
    table(
      [`ratio to the set-up "${peer?.title}"`, ...ours.map(({ title }) => title)],
      figures.flatMap(({ title, ratios }) => (ratios === null ? [] : [[title, ...ratios]])),
    ),
    `${clients} clients, scale ${scale}, ${rounds} rounds of ${seconds} s.`,
    ...(differing.length === 0
      ? []
      : [`Settings that differ, with the value without a manager in parentheses: ${differing.join(", ")}.`]),
  ].join("\n\n");
}

export function recoveryTable({ columns, clients, scale, buffers }: Recoveries): string {
  return [
    failuresTable(columns, [BEFORE], [DOWNTIME, LOST, WHOLE]),
    `${clients} clients, about ${scale * MB_PER_SCALE} MB of tables, \`shared_buffers\` ${buffers}. ${runsLine(columns)}`,
  ].join("\n\n");
}

export function cacheTable({ columns, clients, buffers, limits, seconds }: Caches): string {
  const skew = SKEW.map(({ percent, mb }) => `${percent} % to ${mb} MB`).join(", ");
  const hosts =
    limits === null
      ? "The hosts had no limits, so the data fitted into memory, and reads are counted as pages of 8 kB"
      : `Each host has ${limits.memoryMb} MB of memory and ${count(limits.readsPerSecond)} disk reads per second`;
  return [
    failuresTable<CacheTrial>(
      columns,
      [BEFORE, ["disk reads per second before the failure", (trial) => trial.readsBeforePerSecond, count]],
      [
        LOST,
        [`successor's disk reads in ${seconds} s`, ({ readsAfter }) => readsAfter, count],
        DOWNTIME,
        WHOLE,
      ],
    ),
    `${hosts}; \`shared_buffers\` ${buffers}. ${runsLine(columns)}`,
    `${clients} clients pause ${THINK_MS} ms before each transaction. ${WRITE_PERCENT} % of the transactions write, and the others read ${ROWS_PER_READ} rows ` +
      `of a table of ${TABLE_MB} MB. The reads go: ${skew}.`,
  ].join("\n\n");
}

/** A rewind changes a crash's figures by more than anything else does, so the tables have the two apart. */
export function kindOf({ failure, wasRewound }: Pick<RecoveryTrial, "failure" | "wasRewound">): string {
  return wasRewound ? `${failure} with rewind` : failure;
}

function runsLine(columns: Recoveries["columns"]): string {
  const runs = columns.flatMap(({ trials }) =>
    [...Map.groupBy(trials, kindOf).values()].map(({ length }) => length),
  );
  return `Runs in each cell: ${[...new Set([Math.min(...runs), Math.max(...runs)])].join(" to ")}.`;
}

/** The rows of `ofAll` cover all trials, and those of `ofEach` are repeated for each kind of failure. */
function failuresTable<Trial extends RecoveryTrial>(
  columns: readonly { readonly title: string; readonly trials: readonly Trial[] }[],
  ofAll: readonly Measure<Trial>[],
  ofEach: readonly Measure<Trial>[],
): string {
  const kinds = [...new Set(columns.flatMap(({ trials }) => trials.map(kindOf)))].toSorted();
  const row = ([title, of, text]: Measure<Trial>, kind?: string): readonly string[] => [
    kind === undefined ? title : `${kind}: ${title}`,
    ...columns.map(({ trials }) =>
      spread(trials.filter((trial) => kind === undefined || kindOf(trial) === kind).map(of), text),
    ),
  ];
  return table(
    ["median (min to max)", ...columns.map(({ title }) => title)],
    [
      ...ofAll.map((measure) => row(measure)),
      ...kinds.flatMap((kind) => ofEach.map((measure) => row(measure, kind))),
    ],
  );
}

function spread(values: readonly number[], text: (value: number) => string): string {
  if (values.length === 0) return "–";
  const [least, most] = [text(Math.min(...values)), text(Math.max(...values))];
  return least === most ? least : `${text(median(values))} (${least} to ${most})`;
}

function withError(ratios: readonly number[]): string {
  const middle = mean(ratios);
  if (ratios.length < 2) return middle.toFixed(2);
  const error = Math.sqrt(mean(ratios.map((each) => (each - middle) ** 2)) / (ratios.length - 1));
  return `${middle.toFixed(2)} ± ${error.toFixed(2)}`;
}

function count(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}
