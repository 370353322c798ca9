/** Which member makes a backup if none is named. */
import { expect, test } from "bun:test";
import { sourceOf } from "../../../../src/api/backup/backup-routes.ts";
import type { ClusterSnapshot } from "../../../../src/api/http/cluster-snapshot.ts";
import { clusterState, id, observation, primary, standby } from "../../../support/situation.ts";

type Postgres = NonNullable<Parameters<typeof observation>[1]["postgres"]>;

/** As m1 sees it, the primary. */
function chosen(
  m2: Postgres,
  m3: Postgres,
  delayed: readonly string[] = [],
  m1: Postgres = primary(1, []),
): string {
  const state = clusterState();
  const delays = Object.fromEntries(delayed.map((name) => [name, { delayMs: 3_600_000 }]));
  return sourceOf({
    selfId: id("m1"),
    selfStatus: observation("m1", { postgres: m1 }).status,
    state: { ...state, spec: { ...state.spec, replication: { delays } } },
    observations: new Map(
      Object.entries({ m2, m3 }).map(([name, postgres]) => [id(name), observation(name, { postgres })]),
    ),
  } as unknown as ClusterSnapshot).name;
}

const apart = standby({ walReceiver: null });

test("a standby that streams is copied, and never a delayed one", () => {
  expect(chosen(standby(), standby())).toBe("m3");
  expect(chosen(standby(), standby(), ["m3"])).toBe("m2");
  expect(chosen(standby(), apart)).toBe("m2");
  expect(chosen(standby(), standby({ isPaused: true }))).toBe("m2");
});

test("the primary comes before a standby that gets no WAL, which is better than nothing", () => {
  expect(chosen(apart, standby(), ["m3"])).toBe("m1");
  expect(chosen(apart, standby(), ["m3"], apart)).toBe("m2");
});
