/** Each output in `test/wording/outputs` belongs to one comparison in a unit test. */

import { expect, test } from "bun:test";
import { listFiles, readTypeScript } from "../support/source-tree.ts";
import { OUTPUTS, outputsPathOf, outputsUsedIn } from "../support/wording/names.ts";
import { readOutputs, writeOutputs } from "../support/wording/outputs.ts";

const comparing = readTypeScript("test").filter((file) => outputsUsedIn(file).length > 0);

test("each recorded output is compared in one place (make record)", () => {
  for (const file of comparing) {
    const names = outputsUsedIn(file);
    if (process.env["RECORD"] === "1")
      writeOutputs(file.path, new Map([...readOutputs(file.path)].filter(([name]) => names.includes(name))));
    expect([...readOutputs(file.path).keys()].toSorted(), file.path).toEqual(names.toSorted());
  }
});

test("each file of outputs has its test", () => {
  const files = listFiles().flatMap(({ path }) => (path.startsWith(`${OUTPUTS}/`) ? [path] : []));
  expect(files).toEqual(comparing.map(({ path }) => outputsPathOf(path)).toSorted());
});
