import { expect, test } from "bun:test";
import { judgeSource } from "../../../../src/cluster/site/judge-source.ts";
import type { SourceFacts } from "../../../../src/cluster/site/source-facts.ts";
import { sourcePrimary } from "../../../support/site/site-situation.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { stateOf } from "../../api/fixture.ts";

const SOURCE = { hosts: ["a:5432"], user: "follower", password: "word", tls: "require" } as const;
const FACTS: SourceFacts = {
  ...{ major: 18, hasPrograms: true, unwritable: [], logsHints: true, hasSlot: null },
  limits: {} as SourceFacts["limits"],
  catalog: { hasReplicator: true, hasSuperuser: true, mayRewind: true, tablespaces: [], settings: [] },
};

test.each(["min_wal_size", "max_wal_size"])("%s must hold two of the source's WAL segments", (name) => {
  const spec = { ...stateOf().spec, postgres: { parameters: { cluster: { [name]: "1GB" } } } };
  const state = stateOf({ initialization: null, systemIdentifier: null, reign: null, spec });
  const objections = (more: Partial<SourceFacts>) =>
    judgeSource(state, SOURCE, sourcePrimary(), { ...FACTS, ...more }).objections;
  expect(objections({ segmentMb: 1024 })).toEqual([
    expect.stringMatching(
      regex`${wording("is-mb-and-postgresql-needs-at-least", name, "1024")}.*${wording("set-to-mb-or-more", name, "2048")}`,
    ),
  ]);
  expect(objections({ segmentMb: 512 })).toEqual([]);
  expect(objections({})).toEqual([]);
});
