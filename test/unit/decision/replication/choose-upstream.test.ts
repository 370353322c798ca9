import { expect, test } from "bun:test";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Observation } from "../../../../src/cluster/observation.ts";
import { chooseUpstream } from "../../../../src/decision/replication/choose-upstream.ts";
import {
  clusterState,
  cohort,
  epoch,
  id,
  member,
  memberView,
  observation,
  primary,
  reign,
  type Seen,
  SHORT_SPEC,
  standby,
} from "../../../support/situation.ts";

const REIGN = reign({ cohort: cohort(1, "m2") });

/** m3 should follow m2, which follows the primary m1. */
function followed(over: {
  readonly seen?: Readonly<Record<string, Seen>>;
  readonly reign?: typeof REIGN;
  readonly data?: "none" | "ready";
  readonly avoided?: MemberId;
}): MemberId {
  const now = over.reign ?? REIGN;
  const seen = {
    m1: { postgres: primary(1, ["m2"]) },
    m2: { postgres: standby() },
    ...over.seen,
  };
  const observations = new Map<MemberId, Observation>(
    Object.entries(seen).map(([name, each]) => [id(name), observation(name, each)]),
  );
  const state = clusterState({
    reign: now,
    members: [member("m1"), member("m2"), member("m3", { data: over.data ?? "ready" })],
    spec: { ...SHORT_SPEC, replication: { upstreams: { m3: "m2" } } },
  });
  const view = memberView({
    state,
    selfId: id("m3"),
    observations,
    primary: observations.get(id("m1")) ?? null,
    avoidedUpstreamId: over.avoided ?? null,
  });
  return chooseUpstream(view, now);
}

test("a standby follows its configured upstream", () => {
  expect(followed({})).toBe(id("m2"));
});

const withStuckStandby = primary(1, ["m2"], {
  standbys: primary(1, ["m2"]).standbys.map((each) => ({ ...each, stuckMs: 2_000 })),
});

test.each<readonly [string, Parameters<typeof followed>[0]]>([
  ["commits may depend on it", { reign: reign({ cohort: cohort(1, "m2", "m3") }) }],
  ["too few of the cohort stream", { seen: { m1: { postgres: primary(1, []) } } }],
  ["the synchronous standby stores no WAL", { seen: { m1: { postgres: withStuckStandby } } }],
  ["it is a new clone", { data: "none" }],
  ["the upstream sent it nothing for a while", { avoided: id("m2") }],
  ["the upstream is disconnected", { seen: { m2: { postgres: standby(), isConnected: false } } }],
  ["the upstream receives nothing", { seen: { m2: { postgres: standby({ walReceiver: null }) } } }],
  [
    "the upstream is of an earlier epoch",
    { seen: { m2: { postgres: standby(), promises: { walEpoch: epoch(0) } } } },
  ],
])("a standby follows the primary if %s", (_why, over) => {
  expect(followed(over)).toBe(id("m1"));
});
