import { describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { FencingStore } from "../../../../src/supervisor/safety/fencing-store.ts";
import { epoch, promises, timeline } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import { fileOfEachTest } from "./state-directory.ts";

const file = fileOfEachTest("promises.json");
const STATE = promises({ newestEpoch: epoch(5), pledgedEpoch: epoch(3) });

function storeWithState(): FencingStore {
  const store = new FencingStore(file());
  store.save(STATE);
  return store;
}

describe("F3: the fencing state", () => {
  test("begins at epoch 0, and is read by the next supervisor as it was saved", () => {
    const store = new FencingStore(file());
    expect<unknown>(store.current).toEqual({ newestEpoch: 0, pledgedEpoch: 0, walEpoch: 0, timelines: [] });
    const timelines = Array.from({ length: 500 }, (_, at) => ({
      timeline: timeline(at + 1),
      epoch: epoch(at),
    }));
    for (const state of [STATE, { ...STATE, timelines, dataId: "d2", formerDataIds: ["d1"] }]) {
      store.save(state);
      expect([store.current, new FencingStore(file()).current]).toStrictEqual([state, state]);
    }
  });

  test.each([
    [{ pledgedEpoch: epoch(2) }, "a pledge is never withdrawn"],
    [{ newestEpoch: epoch(4) }, "the newest epoch is never forgotten"],
  ])("refuses to fall to %j, and changes nothing", (fallen, message) => {
    const store = storeWithState();
    expect(() => store.save({ ...STATE, walEpoch: epoch(2), ...fallen })).toThrow(message);
    expect([store.current, new FencingStore(file()).current]).toEqual([STATE, STATE]);
  });

  test("has no pledge in memory that could not be written", () => {
    const store = storeWithState();
    rmSync(file());
    mkdirSync(file());
    for (const _ of ["first", "repeated"])
      expect(() => store.save({ ...STATE, pledgedEpoch: epoch(5) })).toThrow("EISDIR");
    expect(store.current).toEqual(STATE);
  });

  test("is not written again if it is unchanged", () => {
    const store = storeWithState();
    rmSync(file());
    store.save({ ...STATE });
    expect(existsSync(file())).toBe(false);
  });

  test("always has space reserved for its next write, in case the disk fills", () => {
    const store = new FencingStore(file());
    const reserve = statSync(`${file()}.reserve`);
    store.save(STATE);
    expect(statSync(file()).ino).toBe(reserve.ino);
    expect(statSync(`${file()}.reserve`).size).toBeGreaterThan(statSync(file()).size);
  });
});

test("F3: a file with a missing or an invalid field is damaged, and never counts as one without pledges", () => {
  const entries = [
    null,
    1,
    {},
    { timeline: 1 },
    { epoch: 1 },
    { timeline: 0, epoch: 1 },
    { timeline: "1", epoch: 1 },
    { timeline: 1, epoch: -1 },
  ];
  const faults = [
    ...["newestEpoch", "pledgedEpoch", "walEpoch"].flatMap((field) =>
      [undefined, null, -1, 1.5, "1"].map((value) => ({ [field]: value })),
    ),
    ...[undefined, {}, ...entries.map((entry) => [...STATE.timelines, entry])].map((timelines) => ({
      timelines,
    })),
    { dataId: 1 },
    { formerDataIds: "d1" },
  ];
  for (const text of [
    "",
    "{",
    "null",
    "1",
    ...faults.map((fault) => JSON.stringify({ ...STATE, ...fault })),
  ]) {
    writeFileSync(file(), text);
    expect(() => new FencingStore(file()), text).toThrow(wording("is-damaged-it-contains-promises"));
  }
});
