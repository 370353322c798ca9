/** The tables of `make bench ARGS=hosts`: the main figures, and the cost of each number of hosts for the appendix. */
import { median, sum } from "../measured.ts";
import { table } from "../publish.ts";
import type { Crowd } from "./application-hosts.ts";

/** The figures of a member and its supervisor together. */
export interface MemberCost {
  /** Of one core. */
  readonly percent: number;
  readonly connectionsPerSecond: number;
  readonly openConnections: number;
  readonly anonymousMb: number;
}

export interface Cost extends Crowd {
  readonly members: readonly MemberCost[];
  /** The processor time of all HAProxies, or of the light client, of one core. */
  readonly hostsPercent: number;
  /** The share of all cores that was in use. */
  readonly busyShare: number;
  /** The failovers that happened although nothing failed. */
  readonly strays: number;
}

export interface Failover {
  readonly failure: "crash" | "switchover";
  readonly serverMs: number;
  /** From the server's first write until a new session through HAProxy has written. */
  readonly sessionMs: number;
}

interface Series {
  readonly failovers: readonly Failover[];
  readonly strays: number;
}

export interface BuildReport {
  readonly version: string;
  /** The key exchange that HAProxy prefers. */
  readonly group: string;
  /** In ascending order, so the first has no hosts. */
  readonly costs: readonly Cost[];
  /** With the one HAProxy that the new sessions go through. */
  readonly alone: Series;
  readonly crowded: Series & { readonly hosts: number };
}

export interface HostsReport {
  readonly rounds: number;
  readonly seconds: number;
  readonly haproxy: string;
  readonly ours: BuildReport;
  readonly peer: BuildReport;
}

interface Figure {
  readonly amount: number;
  /** The number of hosts from which an unmeasured figure is extrapolated. */
  readonly from?: number;
}

export const MOST_HOSTS = 300;
const FULL_SHARE = 0.85;

/**
 * The light client has one thread, so it also falls behind once it fills one core. It can do so earlier, and then
 * makes fewer connections for each host than in the smallest crowd.
 */
export function isFull(cost: Cost, costs: readonly Cost[]): boolean {
  const { busyShare, hostsPercent, isReal } = cost;
  const rateOf = (each: Cost) => most(each, "connectionsPerSecond") / each.hosts;
  const smallest = costs.find((each) => !each.isReal) ?? cost;
  const isBehind = hostsPercent > 100 * FULL_SHARE || rateOf(cost) < FULL_SHARE * rateOf(smallest);
  return busyShare > FULL_SHARE || (!isReal && isBehind);
}

export function mostHostsThatFit(costs: readonly Cost[]): number {
  return Math.max(0, ...costs.filter((cost) => !isFull(cost, costs)).map(({ hosts }) => hosts));
}

export function hostsTable({ ours, peer }: HostsReport): string {
  const row = (title: string, digits: number, unit: string, of: (build: BuildReport) => Figure): string[] => {
    const ratio = of(ours).amount / of(peer).amount;
    const cells = [ours, peer].map((build) => figureText(of(build), digits, unit));
    return [title, ...cells, Number.isFinite(ratio) ? ratio.toFixed(2) : "–"];
  };
  const added = (hosts: number, key: keyof MemberCost) => (build: BuildReport) => {
    const figure = memberFigure(build, { hosts, isReal: false }, key);
    return { ...figure, amount: figure.amount - most(build.costs[0], key) };
  };
  const session = (failure: Failover["failure"]) => (build: BuildReport) => ({
    amount: medianSeconds(build.alone, failure, "sessionMs"),
  });
  const quiet = (build: BuildReport) => ({ amount: medianSeconds(build.alone, "crash", "serverMs") });
  const strays = ({ costs, alone, crowded }: BuildReport) =>
    String(sum([...costs, alone, crowded].map((each) => each.strays)));
  return table(
    ["figure", "guacamole", peer.version, "ratio"],
    [
      row("CPU that 100 hosts add to the busiest member, of one core", 1, " %", added(100, "percent")),
      row("connections a second that 100 hosts add", 0, "", added(100, "connectionsPerSecond")),
      row("CPU of one HAProxy, of one core", 2, " %", ({ costs }) => ({
        amount: costs.find(({ hosts }) => hosts === 1)?.hostsPercent ?? Number.NaN,
      })),
      row("delay until a new session writes, after a crash", 2, " s", session("crash")),
      row("delay until a new session writes, after a switchover", 2, " s", session("switchover")),
      row("the server's downtime after a crash", 2, " s", quiet),
      row(`the server's downtime after a crash, with ${MOST_HOSTS} more hosts`, 2, " s", crowdedDowntime),
      row(`downtime with ${MOST_HOSTS} more hosts ÷ downtime without them`, 2, "", (build) => {
        const figure = crowdedDowntime(build);
        return { ...figure, amount: figure.amount / quiet(build).amount };
      }),
      [`failovers that the checks of up to ${MOST_HOSTS} hosts caused`, strays(ours), strays(peer), "–"],
    ],
  );
}

