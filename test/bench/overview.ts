/** The table at the top of `docs/benchmarks.md`. It is made from the page's other tables, so that the two never disagree. */

/** One row of the overview, and where its cells stand. Rows and columns are named by how their first cell and their header begin. */
interface Figure {
  readonly title: string;
  /** The name in the marks around the tables. */
  readonly part: string;
  readonly row: string;
  readonly ours: string;
  readonly peer: string;
  /** The default is `peer`. */
  readonly peerTitle?: string;
}

const TIGHT_PATRONI = "Patroni, shortest timeouts";

const downtime = (title: string, row: string): Figure => ({
  title: `write downtime: ${title}`,
  ...{ part: "failovers", row, ours: "guacamole", peer: TIGHT_PATRONI },
});
const incident = (row: string): Figure => ({
  title: `write downtime; sessions ended: ${row}`,
  ...{ part: "mishaps", row, ours: "guacamole", peer: "Patroni", peerTitle: "Patroni, defaults" },
});
const againstPatroni = (title: string, part: string, row: string): Figure => ({
  ...{ title, part, row, ours: "guacamole", peer: "Patroni" },
});

const FIGURES: readonly Figure[] = [
  downtime("PostgreSQL killed", "postmaster killed, sync"),
  downtime("PostgreSQL killed under 100 sessions", "postmaster killed under load, sync"),
  downtime("host failure", "host failure, sync"),
  downtime("planned switchover", "switchover, sync"),
  ...["the primary's network is down for 5 s", "the primary's disk stalls for 60 s"].map(incident),
  incident("all hosts lose power"),
  {
    ...againstPatroni("client errors at a switchover behind PgBouncer", "pooled switchovers", "errors"),
    peer: "Patroni, HAProxy in front",
  },
  {
    ...againstPatroni("time to 90 % of throughput after a crash", "recovery", "crash: time to 90 %"),
    peer: TIGHT_PATRONI,
  },
  {
    ...againstPatroni(
      "the same with more data than memory, and warm standbys",
      "cache",
      "crash: time to 90 %",
    ),
    peer: TIGHT_PATRONI,
  },
  {
    ...againstPatroni("time to full redundancy after a crash", "recovery", "crash: time to full"),
    peer: TIGHT_PATRONI,
  },
  {
    title: "write downtime of a major upgrade, with 2,000,000 rows",
    ...{ part: "major upgrade", row: "2,000,000 rows", ours: "guacamole", peer: "one server" },
    peerTitle: "`pg_upgrade --link` of one server",
  },
  {
    title: "`tpcb-like` transactions per second",
    ...{ part: "throughput", row: "`tpcb-like`: transactions", ours: "guacamole", peer: "no manager" },
  },
  {
    title: "`select-only` transactions per second through the pooler",
    ...{ part: "pooler", row: "`select-only`: transactions", ours: "guacamole", peer: "plain PgBouncer" },
  },
  againstPatroni("idle CPU of a host, of one core", "idle", "CPU of both"),
  againstPatroni("idle memory of the manager", "idle", "memory of the manager"),
  againstPatroni("idle disk writes per day", "idle", "disk writes of both"),
  againstPatroni("latency of a change through the API", "api", "small changes, 1 client"),
  {
    title: "Raft writes of 64 clients",
    ...{ part: "consensus", row: "writes, 64 clients", ours: "guacamole", peer: "etcd" },
  },
];

export interface Overview {
  readonly rows: readonly (readonly string[])[];
  /** Every build of guacamole that is named below a table, as `guacamole version` prints it. One that heads a column is only a peer. */
  readonly builds: readonly string[];
}

/** A figure that the page does not have, because its benchmark ran without that row or that peer, says so. */
export function overviewOf(page: string): Overview {
  const parts = new Map(
    [...page.matchAll(/<!-- ([^,>]+), measured: written by .*? -->(.*?)<!-- \1, measured: end -->/gs)].map(
      ([, name = "", text = ""]) => [name, text],
    ),
  );
  parts.delete("overview");
  const rows = FIGURES.map(({ title, part, row, ours, peer, peerTitle = peer }) => {
    const cellIn = (column: string) => findCell(parts.get(part) ?? "", row, column) ?? "not measured";
    return [title, cellIn(ours), peerTitle, cellIn(peer)];
  });
  const builds = [...parts.values()].flatMap(
    (text) => text.replaceAll(/^\|.*/gm, "").match(/guacamole \d[\d.]+ \([\w-]+\)/g) ?? [],
  );
  return { rows, builds: [...new Set(builds)].toSorted() };
}

/** Returns the figure that the cell begins with, without its spread and its ratios. The first row and the first column that fit count. */
function findCell(tables: string, row: string, column: string): string | null {
  for (const table of tables.match(/(?:^\|.*\|\n)+/gm) ?? []) {
    const [header = [], ...rows] = table.split("\n").map((line) => line.slice(2, -2).split(" | "));
    const at = header.findIndex((title, index) => index > 0 && title.startsWith(column));
    const cell = rows.find(([first]) => first?.startsWith(row))?.[at];
    if (cell !== undefined) return cell.replace(/(?: \(|, ).*/, "");
  }
  return null;
}
