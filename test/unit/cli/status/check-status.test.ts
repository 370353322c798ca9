import { afterEach, beforeEach, expect, test } from "bun:test";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import type { Epoch } from "../../../../src/base/ids.ts";
import type { FailoverRecord } from "../../../../src/cluster/state.ts";
import { wording } from "../../../support/wording/wording.ts";
import {
  M1,
  M2,
  M3,
  memberOf,
  observed,
  PRIMARY,
  reignOf,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
});
afterEach(() => member.close());

const document = async () =>
  JSON.parse((await member.guacamole(["status", "-o", "json"])).out) as ClusterDocument;
const codes = async () => (await document()).warnings.map(({ code }) => code);

async function expectCheck(code: number, word: string): Promise<void> {
  const checked = await member.guacamole(["status", "--check"]);
  expect(checked).toMatchObject({ code, out: expect.stringMatching(new RegExp(`^${word}: .*\n$`)) });
}

test("a healthy cluster is OK", async () => {
  await expectCheck(0, "OK");
  expect((await member.guacamole(["status"])).out).toStartWith("cluster orders");
});

test("a dead member is a warning, and so is the lack of a further failover; plain status still exits with 0", async () => {
  const longAgo = { heardAtMs: -60_000, statusAtMs: -60_000 };
  member.fake.observations.set(M3, observed(statusOf(M3, STANDBY), { isConnected: false, ...longAgo }));
  expect(await codes()).toEqual(["no-failover", "member-unreachable"]);
  await expectCheck(1, "WARNING");
  const { code, out } = await member.guacamole(["status"]);
  expect(code).toBe(0);
  expect(out).toStartWith(`WARNING: ${wording("no-failover-warning")}`);
});

test("a critical warning comes first, whatever else is wrong", async () => {
  member.fake.observations.set(M3, observed(statusOf(M3, STANDBY), { isConnected: false }));
  const archiveFailure = { wal: "000000010000000000000001", lastTakenAt: null };
  member.fake.local = statusOf(M1, PRIMARY, { archiveFailure, stateDirectory: "/srv/pg.guacamole" });
  expect((await document()).warnings[0]).toMatchObject({
    code: "archive-failing",
    severity: "critical",
    hint: expect.stringContaining("/srv/pg.guacamole/postgresql.log"),
  });
  await expectCheck(2, "CRITICAL");
});

test("a cluster without writes is critical", async () => {
  member.fake.local = statusOf(M1, { kind: "starting", detail: "" });
  expect((await codes())[0]).toBe("not-writable");
  await expectCheck(2, "CRITICAL");
});

test("a cluster of one member is not expected to fail over", async () => {
  const reign = reignOf({ cohort: { standbyIds: [], k: 0 } });
  member.fake.state = stateOf({ members: [memberOf(M1, "m1")], reign });
  for (const id of [M2, M3]) member.fake.observations.delete(id);
  expect(await codes()).toEqual([]);
});

test("a refusal is unknown", async () => {
  member.fake.state = null;
  await expectCheck(3, "UNKNOWN");
});

test("a failover is mentioned for a day, with the unlogged tables that it emptied; a switchover is not", async () => {
  const firstLine = async (over: Partial<FailoverRecord>) => {
    const record: FailoverRecord = {
      ...{ number: 1, kind: "automatic", epoch: 1 as Epoch, nextEpoch: 2 as Epoch, from: "m3", to: "m1" },
      ...{ reason: "member-lost", by: "leader", atMs: member.fake.ports.clock.wallMs(), detectionMs: 6_000 },
      ...{ evidence: [], positions: [], passedOver: [], loss: null },
      phases: [{ phase: "writable", afterMs: 500 }],
      lost: { emptied: { count: 1, first: ["shop.public.carts"], unreadDatabases: 0 }, slots: [] },
      ...over,
    };
    member.fake.state = stateOf({ failovers: [record] });
    return (await member.guacamole(["status"])).out.split("\n")[0];
  };
  const line = await firstLine({});
  expect(line).toStartWith(wording("history-primary-from", "Failover", "m3"));
  expect(line).toContain(wording("it-emptied-unlogged-tables", "shop.public.carts"));
  const yesterday = member.fake.ports.clock.wallMs() - 25 * 3_600_000;
  expect(await firstLine({ atMs: yesterday })).toStartWith("cluster orders");
  expect(await firstLine({ kind: "switchover", reason: "switchover" })).toStartWith("cluster orders");
});
