/** Each way to nest in each kind of file ends at the same limit. */

import { describe, expect, test } from "bun:test";
import { NESTING_DEPTH_MAX } from "../../../src/base/nesting.ts";
import { parseSpecFile } from "../../../src/cli/spec/read-spec.ts";
import { parseToml } from "../../../src/config/config.ts";
import { parseEnvelope } from "../../../src/supervisor/socket/parse-request.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const TOO_DEEP = wording("is-nested-deeper-than-levels", "64");
const lines = (count: number, line: (index: number) => string): string =>
  Array.from({ length: count }, (_, index) => line(index)).join("\n");

/** Each writes a file with that many levels below its top. */
type Ways = [name: string, write: (levels: number) => string][];

describe("a spec", () => {
  const ways: Ways = [
    ["JSON", (n) => `{"a":${"[".repeat(n)}1${"]".repeat(n)}}`],
    ["braces", (n) => `a: ${"{a: ".repeat(n)}1${"}".repeat(n)}`],
    ["dashes", (n) => `a:\n${"- ".repeat(n)}1`],
    ["indentation", (n) => `${lines(n + 1, (index) => `${" ".repeat(index)}a:`)} 1`],
    ["aliases", (n) => `a0: &a0 1\n${lines(n, (i) => `a${i + 1}: &a${i + 1} [*a${i}]`)}`],
    ["merge keys", (n) => `a0: &a0 {}\n${lines(n - 1, (i) => `a${i + 1}: &a${i + 1} {a: {<<: *a${i}}}`)}`],
  ];
  test.each(ways)("nested by %s", (_name, write) => {
    expect(() => parseSpecFile(write(NESTING_DEPTH_MAX - 1), "spec.yaml")).not.toThrow();
    for (const levels of [NESTING_DEPTH_MAX, 2_000])
      expect(() => parseSpecFile(write(levels), "spec.yaml")).toThrow(
        regex`^spec.yaml: line \d+, column \d+:${wording("spec-too-deep", TOO_DEEP)}$`,
      );
  });

  test("with brackets that are never closed", () => {
    expect(() => parseSpecFile(`a: 1\nb: ${"[".repeat(10_000_000)}`, "spec.yaml")).toThrow(
      "spec.yaml: line 2,",
    );
  });
});

describe("a TOML file", () => {
  const ways: Ways = [
    ["brackets", (n) => `a = ${"[".repeat(n)}${"]".repeat(n)}`],
    ["braces", (n) => `a = ${"{a = ".repeat(n)}1${"}".repeat(n)}`],
    ["dots in a key", (n) => `${"a.".repeat(n)}a = 1`],
    ["dots in a section", (n) => `[${"a.".repeat(n - 1)}a]`],
  ];
  test.each(ways)("nested by %s", (_name, write) => {
    expect(parseToml(write(NESTING_DEPTH_MAX - 1)).ok).toBe(true);
    for (const levels of [NESTING_DEPTH_MAX, 100_000])
      expect(parseToml(write(levels))).toEqual({ ok: false, error: expect.stringContaining(TOO_DEEP) });
  });
});

test("a line for the supervisor", () => {
  expect(parseEnvelope(`{"id":1,"request":${"[".repeat(100_000)}`)).toEqual({
    ok: false,
    error: { id: null, message: wording("json-too-deep", TOO_DEEP) },
  });
});
