import { expect, test } from "bun:test";
import { toLocalTime } from "../../../src/api/http/instant.ts";
import { quoteShellArgument } from "../../../src/cluster/replication/slot-advice.ts";
import {
  formatTimeSpan,
  splitProseAndCommands,
  withLocalTimes,
} from "../../../src/console/parts/format-text.ts";

test.each([
  [-5, "0 s"],
  [999, "0 s"],
  [42_000, "42 s"],
  [185_000, "3 min 5 s"],
  [17 * 3_600_000 + 60_000, "17 h"],
  [26 * 3_600_000, "1 day 2 h"],
])("%d ms are %s", (durationMs, text) => expect(formatTimeSpan(durationMs)).toBe(text));

test("a command is cut out of advice whole, whatever its arguments hold", () => {
  const command = `guacamole role show ${quoteShellArgument(`o'neil "jr"`)}`;
  expect(splitProseAndCommands(`The primary's log, or '${command}', says why.`)).toEqual([
    "The primary's log, or ",
    command,
    ", says why.",
  ]);
});

test("the times in a sentence are in the browser's zone, and what only looks like a time stays", () => {
  const local = toLocalTime(Date.UTC(2027, 0, 8, 3));
  expect(withLocalTimes("at 2027-01-08T03:00:00Z, 2027-01-08T03:00:00.904Z, 2027-13-45T03:00:00Z.")).toBe(
    `at ${local}, ${local}, 2027-13-45T03:00:00Z.`,
  );
});
