import { expect, test } from "bun:test";
import { summarizeOutcome } from "../../../src/console/what-if/outcomes.ts";

test.each([
  ["failover", "available", "good", "m2 takes over"],
  ["failover", "blocked", "bad", "Writes stay blocked"],
  ["held", "blocked", "bad", "No failover"],
  ["unknown", "unknown", "unknown", "Unknown"],
  ["commits-wait", "unknown", "unknown", "Unknown"],
] as const)(
  "the outcome %s with writes that are %s is shown as the member means it",
  (outcome, writes, tone, summary) => {
    expect(summarizeOutcome({ outcome, writes, successor: "m2", loss: null, sentence: "" })).toEqual({
      tone,
      summary,
    });
  },
);
