/** Other data in the place of a member's: what shows that it is not what the member had, and what a server does by itself. */
import { describe, expect, test } from "bun:test";
import {
  type FoundData,
  findDataMismatch,
  type RecordedData,
  stoppedServerOf,
} from "../../../../src/cluster/failover/recorded-data.ts";
import { COPIED_WHILE_RUNNING } from "../../../../src/cluster/members/data-copy.ts";
import { CLUSTER_ID } from "../../../support/postgres/postgres-farm.ts";
import { epoch, lsn, SYSTEM, timeline } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const parent = { timeline: timeline(2), endLsn: lsn(50) };
const NOTED: RecordedData = {
  systemIdentifier: SYSTEM,
  checkpoint: { timeline: timeline(3), lsn: lsn(100) },
  beganAt: lsn(50),
  newestTimeline: timeline(3),
  isPrimary: true,
  clusterId: CLUSTER_ID,
  walEpoch: epoch(4),
  page: { lsn: lsn(104), hash: "ours" },
};
const STANDBY: RecordedData = { ...NOTED, isPrimary: false };
const WITH_TAIL: RecordedData = { ...NOTED, tail: { lsn: lsn(112), bytes: 4, hash: "our last" } };
const SAME: FoundData = {
  ...NOTED,
  ancestors: [parent],
  redoLsn: lsn(98),
  isBackup: false,
  isToRecover: false,
  marker: { clusterId: CLUSTER_ID, dataId: "own" },
  pages: [{ lsn: lsn(104), hash: "ours" }],
};
/** It has left timeline 3 at 120. */
const LATER: FoundData = {
  ...SAME,
  checkpoint: { timeline: timeline(4), lsn: lsn(150) },
  beganAt: lsn(120),
  newestTimeline: timeline(4),
  ancestors: [parent, { timeline: timeline(3), endLsn: lsn(120) }],
};
const GUARDED: RecordedData = { ...NOTED, hasSentinel: true, server: "70 1700000000" };
const RESET: FoundData = {
  ...SAME,
  checkpoint: { timeline: timeline(3), lsn: lsn(130) },
  redoLsn: lsn(130),
  pages: [],
  lacksSentinel: true,
};
const ANOTHER = { marker: { clusterId: CLUSTER_ID, dataId: "another" } };
const at = (number: number, position: number): Partial<FoundData> => ({
  checkpoint: { timeline: timeline(number), lsn: lsn(position) },
});

describe("a server's own data", () => {
  test.each<readonly [string, RecordedData | null, FoundData]>([
    ["as it was", NOTED, SAME],
    ["a primary that went on", NOTED, { ...SAME, ...at(3, 130) }],
    ["a primary that starts as a standby", NOTED, { ...SAME, isPrimary: false }],
    [
      "a primary that starts as a standby, and fetches its successor's history from the archive",
      NOTED,
      { ...SAME, isPrimary: false, newestTimeline: timeline(4) },
    ],
    ["a standby that followed to the next timeline", STANDBY, { ...LATER, isPrimary: false }],
    [
      "a newer copy of the primary that nobody has started",
      STANDBY,
      { ...LATER, ...ANOTHER, isBackup: true },
    ],
    ["with a marker without an id", NOTED, { ...SAME, marker: { clusterId: CLUSTER_ID } }],
    ["with its last commit", WITH_TAIL, { ...SAME, tails: [{ lsn: lsn(112), hash: "our last" }] }],
    ["whose last commit is in no file any more", WITH_TAIL, { ...SAME, ...at(3, 130), tails: [] }],
    ["of which nothing is noted", null, SAME],
    ["whose history file was deleted", STANDBY, { ...LATER, isPrimary: false, ancestors: [], beganAt: null }],
    ["whose sentinel was deleted, but not the noted WAL", GUARDED, { ...RESET, pages: SAME.pages }],
    [
      "whose older files were deleted after its stop",
      GUARDED,
      { ...RESET, ...at(3, 100), redoLsn: lsn(108) },
    ],
    ["whose files were deleted while it ran", GUARDED, { ...RESET, server: "70 1700000000" }],
    ["a newer base backup, which has no sentinel", GUARDED, { ...RESET, ...ANOTHER, isBackup: true }],
    [
      "which has removed the WAL that was noted",
      NOTED,
      { ...SAME, ...at(3, 130), redoLsn: lsn(128), pages: [] },
    ],
  ])("%s", (_what, noted, found) => {
    expect(findDataMismatch(noted, found, "own")).toBeNull();
  });
});

