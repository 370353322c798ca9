/**
 * Until an upgrade is finished, members of the old release may take part, and one that answers otherwise than the majority ends itself.
 * So the old release's own store and this one live through the same logs here, at each level that the old one has. (Release 0.2.0:
 * `first-release.test.ts`.)
 */

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { apply } from "../../../src/cluster/apply.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { FEATURE_LEVEL, isUnderstoodByAll } from "../../../src/cluster/feature-level.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import type { EntryRequest } from "../../support/first-release/life.ts";
import { requestsAt } from "../../support/releases/later-lives.ts";
import { livesUpTo } from "../../support/releases/lives-by-level.ts";
import { FIRST_RELEASE } from "../../support/releases/releases.ts";
import { ROOT } from "../../support/source-tree.ts";
import { describeBesideReleases } from "./beside-releases.ts";
import { command } from "./sample.ts";

const commandsOf = (requests: readonly EntryRequest[]) =>
  requests.flatMap((request) => (request.kind === "command" ? [request.command] : []));

/** The files that declare the kinds of change, below `src/cluster`. A release may lack some. */
const CHANGES = "{command,*/*-changes}.ts";

const kindsIn = (directory: string): readonly string[] =>
  [...new Bun.Glob("**").scanSync(join(directory, "src/cluster"))]
    .filter((path) => new Bun.Glob(CHANGES).match(path))
    .map((path) => readFileSync(join(directory, "src/cluster", path), "utf8"))
    .flatMap((code) => [...code.matchAll(/readonly kind: "([a-z-]+)"/g)].map(([, kind = ""]) => kind));

describeBesideReleases("quick", (release, codeOf, sources) => {
  test("each kind of change that it knows is accepted in one of these lives", () => {
    const accepted = new Set<string>();
    for (const { requests } of Object.values(livesUpTo(release.featureLevel))) {
      let state: ClusterState | null = null;
      for (const each of commandsOf(requests)) {
        const applied = codeOf().apply(state, each);
        state = applied.state;
        if (applied.outcome.ok) accepted.add(each.change.kind);
      }
    }
    const known = kindsIn(sources);
    expect(known.length).toBeGreaterThan(50);
    expect(known.filter((kind) => !accepted.has(kind))).toEqual([]);
  });

  test("each kind of change that it does not know waits for a higher level", () => {
    const known = kindsIn(sources);
    const present = kindsIn(ROOT);
    const understood = present.filter((kind) => isUnderstoodByAll(release, { kind } as Change));
    expect(understood.toSorted()).toEqual(known.toSorted());
  });
});

test.each(Object.entries(livesUpTo(5)))(
  "a cluster that skips levels ends like one that takes each: %s",
  (_name, life) => {
    const from = FIRST_RELEASE.featureLevel;
    const stateAfter = (levels: readonly number[]) =>
      [
        ...commandsOf(requestsAt(from, life)),
        ...levels.map((level) => command(`level ${level}`, { kind: "raise-feature-level", level })),
      ].reduce<ClusterState | null>((state, each) => apply(state, each).state, null);
    const skipped = stateAfter([FEATURE_LEVEL]);
    expect(skipped?.featureLevel).toBe(FEATURE_LEVEL);
    expect(skipped).toEqual(
      stateAfter(Array.from({ length: FEATURE_LEVEL - from }, (_, at) => from + at + 1)),
    );
  },
);
