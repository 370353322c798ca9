import { expect, test } from "bun:test";
import { describeWarnings } from "../../../../src/api/status/warnings.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import type { LowDisk } from "../../../../src/cluster/status/disk-room.ts";
import type { ClusterSnapshot } from "../../../../src/decision/cluster-snapshot.ts";
import { M1, M2, M3, observed, STANDBY, stateOf, statusOf } from "../fixture.ts";

const GB = 2 ** 30;
const LOW: LowDisk = {
  path: "/srv/pg",
  places: ["data", "wal"],
  lacks: "bytes",
  freeBytes: 2 * GB,
  usedBytes: 98 * GB,
  freeInodes: 0,
  totalInodes: 0,
};

/** As m1 sees it, where both others report this. */
function warningsOf(over: Partial<MemberStatus>, isConnected = true) {
  const snapshot = {
    selfId: M1,
    selfStatus: null,
    state: stateOf(),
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
    { by: "tables", path: "/srv/pg", amount: 38 * GB },
    { by: "logs", path: "/srv/pg/log", amount: 1_000 },
  ] as const;
  const [warning] = warningsOf({
    lowDisks: [{ ...LOW, takers }],
    archiveFailure: { wal: "000000010000000000000001", lastTakenAt: null },
    idleSlots: [{ name: "etl", keptBytes: 4 * GB }],
  });
  expect(warning).toEqual({
    code: "disk-low",
    text: "The disk of m2 with PostgreSQL's data, WAL (/srv/pg) is nearly full: 2.0 GB of 100 GB free. Taken by: WAL 60.0 GB, tables and indexes 38.0 GB. When it is full, PostgreSQL cannot write there.",
    hint: "Enlarge the disk, or free space on it. Never delete files in pg_wal: WAL is kept until the archive accepts it again, and the replication slot etl keeps 4.0 GB.",
  });
  expect(warningsOf({})).toEqual([]);
});

test("a low WAL disk says that guacamole has raised wal_keep_size", () => {
  const lowDisks = [{ ...LOW, takers: [{ by: "wal", path: "/srv/pg/pg_wal", amount: 60 * GB }] as const }];
  const keptWal = { limitBytes: 64 * GB, limitedBy: "disk", members: [], raisedBytes: 64 * GB } as const;
  expect(warningsOf({ lowDisks, keptWal })[0]?.hint).toContain(
    "guacamole has raised wal_keep_size to 64.0 GB",
  );
  expect(warningsOf({ lowDisks })[0]?.hint).not.toContain("raised");
});

test("a disk without inodes is full, whatever bytes it has", () => {
  const [warning] = warningsOf({ lowDisks: [{ ...LOW, lacks: "inodes", totalInodes: 1_000 }] });
  expect(warning?.code).toBe("disk-full");
  expect(warning?.text).toContain("is full: 0 of 1000 inodes free. Until it has room,");
});

test("a lost majority names the members whose own disk was full, and blames no other disk", () => {
  const [lost, disk] = warningsOf({ lowDisks: [{ ...LOW, places: ["member"], freeBytes: 0 }] }, false);
  expect(lost?.text).toContain("guacamole's own disk had no room left on m2, m3.");
  expect(lost?.hint).toStartWith("Free space on m2, m3, and start guacamole there.");
  expect(disk?.text).toContain("was full at its last report");
  for (const other of [{ places: ["backups"], freeBytes: 0 }, { places: ["member"] }] as const)
    expect(warningsOf({ lowDisks: [{ ...LOW, ...other }] }, false)[0]?.text).not.toContain("disk");
});
