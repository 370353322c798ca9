/** The overview at the top of docs/benchmarks.md repeats the figures of that page's tables. */
import { expect, test } from "bun:test";
import { overviewOf } from "../../bench/overview.ts";
import { withOverview } from "../../bench/publish.ts";
import { documentAt } from "../../support/documents.ts";

const PAGE = `<!-- failovers, measured: written by hand -->

| write downtime | bare | guacamole | guacamole, lan | Patroni, shortest timeouts |
| --- | --- | --- | --- | --- |
| switchover under load, sync | 1 ms | 2 ms | 3 ms | 4 ms |
| switchover, sync | 5 ms | 1,006 ms (2 s), ×1.8, n=3 | 7 ms | 1.47 s, ×6.2, n=1 |

| time to full redundancy | guacamole | Patroni, shortest timeouts |
| --- | --- | --- |
| switchover, sync | 8 s | 9 s |

guacamole 0.6.0 (abc), and guacamole 0.5.0 (def-dirty)

<!-- failovers, measured: end -->`;

test("the published overview agrees with the published tables", () => {
  const { text } = documentAt("docs/benchmarks.md");
  expect(text).toBe(withOverview(text));
});

test("a figure comes from the first row and column that fit, without its spread", () => {
  expect(overviewOf(PAGE).rows).toContainEqual([
    "write downtime: planned switchover",
    "1,006 ms",
    "Patroni, shortest timeouts",
    "1.47 s",
  ]);
});

test("a figure that the page lacks is called not measured", () => {
  const measured = overviewOf(PAGE).rows.filter(([, ours]) => ours !== "not measured");
  expect(measured).toHaveLength(1);
});

test("every build that was measured is named", () => {
  expect(overviewOf(PAGE).builds).toEqual(["guacamole 0.5.0 (def-dirty)", "guacamole 0.6.0 (abc)"]);
});
