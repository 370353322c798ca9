/** What a command prints while it follows an operation. */
import { expect, test } from "bun:test";
import type { OperationDocument } from "../../../../src/api/http/operation-document.ts";
import { followOperation } from "../../../../src/cli/client/follow-operation.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import type { Client } from "../../../../src/cli/client/typed-client.ts";

const LINES = Array.from({ length: 130 }, (_, index) => ({
  at: new Date(Math.floor(index / 2)).toISOString(),
  message: `step ${index}`,
}));

/** The operation after `count` lines, of which a member keeps the last 100. */
function operationAfter(count: number): OperationDocument {
  const status = count === LINES.length ? "succeeded" : "running";
  const log = LINES.slice(0, count).slice(-100);
  return {
    id: "1",
    kind: "backup",
    member: "m1",
    phase: "copying",
    status,
    log,
    work: [],
  } as unknown as OperationDocument;
}

function follow(isInteractive: boolean, get: () => Promise<OperationDocument>) {
  const printed: string[] = [];
  const ports = {
    terminal: { isInteractive, err: (text: string) => printed.push(text) },
    clock: { nowMs: () => 0, sleep: async () => {} },
    interrupted: new AbortController().signal,
  } as unknown as CliPorts;
  return { printed, finished: followOperation(ports, { get } as unknown as Client, operationAfter(1)) };
}

test("each line is printed once, also after the log is full and after an outdated answer", async () => {
  const counts = [99, 100, 101, 101, 110, 105, 111];
  const { printed, finished } = follow(false, async () => operationAfter(counts.shift() ?? LINES.length));
  await finished;
  expect(printed).toEqual(LINES.map(({ message }) => `${message}\n`));
});

test("the status line is cleared before an error", async () => {
  const { printed, finished } = follow(true, () => Promise.reject(new Error("broken")));
  await expect(finished).rejects.toThrow("broken");
  expect(printed.at(-1)).toBe("\r\u001b[K");
});
