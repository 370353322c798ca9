/** The judges of the writers' books, on books that are made up. */
import { describe, expect, test } from "bun:test";
import { type Evidence, judgeLedger, judgeOneWriter } from "../../soak/judges/ledger.ts";
import type { Entry } from "../../soak/writers.ts";
import { verbatim } from "../../support/wording/wording.ts";

/** Sent at ten times its id, and answered five later. */
const entry = (id: number, host = "m1", timeline = 1): Entry => ({
  id,
  host,
  timeline,
  sentMs: id * 10,
  answeredMs: id * 10 + 5,
});

const entries = [1, 2, 3, 4, 5, 6].map((id) => entry(id));
const judge = (stored: readonly number[], more: Partial<Evidence> = {}) =>
  judgeLedger({
    entries,
    stored: new Set(stored),
    setBack: null,
    isLossTold: false,
    comparedMs: 30,
    ...more,
  });

describe("an acknowledged row", () => {
  test("must be stored; one that was not acknowledged may be", () => {
    expect(judge([1, 2, 3, 4, 5, 6, 7]).gone).toEqual([]);
    expect(() => judge([1, 2, 3, 4, 6])).toThrow(
      verbatim("no acknowledged commit is lost, unless that is said: 1 rows, from 5"),
    );
  });

  test("may be lost where that is told, unless every member was seen with it", () => {
    expect(judge([1, 2, 3, 6], { isLossTold: true }).gone.map(({ id }) => id)).toEqual([4, 5]);
    expect(() => judge([1, 3, 4, 5, 6], { isLossTold: true })).toThrow(
      verbatim("no acknowledged commit is lost"),
    );
  });
});

describe("a restore", () => {
  const done = { setBack: { toMs: 22, beganMs: 48, doneMs: 58 } };
  const open = { setBack: { ...done.setBack, doneMs: null } };

  test("has the rows of its moment; one that was under way then may be there or not", () => {
    expect(judge([1, 6], done).isRestored).toBe(true);
    expect(judge([1, 2, 6], done).isRestored).toBe(true);
    expect(() => judge([6], done)).toThrow("everything from before its moment");
    expect(() => judge([1, 2, 3, 6], done)).toThrow("nothing from after its moment");
  });

  test("loses nothing that was written after it was done", () => {
    expect(() => judge([1, 2], done)).toThrow("from 6");
  });

  test("that did not tell its end has happened wholly, or not at all", () => {
    expect(judge([1, 2], open).isRestored).toBe(true);
    expect(judge([1, 2, 3, 4, 5, 6], open).isRestored).toBe(false);
    expect(() => judge([1, 2, 3, 6], open)).toThrow(verbatim("no acknowledged commit is lost"));
  });
});

describe("a former primary", () => {
  test("may answer late what was sent before its successor's first commit", () => {
    expect(() =>
      judgeOneWriter([entry(1), entry(3, "m2", 2), { ...entry(2), answeredMs: 90 }]),
    ).not.toThrow();
  });

  test("acknowledges nothing that is sent afterwards, until it is promoted again", () => {
    expect(() => judgeOneWriter([entry(1), entry(2, "m2", 2), entry(3)])).toThrow(
      "one server takes writes at a time",
    );
    expect(() => judgeOneWriter([entry(1), entry(2, "m2", 2), entry(3, "m1", 3)])).not.toThrow();
  });
});
