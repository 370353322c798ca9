/** The table of hosts at rest. */
import { mean } from "../measured.ts";
import { table } from "../publish.ts";

/** The manager is everything on a host that is not PostgreSQL. */
export interface IdleHost {
  readonly managerPercent: number;
  readonly postgresPercent: number;
  readonly pssMb: number;
  readonly anonymousMb: number;
}

export interface IdleCluster {
  readonly title: string;
  /** `beside`: another build of guacamole. */
  readonly kind: "ours" | "beside" | "peer" | "floor";
  readonly hosts: readonly IdleHost[];
  /** What reached the device, a host and a day. */
  readonly diskGb: number;
}

export interface IdleReport {
  readonly seconds: number;
  /** Ours with its defaults is the first. */
  readonly clusters: readonly IdleCluster[];
  readonly versions: readonly string[];
}

type Values = (cluster: IdleCluster) => readonly number[];

const each =
  (of: (host: IdleHost) => number): Values =>
  ({ hosts }) =>
    hosts.map(of);

const ROWS: readonly (readonly [title: string, unit: "%" | "MB" | "GB", of: Values])[] = [
  ["CPU of the manager, of one core", "%", each((host) => host.managerPercent)],
  ["CPU of PostgreSQL", "%", each((host) => host.postgresPercent)],
  ["CPU of both", "%", each((host) => host.managerPercent + host.postgresPercent)],
  ["memory of the manager (PSS)", "MB", each(({ pssMb }) => pssMb)],
  ["anonymous memory of the manager", "MB", each(({ anonymousMb }) => anonymousMb)],
  ["disk writes of both, per day", "GB", ({ diskGb }) => [diskGb]],
];

/** The ratios are to another build, and to the peer that needs least in that row. */
export function idleTable({ seconds, clusters }: IdleReport): string {
  const peers = clusters.filter(({ kind }) => kind === "peer");
  const references = [
    ...clusters
      .filter(({ kind }) => kind === "beside")
      .map((build) => ({ title: build.title, among: [build] })),
    ...(peers.length === 0
      ? []
      : [{ title: `${peers.length > 1 ? "the lighter " : ""}Patroni`, among: peers }]),
  ];
  const rows = ROWS.map(([title, unit, of]) => {
    const text = (value: number): string => value.toFixed(unit === "MB" ? 0 : 2);
    const cell = (values: readonly number[]): string => {
      const [least, most] = [text(Math.min(...values)), text(Math.max(...values))];
      return `${text(mean(values))} ${unit}${least === most ? "" : ` (${least} to ${most})`}`;
    };
    const [ours = Number.NaN] = clusters.map(of).map(mean);
    const ratios = references.map(({ among }) => {
      const best = Math.min(...among.map(of).map(mean));
      // A ratio to next to nothing is noise.
      return Number(text(best)) === 0 ? "–" : (ours / best).toFixed(2);
    });
    return [title, ...clusters.map(of).map(cell), ...ratios];
  });
  const ratios = references.map(({ title }) => `guacamole ÷ ${title}`);
  const titles = clusters.map(({ title }) => title);
  return table([`idle for ${seconds} s: mean of three hosts (min to max)`, ...titles, ...ratios], rows);
}
