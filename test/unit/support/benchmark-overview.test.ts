/** The overview at the top of docs/benchmarks.md repeats the figures of the published tables. */
import { expect, test } from "bun:test";
import { overviewOf } from "../../bench/overview.ts";
import { BENCHMARK_PAGES, withOverview } from "../../bench/publish.ts";
import { documentAt } from "../../support/documents.ts";

const MOST_WORDS = 3_500;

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

test("the page is short, with its tables", () => {
  expect(page.match(/\S+/g)?.length).toBeLessThanOrEqual(MOST_WORDS);
});

test("a row has guacamole's defaults and the peer's best set-up, also where that equals guacamole", () => {
  expect(overviewOf(PAGE).rows.filter(([, ours]) => ours !== "not measured")).toEqual([
    ["errors at a pooled switchover", "0", "Patroni, paused by a script", "0"],
    ["downtime: crash under 100 sessions", "1,006 ms", "Patroni, shortest timeouts", "980 ms"],
  ]);
});

test("every build that was measured is named", () => {
  expect(overviewOf(PAGE).builds).toEqual(["guacamole 0.5.0 (def-dirty)", "guacamole 0.6.0 (abc)"]);
});
