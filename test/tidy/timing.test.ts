/** `DEFAULT_SPEC` has the timing rules of `lan`, which a user who chooses nothing never gets. */
import { expect, test } from "bun:test";
import { readTypeScript } from "../support/source-tree.ts";

/** These write what releases have stored, or measure Raft alone. */
const EXCEPTIONS =
  /^test\/(?:support\/(?:releases|first-release)|unit\/(?:store|migration)|bench\/consensus)\//;

test("tests take their spec from a new cluster", () => {
  const importing = readTypeScript("test").filter(({ text }) =>
    /^import \{[^}]*\bDEFAULT_SPEC\b/m.test(text),
  );
  expect(importing.map(({ path }) => path).filter((path) => !EXCEPTIONS.test(path))).toEqual([]);
});
