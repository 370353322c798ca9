import { describe, expect, test } from "bun:test";
import type { Member } from "../../../../src/cluster/member.ts";
import type { MemberStatus, PostgresStatus } from "../../../../src/cluster/observation.ts";
import type { WalDiskSpace, WalKeepSettings } from "../../../../src/cluster/replication/retained-wal.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import {
  decideWalKeepSize,
  LOWER_AFTER_MS,
  neededKeepBytesOf,
} from "../../../../src/decision/replication/decide-wal-keep-size.ts";
import {
  type MemberLag,
  memberLagsOf,
  RETAIN_FOR_UNREACHABLE_MS_MAX,
  updateWalNeeds,
  type WalNeeds,
} from "../../../../src/decision/replication/wal-needs.ts";
import {
  clusterState,
  id,
  lsn,
  member,
  observation,
  primary,
  reign,
  standby,
  status,
  timeline,
} from "../../../support/situation.ts";

const MB = 2 ** 20;
const CLONE = { kind: "clone", phase: "copying", doneBytes: 0, totalBytes: 1 } as const;
const STOPPED = { stopped: { by: "ann", atMs: 0 } };

interface Look {
  /** In megabytes, like all positions here. */
  readonly end: number;
  readonly from?: number;
  /** Absent: it is silent. */
  readonly m2?: Partial<MemberStatus> & { readonly postgres: PostgresStatus };
  readonly senders?: Readonly<Record<string, number>>;
  readonly system?: string;
  readonly afterMs?: number;
}

/** A cascading standby, which only its own status shows. */
const at = (megabytes: number) => ({
  postgres: standby({
    receivedLsn: lsn(megabytes * MB),
    replayedLsn: lsn(0),
    walReceiver: { upstream: "elsewhere:5432", status: "streaming" },
  }),
});

const awaiting = (names: readonly string[], k: number) => reign({ cohort: { standbyIds: names.map(id), k } });

/** What the primary m1 knows of m2 after these looks. */
function seen(looks: readonly Look[], m2: Partial<Member> = {}, extra: Partial<ClusterState> = {}) {
  const state = clusterState({
    members: [member("m1"), member("m2", m2)],
    reign: awaiting([], 0),
    ...extra,
  });
  let needs: WalNeeds | null = null;
  let nowMs = 0;
  for (const { end, from = 0, m2: said, senders = {}, system, afterMs = 60_000 } of looks) {
    nowMs += afterMs;
    const standbys = Object.entries(senders).map(([name, flushed], pid) => ({
      pid,
      name,
      state: "streaming",
      flushedLsn: lsn(flushed * MB),
      replayedLsn: null,
      syncState: "async",
    }));
    const wal = { writtenLsn: lsn(end * MB), walFromLsn: lsn(from * MB), standbys };
    const postgres = {
      ...primary(1, ["m2"]),
      ...wal,
      ...(system === undefined ? {} : { systemIdentifier: system }),
    };
    const heard = said && { ...observation("m2", said), heardAtMs: nowMs };
    const observations = new Map(
      heard ? [[id("m2"), { ...heard, status: { ...heard.status, ...said } }]] : [],
    );
    needs = updateWalNeeds(
      needs,
      { state, selfId: id("m1"), own: status("m1", { postgres }), observations },
      nowMs,
    );
  }
  const distances = needs === null ? [] : memberLagsOf(state, id("m1"), needs);
  const [distance] = distances;
  return {
    behind: distance === undefined ? null : distance.isGone ? "gone" : distance.bytes / MB,
    needed: Math.round(neededKeepBytesOf(distances) / MB),
  };
}

