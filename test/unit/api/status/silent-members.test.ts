/** What `status` and `explain` say of members from which no status arrives. */
import { expect, test } from "bun:test";
import { describeExplanation } from "../../../../src/api/failover/describe-explanation.ts";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import { renderMetrics } from "../../../../src/api/monitoring/metrics.ts";
import { describeCluster } from "../../../../src/api/status/describe-cluster.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { renderStatus, worstProblemOf } from "../../../../src/cli/status/render-status.ts";
import type { Observation, PostgresStatus } from "../../../../src/cluster/observation.ts";
import { createFake, M1, M2, M3, observed, PRIMARY, STANDBY, statusOf } from "../fixture.ts";

const LOST = { statusAtMs: -60_000, heardAtMs: -60_000, isConnected: false };
const CONNECTED_WITHOUT_NEWS = { statusAtMs: -60_000 };
const NOT_STREAMING = { ...STANDBY, walReceiver: null };
const HOST = (await createFake().ports.measureHost()) ?? expect.unreachable();

interface Situation {
  readonly leaderId: MemberId | null;
  readonly m1?: Partial<Observation>;
  readonly m3?: Partial<Observation>;
  readonly primary?: PostgresStatus;
  readonly standby?: PostgresStatus;
}

/** Returns the answers of the standby m2. The primary is m1. */
function seenByM2({ leaderId, m1 = {}, m3 = {}, primary = PRIMARY, standby = STANDBY }: Situation) {
  const fake = createFake({ name: "m2" });
  fake.selfId = M2;
  fake.local = statusOf(M2, standby);
  fake.observations = new Map([
    [M1, observed(statusOf(M1, primary), m1)],
    [M2, observed(fake.local)],
    [M3, observed(statusOf(M3, standby), m3)],
  ]);
  const read = readSnapshot(fake.ports);
  const snapshot = { ...read, raft: { ...read.raft, leaderId } };
  const cluster = describeCluster(snapshot, fake.ports, "local");
  const hints = cluster.warnings.filter(({ code }) => code === "member-unreachable").map(({ hint }) => hint);
  const metrics = renderMetrics(fake.ports, { ...snapshot, host: HOST });
  return { cluster, hints, metrics, explanation: describeExplanation(snapshot, []) };
}

test("the commits of a silent primary are unknown, and raise no critical alarm while its standbys stream", () => {
  const { cluster, explanation } = seenByM2({ leaderId: M3, m1: LOST });
  expect(cluster).toMatchObject({ isWritable: true, isWritableUnknown: true });
  expect(cluster.warnings.map(({ code }) => code)).not.toContain("not-writable");
  expect(worstProblemOf(cluster)).toEqual({
    severity: "warning",
    text: expect.stringMatching(/^unknown whether/),
  });
  expect(explanation).toMatchObject({ outcome: "goes-on", isWritableUnknown: true });
  expect(explanation.sentence).toStartWith("It is unknown whether writes continue");
});

test("there is no doubt about a primary that reports, or that has lost its standbys too", () => {
  expect(seenByM2({ leaderId: M3 }).cluster).not.toHaveProperty("isWritableUnknown");
  const { cluster } = seenByM2({ leaderId: M3, m1: LOST, standby: NOT_STREAMING });
  expect(cluster).not.toHaveProperty("isWritableUnknown");
  expect(worstProblemOf(cluster)?.severity).toBe("critical");
});

test("the advice names the network to the leader, and offers to replace no member whose server streams", () => {
  const streams = [seenByM2({ leaderId: M3, m1: LOST }), seenByM2({ leaderId: M1, m3: LOST })];
  const gone = seenByM2({ leaderId: M1, m3: LOST, primary: { ...PRIMARY, standbys: [] } });
  expect([...streams, gone].map(({ hints }) => hints.join().match(/network lets (\w+) reach/)?.[1])).toEqual([
    "m3",
    "m1",
    "m1",
  ]);
  for (const { hints } of streams) expect(hints.join()).not.toContain("member replace");
  expect(gone.hints.join()).toContain("member replace m3");
});

test("without a leader a connected member is unknown, and only a disconnected one is unreachable", () => {
  const { cluster, hints } = seenByM2({ leaderId: null, m1: CONNECTED_WITHOUT_NEWS, m3: LOST });
  expect(cluster.members.map(({ state }) => state)).toEqual(["unknown", "streaming", "unreachable"]);
  expect(cluster.members[0]?.reason).toBeNull();
  expect(hints).toHaveLength(1);
  expect(renderStatus(cluster)).not.toContain("member replace");
});

test("without a leader, a standby that does not stream cannot tell whether the others confirm commits", () => {
  const silent = { m1: CONNECTED_WITHOUT_NEWS, m3: CONNECTED_WITHOUT_NEWS };
  const { cluster, explanation } = seenByM2({ leaderId: null, ...silent, standby: NOT_STREAMING });
  expect(cluster).toMatchObject({ isWritable: false, isWritableUnknown: true });
  expect(worstProblemOf(cluster)).toEqual({
    severity: "critical",
    text: expect.stringMatching(/^unknown whether/),
  });
  expect(explanation.sentence).toStartWith("It is unknown whether writes continue");
});

test("the metrics mark the doubt, and give no alert a reason to fire", () => {
  const { metrics } = seenByM2({ leaderId: null, m1: CONNECTED_WITHOUT_NEWS });
  expect(metrics).toContain("\nguacamole_cluster_writable 1\n");
  expect(metrics).toContain("\nguacamole_cluster_writable_unknown 1\n");
  expect(metrics).toContain('guacamole_member_state{member="m2"');
  expect(metrics).not.toContain('guacamole_member_state{member="m1"');
});

test("status marks a failover as earlier if writes have stopped again since", () => {
  const { cluster } = seenByM2({ leaderId: M3, m1: LOST, standby: NOT_STREAMING });
  const recentFailover = { number: 1, at: "2027-01-01T10:00:00.000Z", text: "Failover." };
  const secondLine = (at: string) =>
    renderStatus({ ...cluster, recentFailover, unwritableSince: { at, isExact: true } }).split("\n")[1];
  expect(secondLine("2027-01-01T11:00:00.000Z")).toStartWith("Earlier: Failover.");
  expect(secondLine("2027-01-01T09:59:58.000Z")).toStartWith("Failover.");
});
