/** The table of `make bench-applications`, for docs/benchmarks.md and for the terminal alike. */
import type { Path } from "../../support/applications/printed.ts";
import { STACKS } from "../../support/applications/stacks.ts";
import { ratioText } from "../failover/report.ts";
import { median, sum } from "../measured.ts";
import { minuteOf, table } from "../publish.ts";
import type { Failure, Recovery, Trial } from "./trial.ts";

export type Route = Path | "patroni";

export interface ApplicationsReport {
  readonly place: string;
  /** A line for each manager, with its version and settings. */
  readonly setUps: readonly string[];
  readonly trials: readonly (Trial & { readonly route: Route })[];
}

const FAILURE_TITLES: Readonly<Record<Failure, string>> = {
  switchover: "switchover",
  crash: "PostgreSQL killed",
  "host-death": "host failure",
};
const ROUTE_TITLES: Readonly<Record<Route, string>> = {
  haproxy: "HAProxy",
  "haproxy-pooled": "HAProxy, poolers",
  direct: "direct",
  pooled: "poolers",
  patroni: "Patroni, HAProxy",
};
const SLOW_REQUEST_MS = 1_000;

const seconds = (ms: number): string => (ms / 1_000).toFixed(1);

export function markdown({ place, setUps, trials }: ApplicationsReport): string {
  const all = trials.flatMap(({ recoveries }) => recoveries);
  const stacks = STACKS.map(({ name }) => name).filter((name) => all.some(({ stack }) => stack === name));
  const rows = Object.entries(FAILURE_TITLES).flatMap(([failure, failureTitle]) => {
    const of = (route: string) => trials.filter((each) => each.failure === failure && each.route === route);
    return Object.entries(ROUTE_TITLES).flatMap(([route, routeTitle]) => {
      const own = of(route);
      if (own.length === 0) return [];
      const ratio = slowestMs(own) / slowestMs(of("haproxy"));
      return [
        [
          `${failureTitle}: ${routeTitle}`,
          seconds(median(own.map(({ serverMs }) => serverMs))),
          ...stacks.map((stack) => cellOf(stack, own)),
          Number.isFinite(ratio) && ratio > 0 ? ratioText(ratio) : "–",
        ],
      ];
    });
  });
  const header = ["seconds (after the server); errors", "server", ...stacks, "slowest, × HAProxy's"];
  const tally = (isOfPeer: boolean): string => {
    const own = trials
      .filter(({ route }) => (route === "patroni") === isOfPeer)
      .flatMap((each) => each.recoveries);
    return `${sum(own.map(({ lost }) => lost))} of ${sum(own.map(({ commits }) => commits)).toLocaleString("en-US")}`;
  };
  const runs = Math.max(
    ...Map.groupBy(trials, (each) => each.route + each.failure)
      .values()
      .map((each) => each.length),
  );
  const busy = trials.map(({ busyShare }) => Math.round(100 * busyShare));
  const times = trials.map(({ atWallMs }) => atWallMs);
  const lines = [...setUps, [...new Set(all.map(({ versions }) => versions))].join("; ")];
  return `${table(header, rows)}

Acknowledged commits lost: ${tally(false)} with guacamole, and ${tally(true)} with Patroni.

${lines.map((line) => `- ${line}`).join("\n")}

${place}; ${runs === 1 ? "one run" : `medians of ${runs} runs`}, measured ${minuteOf(Math.min(...times))} to ${minuteOf(Math.max(...times)).slice(-5)} UTC, with the cores ${Math.min(...busy)} to ${Math.max(...busy)} % busy.`;
}

/** One run that does not recover marks the cell. */
function cellOf(stack: string, trials: readonly Trial[]): string {
  const own = trials.flatMap(({ serverMs, recoveries }) =>
    recoveries.filter((each) => each.stack === stack).map((each) => ({ ...each, serverMs })),
  );
  if (own.length === 0) return "–";
  const stuck = own.filter(({ outcome }) => outcome !== "recovers");
  if (stuck[0] !== undefined)
    return `${stuckText(stuck[0])}${stuck.length < own.length ? ` in ${stuck.length} of ${own.length}` : ""}`;
  const middle = (of: (each: (typeof own)[number]) => number) => median(own.map(of));
  const lateMs = middle(({ backMs, serverMs }) => Math.max(0, (backMs ?? 0) - serverMs));
  const requestMs = middle(({ lastRequestMs }) => lastRequestMs);
  const slow = requestMs > SLOW_REQUEST_MS ? `; then ${seconds(requestMs)} a request` : "";
  const restart = own.some(({ restarts }) => restarts > 0) ? "; restarted" : "";
  const errors = Math.ceil(middle((each) => each.errors));
  return `${seconds(middle(({ backMs }) => backMs ?? 0))} (+${seconds(lateMs)}); ${errors}${slow}${restart}`;
}

function stuckText({ outcome, isWarned }: Recovery): string {
  return outcome === "hangs" && isWarned ? "hangs, as warned" : `**${outcome}**`;
}

/** Infinite if a stack does not recover. */
function slowestMs(trials: readonly Trial[]): number {
  const slowest = ({ recoveries }: Trial) =>
    Math.max(...recoveries.map(({ backMs }) => backMs ?? Number.POSITIVE_INFINITY));
  return Math.max(...trials.map(slowest)) < Number.POSITIVE_INFINITY
    ? median(trials.map(slowest))
    : Number.NaN;
}
