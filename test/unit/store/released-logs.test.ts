/**
 * At a release's feature level this build answers every command as that release does, however its rules are arranged or worded: a member
 * that answers otherwise than the majority ends itself. `make record-release TESTS=test/unit/store/released-logs.test.ts` has each release's own
 * code write the fixtures.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { apply } from "../../../src/cluster/apply.ts";
import { decodeEntry, encodeCommand, encodeOpenSession } from "../../../src/cluster/command-codec.ts";
import type { EntryRequest } from "../../support/first-release/life.ts";
import { readRecordedLog, writeRecordedLog } from "../../support/first-release/recorded-log.ts";
import {
  IS_RECORDING,
  RECORDED_RELEASES,
  readFixture,
  writeFixture,
} from "../../support/releases/fixtures.ts";
import { requestsAt } from "../../support/releases/later-lives.ts";
import { stepToLevel7 } from "../../support/releases/level-7-lives.ts";
import {
  entriesOf,
  firstDifference,
  liveThrough,
  loadStore,
  THIS_STORE,
} from "../../support/releases/lived-log.ts";
import { livesUpTo } from "../../support/releases/lives-by-level.ts";
import { operationPairs } from "../../support/releases/operation-pairs.ts";
import { extractRelease } from "../../support/releases/released-source.ts";
import { LAST_RELEASE, type Release, whyNoHistory } from "../../support/releases/releases.ts";
import { sentencesOfRules } from "../../support/releases/rule-sentences.ts";
import { inMemory } from "./sample.ts";

const PAIRS = "operation-pairs.txt";
const fileOf = (name: string): string => `logs/${name}.zst`;
const logOf = (release: Release, name: string) => readRecordedLog(readFixture(release, fileOf(name)));

interface Proposed {
  readonly name: string;
  readonly requests: readonly EntryRequest[];
  readonly perTransaction: number;
}

/** The long life is left to `beside-releases.test.ts`, which also holds that these have each kind of change. */
function livesOf({ featureLevel }: Release): readonly Proposed[] {
  const formedThere = Object.entries(livesUpTo(featureLevel))
    .filter(([name]) => name !== "limits")
    .map(([name, life]) => ({
      name,
      requests: requestsAt(featureLevel, life),
      perTransaction: life.perTransaction,
    }));
  const raised = { name: "level-7/raised", requests: stepToLevel7().requests, perTransaction: 1 };
  return featureLevel >= 7 ? [...formedThere, raised] : formedThere;
}

function record(release: Release): Promise<void> {
  return inMemory(async (directory) => {
    const released = await loadStore(release, join(directory, "release"));
    for (const { name, requests, perTransaction } of livesOf(release)) {
      const log = entriesOf(released, requests, perTransaction);
      writeFixture(release, fileOf(name), writeRecordedLog(liveThrough(released, directory, log)));
    }
    writeFixture(release, PAIRS, operationPairs(released.apply, release.featureLevel));
  });
}

describe.each([...RECORDED_RELEASES])("as release $version", (release) => {
  if (IS_RECORDING) beforeAll(() => record(release));

  describe.each(livesOf(release).map(({ name }) => name))("the log '%s'", (name) => {
    test("gives the same answers, events, states, hashes and snapshot", () =>
      inMemory((directory) => {
        const recorded = logOf(release, name);
        const log = recorded.transactions.map(({ entries }) => entries);
        const [ours, theirs] = firstDifference(liveThrough(THIS_STORE, directory, log), recorded);
        expect(ours).toEqual(theirs);
      }));

    test("is written with the same bytes", () => {
      for (const { kind, data } of logOf(release, name).transactions.flatMap(({ entries }) => entries)) {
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

  test("each pair of operations is accepted or refused, with the same state afterwards", () => {
    expect(operationPairs(apply, release.featureLevel)).toBe(readFixture(release, PAIRS));
  });
});

/** Files with texts that the rules reach, and never store, by the reason. */
const NOT_STORED: Readonly<Record<string, readonly string[]>> = {
  "they are the messages of exceptions": [
    "base/assert.ts",
    "base/nesting.ts",
    "base/shortened.ts",
    "cluster/members/apply-setup.ts",
  ],
  "they stand in tables of which the rules read other parts": [
    "base/plain-text.ts",
    "cluster/history/operation-table.ts",
    "cluster/parameters/parameter-rules.ts",
  ],
  "the rules only compare or count them": [
    "cluster/backup/drill.ts",
    "cluster/major-upgrade/former-archives.ts",
    "cluster/replication/leftover-slots.ts",
  ],
};

test.skipIf(whyNoHistory(LAST_RELEASE) !== null)(
  `each sentence that the rules of release ${LAST_RELEASE.version} store is in its logs, so that none can be reworded unnoticed (needs the git history)`,
  () =>
    inMemory(async (directory) => {
      extractRelease(LAST_RELEASE, join(directory, "release"));
      // `first-release.test.ts` holds the sentences of feature level 4.
      const sentences = (await sentencesOfRules(join(directory, "release"))).filter(
        ({ file }) => !file.startsWith("cluster/release-0-2-0/"),
      );
      const stored = livesOf(LAST_RELEASE)
        .flatMap(({ name }) => logOf(LAST_RELEASE, name).transactions)
        .map(({ told }) => JSON.stringify(told))
        .join();
      const missing = sentences.filter(({ text }) => !stored.includes(text));
      expect(sentences.length - missing.length).toBeGreaterThan(15);
      const exempt = Object.values(NOT_STORED).flat();
      expect(missing.filter(({ file }) => !exempt.includes(file))).toEqual([]);
    }),
);
