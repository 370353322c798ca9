import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { isTooDeep, NESTING_DEPTH_MAX, parseJson, TooDeepError } from "../../../src/base/nesting.ts";
import { wording } from "../../support/wording/wording.ts";

const inLists = (levels: number, inner = ""): string => `${"[".repeat(levels)}${inner}${"]".repeat(levels)}`;
const inObjects = (levels: number): string => `${'{"a":'.repeat(levels)}1${"}".repeat(levels)}`;

describe("JSON", () => {
  test.each([inLists, inObjects])("is read up to the limit, and no deeper", (nested) => {
    expect(isTooDeep(parseJson(nested(NESTING_DEPTH_MAX)))).toBe(false);
    expect(() => parseJson(nested(NESTING_DEPTH_MAX + 1))).toThrow(
      wording("json-too-deep", wording("is-nested-deeper-than-levels", "64")),
    );
  });

  test("may be wide, and have brackets in its strings", () => {
    const value = [Array.from({ length: 500 }, () => [{}]), "[{".repeat(500), `"${"[".repeat(500)}`];
    expect(parseJson(JSON.stringify(value))).toEqual(value);
  });

  test("hides no depth behind closing brackets or a backslash in a string", () => {
    const text = `[${JSON.stringify(`${"]".repeat(500)}\\`)},${inLists(NESTING_DEPTH_MAX)}]`;
    expect(() => parseJson(text)).toThrow(TooDeepError);
  });

  test("that is torn or too deep is a SyntaxError", () => {
    for (const text of ["", '["a', `["${"[".repeat(100)}\\`, "[".repeat(1_000_000)])
      expect(() => parseJson(text)).toThrow(SyntaxError);
  });

  test("is refused as text exactly when its value is too deep", async () => {
    const levels = fc.integer({ min: NESTING_DEPTH_MAX - 4, max: NESTING_DEPTH_MAX + 1 });
    await fc.assert(
      fc.property(fc.json(), levels, (inner, count) => {
        const text = inLists(count, inner);
        const value: unknown = JSON.parse(text);
        if (isTooDeep(value)) expect(() => parseJson(text)).toThrow(TooDeepError);
        else expect(parseJson(text)).toEqual(value);
      }),
    );
  });
});
