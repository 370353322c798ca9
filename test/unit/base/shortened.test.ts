import { expect, test } from "bun:test";
import { ApiProblem } from "../../../src/api/http/problem.ts";
import { MESSAGE_CHARACTERS_MAX, shortenMessage } from "../../../src/base/shortened.ts";
import { CliError, EXIT } from "../../../src/cli/client/exit-code.ts";
import { verbatim, wording } from "../../support/wording/wording.ts";

const LONG = `'${"😀".repeat(500_000)}' is not a name.`;

test("a message of a usual length stays as it is", () => {
  const message = "x".repeat(MESSAGE_CHARACTERS_MAX);
  expect(shortenMessage(message)).toBe(message);
});

test("a long one keeps its beginning and its end, and says how much is left out", () => {
  const gap = wording("more-characters", "999017");
  const [beginning, ...rest] = shortenMessage(LONG).split(gap);
  expect(beginning).toMatch(/^'😀+.?$/u);
  expect(rest).toEqual([expect.stringMatching(verbatim(/^.?😀+' is not a name\.$/u))]);
  expect(shortenMessage(LONG).isWellFormed()).toBe(true);
});

test("neither an answer nor the command line repeats a whole value", () => {
  const errors = [{ field: LONG, message: LONG }];
  const problem = new ApiProblem({ status: 422, code: "invalid-request", detail: LONG, hint: LONG, errors });
  expect(JSON.stringify(problem.toDocument()).length).toBeLessThan(5_000);
  expect(new CliError(EXIT.usage, LONG, LONG)).toMatchObject({
    message: shortenMessage(LONG),
    hint: shortenMessage(LONG),
  });
});