describe("other data", () => {
  test.each<readonly [string, RecordedData | null, FoundData, string]>([
    ["a backup that is still to be recovered", null, { ...SAME, isToRecover: true }, "recovery.signal"],
    ["of an earlier time", NOTED, { ...SAME, ...at(3, 90) }, wording("it-lacks-wal-up-to", "3:0/64")],
    [
      "of an earlier timeline",
      NOTED,
      { ...SAME, ...at(2, 130), ancestors: [] },
      wording("noted-data-it-lacks-wal"),
    ],
    [
      "that left the timeline before this member's end",
      NOTED,
      { ...LATER, ancestors: [parent, { timeline: timeline(3), endLsn: lsn(80) }] },
      wording("noted-data-it-lacks-wal"),
    ],
    [
      "on another timeline of that number",
      NOTED,
      { ...SAME, beganAt: lsn(40) },
      wording("noted-data-it-lacks-wal"),
    ],
    [
      "recovered to the end and promoted",
      NOTED,
      LATER,
      wording("promoted-without-guacamole-on-timeline", "4"),
    ],
    [
      "a backup that was simply started",
      NOTED,
      { ...SAME, ...at(3, 130), pages: [{ lsn: lsn(104), hash: "theirs" }] },
      wording("noted-data-its-wal-at-is-other", "0/68"),
    ],
    [
      "a backup of an idle server that was simply started",
      WITH_TAIL,
      { ...SAME, ...at(3, 130), tails: [{ lsn: lsn(112), hash: "theirs" }] },
      wording("cluster-its-wal-at-is-other", "0/70"),
    ],
    ["after pg_resetwal", GUARDED, RESET, "pg_resetwal"],
    [
      "after pg_resetwal and a trial that crashed",
      GUARDED,
      { ...RESET, server: "70 1700000900" },
      "pg_resetwal",
    ],
    ["a standby's, after pg_resetwal", { ...GUARDED, isPrimary: false }, RESET, "pg_resetwal"],
    ["a little older", NOTED, { ...SAME, pages: [] }, wording("it-lacks-wal-at", "0/68")],
    ["a standby's, promoted by hand", STANDBY, SAME, wording("promoted-without-guacamole-on-timeline", "3")],
    ["another member's, however similar", NOTED, { ...SAME, ...ANOTHER }, wording("another-directory")],
    [
      "a backup that no note vouches for",
      null,
      { ...SAME, ...ANOTHER, isBackup: true },
      wording("another-directory"),
    ],
    ["without a marker", NOTED, { ...SAME, marker: null }, wording("no-guacamole-json")],
    [
      "that was started since",
      NOTED,
      { ...SAME, marker: { clusterId: CLUSTER_ID, foundBy: "it was so" } },
      "it was so",
    ],
  ])("%s", (_what, noted, found, why) => {
    expect(findDataMismatch(noted, found, "own")?.why).toContain(why);
  });

  test("is marked for its start only if that removes the signs: a copy that lacks WAL may still be completed", () => {
    expect(findDataMismatch(STANDBY, SAME)?.isFading).toBe(true);
    expect(findDataMismatch(NOTED, { ...SAME, pages: [] })?.isFading).toBe(false);
  });

  test.each<readonly [string, RecordedData, FoundData]>([
    ["a promotion behind an older checkpoint", STANDBY, { ...SAME, ...at(3, 90) }],
    ["a promotion behind a reset", { ...GUARDED, isPrimary: false }, RESET],
    [
      "other WAL behind an older checkpoint",
      NOTED,
      { ...SAME, ...at(3, 90), pages: [{ lsn: lsn(104), hash: "theirs" }] },
    ],
    [
      "other WAL behind a missing page",
      WITH_TAIL,
      { ...SAME, pages: [], tails: [{ lsn: lsn(112), hash: "theirs" }] },
    ],
  ])("is marked for %s", (_what, noted, found) => {
    expect(findDataMismatch(noted, found)?.isFading).toBe(true);
  });
});

describe("after a clean shutdown", () => {
  const server = "70 1700000000";
  const stopped: RecordedData = { ...NOTED, stoppedServer: server };

  test("the server is recorded as stopped, and stays so, but not after a crash or an immediate stop", () => {
    expect(stoppedServerOf({ ...NOTED, server }, { ...SAME, isShutDown: true })).toBe(server);
    expect(stoppedServerOf(stopped, { ...SAME, isShutDown: true })).toBe(server);
    expect(stoppedServerOf({ ...NOTED, server }, { ...SAME, server })).toBeUndefined();
    expect(stoppedServerOf({ ...NOTED, server }, SAME)).toBeUndefined();
    expect(stoppedServerOf(stopped, { ...SAME, isShutDown: true, server: "71 1700000900" })).toBeUndefined();
  });

  test("a copy from while that server ran is other data", () => {
    expect(findDataMismatch(stopped, { ...SAME, server })).toEqual({
      why: COPIED_WHILE_RUNNING,
      isFading: true,
    });
    expect(findDataMismatch(stopped, SAME)?.why).toBe(COPIED_WHILE_RUNNING);
    expect(findDataMismatch(stopped, { ...SAME, server: "60 1699999000" })?.why).toBe(COPIED_WHILE_RUNNING);
  });

  test.each<readonly [string, Partial<FoundData>]>([
    ["the last checkpoint", at(3, 90)],
    ["the last WAL", { pages: [] }],
  ])("data that lacks %s is marked only if it is such a copy", (_what, lack) => {
    const judge = (facts: Partial<FoundData>) => findDataMismatch(stopped, { ...SAME, ...lack, ...facts });
    const why = `${COPIED_WHILE_RUNNING}, and ${judge({ isShutDown: true })?.why}`;
    expect(judge({ server })).toEqual({ why, isFading: true });
    expect(judge({ isShutDown: true })?.isFading).toBe(false);
    expect(judge({ isBackup: true })?.isFading).toBe(false);
  });

  test.each<readonly [string, FoundData]>([
    ["a second pass of rsync has left the pid file", { ...SAME, server, isShutDown: true }],
    ["the next server runs", { ...SAME, server: "71 1700000900" }],
    ["a base backup has the pid file", { ...SAME, server, isBackup: true }],
  ])("it is the member's own data if %s", (_what, found) => {
    expect(findDataMismatch(stopped, found)).toBeNull();
  });
});
