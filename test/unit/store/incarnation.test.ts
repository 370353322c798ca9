import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startIncarnation } from "../../../src/store/incarnation.ts";
import { wording } from "../../support/wording/wording.ts";

const directory = mkdtempSync(join(tmpdir(), "life-"));
afterAll(() => rmSync(directory, { recursive: true }));

test("each start of a member has a greater number than those before, whatever the wall clock says", () => {
  const numbers = [5_000, 5_000, 1_000, 9_000.5, 9_000].map((wallMs) => startIncarnation(directory, wallMs));
  expect(numbers.map(({ number }) => number)).toEqual([5_000, 5_001, 5_002, 9_000, 9_001]);
  expect(numbers.map(({ former }) => former)).toEqual([0, 5_000, 5_001, 5_002, 9_000]);
  expect(numbers.map(({ isFirst, problem }) => isFirst && problem === null)).toEqual([
    true,
    false,
    false,
    false,
    false,
  ]);
});

test("a damaged file is reported and replaced, and the wall clock then decides which start is later", () => {
  writeFileSync(join(directory, "life"), "12x\n");
  const life = startIncarnation(directory, 20_000);
  expect(life).toMatchObject({
    number: 20_000,
    problem: expect.stringContaining(wording("which-is-no-number", "12x")),
  });
  expect(readFileSync(join(directory, "life"), "utf8")).toBe("20000\n");
});

test("a member starts although the number cannot be stored, and says why", () => {
  const nowhere = join(directory, "missing");
  expect(startIncarnation(nowhere, 30_000)).toMatchObject({
    number: 30_000,
    problem: expect.stringContaining("ENOENT"),
  });
});
