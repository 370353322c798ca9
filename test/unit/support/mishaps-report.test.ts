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
    expect(defeats(samples).map(({ text }) => text)).toEqual([
      "6.9 s more downtime than with Patroni",
      "20 more sessions ended than with no manager",
    ]);
  });

  test("counts a lost row and a failed recovery in one run of three", () => {
    const sound = sample("guacamole", 100);
    const samples = [{ ...sound, lost: 1, isWhole: false }, sound, sound, sample("bare", 100)];
    expect(defeats(samples).map(({ measure }) => measure)).toEqual(["rows", "recovery"]);
  });

  const FAILED_OVER = { ended: 20, isReplaced: true };
  test.each<[string, Partial<MishapSample>, readonly (string | null)[]]>([
    ["network-out-10", FAILED_OVER, ["early failover"]],
    ["disk-stall-60", FAILED_OVER, ["early failover"]],
    ["network-out-5", FAILED_OVER, [null]],
    ["catalog-locked", FAILED_OVER, [null]],
    ["network-out-10", { ended: 20 }, [null]],
    ["network-out-10", { ...FAILED_OVER, stalls: stalls(12_000), lost: 1 }, [null, "early failover", null]],
    ["standbys-away", { stalls: stalls(12_000), ended: 20 }, ["checked start", null]],
    ["standbys-away", { stalls: stalls(14_000) }, [null]],
    ["power-cut", { stalls: stalls(14_000) }, ["promotion after a power cut"]],
    ["power-cut", { stalls: stalls(16_000) }, [null]],
  ])("lets a trade-off excuse only what it explains: %s with %j", (mishap, ours, tradeOffs) => {
    const samples = [
      { ...sample("guacamole", 10_000), ...ours, mishap },
      { ...sample("bare", 10_000), mishap },
    ];
    expect(defeats(samples).map(({ tradeOff }) => tradeOff?.name ?? null)).toEqual([...tradeOffs]);
  });
});
