import { expect, test } from "bun:test";
import { fallbackParametersOf } from "../../../src/supervisor/parameters/fallback-parameters.ts";

const STARTED = { archive_mode: "on", archive_command: "to the original", shared_buffers: "1GB" };

test("a failed start falls back to all parameters of the last one", () => {
  expect(fallbackParametersOf(STARTED, { archive_library: "missing", archive_command: "" })).toEqual(STARTED);
});

test("a drill does not get back the archive with which its host ran before", () => {
  expect(fallbackParametersOf(STARTED, { archive_mode: "off" })).toEqual({ ...STARTED, archive_mode: "off" });
  const own = { archive_mode: "on", archive_library: "", archive_command: "to its own" };
  expect(fallbackParametersOf(STARTED, { ...own, shared_buffers: "1TB" })).toEqual({ ...STARTED, ...own });
});