describe("a member needs WAL", () => {
  test("from what it has received, not from what it has replayed", () => {
    expect(seen([{ end: 900, m2: at(600) }])).toEqual({ behind: 300, needed: 600 });
  });

  test("all of it, if this process has never seen it and commits wait for it", () => {
    const looks = [{ end: 900, from: 200 }];
    expect([seen(looks).behind, seen(looks, {}, { reign: awaiting(["m2"], 1) }).behind]).toEqual([null, 700]);
  });

  test("while its PostgreSQL streams without its guacamole", () => {
    expect(seen([{ end: 900, senders: { "guacamole:m2": 800 } }]).behind).toBe(100);
  });

  test("not while it is level, however fast WAL comes, also if its position is a look old", () => {
    const ends = [100, 300, 500, 700];
    const sent = ends.map((end) => ({ end, senders: { "guacamole:m2": end - 2 }, afterMs: 1_000 }));
    const said = ends.map((end) => ({ end, m2: at(Math.max(100, end - 200)), afterMs: 1_000 }));
    expect([seen(sent).needed, seen(said).needed]).toEqual([0, 0]);
  });

  test("far ahead while it falls behind, and twice its lag once that is steady", () => {
    const behind = (end: number, by: number, afterMs: number) => ({
      end,
      senders: { "guacamole:m2": end - by },
      afterMs,
    });
    const falling = [behind(100, 0, 0), behind(200, 100, 500)];
    expect(seen(falling).needed).toBeWithin(800, 900);
    expect(seen([...falling, behind(9_000, 100, 120_000)]).needed).toBe(200);
  });

  test("in advance if it is a former primary, whose last status is older than its last WAL", () => {
    const dead = { postgres: { ...primary(1, []), writtenLsn: lsn(50 * MB) } };
    expect(seen([{ end: 164, from: 100, m2: dead }])).toEqual({ behind: 64, needed: 448 });
  });

  test("however long it is silent, if commits wait for it", () => {
    const silent = [
      { end: 10, m2: at(10) },
      { end: 50, afterMs: 9 * RETAIN_FOR_UNREACHABLE_MS_MAX },
    ];
    expect(seen(silent, {}, { reign: awaiting(["m2"], 1) }).behind).toBe(40);
  });

  test("for ten minutes of silence, and for ever if it is stopped on purpose", () => {
    const silent = (afterMs: number) => [
      { end: 10, m2: at(10) },
      { end: 50, afterMs },
    ];
    expect(seen(silent(RETAIN_FOR_UNREACHABLE_MS_MAX))).toEqual({ behind: 40, needed: 424 });
    expect(seen(silent(RETAIN_FOR_UNREACHABLE_MS_MAX + 1)).behind).toBeNull();
    expect(seen(silent(1_000 * RETAIN_FOR_UNREACHABLE_MS_MAX), STOPPED).behind).toBe(40);
  });

  test("all that there is, if it is stopped at an unknown position", () => {
    expect(seen([{ end: 900, from: 200 }], STOPPED).behind).toBe(700);
  });

  test("all of the new major, if it is the way back of an upgrade", () => {
    expect(
      seen(
        [
          { end: 10, m2: at(10) },
          { end: 90, from: 16, system: "2", m2: at(10) },
        ],
        STOPPED,
      ).behind,
    ).toBe(74);
  });

  test("from the end of its clone's stream, until it shows a position", () => {
    const cloning = { postgres: { kind: "absent" }, work: CLONE } as const;
    const copying = { end: 900, from: 100, m2: cloning, senders: { guacamole_clone: 890 } };
    const replaying = { end: 2_000, from: 100, m2: { postgres: { kind: "starting", detail: "" } } } as const;
    expect(seen([{ ...copying, senders: {} }]).behind).toBe(800);
    expect(seen([copying]).behind).toBe(10);
    expect(seen([copying, { ...replaying, afterMs: 9 * RETAIN_FOR_UNREACHABLE_MS_MAX }]).behind).toBe(1_110);
  });

  test("from the fork, if it went beyond", () => {
    const lineage = { timeline: timeline(3), ancestors: [{ timeline: timeline(2), endLsn: lsn(100 * MB) }] };
    expect(seen([{ end: 900, m2: at(800) }], {}, { reign: reign({ lineage }) }).behind).toBe(800);
  });

  test("no more once some of it is gone, and again for its clone", () => {
    const lost = [
      { end: 10, m2: at(10) },
      { end: 900, from: 100 },
    ];
    expect(seen(lost, STOPPED)).toEqual({ behind: "gone", needed: 0 });
    expect(seen([...lost, { end: 900, from: 100, m2: { ...at(10), work: CLONE } }]).behind).toBe(800);
  });

  test("not with --member-slots no", () => {
    const spec = { ...clusterState().spec, replication: { memberSlots: false } };
    expect(seen([{ end: 900, m2: at(0) }], {}, { spec })).toEqual({ behind: null, needed: 0 });
  });
});

test("commits wait for the nearest synchronous standbys that stream, or for any of them while too few do", () => {
  const awaited = (k: number, streaming: readonly string[], selfId = id("m1")) => {
    const lacks = Object.entries({ m2: 300, m3: 100, m4: 200, m5: 0 }).map(([name, bytes]) => {
      const position = { from: null, isExact: false, isSecondHand: false, aliveAtMs: 0, isGone: false };
      return [
        id(name),
        { ...position, bytes, usualBytes: bytes, isStreaming: streaming.includes(name) },
      ] as const;
    });
    const wal = { fromLsn: lsn(0), endLsn: lsn(300), freshBytes: 0 };
    const needs = { atMs: 0, systemIdentifier: "1", instance: "a", ...wal, members: new Map(lacks) };
    const distances = memberLagsOf(clusterState({ reign: awaiting(["m2", "m3", "m4"], k) }), selfId, needs);
    return distances.flatMap((each) => (each.isAwaited ? `m${each.id.at(-1)}` : [])).join();
  };
  const all = ["m2", "m3", "m4", "m5"];
  expect([0, 1, 2].map((k) => awaited(k, all))).toEqual(["", "m3", "m3,m4"]);
  expect([awaited(1, ["m2"]), awaited(1, ["m5"])]).toEqual(["m2", "m2,m3,m4"]);
  expect(awaited(1, all, id("m9"))).toBe("");
});

