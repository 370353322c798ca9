/** The table at the top of `docs/benchmarks.md`. It is made from the other tables, so that the two never disagree. */

/** One row of the overview, and where its cells stand. Rows and columns are named by how their first cell and their header begin. */
interface Figure {
  readonly title: string;
  /** The name in the marks around the tables. */
  readonly part: string;
  /** How the table's header begins, where several tables have the row. The default is the first of them. */
  readonly heading?: string;
  readonly row: string;
  /** guacamole's figure is in the first column that fits. The default is `guacamole`. */
  readonly ours?: string;
  /** Of all columns that fit, the overview shows the best. */
  readonly peers: readonly string[];
  /** Where the peer has a row of its own instead of a column. */
  readonly peerRow?: string;
  /** The default is the column's header. */
  readonly peerTitle?: string;
  readonly isMoreBetter?: true;
}

const PATRONI = ["Patroni"];

const application = (title: string, failure: string): Figure => ({
  title: `slowest application's downtime ${title}`,
  ...{ part: "applications", row: `${failure}: HAProxy`, ours: "slowest", peers: ["slowest"] },
  ...{ peerRow: `${failure}: Patroni`, peerTitle: "Patroni, shortest timeouts" },
});
const incident = (title: string, row: string): readonly Figure[] =>
  ["write downtime", "sessions ended"].map((heading) => ({
    title: `${heading} ${title}`,
    ...{ part: "mishaps", heading, row, peers: ["Patroni", "no manager"] },
  }));
const againstPatroni = (title: string, part: string, row: string): Figure => ({
  title,
  part,
  row,
  peers: PATRONI,
});
const atRest = (title: string, row: string): Figure => ({
  ...againstPatroni(title, "idle", row),
  peerTitle: "Patroni, defaults",
});

const FIGURES: readonly Figure[] = [
  application("when PostgreSQL crashes", "PostgreSQL killed"),
  application("when the primary's host dies", "host failure"),
  application("in a switchover", "switchover"),
  againstPatroni("errors in a switchover behind PgBouncer", "pooled switchovers", "errors"),
  againstPatroni(
    "write downtime after a crash under 100 sessions",
    "failovers",
    "postmaster killed under load, sync",
  ),
  ...incident("when the network is down for 5 s", "the primary's network is down for 5 s"),
  ...incident("when the disk stalls for 10 s", "the primary's disk stalls for 10 s"),
  ...incident("when all hosts lose power", "all hosts lose power"),
  againstPatroni("lost work after a crash with a rewind", "recovery", "crash with rewind: lost work"),
  againstPatroni(
    "time to full redundancy after a crash with a rewind",
    "recovery",
    "crash with rewind: time to full",
  ),
  {
    ...{ title: "write downtime of a major upgrade", part: "major upgrade", row: "2,000,000 rows" },
    ...{ peers: ["one server"], peerTitle: "one server" },
  },
  {
    ...{
      title: "write transactions per second (`tpcb-like`)",
      part: "throughput",
      row: "`tpcb-like`: transactions",
    },
    ...{ peers: ["no manager"], isMoreBetter: true },
  },
  {
    ...{
      title: "reads per second through the pooler (`select-only`)",
      part: "pooler",
      row: "`select-only`: transactions",
    },
    ...{ peers: ["plain PgBouncer"], peerTitle: "plain PgBouncer", isMoreBetter: true },
  },
  {
    ...{
      title: "the same with transaction pooling",
      part: "transaction-pooler",
      row: "`select-only`: transactions",
    },
    ...{ peers: ["plain PgBouncer"], peerTitle: "plain PgBouncer", isMoreBetter: true },
  },
  atRest("CPU of an idle host, as a share of one core", "CPU of both"),
  atRest("memory of the manager on an idle host", "memory of the manager"),
  atRest("disk writes of an idle host, per day", "disk writes of both"),
];

export interface Overview {
  readonly rows: readonly (readonly string[])[];
  /** Every build of guacamole that is named below the overview's tables, as `guacamole version` prints it. One that heads a column is only a peer. */
  readonly builds: readonly string[];
}

interface Cell {
  readonly column: string;
  /** The figure that the cell begins with, without its spread and its ratios. */
  readonly figure: string;
}

const NOT_MEASURED = "not measured";

/** A figure that the pages do not have, because its benchmark ran without that row or that peer, says so. */
export function overviewOf(pages: string): Overview {
  const parts = new Map(
    [...pages.matchAll(/<!-- ([^,>]+), measured: written by .*? -->(.*?)<!-- \1, measured: end -->/gs)].map(
      ([, name = "", text = ""]) => [name, text],
    ),
  );
  const rows = FIGURES.map(
    ({
      title,
      part,
      heading = "",
      row,
      ours = "guacamole",
      peers,
      peerRow = row,
      peerTitle,
      isMoreBetter,
    }) => {
      const tables = parts.get(part) ?? "";
      const [own] = findCells(tables, heading, row, [ours]);
      const rankOf = ({ figure }: Cell): number => {
        const amount = amountOf(figure);
        return amount === null ? Number.MAX_VALUE : isMoreBetter ? -amount : amount;
      };
      const [best] = findCells(tables, heading, peerRow, peers).toSorted((a, b) => rankOf(a) - rankOf(b));
      return [
        title,
        own?.figure ?? NOT_MEASURED,
        peerTitle ?? best?.column ?? "–",
        best?.figure ?? NOT_MEASURED,
      ];
    },
  );
  const builds = FIGURES.flatMap(
    ({ part }) =>
      parts
        .get(part)
        ?.replaceAll(/^\|.*/gm, "")
        .match(/guacamole \d[\d.]+ \([\w-]+\)/g) ?? [],
  );
  return { rows, builds: [...new Set(builds)].toSorted() };
}

/** Returns the cells of the first row that fits, in all columns that fit. */
function findCells(
  tables: string,
  heading: string,
  row: string,
  columns: readonly string[],
): readonly Cell[] {
  for (const table of tables.match(/(?:^\|.*\|\n)+/gm) ?? []) {
    const [header = [], ...rows] = table.split("\n").map((line) => line.slice(2, -2).split(" | "));
    const cells = rows.find(([first]) => first?.startsWith(row));
    if (cells === undefined || !header[0]?.startsWith(heading)) continue;
    return header
      .map((column, at) => ({ column, figure: cells[at]?.replace(/(?: \(|, ).*/, "") ?? "" }))
      .filter(({ column }, at) => at > 0 && columns.some((each) => column.startsWith(each)));
  }
  return [];
}

/** Returns the first number of a figure, a time in seconds. Null for a cell without one, such as "not all recover". */
function amountOf(figure: string): number | null {
  const [, digits, unit] = /^([\d,.]+)( ms)?/.exec(figure) ?? [];
  return digits === undefined ? null : Number(digits.replaceAll(",", "")) / (unit === undefined ? 1 : 1_000);
}
