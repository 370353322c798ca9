import { expect, test } from "bun:test";
import type { Log } from "../../../src/base/log.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { rulesThatLogExceptions } from "../../../src/consensus/logged-rules.ts";
import { clusterState } from "../../support/situation.ts";
import { wording } from "../../support/wording/wording.ts";
import { command, tokenCommand } from "../store/sample.ts";

test("the log has the exception of a failed command, and nothing about others", () => {
  const logged: unknown[] = [];
  const quiet = () => {};
  const log: Log = { error: (...said) => logged.push(said), warn: quiet, info: quiet, debug: quiet };
  const { apply } = rulesThatLogExceptions(log);
  const state = clusterState();
  expect(apply(state, tokenCommand("a")).outcome).toEqual({ ok: true });
  expect(logged).toEqual([]);
  const unheard = command("b", { kind: "unheard-of" } as unknown as Change);
  expect(apply(state, unheard).outcome).toEqual({ ok: false, code: "command-failed" });
  const error = expect.stringContaining(wording("every-case-is-handled"));
  expect(logged).toEqual([["consensus.command-failed", { command: "b", change: "unheard-of", error }]]);
});