export function costsTable({ ours, peer }: HostsReport): string {
  const crowds = new Map([...ours.costs, ...peer.costs].map((cost) => [crowdText(cost), cost]));
  const rows = [ours, peer].flatMap((build) =>
    [...crowds.values()]
      .toSorted((a, b) => a.hosts - b.hosts)
      .map((crowd) => {
        const own = findCost(build, crowd);
        const { from } = memberFigure(build, crowd, "percent");
        const cell = (key: keyof MemberCost, digits: number, unit = "") =>
          figureText({ amount: memberFigure(build, crowd, key).amount }, digits, unit);
        return [
          `${build === ours ? "guacamole" : peer.version}: ${crowdText(crowd)}${unmeasuredText(from)}`,
          ...[cell("percent", 1, " %"), cell("connectionsPerSecond", 0), cell("openConnections", 0)],
          // A heap does not grow in proportion to the load.
          from === undefined ? cell("anonymousMb", 0, " MB") : "–",
          ...(own === undefined
            ? ["–", "–"]
            : [`${own.hostsPercent.toFixed(1)} %`, `${Math.round(100 * own.busyShare)} %`]),
        ];
      }),
  );
  const header = [
    ...["application hosts", "member's CPU", "connections a second", "open connections", "anonymous memory"],
    ...["hosts' CPU", "all cores busy"],
  ];
  // The figures of the members and those of the machine would be too wide for one table.
  const ofMembers = (cells: readonly string[]) => cells.slice(0, -2);
  const ofMachine = (cells: readonly string[]) => [...cells.slice(0, 1), ...cells.slice(-2)];
  const tables = [ofMembers, ofMachine].map((part) => table(part(header), rows.map(part)));
  return `${tables.join("\n\n")}\n\n${likeness(ours, "guacamole")} ${likeness(peer, peer.version)}`;
}

export function hostsFacts({ ours, haproxy, rounds, seconds }: HostsReport): readonly string[] {
  return [
    ours.version,
    `HAProxy ${haproxy}, whose OpenSSL prefers ${ours.group} for the key exchange`,
    `${seconds} s for each number of hosts, and medians of ${rounds} failovers`,
  ];
}

/** Compares the light client with as many real HAProxies, by what they add to all members together. */
function likeness(build: BuildReport, name: string): string {
  const real = build.costs.findLast(({ isReal }) => isReal);
  const light = findCost(build, { hosts: real?.hosts ?? 0, isReal: false });
  if (real === undefined || light === undefined || isFull(real, build.costs) || isFull(light, build.costs))
    return `With ${name}, the cores were too full to compare the light client with HAProxy.`;
  const total = (cost: Cost | undefined, key: keyof MemberCost) =>
    sum(cost?.members.map((each) => each[key]) ?? []);
  const ratio = (key: keyof MemberCost) => {
    const idle = total(build.costs[0], key);
    return ((total(light, key) - idle) / (total(real, key) - idle)).toFixed(2);
  };
  return `With ${name}, the light client caused ${ratio("connectionsPerSecond")} times the connections of ${real.hosts} real HAProxies, and ${ratio("percent")} times their cost to the members.`;
}

/** The highest figure among the members. Where the cores were full, it is on the line through no hosts and the most that fit. */
function memberFigure(build: BuildReport, crowd: Crowd, key: keyof MemberCost): Figure {
  const own = findCost(build, crowd);
  if (own !== undefined && !isFull(own, build.costs)) return { amount: most(own, key) };
  const from = mostHostsThatFit(build.costs);
  const base = build.costs.findLast((cost) => cost.hosts === from && !isFull(cost, build.costs));
  return extrapolate(most(build.costs[0], key), most(base, key), from, crowd.hosts);
}

function crowdedDowntime({ alone, crowded }: BuildReport): Figure {
  const amount = medianSeconds(crowded, "crash", "serverMs");
  if (crowded.hosts === MOST_HOSTS) return { amount };
  const none = medianSeconds(alone, "crash", "serverMs");
  // Hosts cannot shorten a downtime, so a lower median is noise, which must not be multiplied.
  return extrapolate(none, Math.max(none, amount), crowded.hosts, MOST_HOSTS);
}

function extrapolate(none: number, measured: number, from: number, hosts: number): Figure {
  return { amount: none + ((measured - none) * hosts) / from, from };
}

function findCost({ costs }: BuildReport, { hosts, isReal }: Crowd): Cost | undefined {
  return costs.find((cost) => cost.hosts === hosts && cost.isReal === isReal);
}

function most(cost: Cost | undefined, key: keyof MemberCost): number {
  return cost === undefined ? Number.NaN : Math.max(...cost.members.map((member) => member[key]));
}

function medianSeconds({ failovers }: Series, failure: Failover["failure"], key: "serverMs" | "sessionMs") {
  return median(failovers.filter((each) => each.failure === failure).map((each) => each[key])) / 1_000;
}

function figureText({ amount, from }: Figure, digits: number, unit: string): string {
  return Number.isFinite(amount) ? `${amount.toFixed(digits)}${unit}${unmeasuredText(from)}` : "unmeasured";
}

function unmeasuredText(from: number | undefined): string {
  return from === undefined ? "" : ` (unmeasured: extrapolated from ${from} hosts)`;
}

function crowdText({ hosts, isReal }: Crowd): string {
  return hosts === 0 ? "none" : `${hosts} ${isReal ? "real" : "imitated"}`;
}
