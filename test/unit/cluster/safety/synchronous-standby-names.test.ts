import { expect, test } from "bun:test";
import {
  isNamedIn,
  renderSynchronousStandbyNames,
} from "../../../../src/cluster/safety/synchronous-standby-names.ts";

test("a rule is written with its names sorted and quoted", () => {
  expect(renderSynchronousStandbyNames(2, ["m3", "m2"])).toBe('ANY 2 ("m2","m3")');
  expect(renderSynchronousStandbyNames(1, ['a"b"'])).toBe('ANY 1 ("a""b""")');
});

test("F1: only k = 0 lets commits pass, and a rule without standbys makes them wait", () => {
  expect(renderSynchronousStandbyNames(0, ["m2"])).toBe("");
  expect(renderSynchronousStandbyNames(1, [])).toBe('ANY 1 ("(nobody)")');
});

test("a standby is named by its whole name, in any case", () => {
  const named = ["m2", "M2", "m33", "m3", "m", "ANY"].filter((name) => isNamedIn('ANY 1 ("m2","M33")', name));
  expect(named).toEqual(["m2", "M2", "m33"]);
});
