/** What happens to break-glass grants while their file is being written. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BreakGlassEnforcer } from "../../../src/supervisor/roles/break-glass-access.ts";
import { untilTrue } from "../../support/until.ts";

let directory: string;
let nowMs: number;
let access: BreakGlassEnforcer;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "grants-"));
  nowMs = 0;
  access = new BreakGlassEnforcer({
    file: join(directory, "grants"),
    binDirectory: () => directory,
    hostTime: { bootId: "boot", nowMs: () => nowMs },
    wallMs: () => 0,
    log: { error() {}, warn() {}, info() {}, debug() {} },
    isRunning: () => false,
    processes: () => [],
    primarySocket: () => null,
    applyRules: async () => {},
  });
});
afterEach(() => {
  access.stopTicking();
  rmSync(directory, { recursive: true });
});

const grant = (id: string, durationMs: number) => ({
  id,
  role: `guacamole_bg_${id}`,
  address: "10.0.0.7/32",
  durationMs,
  expiresAtMs: 1_000_000,
  isOver: false,
  knownMs: 0,
});

test("a grant that is missing from the list ends, and is not forgotten at once", async () => {
  await access.updateGrants([grant("a", 1_000)]);
  await access.updateGrants([]);
  expect(access.statuses).toMatchObject([{ id: "a", remainingMs: null }]);
});

test("a slow write does not lengthen a new grant", async () => {
  const update = access.updateGrants([grant("a", 1_000)]);
  nowMs = 400;
  await update;
  expect(access.statuses).toMatchObject([{ id: "a", remainingMs: 600 }]);
});

test("a new grant stays in the file if another expires during the write", async () => {
  await access.updateGrants([grant("a", 1_000)]);
  const update = access.updateGrants([grant("a", 1_000), grant("b", 5_000)]);
  nowMs = 1_000;
  access.tick();
  await update;
  const stored = () => JSON.parse(readFileSync(join(directory, "grants"), "utf8"));
  await untilTrue("the end is stored", () => stored()[0].over !== null);
  expect(stored()).toMatchObject([{ id: "a" }, { id: "b", over: null }]);
});