describe("wal_keep_size", () => {
  /** Sizes are in megabytes. The disk holds nothing but `wal` and `other`. */
  interface Given {
    readonly lacks?: number;
    readonly isAwaited?: boolean;
    readonly own?: number;
    readonly raised?: number;
    readonly disk?: number;
    readonly wal?: number;
    readonly other?: number;
    readonly room?: Partial<WalDiskSpace>;
    readonly nowMs?: number;
  }

  function decide(given: Given) {
    const { lacks = 0, own = 512, raised, disk = 1_000_000, wal = 600, other = 0, nowMs = 0 } = given;
    const settings: WalKeepSettings = {
      ownBytes: own * MB,
      raisedBytes: raised === undefined ? null : raised * MB,
      isRaisedInFiles: raised !== undefined,
      maxWalBytes: 100 * MB,
      slotsFromLsn: null,
    };
    const room: WalDiskSpace = {
      freeBytes: (disk - wal - other) * MB,
      usedBytes: (wal + other) * MB,
      walBytes: wal * MB,
      isShared: false,
      ...given.room,
    };
    const distance: MemberLag = {
      id: id("m2"),
      bytes: lacks * MB,
      grownBytes: 0,
      isStreaming: true,
      isAwaited: given.isAwaited === true,
      isGone: false,
    };
    const view = { settings, room, distances: [distance], heldBytes: wal * MB, keepUntilMs: LOWER_AFTER_MS };
    const { raisedBytes, trimToBytes } = decideWalKeepSize(view, nowMs);
    return { raised: raisedBytes && raisedBytes / MB, trimTo: trimToBytes && trimToBytes / MB };
  }

  test("stays as configured for a level member, however low that is", () => {
    for (const own of [0, 64, 512]) expect(decide({ own, lacks: 4, isAwaited: true }).raised).toBeNull();
  });

  test("is raised in steps, also beyond the limit of slots", () => {
    const raised = [256, 257, 512, 2_500, 3_500].map((lacks) => decide({ lacks }).raised);
    expect(raised).toEqual([null, 1_024, 1_024, 8_192, 8_192]);
  });

  test("is lowered only after a while, and never below the configured value", () => {
    expect(decide({ raised: 4_096, nowMs: LOWER_AFTER_MS - 1 }).raised).toBe(4_096);
    expect(decide({ raised: 4_096, lacks: 500, nowMs: LOWER_AFTER_MS }).raised).toBe(1_024);
    expect(decide({ raised: 4_096, nowMs: LOWER_AFTER_MS }).raised).toBeNull();
    expect(decide({ raised: 4_096, lacks: 1_500, own: 5_000 }).raised).toBeNull();
  });

  test("leaves half of the room with max_wal_size on top, so that a rewind fits on an equal disk", () => {
    for (const disk of [2_000, 10_000, 100_000]) {
      const raised = decide({ lacks: disk, disk }).raised ?? 0;
      expect(raised + 100).toBeWithin(0.45 * disk, 0.5 * disk);
    }
  });

  test("is cut at once if it is higher than that", () => {
    expect(decide({ raised: 748, disk: 1_024, wal: 800 })).toEqual({ raised: null, trimTo: 512 });
  });

  test("follows a disk that fills at once, but not each change of free space", () => {
    const beside = (other: number) => decide({ lacks: 9_000, raised: 3_700, disk: 10_000, other }).raised;
    expect([1_900, 2_100, 4_000, 8_500].map(beside)).toEqual([3_700, 3_700, 2_755, null]);
  });

  test("keeps no WAL at the cost of a checkpoint that is late", () => {
    const holding = (wal: number) => decide({ lacks: 9_000, raised: 4_655, disk: 10_000, wal }).trimTo;
    expect([4_700, 5_000, 9_000].map(holding)).toEqual([null, 4_655, 4_655]);
    expect(decide({ wal: 9_000 }).trimTo).toBeNull();
  });

  test("goes beyond half for a standby that commits wait for, until the disk is about to fill", () => {
    const lacking = (lacks: number) => decide({ lacks, isAwaited: true, disk: 10_000, wal: lacks + 400 });
    expect(lacking(7_000)).toEqual({ raised: 8_918, trimTo: 7_016 });
    expect(lacking(9_500).trimTo).toBe(9_488);
  });

  test("keeps that standby's WAL on a large disk that is low, and leaves a checkpoint's room", () => {
    const low = { lacks: 2_000, wal: 2_000, disk: 100_000, other: 95_000, room: { isShared: true } };
    expect(decide(low)).toEqual({ raised: null, trimTo: 512 });
    expect(decide({ ...low, isAwaited: true })).toEqual({ raised: 4_096, trimTo: null });
    const far = { ...low, lacks: 3_000, isAwaited: true };
    expect(decide(far).raised).toBe(4_168);
  });
});
