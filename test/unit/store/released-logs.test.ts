/**
 * At the previous release's feature level this build answers every command as that release does, however its rules are arranged or
 * worded: a member that answers otherwise than the majority ends itself. `make record-release TESTS=test/unit/store/released-logs.test.ts`
 * has that release's own code write the fixtures.
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { decodeEntry, encodeCommand, encodeOpenSession } from "../../../src/cluster/command-codec.ts";
import { isUnderstoodByAll } from "../../../src/cluster/feature-level.ts";
import { writeRecordedLog } from "../../support/first-release/recorded-log.ts";
import { IS_RECORDING, logOf, readFixture, writeFixture } from "../../support/releases/fixtures.ts";
import { requestsAt } from "../../support/releases/later-lives.ts";
import {
  entriesOf,
  firstDifference,
  liveThrough,
  loadStore,
  THIS_STORE,
} from "../../support/releases/lived-log.ts";
import { allLives } from "../../support/releases/lives-by-level.ts";
import { RAISED_STATES } from "../../support/releases/old-states.ts";
import { operationPairs } from "../../support/releases/operation-pairs.ts";
import { extractRelease } from "../../support/releases/released-source.ts";
import { LAST_RELEASE, MIGRATED_RELEASES, whyNoHistory } from "../../support/releases/releases.ts";
import { sentencesOfRules } from "../../support/releases/rule-sentences.ts";
import { ROOT } from "../../support/source-tree.ts";
import { inMemory } from "./sample.ts";

const PAIRS = "operation-pairs.txt";
const LIVES = allLives();
const NAMES = Object.keys(LIVES);

function record(): Promise<void> {
  return inMemory(async (directory) => {
    const released = await loadStore(LAST_RELEASE, join(directory, "release"));
    for (const [name, life] of Object.entries(LIVES)) {
      const log = entriesOf(released, requestsAt(LAST_RELEASE.featureLevel, life), life.perTransaction);
      writeFixture(LAST_RELEASE, `logs/${name}.zst`, writeRecordedLog(liveThrough(released, directory, log)));
    }
    writeFixture(LAST_RELEASE, PAIRS, operationPairs(released.apply, LAST_RELEASE.featureLevel));
  });
}

if (IS_RECORDING) beforeAll(record);

describe(`as release ${LAST_RELEASE.version}`, () => {
  describe.each(NAMES)("the log '%s'", (name) => {
    test("gives the same answers, events, states, hashes and snapshot", () =>
      inMemory((directory) => {
        const recorded = logOf(LAST_RELEASE, name);
        const log = recorded.transactions.map(({ entries }) => entries);
        const [ours, theirs] = firstDifference(liveThrough(THIS_STORE, directory, log), recorded);
        expect(ours).toEqual(theirs);
      }));

    test("is written with the same bytes", () => {
      for (const { kind, data } of logOf(LAST_RELEASE, name).transactions.flatMap(({ entries }) => entries)) {
        if (kind !== "command") continue;
        const read = decodeEntry(data);
        if (read.kind === "state-part") throw new Error("only a migration writes this entry");
        expect(
          read.kind === "open-session"
            ? encodeOpenSession(read.client)
            : encodeCommand(read.command, read.session),
        ).toEqual(data);
      }
    });
  });

  test("each pair of operations is accepted or refused, with the same state afterwards", () => {
    expect(operationPairs(apply, LAST_RELEASE.featureLevel)).toBe(readFixture(LAST_RELEASE, PAIRS));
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
    "cluster/backup/archive-setting.ts",
    "cluster/backup/drill.ts",
    "cluster/major-upgrade/former-archives.ts",
    "cluster/replication/leftover-slots.ts",
  ],
};

/** The files that declare the kinds of change, below `src/cluster`. */
const CHANGES = "{command,*/*-changes}.ts";

const kindsIn = (tree: string): readonly string[] =>
  [...new Bun.Glob("**").scanSync(join(tree, "src/cluster"))]
    .filter((path) => new Bun.Glob(CHANGES).match(path))
    .map((path) => readFileSync(join(tree, "src/cluster", path), "utf8"))
    .flatMap((code) => [...code.matchAll(/readonly kind: "([a-z-]+)"/g)].map(([, kind = ""]) => kind));

const allTransactions = () => NAMES.flatMap((name) => logOf(LAST_RELEASE, name).transactions);

/** Runs `body` with a directory that has the sources of the previous release. */
function withSources(body: (tree: string) => void | Promise<void>): Promise<void> {
  return inMemory((directory) => {
    extractRelease(LAST_RELEASE, join(directory, "release"));
    return body(join(directory, "release"));
  });
}

describe.skipIf(whyNoHistory(LAST_RELEASE) !== null)(
  `the rules of release ${LAST_RELEASE.version} (needs the git history)`,
  () => {
    test("each sentence that they store is recorded, so that none can be reworded unnoticed", () =>
      withSources(async (tree) => {
        // The sentences of the first release are written only at a level that this build migrates.
        const sentences = (await sentencesOfRules(tree)).filter(
          ({ file }) => !file.startsWith("cluster/release-0-2-0/"),
        );
        const stored = [
          ...allTransactions().map(({ told }) => JSON.stringify(told)),
          ...MIGRATED_RELEASES.map((release) => readFixture(release, RAISED_STATES)),
        ].join();
        const missing = sentences.filter(({ text }) => !stored.includes(text));
        expect(sentences.length - missing.length).toBeGreaterThan(15);
        const exempt = Object.values(NOT_STORED).flat();
        expect(missing.filter(({ file }) => !exempt.includes(file))).toEqual([]);
      }));

    test("each kind of change that they know is accepted in one of the logs", () =>
      withSources((tree) => {
        const accepted = allTransactions().flatMap(({ entries, told }) =>
          entries.flatMap((entry, at): readonly string[] => {
            const data = entry.kind === "command" ? decodeEntry(entry.data) : null;
            const isAccepted = told.answers[at]?.includes('"ok":true') === true;
            return data?.kind === "command" && isAccepted ? [data.command.change.kind] : [];
          }),
        );
        const known = kindsIn(tree);
        expect(known.length).toBeGreaterThan(50);
        // These clusters have the release's highest level from the beginning.
        expect(known.filter((kind) => !accepted.includes(kind))).toEqual(["raise-feature-level"]);
      }));

    test("each kind of change that they do not know waits for a higher level", () =>
      withSources((tree) => {
        const understood = kindsIn(ROOT).filter((kind) =>
          isUnderstoodByAll(LAST_RELEASE, { kind } as Change),
        );
        expect(understood.toSorted()).toEqual(kindsIn(tree).toSorted());
      }));
  },
);
