/** The most telling faults, once each, with short pauses; `make faults` has all of them, and takes its time. */

import { expect, test } from "bun:test";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { expectToBear } from "./expect-to-bear.ts";
import { FAULTS } from "./faults.ts";

/** One cluster for each group, and as many faults as one test has time for. */
const TELLING: Readonly<Record<string, readonly string[]>> = {
  "one of each kind": [
    "host of the primary dies",
    "host of the leader frozen",
    "host of the primary cut off",
    "WAL record torn at a segment's end",
  ],
  "processes, partial cuts and double faults": [
    "postmaster of the primary killed",
    "member and supervisor of the primary killed",
    "host of the leader mute",
    "primary and one standby cut from each other",
    "all of PostgreSQL frozen on the primary",
    "postmaster of the successor killed as it is promoted",
    "primary dies while the cohort changes",
    "hosts of the primary and of the leader die",
  ],
  "power cuts": [
    "power cut of the primary and a standby, which comes back alone",
    "power cut of all hosts, which come back in turn",
  ],
  "torn records": [
    "WAL record torn inside a segment",
    "WAL record torn at its first page's end",
    "WAL record torn beyond a segment's end",
    "WAL record torn beyond several segments' ends",
    "WAL record torn by a power cut of all hosts",
  ],
  "small WAL disks": [
    "WAL record torn at any point",
    "checkpoints stall while much WAL is written",
    "host of the primary dies after much WAL",
  ],
  async: ["member of the primary frozen (async)", "host of the primary cut off (async)"],
};

const refusal = NamespaceNetwork.refusal();

test("the faults that are named here exist", () => {
  const names = FAULTS.map(({ name }) => name);
  expect(
    Object.values(TELLING)
      .flat()
      .filter((name) => !names.includes(name)),
  ).toEqual([]);
});

test("no two faults have the same name", () => {
  expect(new Set(FAULTS.map(({ name }) => name)).size).toBe(FAULTS.length);
});

test.skipIf(refusal !== null).each(Object.entries(TELLING))(
  `through every fault no promise is broken, one primary at a time acknowledges, and the cluster recovers by itself: %s${refusal === null ? "" : ` (${refusal})`}`,
  async (_group, names) => {
    await expectToBear(FAULTS.filter(({ name }) => names.includes(name)));
  },
);
