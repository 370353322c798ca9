/** Takes the store of each release since 0.3.0 and the store of this build through the same logs. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Life } from "../../support/first-release/life.ts";
import type { RecordedLog } from "../../support/first-release/recorded-log.ts";
import { requestsAt } from "../../support/releases/later-lives.ts";
import {
  entriesOf,
  firstDifference,
  liveThrough,
  loadStore,
  type StoreCode,
  THIS_STORE,
} from "../../support/releases/lived-log.ts";
import { livesUpTo } from "../../support/releases/lives-by-level.ts";
import {
  FIRST_RELEASE,
  RELEASE_0_3_0,
  RELEASES,
  type Release,
  releasesFrom,
  whyNoHistory,
} from "../../support/releases/releases.ts";
import { inMemory } from "./sample.ts";

function livedThrough(code: StoreCode, directory: string, life: Life, level: number): RecordedLog {
  return liveThrough(code, directory, entriesOf(code, requestsAt(level, life), life.perTransaction));
}

/** Whether a life at a level takes too long for `make test-full`: the longest life, and all at the level that `first-release.test.ts` has too. */
const isSlow = (level: number, name: string): boolean =>
  level === FIRST_RELEASE.featureLevel || name === "limits";

/** @param more declares further tests, which get the release's code and the directory of its sources. */
export function describeBesideReleases(
  which: "quick" | "slow",
  more?: (release: Release, codeOf: () => StoreCode, sources: string) => void,
): void {
  for (const release of releasesFrom(RELEASE_0_3_0))
    describe.skipIf(whyNoHistory(release) !== null)(
      `beside release ${release.version} (needs the git history)`,
      () => {
        const root = mkdtempSync(join(tmpdir(), "guacamole-released-"));
        const levels = RELEASES.map(({ featureLevel }) => featureLevel).filter(
          (each) => each <= release.featureLevel,
        );
        const lives = Object.entries(livesUpTo(release.featureLevel));
        let released: StoreCode;
        beforeAll(async () => {
          released = await loadStore(release, join(root, "release"));
        });
        afterAll(() => rmSync(root, { recursive: true, force: true }));

        describe.each(levels)(
          "at feature level %d entries, answers, events, states and hashes are the same",
          (level) => {
            for (const [name, life] of lives.filter(([each]) => isSlow(level, each) === (which === "slow")))
              test(name, () =>
                inMemory((directory) => {
                  const theirs = livedThrough(released, directory, life, level);
                  const ours = livedThrough(THIS_STORE, directory, life, level);
                  const [our, their] = firstDifference(ours, theirs);
                  expect(our).toEqual(their);
                }),
              );
          },
        );

        more?.(release, () => released, join(root, "release"));
      },
    );
}
