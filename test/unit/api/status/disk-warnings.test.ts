import { expect, test } from "bun:test";
import { describeWarnings } from "../../../../src/api/status/warnings.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { LowDisk } from "../../../../src/cluster/status/disk-space.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import { M1, M2, M3, observed, STANDBY, stateOf, statusOf } from "../fixture.ts";

const GB = 2 ** 30;
const LOW: LowDisk = {
  path: "/srv/pg",
  places: ["data", "wal"],
  lacks: "bytes",
  freeBytes: 8 * GB,
  usedBytes: 92 * GB,
  freeInodes: 0,
  totalInodes: 0,
};

/** As m1 sees it, where both others report this. */
function warningsOf(over: Partial<MemberStatus>, isConnected = true, state = stateOf()) {
  const snapshot = {
    selfId: M1,
    selfStatus: null,
    state,
    raft: { leaderId: isConnected ? M1 : null, voterIds: [M1, M2, M3] },
    observations: new Map(
      [M2, M3].map((id) => [id, { ...observed(statusOf(id, STANDBY, over)), isConnected }]),
    ),
  } as unknown as ClusterSnapshot;
  return describeWarnings(snapshot, "2027-01-01T00:00:00Z").filter(({ code }) =>
    /^(disk|majority)-/.test(code),
  );
}

test("a disk that is nearly full is a warning, with what takes the room and why WAL is kept", () => {
  const takers = [
    { by: "wal", path: "/srv/pg/pg_wal", amount: 60 * GB },
    { by: "tables", path: "/srv/pg", amount: 32 * GB },
    { by: "logs", path: "/srv/pg/log", amount: 1_000 },
  ] as const;
  const [warning] = warningsOf({
    lowDisks: [{ ...LOW, takers }],
    archiveFailure: { wal: "000000010000000000000001", lastTakenAt: null },
    idleSlots: [{ name: "etl", keptBytes: 4 * GB }],
  });
  expect(warning).toEqual({
    code: "disk-low",
    severity: "warning",
    text: recorded("disk-of-with-postgresqls-data"),
    hint: recorded("enlarge-disk-or-free-space"),
  });
  expect(warningsOf({})).toEqual([]);
});

test("a filling disk is critical before it is full, and stays so until it has clearly more room", () => {
  const open = { code: "disk-full", member: "m2", about: LOW.path, text: "", reporters: [], begunAtMs: 0 };
  const codeOf = (freeGb: number, state = stateOf()) => {
    const lowDisks = [{ ...LOW, freeBytes: freeGb * GB, usedBytes: (100 - freeGb) * GB }];
    return warningsOf({ lowDisks }, true, state).find(({ text }) => text.includes("m2"))?.code;
  };
  expect([5.1, 4.9, 0].map((free) => codeOf(free))).toEqual(["disk-low", "disk-full", "disk-full"]);
  expect([6, 7].map((free) => codeOf(free, stateOf({ openWarnings: [open] })))).toEqual([
    "disk-full",
    "disk-low",
  ]);
  const inodes = { ...LOW, lacks: "inodes", totalInodes: 1_000, freeInodes: 20 } as const;
  expect(warningsOf({ lowDisks: [inodes] })[0]?.code).toBe("disk-full");
});

test("a low WAL disk says that guacamole has raised wal_keep_size", () => {
  const lowDisks = [{ ...LOW, takers: [{ by: "wal", path: "/srv/pg/pg_wal", amount: 60 * GB }] as const }];
  const keptWal = { limitBytes: 64 * GB, limitedBy: "disk", members: [], raisedBytes: 64 * GB } as const;
  expect(warningsOf({ lowDisks, keptWal })[0]?.hint).toContain(
    wording("guacamole-has-raised-wal-keep", "64.0 GB"),
  );
  expect(warningsOf({ lowDisks })[0]?.hint).not.toContain(wording("guacamole-has-raised-wal-keep-size"));
});

test("a disk without inodes is full, whatever bytes it has", () => {
  const [warning] = warningsOf({ lowDisks: [{ ...LOW, lacks: "inodes", totalInodes: 1_000 }] });
  expect(warning?.code).toBe("disk-full");
  expect(warning?.text).toEqual(recorded("full-of-inodes"));
  expect(warning?.text).toContain(wording("of-inodes-free", "0", "1000"));
  expect(warning?.text).toContain(wording("until-it-has-room"));
});

test("a lost majority names the members whose own disk was full, and blames no other disk", () => {
  const [lost, disk] = warningsOf({ lowDisks: [{ ...LOW, places: ["member"], freeBytes: 0 }] }, false);
  expect(lost?.text).toContain(wording("guacamole-own-disk-had", "m2, m3"));
  expect(lost?.hint).toStartWith(wording("free-space-on-and-start", "m2, m3"));
  expect(disk?.text).toEqual(recorded("full-at-last-report"));
  expect(disk?.text).toContain(wording("at-its-last-report"));
  for (const other of [{ places: ["backups"], freeBytes: 0 }, { places: ["member"] }] as const)
    expect(warningsOf({ lowDisks: [{ ...LOW, ...other }] }, false)[0]?.text).not.toContain("disk");
});
