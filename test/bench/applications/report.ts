/** The tables of `make bench-applications`: one for docs/benchmarks.md and the terminal, and a short one for the README. */
import type { Path } from "../../support/applications/printed.ts";
import { STACKS } from "../../support/applications/stacks.ts";
import { median, sum } from "../measured.ts";
import { minuteOf, table } from "../publish.ts";
import type { Failure, Recovery, Trial } from "./trial.ts";

export type Route = Path | "patroni";

export interface ApplicationsReport {
  readonly place: string;
  /** A line for each manager, with its version. */
  readonly setUps: readonly string[];
  readonly trials: readonly (Trial & { readonly route: Route })[];
  /** A later run of only some rows, which replace those of this run. */
  readonly repeated?: ApplicationsReport;
}

const FAILURE_TITLES: Readonly<Record<Failure, string>> = {
  crash: "PostgreSQL killed",
  "host-death": "host failure",
  switchover: "switchover",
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

const rowTitle = ({ failure, route }: ApplicationsReport["trials"][number]): string =>
  `${FAILURE_TITLES[failure]}: ${ROUTE_TITLES[route]}`;

function newestTrials({ trials, repeated }: ApplicationsReport): ApplicationsReport["trials"] {
  const later = repeated?.trials ?? [];
  return [...trials.filter((each) => !later.map(rowTitle).includes(rowTitle(each))), ...later];
}

export function markdown(report: ApplicationsReport): string {
  const trials = newestTrials(report);
  const all = trials.flatMap(({ recoveries }) => recoveries);
  const stacks = STACKS.map(({ name }) => name).filter((name) => all.some(({ stack }) => stack === name));
  const rows = Object.entries(FAILURE_TITLES).flatMap(([failure, failureTitle]) => {
    const of = (route: string) => trials.filter((each) => each.failure === failure && each.route === route);
    return Object.entries(ROUTE_TITLES).flatMap(([route, routeTitle]) => {
      const own = of(route);
      if (own.length === 0) return [];
      const slowest = slowestMs(own);
      const serverMs = median(own.map((each) => each.serverMs));
      const ratio = slowest / slowestMs(of("patroni"));
      const times = Number.isFinite(ratio) ? `, ×${ratio.toFixed(2)}` : "";
      return [
        [
          `${failureTitle}: ${routeTitle}`,
          seconds(serverMs),
          ...stacks.map((stack) => cellOf(stack, own)),
          Number.isFinite(slowest) ? `${seconds(slowest)} s${times}` : "–",
          Number.isFinite(slowest) ? `${((slowest - serverMs) / 1_000).toFixed(2)} s` : "–",
        ],
      ];
    });
  });
  const header = [
    "seconds; errors",
    "server",
    ...stacks,
    "slowest, × Patroni's",
    "the slowest minus the server",
  ];
  const tally = (isOfPeer: boolean): string => {
    const own = trials
      .filter(({ route }) => (route === "patroni") === isOfPeer)
      .flatMap((each) => each.recoveries);
    return `${sum(own.map(({ lost }) => lost))} of ${sum(own.map(({ commits }) => commits)).toLocaleString("en-US")}`;
  };
  const { repeated } = report;
  const titles = [...new Set(repeated?.trials.map((each) => `"${rowTitle(each)}"`))].join(", ");
  const later =
    repeated === undefined ? "" : `\n\nThe rows ${titles} are from a later run: ${factsOf(repeated)}`;
  return `${table(header, rows)}

Acknowledged commits lost: ${tally(false)} with guacamole, and ${tally(true)} with Patroni.

${factsOf(report)}${later}`;
}

function factsOf({ place, setUps, trials }: ApplicationsReport): string {
  const times = trials.map(({ atWallMs }) => atWallMs);
  const busy = trials.map(({ busyShare }) => Math.round(100 * busyShare));
  const versions = new Set(trials.flatMap(({ recoveries }) => recoveries.map((each) => each.versions)));
  const facts = [...setUps, ...versions, place, runsText(trials)];
  return `${facts.join("; ")}; measured ${minuteOf(Math.min(...times))} UTC, with the cores ${Math.min(...busy)} to ${Math.max(...busy)} % busy.`;
}

const SUMMARY_ROUTES: readonly (readonly [Route, title: string])[] = [
  ["haproxy", "guacamole"],
  ["patroni", "Patroni, shortest timeouts"],
];

/** For the README: the time of the slowest application through HAProxy, for guacamole and for Patroni. */
export function summary(report: ApplicationsReport): string {
  const trials = newestTrials(report);
  const rows = Object.entries(FAILURE_TITLES).map(([failure, title]) => [
    title,
    ...SUMMARY_ROUTES.map(([route]) =>
      summaryCell(trials.filter((each) => each.failure === failure && each.route === route)),
    ),
  ]);
  const titles = SUMMARY_ROUTES.map(([, title]) => title);
  return table([`event (${runsText(trials)})`, ...titles], rows);
}

function summaryCell(trials: readonly Trial[]): string {
  const slowest = slowestMs(trials);
  return Number.isFinite(slowest) ? `${seconds(slowest)} s` : "not all recover";
}

function runsText(trials: ApplicationsReport["trials"]): string {
  const cells = Map.groupBy(trials, (each) => each.route + each.failure);
  const runs = Math.min(...cells.values().map((each) => each.length));
  return runs === 1 ? "one run" : `medians of ${runs} runs`;
}

/** One run that does not recover marks the cell. */
function cellOf(stack: string, trials: readonly Trial[]): string {
  const own = trials.flatMap(({ recoveries }) => recoveries.filter((each) => each.stack === stack));
  if (own.length === 0) return "–";
  const stuck = own.filter(({ outcome }) => outcome !== "recovers");
  if (stuck[0] !== undefined)
    return `${stuckText(stuck[0])}${stuck.length < own.length ? ` in ${stuck.length} of ${own.length}` : ""}`;
  const middle = (of: (each: (typeof own)[number]) => number) => median(own.map(of));
  const requestMs = middle(({ lastRequestMs }) => lastRequestMs);
  const slow = requestMs > SLOW_REQUEST_MS ? `; then ${seconds(requestMs)} a request` : "";
  const restart = own.some(({ restarts }) => restarts > 0) ? "; restarted" : "";
  const errors = Math.ceil(middle((each) => each.errors));
  return `${seconds(middle(({ backMs }) => backMs ?? 0))}; ${errors}${slow}${restart}`;
}

function stuckText({ outcome, isWarned }: Recovery): string {
  return outcome === "hangs" && isWarned ? "hangs" : `**${outcome}**`;
}

/** The median of each stack. It is infinite for a stack that does not recover in some run. */
function mediansMs(trials: readonly Trial[]): readonly number[] {
  const byStack = Map.groupBy(
    trials.flatMap(({ recoveries }) => recoveries),
    ({ stack }) => stack,
  );
  return [...byStack.values()].map((runs) => {
    const times = runs.flatMap(({ backMs }) => backMs ?? []);
    return times.length < runs.length ? Number.POSITIVE_INFINITY : median(times);
  });
}

/** Not finite if a stack does not recover, or if nothing was measured. */
function slowestMs(trials: readonly Trial[]): number {
  return trials.length === 0 ? Number.NaN : Math.max(...mediansMs(trials));
}
