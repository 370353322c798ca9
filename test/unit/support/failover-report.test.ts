import { describe, expect, test } from "bun:test";
import { type Entrant, GROWN, LAN, nameOf, QUICK } from "../../bench/failover/effort.ts";
import { type Sample, summary } from "../../bench/failover/report.ts";
import type { Scenario } from "../../bench/failover/scenario.ts";

const OURS: Entrant = { system: "guacamole", tuning: "default" };
const PATRONI: Entrant = { system: "patroni", tuning: "default" };

function runs(entrant: Entrant, scenario: Scenario, ...gapsMs: readonly number[]): readonly Sample[] {
  const rest = {
    atWallMs: 0,
    load: 0,
    worstWriterMs: 0,
    wholeMs: 0,
    acknowledged: 1,
    lost: 0,
    problem: null,
  };
  return gapsMs.map((gapMs) => ({ ...entrant, ...rest, mode: "sync", condition: "plain", scenario, gapMs }));
}

function summaryOf(...samples: readonly (readonly Sample[])[]): string {
  return summary({ place: "here", described: [], bringUps: [], samples: samples.flat() });
}

describe("the README's table of failovers", () => {
  test("has no cell and no column of fewer than three runs", () => {
    const text = summaryOf(
      runs(OURS, "crash", 100, 900, 200),
      runs(OURS, "host-death", 7_000, 7_100),
      runs(LAN, "crash", 100, 200),
    );
    expect(text).toContain("| write downtime, median of 3 runs | guacamole |\n");
    expect(text).toContain("| PostgreSQL killed | 200 ms |\n");
    expect(text).toContain("| host failure | – |\n");
    expect(summaryOf(runs(OURS, "crash", 100, 200))).not.toContain("|");
  });

  test("says how many runs its cells have", () => {
    const text = summaryOf(runs(OURS, "crash", 1, 2, 3, 4, 5), runs(PATRONI, "crash", 1, 2, 3));
    expect(text).toContain("median of 3 to 5 runs");
  });

  test("is filled by the run without options", () => {
    const all = QUICK.entrants.flatMap((entrant) =>
      QUICK.scenarios.map((scenario) =>
        runs(entrant, scenario, ...Array.from({ length: QUICK.runs(entrant, scenario) }, () => 100)),
      ),
    );
    expect(summaryOf(...all).match(/ \| 100 ms \| 100 ms \| 100 ms \| 100 ms \|$/gm)).toHaveLength(4);
  });

  test("is all that Patroni with its defaults is measured for", () => {
    expect(QUICK.scenarios.filter((scenario) => QUICK.runs(PATRONI, scenario) > 0)).toHaveLength(4);
    expect(GROWN.entrants.map(nameOf)).toEqual(["bare", "guacamole", "patroni-tight"]);
  });
});
