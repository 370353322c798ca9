/** Which id a typed beginning means. */
import { expect, test } from "bun:test";
import { CliError } from "../../../../src/cli/client/exit-code.ts";
import { expandIdPrefix } from "../../../../src/cli/client/id-prefix.ts";

const IDS = ["key-f496-switchover-3", "key-f496", "window-7-1", "window-7-12"];

test.each([
  ["key-f", "key-f496"],
  ["key-f496-", "key-f496-switchover-3"],
  ["window-7-1", "window-7-1"],
])("%s means %s", (typed, id) => {
  expect(expandIdPrefix(typed, IDS, "list")).toBe(id);
});

test.each(["window-7", "other"])("%s is refused", (typed) => {
  expect(() => expandIdPrefix(typed, IDS, "list")).toThrow(CliError);
});
