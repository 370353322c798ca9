import { expect, test } from "bun:test";
import {
  describeArchiveBacklog,
  describeForeignTimeline,
} from "../../../../src/api/backup/describe-archive.ts";
import { describeRetainedData } from "../../../../src/api/members/describe-retained-data.ts";
import { describeWarnings } from "../../../../src/api/status/warnings.ts";
import type { LogIndex } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  createFake,
  M1,
  M2,
  M3,
  memberOf,
  observed,
  PRIMARY,
  STANDBY,
  stateOf,
  statusOf,
} from "../fixture.ts";

test("a lost majority is reported with the way out, and an election is not", () => {
  const consensus = createFake().ports.consensus();
  if (consensus === null) throw new Error("the fake member belongs to a cluster");
  const seen = (ids: readonly string[], leaderId: ClusterSnapshot["raft"]["leaderId"]) => {
    const heard = [M2, M3].filter((id) => ids.includes(id));
    const snapshot: ClusterSnapshot = {
      selfId: M1,
      selfStatus: null,
      state: stateOf(),
      raft: { ...consensus.raft, role: "follower", leaderId },
      appliedIndex: 1,
      observations: new Map(heard.map((id) => [id, observed(statusOf(id, PRIMARY))])),
      nowMs: 0,
      nowWallMs: 0,
    };
    return describeWarnings(snapshot, "2027-01-01T00:00:00Z").filter(({ code }) => code === "majority-lost");
  };
  expect(seen([], null)).toMatchObject([{ hint: expect.stringContaining("recover set-address m1=ADDRESS") }]);
  expect(seen([M2], null)).toEqual([]);
  expect(seen([], M2)).toEqual([]);
});

test("an archive that is behind is reported with its oldest file's age, unless it fails", () => {
  const texts = (over: Parameters<typeof statusOf>[2]) =>
    describeArchiveBacklog({
      selfId: M2,
      state: stateOf(),
      observations: new Map([[M1, observed(statusOf(M1, PRIMARY, over))]]),
    } as unknown as ClusterSnapshot).map(({ text }) => text);
  const archive = { lastWal: null, waiting: 400, behindMinutes: 61 };
  expect(texts({ archive })).toEqual([expect.stringMatching(/400.*1h1m/)]);
  expect(texts({ archive: { lastWal: null, waiting: 400 } })).toEqual([]);
  expect(texts({ archive, archiveFailure: { wal: "00000003.history", lastTakenAt: null } })).toEqual([]);
});

test("another server's timeline in the archive is reported with the files to move", () => {
  const hints = (over: Parameters<typeof statusOf>[2], leaderId: string | null = M2) =>
    describeForeignTimeline({
      raft: { leaderId },
      selfId: M2,
      state: stateOf(),
      observations: new Map([[M1, observed(statusOf(M1, PRIMARY, over))]]),
    } as unknown as ClusterSnapshot)
      .map(({ hint }) => hint)
      .join();
  const foreign = (foreignFrom: string) => hints({ archive: { lastWal: null, foreignFrom } });
  const refused = (wal: string) => hints({ archiveFailure: { wal, lastTakenAt: null } });
  const allFiles = wording("all-files");
  const move = (files: string, prefix: string) => wording("move-whose-names-begin-with", files, prefix);
  expect(foreign("00000004.history")).toContain(
    wording("unless-that-server-data", move(allFiles, "00000004")),
  );
  expect(foreign("00000003.history")).toContain(wording("if-archive-belongs", move(allFiles, "00000003")));
  expect(foreign("000000030000000000000007")).toContain(
    move(wording("and-all-later-segments", "000000030000000000000007"), "00000003"),
  );
  // A primary that is cut off sees its successor's timeline.
  expect(hints({ archive: { lastWal: null, foreignFrom: "00000004.history" } }, null)).toBe("");
  expect(refused("00000003.history")).toContain(wording("if-archive-has-already", "00000003.history"));
  expect([refused("00000002.history"), refused("000000030000000000000007"), hints({})]).toEqual(["", "", ""]);
});

test("data that is kept for an operator is reported, but not by a status from before its note", () => {
  const behind = { ...STANDBY, walReceiver: null };
  const { promises } = statusOf(M2, behind);
  const position = {
    epoch: promises.walEpoch,
    timeline: behind.timeline,
    lsn: (behind.receivedLsn + 8) as Lsn,
  };
  const noted = memberOf(M2, "m2", { logIndex: 7 as LogIndex, noted: { dataId: "own", position } });
  const codes = (over: Parameters<typeof statusOf>[2]) =>
    describeRetainedData({
      state: stateOf({ members: [memberOf(M1, "m1"), noted] }),
      observations: new Map([[M2, observed(statusOf(M2, behind, over))]]),
    } as unknown as ClusterSnapshot).map(({ code }) => code);
  expect(codes({ logIndex: 8 as LogIndex })).toEqual(["restored-by-hand"]);
  expect(codes({ logIndex: 7 as LogIndex })).toEqual([]);
  expect(codes({ reason: "delayed-data-kept" })).toEqual(["delayed-data-kept"]);
});
