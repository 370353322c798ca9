/**
 * Whole outputs, such as a table or a sentence that is put together from several messages. Each test file has its own in
 * `test/wording/outputs`. Only unit tests compare them, because `make record` has to run a test to rewrite its outputs.
 */

import { expect } from "bun:test";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { ROOT } from "../source-tree.ts";
import { outputsPathOf } from "./names.ts";

expect.extend({
  toBeRecordedAs(output: unknown, name: string) {
    if (typeof output !== "string") return { pass: false, message: () => `'${name}' is no text` };
    // Bun sets `main` to the test file that is running.
    const test = relative(ROOT, Bun.main);
    if (process.env["RECORD"] === "1") writeOutputs(test, new Map([...readOutputs(test), [name, output]]));
    expect<unknown>(output, `if '${name}' was reworded, run: make record`).toBe(readOutputs(test).get(name));
    return { pass: true };
  },
});

/** Stands for the recorded output of this name, in `toEqual` and `toMatchObject`. With `RECORD=1` it records what it is compared with. */
export function recorded(name: string): string {
  return Reflect.get(expect, "toBeRecordedAs")(name);
}

/** Below its name, each line of an output stands between bars, so that blanks and line breaks at its ends can be seen. */
export function readOutputs(test: string): ReadonlyMap<string, string> {
  const path = absolutePathOf(test);
  const sections = existsSync(path) ? readFileSync(path, "utf8").trimEnd().split("\n\n") : [];
  return new Map(
    sections.map((section) => {
      const [name = "", ...lines] = section.split("\n");
      return [name, lines.map((line) => line.slice("  |".length, -1)).join("\n")];
    }),
  );
}

export function writeOutputs(test: string, outputs: ReadonlyMap<string, string>): void {
  const path = absolutePathOf(test);
  const sections = [...outputs].map(
    ([name, output]) => `${name}\n  |${output.replaceAll("\n", "|\n  |")}|\n`,
  );
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, sections.join("\n"));
}

/** @throws {Error} for a file that is no unit test. */
function absolutePathOf(test: string): string {
  if (outputsPathOf(test) === test) throw new Error(`${test} is no unit test, so it has no recorded outputs`);
  return join(ROOT, outputsPathOf(test));
}
