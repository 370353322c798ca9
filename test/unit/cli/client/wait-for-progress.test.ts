import { expect, test } from "bun:test";
import { awaitDeclarationApplied } from "../../../../src/cli/client/await-declared.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";

/** Each answer takes ten seconds, and the declaration is in effect after the last of these reasons. */
function awaited(reasons: readonly string[]) {
  let answers = 0;
  const clock = { nowMs: () => answers * 10_000, wallMs: () => 0, sleep: async () => {} };
  const ports = { clock, interrupted: new AbortController().signal } as unknown as CliPorts;
  return awaitDeclarationApplied(ports, "database", async () => {
    const reason = reasons[answers++] ?? null;
    return { state: reason === null ? "in-force" : "pending", reason };
  });
}

test("a command waits for a declaration as long as the primary makes progress, but not for work that goes in circles", async () => {
  expect(await awaited(["1", "2", "3", "4", "5"])).toMatchObject({ state: "in-force" });
  await expect(awaited(["1", "2", "1", "2", "1"])).rejects.toMatchObject({ exitCode: 6 });
});
