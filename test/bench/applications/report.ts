/** The tables of `make bench-applications`: those for docs/benchmarks.md, its appendix and the terminal, and a short one for the README. */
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

/** The trials of each failure on each path, in the order of the tables. `peer` has Patroni's trials of that failure. */
function rowsOf(report: ApplicationsReport) {
  const trials = newestTrials(report);
  return Object.entries(FAILURE_TITLES).flatMap(([failure, failureTitle]) => {
    const of = (route: string) => trials.filter((each) => each.failure === failure && each.route === route);
    return Object.entries(ROUTE_TITLES)
      .map(([route, title]) => ({ title: `${failureTitle}: ${title}`, own: of(route), peer: of("patroni") }))
      .filter(({ own }) => own.length > 0);
  });
}

/** For the appendix: the time and the errors of each application. */
export function eachApplication(report: ApplicationsReport): string {
  const all = newestTrials(report).flatMap(({ recoveries }) => recoveries);
  const stacks = STACKS.map(({ name }) => name).filter((name) => all.some(({ stack }) => stack === name));
  const tableOf = (heading: string, cell: (runs: readonly Recovery[]) => string): string =>
    table(
      [heading, ...stacks],
      rowsOf(report).map(({ title, own }) => [
        title,
        ...stacks.map((stack) => {
          const runs = own.flatMap(({ recoveries }) => recoveries.filter((each) => each.stack === stack));
          return runs.length === 0 ? "–" : cell(runs);
        }),
      ]),
    );
  return `${tableOf("time until it commits again", timeCell)}\n\n${tableOf("errors", errorsCell)}`;
}

export function markdown(report: ApplicationsReport): string {
  const trials = newestTrials(report);
  const rows = rowsOf(report).map(({ title, own, peer }) => {
    const slowest = slowestMs(own);
    const serverMs = median(own.map((each) => each.serverMs));
    const ratio = slowest / slowestMs(peer);
    const recovers = Number.isFinite(slowest);
    return [
      title,
      `${seconds(serverMs)} s`,
      recovers ? `${seconds(slowest)} s` : "not all recover",
      recovers ? `${((slowest - serverMs) / 1_000).toFixed(2)} s` : "–",
      Number.isFinite(ratio) ? ratio.toFixed(2) : "–",
    ];
  });
  const header = [
    "failure and path",
    "server's downtime",
    "slowest application",
    "its delay after the server",
    "its time ÷ that with Patroni",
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
function timeCell(runs: readonly Recovery[]): string {
  const stuck = runs.filter(({ outcome }) => outcome !== "recovers");
  if (stuck[0] !== undefined)
    return `${stuckText(stuck[0])}${stuck.length < runs.length ? ` in ${stuck.length} of ${runs.length}` : ""}`;
  const requestMs = median(runs.map(({ lastRequestMs }) => lastRequestMs));
  const slow = requestMs > SLOW_REQUEST_MS ? `, then ${seconds(requestMs)} s for each request` : "";
  return `${seconds(median(runs.map(({ backMs }) => backMs ?? 0)))} s${slow}`;
}

function errorsCell(runs: readonly Recovery[]): string {
  if (runs.some(({ outcome }) => outcome !== "recovers")) return "–";
  const restart = runs.some(({ restarts }) => restarts > 0) ? ", and its process restarted" : "";
  return `${Math.ceil(median(runs.map(({ errors }) => errors)))}${restart}`;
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
