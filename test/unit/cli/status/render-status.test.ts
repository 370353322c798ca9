import { expect, test } from "bun:test";
import { readSnapshot } from "../../../../src/api/http/read-snapshot.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { describeCluster } from "../../../../src/api/status/describe-cluster.ts";
import { renderMembers, renderStatus } from "../../../../src/cli/status/render-status.ts";
import { wording } from "../../../support/wording/wording.ts";
import { createFake, M1, M2, M3, observed, PRIMARY, STANDBY, statusOf } from "../../api/fixture.ts";

/** As m2 sees it, where the member of the primary, m1, says nothing. */
function withSilentPrimary(standby: typeof STANDBY, heldMs = 60_000): string {
  const fake = createFake();
  fake.selfId = M2;
  fake.local = statusOf(M2, standby);
  const leading = { reason: "primary-silent-but-streaming", text: "m1 is silent", heldMs };
  fake.observations = new Map([
    [M1, observed(statusOf(M1, PRIMARY), { statusAtMs: -19_900, isConnected: false })],
    [M3, observed(statusOf(M3, standby, { leading }))],
  ]);
  const snapshot = readSnapshot(fake.ports);
  const raft = { ...snapshot.raft, leaderId: M3 };
  return renderStatus(describeCluster({ ...snapshot, raft }, fake.ports, "local"));
}

test("a primary whose guacamole does not answer is not called down as long as standbys stream from it", () => {
  const shown = withSilentPrimary(STANDBY);
  expect(shown).toContain("· writes UNKNOWN ·");
  expect(shown).toContain(wording("unseen-for-seconds", "20"));
  expect(shown).not.toContain(wording("not-writable"));
  expect(shown).toContain(wording("render-status-what-helps", wording("start-guacamole-on-primary-host")));
});

test("it is not where they receive nothing", () => {
  expect(withSilentPrimary({ ...STANDBY, walReceiver: null })).toContain(wording("not-writable"));
  const walReceiver = { upstream: "m1.test:5432", status: "streaming", silentMs: 800 };
  expect(withSilentPrimary({ ...STANDBY, walReceiver })).toContain(wording("not-writable"));
});

test("nothing is advised in the first seconds of what may pass by itself", () => {
  expect(withSilentPrimary({ ...STANDBY, walReceiver: null }, 4_000)).not.toContain(wording("what-helps"));
});

test("a clone shows its rate, and how long the rest takes", () => {
  const shownAfter = (copyingMs: number) => {
    const fake = createFake();
    const work = {
      kind: "clone",
      phase: "copying",
      doneBytes: 2 ** 30,
      totalBytes: 10 * 2 ** 30,
      copyingMs,
    } as const;
    fake.observations = new Map([[M3, observed(statusOf(M3, STANDBY, { work }))]]);
    return renderStatus(describeCluster(readSnapshot(fake.ports), fake.ports, "local"));
  };
  const share = wording("operation-words-of", "10", "10.0 GB");
  expect(shownAfter(20_000)).toContain(
    `clone copying · ${wording("progress-and-time-left", share, "51.2 MB", "3m")}`,
  );
  expect(shownAfter(500)).toContain(`clone copying · ${share}\n`);
});

/** As m2 sees it without a leader, where it has lost its connections to these. */
function withoutLeader(lostIds: readonly string[], isExact = true) {
  const fake = createFake({ name: "m2", outage: () => ({ sinceMs: 3_000, isExact }) });
  fake.selfId = M2;
  fake.local = statusOf(M2, { ...STANDBY, walReceiver: null });
  fake.observations = new Map([
    [M1, observed(statusOf(M1, PRIMARY), { isConnected: !lostIds.includes(M1) })],
    [M3, observed(statusOf(M3, { ...STANDBY, walReceiver: null }), { isConnected: !lostIds.includes(M3) })],
  ]);
  const snapshot = readSnapshot(fake.ports);
  return describeCluster({ ...snapshot, raft: { ...snapshot.raft, leaderId: null } }, fake.ports, "local");
}

test("it says since when writes are refused, and whether that is the very beginning", () => {
  const since = (words: string, { writableReason }: ClusterDocument) =>
    `CRITICAL: ${wording("render-status-not-writable", ` ${words} 1970-01-01T00:00:03.000Z`, writableReason)}`;
  const [exact, inexact] = [withoutLeader([M1]), withoutLeader([M1], false)];
  expect(renderStatus(exact)).toStartWith(since("since", exact));
  expect(renderStatus(inexact)).toContain(since(wording("at-least-since"), inexact));
});

test("a member that is cut off from a majority says that it cannot tell; one in an election does not", () => {
  const shown = renderStatus(withoutLeader([M1, M3]));
  expect(shown).toContain(wording("not-writable-as-far", "m2"));
  expect(shown).toContain(wording("they-may-have-another-primary"));
  expect(withoutLeader([M1]).isCutOff).toBe(false);
});

test("a standby that has received all WAL shows a replay lag that lasts", () => {
  const { ports } = createFake();
  const [member] = describeCluster(readSnapshot(ports), ports, "local").members;
  const shown = (replayLagMs: number) =>
    renderMembers([{ ...(member ?? expect.unreachable()), lagBytes: 0, replayLagBytes: 512, replayLagMs }]);
  expect(shown(22_500)).toContain("; replay lag 512 B, 22 s");
  expect(shown(200)).not.toContain("replay lag");
});
