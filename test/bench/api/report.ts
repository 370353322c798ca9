/** What was measured of APIs, as a table for people: medians over the rounds, and ratios to Patroni's. */
import type { Seen } from "../consensus/closed-loop.ts";
import { median } from "../measured.ts";
import { minuteOf, table } from "../publish.ts";
import type { Amount } from "./amounts.ts";

export interface ApiSample extends Seen {
  readonly subject: string;
  readonly kind: "read" | "write";
}

export interface ApiReport {
  readonly place: string;
  readonly versions: readonly string[];
  readonly samples: readonly ApiSample[];
  /** Each load is measured so often, for so long. */
  readonly rounds: number;
  readonly seconds: number;
  /** Empty: not measured. */
  readonly amounts: readonly Amount[];
  /** Of the machine, at the end. */
  readonly load: number;
  readonly atWallMs: number;
}

const PEER = "Patroni";
const TEXTS = { read: "reads of the cluster state", write: "small changes" } as const;

export function markdown(report: ApiReport): string {
  const { place, versions, samples, rounds, seconds, amounts, load, atWallMs } = report;
  const subjects = [...new Set(samples.map(({ subject }) => subject))];
  const cells = [...new Set(samples.map(({ kind, clients }) => `${kind} ${clients}`))];
  const tableOf = (heading: string, describe: (seen: readonly Seen[], peer: readonly Seen[]) => string) =>
    table(
      [heading, ...subjects],
      cells.map((cell) => {
        const [kind = "read", clients = "1"] = cell.split(" ");
        const of = (subject: string) =>
          samples.filter(
            (each) => each.subject === subject && each.kind === kind && each.clients === Number(clients),
          );
        return [
          `${TEXTS[kind as keyof typeof TEXTS]}, ${clients} ${clients === "1" ? "client" : "clients"}`,
          ...subjects.map((subject) => describe(of(subject), subject === PEER ? [] : of(PEER))),
        ];
      }),
    );
  const speed = [
    tableOf("requests per second", rate),
    "",
    tableOf("median latency", latency),
    "",
    `Medians of ${rounds} rounds of ${seconds} s.`,
    "",
  ];
  return [
    ...(samples.length === 0 ? [] : speed),
    ...(amounts.length === 0 ? [] : [amountsTable(amounts), ""]),
    `${versions.join("; ")}; ${place}; measured ${minuteOf(atWallMs)} UTC, load average ${load.toFixed(1)}.`,
  ].join("\n");
}

function amountsTable(amounts: readonly Amount[]): string {
  const row = (title: string, cell: (amount: Amount) => string) => [title, ...amounts.map(cell)];
  const percent = (share: number) => `${(share * 100).toFixed(1)} %`;
  return table(
    row("desired state (one run)", ({ what }) => what),
    [
      row("time to commit", ({ agreedMs }) => duration(agreedMs)),
      row("time until applied", ({ inForceMs }) => duration(inForceMs)),
      row("time to apply one more", ({ oneMoreMs }) => duration(oneMoreMs)),
      row("time to list all", ({ readMs }) => duration(readMs)),
      row("memory of the primary's member (RSS)", ({ memoryMb }) => `${memoryMb.toFixed(0)} MB`),
      row("its idle CPU, of one core", ({ primaryShare }) => percent(primaryShare)),
      row("idle CPU of the busiest other member", ({ otherShare }) => percent(otherShare)),
    ],
  );
}

function duration(ms: number | null): string {
  if (ms === null) return "–";
  return ms < 1_000 ? `${ms.toFixed(0)} ms` : `${(ms / 1_000).toFixed(1)} s`;
}

function rate(seen: readonly Seen[], peer: readonly Seen[]): string {
  const perSecond = medianOf(seen, "perSecond");
  const ratio =
    peer.length === 0 ? "" : ` (${(perSecond / medianOf(peer, "perSecond")).toFixed(1)} times ${PEER}'s)`;
  return `${Math.round(perSecond).toLocaleString("en")}${ratio}`;
}

function latency(seen: readonly Seen[]): string {
  return `${medianOf(seen, "p50Ms").toFixed(2)} ms (p99 ${medianOf(seen, "p99Ms").toFixed(2)} ms)`;
}

function medianOf(seen: readonly Seen[], what: "p50Ms" | "p99Ms" | "perSecond"): number {
  return median(seen.map((each) => each[what]));
}
