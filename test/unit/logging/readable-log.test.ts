import { expect, test } from "bun:test";
import type { LogFields } from "../../../src/base/log.ts";
import { sentenceOf } from "../../../src/logging/log-sentences.ts";
import { readableLog } from "../../../src/logging/readable-log.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { readTypeScript } from "../../support/source-tree.ts";

function opened() {
  const lines: LogFields[] = [];
  const at = (level: string) => (event: string, fields?: LogFields) =>
    void lines.push({ level, event, ...fields });
  return {
    lines,
    log: readableLog({ error: at("error"), warn: at("warn"), info: at("info"), debug: at("debug") }),
  };
}

test("every warning and error in the sources has a sentence", () => {
  const calls = readTypeScript("src").flatMap(({ text }) => [
    ...text.matchAll(
      /(?:log\.(?:warn|error)\(\s*|failureEvent = )"([^"]+)"(?:, \{\s*(text|warning|remark)\b)?/g,
    ),
  ]);
  expect(calls.length).toBeGreaterThan(150);
  const without = calls.filter(
    ([, event = "", own]) => own === undefined && sentenceOf(event, {}) === undefined,
  );
  expect(without.map(([, event]) => event)).toEqual([]);
});

test("a sentence has the values of its line, which keeps its fields", () => {
  const { lines, log } = opened();
  const fields = { peer: "m2", peerId: "6f0c", address: "db2:7001" };
  log.warn("peer.unreachable", fields);
  expect(lines).toEqual([
    { level: "warn", event: "peer.unreachable", text: expect.stringMatching(/m2.*db2:7001/), ...fields },
  ]);
});

test("a failure that repeats is logged when it begins and when it has ended", async () => {
  using clock = new CountingClock(0);
  const { lines, log } = opened();
  const event = "pooler.server-not-asked";
  for (let turn = 0; turn < 50; turn += 1) {
    log.info(event, { problem: "refused" });
    await clock.pass(3_000);
  }
  log.info(event, { problem: "timeout" });
  expect(lines.map(({ problem }) => problem)).toEqual(["refused", "timeout"]);
  await clock.pass(61_000);
  expect(lines.slice(2)).toMatchObject([
    { event: "log.repeats-ended", of: event, problem: "refused", repeats: 49 },
  ]);
  log.info(event, { problem: "refused" });
  expect(lines).toHaveLength(4);
});

test("the count of a program's dropped lines is not taken for one of its lines", () => {
  const { lines, log } = opened();
  log.warn("log.dropped", { source: "postgresql", lines: 7 });
  expect(lines).toMatchObject([{ message: expect.stringContaining("7") }]);
  expect(lines[0]).not.toHaveProperty("text");
});

test.each(["audit.refused", "hook.failed", "supervisor.clone.started"])("%s is logged each time", (event) => {
  const { lines, log } = opened();
  log.info(event, {});
  log.info(event, {});
  expect(lines).toHaveLength(2);
});
