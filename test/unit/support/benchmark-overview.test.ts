/** The overview at the top of docs/benchmarks.md repeats the figures of the published tables. */
import { expect, test } from "bun:test";
import { overviewOf } from "../../bench/overview.ts";
import { BENCHMARK_PAGES, withOverview } from "../../bench/publish.ts";
import { documentAt } from "../../support/documents.ts";

const PAGE = `<!-- failovers, measured: written by hand -->

| write downtime | bare | guacamole | guacamole, lan | Patroni, defaults | Patroni, shortest timeouts |
| --- | --- | --- | --- | --- | --- |
| postmaster killed, sync | 1 ms | 2 ms | 3 ms | 4 ms | 5 ms |
| postmaster killed under load, sync | 5 ms | 1,006 ms (2 s), ×1.8, n=3 | 7 ms | 1.47 s, ×6.2, n=1 | 980 ms, ×4.1 |

guacamole 0.6.0 (abc), and guacamole 0.5.0 (def-dirty)

<!-- failovers, measured: end -->

<!-- pooled switchovers, measured: written by hand -->

| median (max) | guacamole | Patroni, not run | Patroni, HAProxy in front | Patroni, paused by a script |
| --- | --- | --- | --- | --- |
| errors | 0 (0) | – | 219 (371) | 0 (0) |

<!-- pooled switchovers, measured: end -->`;

const [page = "", appendix = ""] = BENCHMARK_PAGES.map((path) => documentAt(path).text);

test("the published overview agrees with the published tables, and lacks no figure", () => {
  expect(page).toBe(withOverview(page, appendix));
  expect(page).not.toContain("not measured");
});

test("a figure comes from its own table, where two tables have the same rows", () => {
  const tables = Object.entries({
    "write downtime": "7 s, with a failover | 10 s",
    "sessions ended, of 20": "20 | 0",
  }).map(
    ([heading, cells]) =>
      `| ${heading} | guacamole | Patroni |\n| --- | --- | --- |\n| all hosts lose power | ${cells} |\n`,
  );
  const part = `<!-- mishaps, measured: written by hand -->\n${tables.join("\n")}<!-- mishaps, measured: end -->`;
  expect(overviewOf(part).rows.filter(([, ours]) => ours !== "not measured")).toEqual([
    ["write downtime when all hosts lose power", "7 s", "Patroni", "10 s"],
    ["sessions ended when all hosts lose power", "20", "Patroni", "0"],
  ]);
});

test("a row has guacamole's defaults and the peer's best set-up, also where that equals guacamole", () => {
  expect(overviewOf(PAGE).rows.filter(([, ours]) => ours !== "not measured")).toEqual([
    ["errors in a switchover behind PgBouncer", "0", "Patroni, paused by a script", "0"],
    ["write downtime after a crash under 100 sessions", "1,006 ms", "Patroni, shortest timeouts", "980 ms"],
  ]);
});

test("every build that was measured is named", () => {
  expect(overviewOf(PAGE).builds).toEqual(["guacamole 0.5.0 (def-dirty)", "guacamole 0.6.0 (abc)"]);
});
