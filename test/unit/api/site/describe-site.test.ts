import { expect, test } from "bun:test";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { describeConsumers } from "../../../../src/api/replication/describe-consumers.ts";
import { describeSite } from "../../../../src/api/site/describe-site.ts";
import { describeAdvice } from "../../../../src/api/status/warnings.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { LinkStatus } from "../../../../src/cluster/site/link.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { linkedStates } from "../../../support/site/linked-states.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import { living, M1, PRIMARY, STANDBY, statusOf } from "../fixture.ts";

const { first, second } = linkedStates();

function snapshotOf(state: ClusterState, local: MemberStatus) {
  const fake = living(state);
  fake.local = local;
  return readSnapshot(fake.ports);
}

test.each<[boolean | null, LinkStatus | null]>([
  [true, { heardAgoMs: 5, lagBytes: 0, problem: null }],
  [true, { heardAgoMs: 5, lagBytes: 0, problem: "a rule is not copied" }],
  [false, { heardAgoMs: 9_000, lagBytes: null, problem: "no member of the other site answers" }],
  [false, { heardAgoMs: 5, lagBytes: null, problem: "the following site does not stream" }],
  [null, null],
])("the writing site says isStreaming = %p of %j", (isStreaming, link) => {
  const local = statusOf(M1, PRIMARY, link === null ? {} : { link });
  expect(describeSite(snapshotOf(first, local), 0)?.isStreaming).toBe(isStreaming);
});

test("a head whose source has fallen silent does not stream", () => {
  const seen = (silence: object) => {
    const walReceiver = { upstream: "elsewhere:5432", status: "streaming", ...silence };
    return describeSite(snapshotOf(second, statusOf(M1, { ...STANDBY, walReceiver })), 0);
  };
  expect(seen({})).toMatchObject({ isStreaming: true, problem: null });
  expect(seen({ silentMs: 7_000 })).toMatchObject({
    isStreaming: false,
    problem: recorded("does-not-stream-source"),
  });
});

test("a site that follows gives no advice about a declared slot, and says where it is", () => {
  const declared = {
    roles: {},
    databases: { sales: { logicalSlots: { cdc: { plugin: "pgoutput" } } } },
  } as never;
  const snapshot = snapshotOf({ ...second, spec: { ...second.spec, declared } }, statusOf(M1, STANDBY));
  expect(describeConsumers(snapshot).map(({ problem }) => problem)).toEqual([
    wording("this-site-follows-and-only"),
  ]);
  expect(JSON.stringify(describeAdvice(snapshot))).not.toContain("cdc");
});
