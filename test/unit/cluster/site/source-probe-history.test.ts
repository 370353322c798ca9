import { expect, test } from "bun:test";
import { withProbeResult } from "../../../../src/cluster/site/source-probe-history.ts";
import { lsn, timeline } from "../../../support/situation.ts";

const END = { timeline: timeline(2), lsn: lsn(100) };

test.each([
  ["FATAL: no pg_hba.conf entry", true],
  ["FATAL: the database system is shutting down", false],
  ["could not translate host name", false],
])("whether a server runs that fails with '%s'", (problem, runs) => {
  const { ranAfter } = withProbeResult({}, [{ address: "a", state: "failed", problem }], END);
  expect(ranAfter).toEqual(runs ? { address: "a", ...END } : undefined);
});

test("what a host has told is remembered when it has stopped", () => {
  const seen = withProbeResult({}, [{ address: "a", state: "primary", problem: null, position: END }], END);
  expect(seen).toEqual({ lastPositions: [{ address: "a", ...END }], ranAfter: { address: "a", ...END } });
  expect(withProbeResult(seen, [{ address: "a", state: "refused", problem: null }], END)).toEqual(seen);
});
