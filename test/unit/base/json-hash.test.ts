/** Two ways to say that values are equal say the same. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { hashJson, isSameJson } from "../../../src/base/json-hash.ts";

const value = fc.letrec((tie) => ({
  any: fc.oneof(
    { depthSize: "small" },
    fc.constantFrom(null, true, 0, 1, "", "a"),
    fc.array(tie("any"), { maxLength: 2 }),
    fc.dictionary(fc.constantFrom("a", "b"), fc.option(tie("any"), { nil: undefined }), { maxKeys: 2 }),
  ),
})).any;

test("two values are equal exactly if their hashes are", async () => {
  await fc.assert(
    fc.property(value, value, (a, b) => {
      expect(isSameJson(a, b)).toBe(hashJson(a) === hashJson(b));
      expect(isSameJson(a, structuredClone(a))).toBe(true);
    }),
    { numRuns: 2_000 },
  );
});
