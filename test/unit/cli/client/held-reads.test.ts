/** Commands let the member hold their reads, and pause only for the time that it has not held them. */
import { expect, test } from "bun:test";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import { waitUntil } from "../../../../src/cli/client/wait.ts";
import { applyCommands } from "../../api/fixture.ts";
import { startFakeMember } from "../fake-member.ts";

test("a held read takes the place of the pause, and a member that answers at once is not asked more often", async () => {
  const heldShares = [1, 0, 0.25, 0];
  const pauses: number[] = [];
  let nowMs = 0;
  const clock = { nowMs: () => nowMs, sleep: async (durationMs: number) => void pauses.push(durationMs) };
  const ports = { clock, interrupted: new AbortController().signal } as unknown as CliPorts;
  const read = async (waitMs: number) => {
    nowMs += waitMs * (heldShares.shift() ?? 0);
  };
  await waitUntil(ports, 15_000, read, () => heldShares.length === 0);
  expect(pauses).toEqual([0, 200, 150]);
});

test.each([
  ["/v1/access/roles/app", ["role", "set", "app", "--login"]],
  ["/v1/access/databases/sales", ["database", "set", "sales"]],
  ["/v1/access/hba", ["hba", "add", "hostssl sales app 10.0.0.0/8 scram-sha-256"]],
])("a command asks the member to hold %s", async (path, argv) => {
  const member = await startFakeMember();
  try {
    applyCommands(member.fake);
    await member.guacamole(argv);
    expect(new Set(member.heldPaths)).toEqual(new Set([path]));
  } finally {
    await member.close();
  }
});
