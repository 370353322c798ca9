/** The problem that is reported after PostgreSQL has refused the desired parameters. */
import { expect, test } from "bun:test";
import { err, ok } from "../../../src/base/result.ts";
import { OLD_PARAMETERS_SUFFIX } from "../../../src/cluster/status/start-failure.ts";
import type { SupervisorComponents } from "../../../src/supervisor/components.ts";
import { PostgresStarter } from "../../../src/supervisor/starting.ts";

const REFUSED = err({ message: "bad value", isBeforeData: true });
const ignore = () => {};

test.each([
  ["succeeds", ok(undefined), `bad value; ${OLD_PARAMETERS_SUFFIX}`],
  ["fails", REFUSED, "bad value"],
  ["is no longer wanted", err("unwanted" as const), "bad value"],
])("the start with the old parameters %s", async (_how, fallback, problem) => {
  const attempts = [REFUSED, fallback];
  const starter = new PostgresStarter({
    configuration: {
      desiredParametersJson: "{}",
      useLastStartedParameters: () => true,
      restoreDesiredParameters: ignore,
    },
    postmaster: { running: null, start: async () => attempts.shift(), reload: ignore },
    installation: { major: 15 },
    data: { readControl: async () => null },
    log: { error: ignore, warn: ignore },
  } as unknown as SupervisorComponents);
  const commands = { command: ["true"], rebuildCommand: async () => ["true"] };
  expect<unknown>(await starter.start(commands, () => true, "standby")).toBe(fallback);
  expect(starter.problem).toBe(problem);
});
