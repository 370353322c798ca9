import { describe, expect, test } from "bun:test";
import { defeats, type MishapSample, silentMs } from "../../bench/failover/mishaps/mishaps-report.ts";
import type { System } from "../../bench/failover/rival.ts";

const stalls = (...all: readonly number[]) => all.map((forMs) => ({ afterMs: 0, forMs }));

function sample(system: System, forMs: number, ended = 0, lost = 0): MishapSample {
  const rest = { version: "", settings: "", mishap: "pause", atWallMs: 0, load: 0, sessions: 20 };
  return { ...rest, system, stalls: stalls(forMs), ended, lost, isReplaced: false, isWhole: true };
}

describe("the table of mishaps", () => {
  test("adds later silences to the longest one, but no noise", () => {
    expect(silentMs({ stalls: stalls(120, 300) })).toBe(300);
    expect(silentMs({ stalls: stalls(600, 7_000, 499) })).toBe(7_600);
  });

  test("names no defeat within the tolerance", () => {
    expect(defeats([sample("guacamole", 3_500), sample("patroni", 3_000), sample("bare", 9_000)])).toEqual(
      [],
    );
  });

  test("holds each measure against whoever is better in that one", () => {
    const samples = [sample("guacamole", 7_000, 20), sample("patroni", 100, 20, 5), sample("bare", 10_000)];
    expect(defeats(samples)).toEqual([
      "6.9 s more downtime than with Patroni (asynchronous)",
      "20 more sessions ended than with no manager",
    ]);
  });

  test("counts a row that is lost in one round of two", () => {
    const samples = [sample("guacamole", 100, 0, 1), sample("guacamole", 100), sample("bare", 100)];
    expect(defeats(samples)).toEqual(["0.5 more rows lost than with no manager"]);
  });
});
