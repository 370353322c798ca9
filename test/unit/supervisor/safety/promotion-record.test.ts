import { expect, mock, test } from "bun:test";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import type { RunningPostmaster } from "../../../../src/supervisor/postmaster.ts";
import { PromotionRecord } from "../../../../src/supervisor/safety/promotion-record.ts";
import { fileOfEachTest } from "./state-directory.ts";

const file = fileOfEachTest("promotion.json");
const SERVER: RunningPostmaster = { pid: 7, startedAtMs: 1_000, startTicks: 50 };

function open(found: RunningPostmaster | null = SERVER, warn = () => {}): PromotionRecord {
  return new PromotionRecord(file(), found, { error() {}, warn, info() {}, debug() {} });
}

test("F2: this supervisor and the next one know which server was asked to promote", () => {
  const record = open();
  expect(record.isOn(SERVER)).toBe(false);
  record.recordAskedToPromote(SERVER);
  expect([record.isOn(SERVER), open().isOn(SERVER)]).toEqual([true, true]);
});

test("a server is known by its process id and its start, in ticks if they are known", () => {
  const record = open();
  record.recordAskedToPromote(SERVER);
  const changes = [{ pid: 8 }, { startTicks: 51 }, { startedAtMs: 1_001 }];
  expect(changes.map((change) => record.isOn({ ...SERVER, ...change }))).toEqual([false, false, true]);
  record.recordAskedToPromote({ ...SERVER, startTicks: null });
  expect([1_000, 1_001].map((startedAtMs) => record.isOn({ pid: 7, startedAtMs, startTicks: null }))).toEqual(
    [true, false],
  );
});

test("a repeated request writes nothing", () => {
  const record = open();
  record.recordAskedToPromote(SERVER);
  rmSync(file());
  record.recordAskedToPromote(SERVER);
  expect(existsSync(file())).toBe(false);
});

test.each([
  ["a running server counts as asked to promote", SERVER, true],
  ["a server that starts later does not count as asked to promote", null, false],
])("F2: if the record is damaged, %s, with one warning", (_, found, isOn) => {
  writeFileSync(file(), "\0\0");
  const warn = mock();
  expect([open(found, warn).isOn(SERVER), open(SERVER, warn).isOn(SERVER)]).toEqual([isOn, isOn]);
  const taken = expect.stringContaining(isOn ? "already asked" : "no promotion");
  expect(warn.mock.calls).toEqual([["supervisor.file.damaged", expect.objectContaining({ taken })]]);
});
