/** The most telling faults, once each, with short pauses; `make faults` has all of them, and takes its time. */

import { expect, test } from "bun:test";
import { testGroups } from "./bear-groups.ts";
import { FAULTS } from "./faults.ts";

test("no two faults have the same name", () => {
  expect(new Set(FAULTS.map(({ name }) => name)).size).toBe(FAULTS.length);
});

testGroups({
  "one of each kind": [
    "host of the primary dies",
    "host of the leader frozen",
    "host of the primary cut off",
    "WAL record torn at a segment's end",
  ],
  "power cuts": [
    "power cut of the primary and a standby, which comes back alone",
    "power cut of all hosts, which come back in turn",
  ],
});
