/** A test waits for a condition. It sleeps only to pace a loop, or where the time itself is what it tests. */
import { expect, test } from "bun:test";
import { readTypeScript } from "../support/source-tree.ts";

/** The test files that sleep outside a loop, each with its reason. */
const REASONS: Readonly<Record<string, string>> = {
  "test/e2e/members/clean-stops.test.ts": "the fault is a checkpoint that stands still for a time",
  "test/e2e/pooler/borne-pauses.test.ts": "the fault is a pause of five seconds",
  "test/e2e/pooler/closed-ports.test.ts": "PgBouncer tells how long a client was idle in whole seconds",
  "test/e2e/said-and-done.test.ts": "it causes a pause of a known length, which the history must report",
  "test/manual/install.test.ts": "PostgreSQL must outlast a lease",
  "test/postgres/failover/shared-name.test.ts": "the sleep paces the looks of its loops",
  "test/postgres/headway.test.ts": "the fault is a session that stands still for longer than a limit",
  "test/postgres/replication/stop-with-consumers.test.ts": "the fault is a consumer that waits for a time",
  "test/unit/api/server/listen-api.test.ts": "an answer must outlast the runtime's idle limit",
  "test/unit/host/client-certificate-listener.test.ts": "the fault is a slow reader",
  "test/unit/logging/process-log.test.ts": "a child process must outlive its failed writes",
  "test/unit/support/janitor.test.ts": "a child process lets the garbage collector run",
  "test/unit/support/tally.test.ts": "the fault is a test that hangs",
};

const SLEEP = /\b(?:Bun|await realClock)\.sleep(?:Sync)?\((?!0\))/;
const LOOP = /\b(?:for|while|do) [({]|\buntil\w*\(/;
const BEGINNING = /\b(?:test|part)\b.*\(|\bfunction\b/;

/** Whether the line, or a block around it within its test or function, is a loop. The formatter's indentation shows the blocks. */
function isInLoop(lines: readonly string[], at: number): boolean {
  let depth = Number.POSITIVE_INFINITY;
  for (const line of lines.slice(0, at + 1).toReversed()) {
    const indentation = line.search(/\S/);
    if (indentation < 0 || indentation >= depth) continue;
    if (BEGINNING.test(line)) return false;
    if (LOOP.test(line)) return true;
    depth = indentation;
  }
  return false;
}

test("only the listed files sleep outside a loop", () => {
  const sleeping = readTypeScript("test").filter(({ path, text }) => {
    const lines = text.split("\n");
    return path.endsWith(".test.ts") && lines.some((line, at) => SLEEP.test(line) && !isInLoop(lines, at));
  });
  expect(sleeping.map(({ path }) => path).toSorted()).toEqual(Object.keys(REASONS).toSorted());
});
