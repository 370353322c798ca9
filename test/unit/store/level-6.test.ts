/**
 * At feature level 6 this build answers every command as release 0.4.0 does, however its rules are arranged: a member that answers otherwise
 * than the majority ends itself. `make record TESTS=test/unit/store/level-6.test.ts` has that release's own code write the fixtures.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { apply } from "../../../src/cluster/apply.ts";
import { decodeEntry, encodeCommand, encodeOpenSession } from "../../../src/cluster/command-codec.ts";
import { livesOfFirstRelease } from "../../support/first-release/lives.ts";
import { readRecordedLog, writeRecordedLog } from "../../support/first-release/recorded-log.ts";
import { IS_RECORDING, readFixture, writeFixture } from "../../support/release-0-4-0/fixtures.ts";
import { operationPairs } from "../../support/release-0-4-0/operation-pairs.ts";
import { livesOfLevel5, livesOfLevel6, requestsAt } from "../../support/releases/later-lives.ts";
import {
  entriesOf,
  firstDifference,
  liveThrough,
  loadStore,
  THIS_STORE,
} from "../../support/releases/lived-log.ts";
import { RELEASE_0_4_0 } from "../../support/releases/releases.ts";
import { inMemory } from "./sample.ts";

const PAIRS = "operation-pairs.txt";
const logOf = (name: string): string => `logs/${name}.zst`;

/** The long one is left to `beside-releases.test.ts`, which also holds that these lives have each kind of change. */
const LIVES = Object.entries({ ...livesOfFirstRelease(), ...livesOfLevel5(), ...livesOfLevel6() }).filter(
  ([name]) => name !== "limits",
);

if (IS_RECORDING)
  beforeAll(() =>
    inMemory(async (directory) => {
      const released = await loadStore(RELEASE_0_4_0, join(directory, "release"));
      for (const [name, life] of LIVES) {
        const log = entriesOf(released, requestsAt(RELEASE_0_4_0.featureLevel, life), life.perTransaction);
        writeFixture(logOf(name), writeRecordedLog(liveThrough(released, directory, log)));
      }
      writeFixture(PAIRS, operationPairs(released.apply));
    }),
  );

describe.each(LIVES.map(([name]) => name))("the log '%s' of release 0.4.0", (name) => {
  test("gives the same answers, events, states, hashes and snapshot", () =>
    inMemory((directory) => {
      const recorded = readRecordedLog(readFixture(logOf(name)));
      const log = recorded.transactions.map(({ entries }) => entries);
      const [ours, theirs] = firstDifference(liveThrough(THIS_STORE, directory, log), recorded);
      expect(ours).toEqual(theirs);
    }));

  test("is written with the same bytes", () => {
    const { transactions } = readRecordedLog(readFixture(logOf(name)));
    for (const { kind, data } of transactions.flatMap(({ entries }) => entries)) {
      if (kind !== "command") continue;
      const read = decodeEntry(data);
      expect(
        read.kind === "open-session"
          ? encodeOpenSession(read.client)
          : encodeCommand(read.command, read.session),
      ).toEqual(data);
    }
  });
});

test("each pair of operations is accepted or refused as by release 0.4.0, with the same state afterwards", () => {
  expect(operationPairs(apply)).toBe(readFixture(PAIRS));
});
