/** What was measured of APIs, as a table for people: medians over the rounds, and ratios to Patroni's. */
import type { Seen } from "../consensus/closed-loop.ts";
import { median } from "../measured.ts";
import { minuteOf } from "../publish.ts";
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
  const rows = cells.map((cell) => {
    const [kind = "read", clients = "1"] = cell.split(" ");
    const of = (subject: string) =>
      samples.filter(
        (each) => each.subject === subject && each.kind === kind && each.clients === Number(clients),
      );
    const peer = of(PEER);
    const columns = subjects.map((subject) => describe(of(subject), subject === PEER ? [] : peer));
    return `| ${TEXTS[kind as keyof typeof TEXTS]}, ${clients} ${clients === "1" ? "client" : "clients"} | ${columns.join(" | ")} |`;
  });
  const speed = [
    `| latency p50 (p99), requests per second, × Patroni's | ${subjects.join(" | ")} |`,
    `| --- |${" --- |".repeat(subjects.length)}`,
    ...rows,
    "",
    `Medians of ${rounds} rounds of ${seconds} s.`,
    "",
  ];
  return [
    ...(samples.length === 0 ? [] : speed),
    ...(amounts.length === 0 ? [] : [...amountRows(amounts), ""]),
    `${versions.join("; ")}; ${place}; measured ${minuteOf(atWallMs)} UTC, load average ${load.toFixed(1)}.`,
  ].join("\n");
}

function amountRows(amounts: readonly Amount[]): readonly string[] {
  const rows = amounts.map((amount) => {
    const { what, agreedMs, inForceMs, oneMoreMs, readMs, memoryMb, primaryShare, otherShare } = amount;
    const times = [agreedMs, inForceMs, oneMoreMs, readMs].map(duration);
    const shares = [primaryShare, otherShare].map((share) => `${(share * 100).toFixed(1)} %`);
    return `| ${[what, ...times, `${memoryMb.toFixed(0)} MB`, ...shares].join(" | ")} |`;
  });
  return [
    "| desired state (one run) | time to commit | time until applied | time to apply one more | time to list all | memory of the primary's member (RSS) | its idle CPU, of one core | idle CPU of the busiest other member |",
    `| --- |${" --- |".repeat(7)}`,
    ...rows,
  ];
}

function duration(ms: number | null): string {
  if (ms === null) return "–";
  return ms < 1_000 ? `${ms.toFixed(0)} ms` : `${(ms / 1_000).toFixed(1)} s`;
}

function describe(seen: readonly Seen[], peer: readonly Seen[]): string {
  const [p50Ms, p99Ms, perSecond] = [
    medianOf(seen, "p50Ms"),
    medianOf(seen, "p99Ms"),
    medianOf(seen, "perSecond"),
  ];
  const ratio = peer.length === 0 ? "" : `, ×${(perSecond / medianOf(peer, "perSecond")).toFixed(1)}`;
  return `${p50Ms.toFixed(2)} ms (${p99Ms.toFixed(2)} ms), ${Math.round(perSecond).toLocaleString("en")}/s${ratio}`;
}

function medianOf(seen: readonly Seen[], what: "p50Ms" | "p99Ms" | "perSecond"): number {
  return median(seen.map((each) => each[what]));
}
