import { expect, test } from "bun:test";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { CLUSTER_CACHE_MS, describeClusterCached } from "../../../../src/api/status/cluster-routes.ts";
import { createFake, type Fake, M1, M2, M3, observed, STANDBY, stateOf, statusOf } from "../fixture.ts";

function readAfter(fake: Fake, passedMs: number) {
  const snapshot = readSnapshot(fake.ports);
  return describeClusterCached({ ...snapshot, raft: RAFT, nowMs: snapshot.nowMs + passedMs }, fake.ports);
}

const RAFT = readSnapshot(createFake().ports).raft;

test("reads share a document for a moment, and no longer", () => {
  const fake = createFake();
  const first = readAfter(fake, 0);
  // The consensus hands out new observations at each call, with the latest times.
  for (const [id, seen] of fake.observations) fake.observations.set(id, { ...seen });
  expect(readAfter(fake, CLUSTER_CACHE_MS - 1)).toBe(first);
  expect(readAfter(fake, CLUSTER_CACHE_MS)).not.toEqual(first);
});

test.each<[string, (fake: Fake) => unknown]>([
  ["another state", (fake) => Object.assign(fake, { state: stateOf({ name: "other" }) })],
  ["an applied entry", (fake) => fake.changed()],
  ["its own status", (fake) => Object.assign(fake, { local: statusOf(M1, STANDBY) })],
  ["another's status", (fake) => fake.observations.set(M2, observed(statusOf(M2, { kind: "witness" })))],
  ["a member that is forgotten", (fake) => fake.observations.delete(M3)],
])("%s is shown at once", (_, change) => {
  const fake = createFake();
  const first = readAfter(fake, 0);
  change(fake);
  expect(readAfter(fake, 0)).not.toEqual(first);
});
