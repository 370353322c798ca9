import { describe, expect, test } from "bun:test";
import type { Member } from "../../../../src/cluster/member.ts";
import type { MemberStatus, PostgresStatus } from "../../../../src/cluster/observation.ts";
import type { KeepSettings, WalRoom } from "../../../../src/cluster/replication/kept-wal.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideKeep, LOWER_AFTER_MS, neededBytes } from "../../../../src/decision/replication/decide-keep.ts";
import {
  ABSENT_MS_MAX,
  distancesOf,
  seeNeeds,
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
const GB = 2 ** 30;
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

const at = (megabytes: number) => ({
  postgres: standby({ receivedLsn: lsn(megabytes * MB), replayedLsn: lsn(0) }),
});

/** What the primary m1 knows of m2 after these looks. */
function seen(looks: readonly Look[], m2: Partial<Member> = {}, extra: Partial<ClusterState> = {}) {
  const state = clusterState({ featureLevel: 7, members: [member("m1"), member("m2", m2)], ...extra });
  let needs: WalNeeds | null = null;
  let nowMs = 0;
  for (const { end, from = 0, m2: said, senders = {}, system, afterMs = 60_000 } of looks) {
    nowMs += afterMs;
    const standbys = Object.entries(senders).map(([name, flushed]) => ({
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
    needs = seeNeeds(
      needs,
      { state, selfId: id("m1"), own: status("m1", { postgres }), observations },
      nowMs,
    );
  }
  const distances = needs === null ? [] : distancesOf(state, needs);
  const [distance] = distances;
  return {
    behind: distance === undefined ? null : distance.isGone ? "gone" : distance.bytes / MB,
    needed: neededBytes(distances, needs?.recentBytes ?? 0) / MB,
  };
}

describe("a member needs WAL", () => {
  test("from what it has received, not from what it has replayed", () => {
    expect(seen([{ end: 900, m2: at(600) }])).toEqual({ behind: 300, needed: 684 });
  });

  test("while its PostgreSQL streams without its guacamole", () => {
    expect(seen([{ end: 900, senders: { "guacamole:m2": 800 } }]).behind).toBe(100);
  });

  test("by the rate alone, before it lags", () => {
    const burst = [100, 200].map((end) => ({ end, m2: at(end), afterMs: 500 }));
    expect(seen(burst)).toEqual({ behind: 0, needed: 800 });
    expect(seen([...burst, { end: 200, m2: at(200), afterMs: 120_000 }]).needed).toBe(384);
  });

  test("for ten minutes of silence, and for ever if it is stopped on purpose", () => {
    const silent = (afterMs: number) => [
      { end: 10, m2: at(10) },
      { end: 50, afterMs },
    ];
    expect(seen(silent(ABSENT_MS_MAX))).toEqual({ behind: 40, needed: 424 });
    expect(seen(silent(ABSENT_MS_MAX + 1)).behind).toBeNull();
    expect(seen(silent(1_000 * ABSENT_MS_MAX), STOPPED).behind).toBe(40);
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
    expect(seen([copying, { ...replaying, afterMs: 9 * ABSENT_MS_MAX }]).behind).toBe(1_110);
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

  test("not with --member-slots no, nor below feature level 7", () => {
    const spec = { ...clusterState().spec, replication: { memberSlots: false } };
    for (const extra of [{ spec }, { featureLevel: 6 }])
      expect(seen([{ end: 900, m2: at(0) }], {}, extra)).toEqual({ behind: null, needed: 0 });
  });
});

describe("wal_keep_size", () => {
  const decide = (
    needed: number,
    settings: Partial<KeepSettings> = {},
    room: Partial<WalRoom> = {},
    nowMs = 0,
    hasSurplus = false,
  ) =>
    decideKeep(
      {
        settings: {
          ownBytes: 512 * MB,
          raisedBytes: null,
          isRaisedInFiles: false,
          maxWalBytes: GB,
          ...settings,
        },
        room: { freeBytes: 900 * GB, usedBytes: 100 * GB, walBytes: GB, isShared: false, ...room },
        neededBytes: needed,
        heldBytes: room.walBytes ?? GB,
        hasSurplus,
        neededAtMs: 0,
      },
      nowMs,
    );

  test("is raised in steps, also beyond the limit of slots", () => {
    const raised = [512 * MB, 513 * MB, GB, 5 * GB, 7 * GB].map((bytes) => decide(bytes).raisedBytes);
    expect(raised).toEqual([null, GB, GB, 8 * GB, 8 * GB]);
  });

  test("is lowered only after a while, and never below the configured value", () => {
    expect(decide(0, { raisedBytes: 4 * GB }, {}, LOWER_AFTER_MS - 1).raisedBytes).toBe(4 * GB);
    expect(decide(GB, { raisedBytes: 4 * GB }, {}, LOWER_AFTER_MS).raisedBytes).toBe(GB);
    expect(decide(0, { raisedBytes: 4 * GB }, {}, LOWER_AFTER_MS).raisedBytes).toBeNull();
    expect(decide(3 * GB, { raisedBytes: 4 * GB, ownBytes: 5 * GB }).raisedBytes).toBeNull();
  });

  test("leaves the reserve and max_wal_size free, and half of a shared disk", () => {
    const room = { freeBytes: 22.5 * GB, usedBytes: 77.5 * GB };
    expect(decide(50 * GB, {}, room)).toMatchObject({ raisedBytes: 9 * GB, reason: "limited-by-disk" });
    expect(decide(50 * GB, {}, { ...room, isShared: true }).raisedBytes).toBe(4.5 * GB);
  });

  test("follows a disk that fills at once, but not each change of free space", () => {
    const withFree = (free: number) =>
      decide(50 * GB, { raisedBytes: 9 * GB }, { freeBytes: free * GB, usedBytes: (100 - free) * GB })
        .raisedBytes;
    expect([23, 22, 17.5, 12].map(withFree)).toEqual([9 * GB, 9 * GB, 4.5 * GB, null]);
    expect(
      decide(50 * GB, { raisedBytes: 9 * GB }, { freeBytes: 0, walBytes: 90 * GB }).raisedBytes,
    ).toBeNull();
  });

  test("is the default at least while another member counts", () => {
    const { needed } = seen([{ end: 9, m2: at(9) }]);
    expect([0, 512 * MB].map((ownBytes) => decide(needed * MB, { ownBytes }).raisedBytes)).toEqual([
      512 * MB,
      null,
    ]);
  });

  test("is followed by one checkpoint when the disk gets low, also if it was cut before that", () => {
    const room = (free: number) => ({
      freeBytes: free * GB,
      usedBytes: (1_000 - free) * GB,
      walBytes: 800 * GB,
    });
    const cut = decide(2_000 * GB, { raisedBytes: 800 * GB }, room(25.5));
    expect(cut).toMatchObject({ needsCheckpoint: false, hasSurplus: true });
    const { raisedBytes } = cut;
    const later = (hasSurplus: boolean) => decide(2_000 * GB, { raisedBytes }, room(20), 0, hasSurplus);
    expect(later(true)).toMatchObject({ raisedBytes, needsCheckpoint: true, hasSurplus: false });
    expect(later(false).needsCheckpoint).toBe(false);
  });
});
