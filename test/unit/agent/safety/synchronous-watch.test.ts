import { expect, test } from "bun:test";
import { SyncStandbyNamesWatch } from "../../../../src/agent/safety/synchronous-watch.ts";
import { lsn, primary } from "../../../support/situation.ts";

const [M2, M3] = ['ANY 1 ("m2")', 'ANY 1 ("m3")'];

/** Each check finds the primary's WAL 10 bytes longer, and returns the setting with its position. */
function watching() {
  const watch = new SyncStandbyNamesWatch();
  let writtenLsn = 0;
  const check = (setting: string, quorumName: string, isChanging = false, state = "streaming") => {
    writtenLsn += 10;
    const standbys = ["m2", "m3"].map((name) => ({
      ...{ name, state, pid: 1, role: "", client: "", replied: null, flushedLsn: null, replayedLsn: null },
      syncState: name === quorumName ? "quorum" : "async",
    }));
    const probed = {
      writtenLsn: lsn(writtenLsn),
      standbys,
      synchronousStandbyNames: setting,
      waitingCommits: [],
    };
    const { names, sinceLsn } = watch.observe({ ...primary(0, []), ...probed }, isChanging);
    return `${names} since ${sinceLsn}`;
  };
  const thrice = (...given: Parameters<typeof check>) => [1, 2, 3].map(() => check(...given)).at(-1);
  return { watch, check, thrice };
}

test("F1: each setting's position is that of the second check at which all WAL senders use it", () => {
  const { check, thrice } = watching();
  expect(thrice(M2, "m2")).toBe(`${M2} since 20`);
  expect(thrice(M3, "m3")).toBe(`${M3} since 50`);
  expect(check(M3, "m2")).toBe(`${M3} since 50`);
});

test("F1: the position advances while any streaming WAL sender has not read the setting", () => {
  const { check, thrice } = watching();
  check(M3, "m3");
  expect(thrice(M3, "nobody")).toBe(`${M3} since 40`);
  expect(thrice(M3, "m3")).toBe(`${M3} since 60`);
  expect(watching().thrice(M3, "m2", false, "catchup")).toBe(`${M3} since 20`);
});

test("F1: a new setting does not count until its plan, with the checkpoint, has finished", () => {
  const { check, thrice } = watching();
  expect(check(M2, "m2", true)).toBe(`${M2} since 10`);
  expect(check(M3, "m3", true)).toBe(`${M2} since 10`);
  expect(thrice(M3, "m3")).toBe(`${M3} since 40`);
});

test("a server that becomes the primary again starts afresh", () => {
  const { watch, thrice } = watching();
  thrice(M2, "m2");
  watch.forget();
  expect(thrice(M2, "m2")).toBe(`${M2} since 50`);
});
