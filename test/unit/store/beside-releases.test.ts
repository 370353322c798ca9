/**
 * Until an upgrade is finished, members of the old release may take part, and one that answers otherwise than the majority ends itself.
 * So the old release's own store and this one live through the same logs here, at each level that the old one has. (Release 0.2.0:
 * `first-release.test.ts`.)
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { LogIndex, Term } from "../../../src/base/ids.ts";
import * as rules from "../../../src/cluster/apply.ts";
import type { Change } from "../../../src/cluster/command.ts";
import * as codec from "../../../src/cluster/command-codec.ts";
import { FEATURE_LEVEL, isUnderstoodByAll } from "../../../src/cluster/feature-level.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import * as database from "../../../src/store/database.ts";
import * as identity from "../../../src/store/identity.ts";
import * as store from "../../../src/store/sqlite-log-store.ts";
import { CLUSTER, type EntryRequest, id, type Life } from "../../support/first-release/life.ts";
import { livesOfFirstRelease } from "../../support/first-release/lives.ts";
import { Witness } from "../../support/first-release/recorded-log.ts";
import { livesOfLevel5, requestsAt } from "../../support/releases/later-lives.ts";
import { loadRelease, releasedText } from "../../support/releases/released-source.ts";
import { FIRST_RELEASE, RELEASES, whyNoHistory } from "../../support/releases/releases.ts";
import { command, inMemory } from "./sample.ts";

const THIS_BUILD = { ...rules, ...codec, ...database, ...identity, ...store };
type Code = typeof THIS_BUILD;
const MODULES = [
  "cluster/apply",
  "cluster/command-codec",
  "store/database",
  "store/identity",
  "store/sqlite-log-store",
];

const LIVES = { ...livesOfFirstRelease(), ...livesOfLevel5() };

const commandsOf = (requests: readonly EntryRequest[]) =>
  requests.flatMap((request) => (request.kind === "command" ? [request.command] : []));

/** The entries as this code writes them, what it makes of each, and its snapshot after the last. */
function livedThrough(code: Code, directory: string, life: Life, level: number): readonly unknown[] {
  const databasePath = join(mkdtempSync(join(directory, "member-")), "guacamole.db");
  const peers = [{ id: id(1), address: "10.0.0.1:8009" }];
  code.joinStore({ databasePath, clusterId: CLUSTER, memberId: id(2), promotableFrom: 1 as LogIndex, peers });
  const log = new code.SqliteLogStore(code.openDatabase(databasePath), { apply: code.apply });
  const witness = new Witness(log);
  const config = { voters: [id(1)], outgoing: [], learners: [], learnersNext: [] };
  const first = { kind: "config" as const, data: new TextEncoder().encode(JSON.stringify(config)) };
  const commands = requestsAt(level, life).map((request) => ({
    kind: "command" as const,
    data:
      request.kind === "command"
        ? code.encodeCommand(request.command, request.session)
        : code.encodeOpenSession(request.client),
  }));
  const all = [first, ...commands].map((entry, at) => ({
    ...entry,
    index: (at + 1) as LogIndex,
    term: 1 as Term,
  }));
  const told: unknown[] = [];
  for (let at = 0; at < all.length; at += life.perTransaction) {
    const entries = all.slice(at, at + life.perTransaction);
    told.push({
      written: entries.map(({ data }) => new TextDecoder().decode(data)),
      ...witness.tell(entries),
    });
  }
  told.push(log.writeSnapshot(`${databasePath}.snapshot`).sha256);
  log.close();
  return told;
}

const kindsIn = (code: string): readonly string[] =>
  [...code.matchAll(/readonly kind: "([a-z-]+)"/g)].map(([, kind = ""]) => kind);

for (const release of RELEASES.filter((each) => each !== FIRST_RELEASE))
  describe.skipIf(whyNoHistory(release) !== null)(`beside release ${release.version}`, () => {
    const root = mkdtempSync(join(tmpdir(), "guacamole-released-"));
    const levels = RELEASES.map(({ featureLevel }) => featureLevel).filter(
      (each) => each <= release.featureLevel,
    );
    let released: Code;
    beforeAll(async () => {
      released = await loadRelease<Code>(release, join(root, "release"), MODULES);
    });
    afterAll(() => rmSync(root, { recursive: true, force: true }));

    describe.each(levels)(
      "at feature level %d entries, answers, events, states and hashes are the same",
      (level) => {
        test.each(Object.entries(LIVES))("%s", (_name, life) =>
          inMemory((directory) => {
            const theirs = livedThrough(released, directory, life, level);
            const ours = livedThrough(THIS_BUILD, directory, life, level);
            // The first that differs: all that follow differ by their hashes.
            const at = theirs.findIndex((told, index) => !Bun.deepEquals(told, ours[index]));
            expect(ours.at(at)).toEqual(theirs.at(at));
          }),
        );
      },
    );

    test("each kind of change that it knows is accepted in one of these lives", () => {
      const accepted = new Set<string>();
      for (const { requests } of Object.values(LIVES)) {
        let state: ClusterState | null = null;
        for (const each of commandsOf(requests)) {
          const applied = released.apply(state, each);
          state = applied.state;
          if (applied.outcome.ok) accepted.add(each.change.kind);
        }
      }
      const known = kindsIn(releasedText(release, "src/cluster/command.ts"));
      expect(known.length).toBeGreaterThan(50);
      expect(known.filter((kind) => !accepted.has(kind))).toEqual([]);
    });

    test("each kind of change that it does not know waits for a higher level", async () => {
      const known = kindsIn(releasedText(release, "src/cluster/command.ts"));
      const present = kindsIn(
        await Bun.file(join(import.meta.dir, "../../../src/cluster/command.ts")).text(),
      );
      const understood = present.filter((kind) => isUnderstoodByAll(release, { kind } as Change));
      expect(understood.toSorted()).toEqual(known.toSorted());
    });
  });

test.each(Object.entries(LIVES))(
  "a cluster that skips levels ends like one that takes each: %s",
  (_name, life) => {
    const from = FIRST_RELEASE.featureLevel;
    const stateAfter = (levels: readonly number[]) =>
      [
        ...commandsOf(requestsAt(from, life)),
        ...levels.map((level) => command(`level ${level}`, { kind: "raise-feature-level", level })),
      ].reduce<ClusterState | null>((state, each) => rules.apply(state, each).state, null);
    const skipped = stateAfter([FEATURE_LEVEL]);
    expect(skipped?.featureLevel).toBe(FEATURE_LEVEL);
    expect(skipped).toEqual(
      stateAfter(Array.from({ length: FEATURE_LEVEL - from }, (_, at) => from + at + 1)),
    );
  },
);
