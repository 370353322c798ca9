import { expect, test } from "bun:test";
import { REPLICATION_ROLE } from "../../../src/cluster/hba/hba-own.ts";
import type { ProbeRow } from "../../../src/postgres/probe-query.ts";
import { completeProbeRow, type LockFreeProbeRow } from "../../../src/postgres/status/lock-free-queries.ts";

test("a standby that connects while catalogs are locked is no rival of its own name", () => {
  const row = {
    standbys: ["16400", "16500"].map((roleId, pid) => ({ pid, roleId })),
  } as unknown as LockFreeProbeRow;
  const roles = (names: Record<string, string>) =>
    completeProbeRow(row, { standbys: null } as ProbeRow, names).standbys?.map(({ role }) => role);
  expect(roles({ "16400": REPLICATION_ROLE })).toEqual([REPLICATION_ROLE, null]);
  expect(roles({})).toEqual([REPLICATION_ROLE, REPLICATION_ROLE]);
});
