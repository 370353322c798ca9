/** What the API and the command line say about the module that holds cancel requests. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { CANCEL_RISK, CANCELLED_LOSS_CLAUSE } from "../../../../src/api/failover/cancel-hold-texts.ts";
import type { FailoverDocument } from "../../../../src/api/failover/failover-documents.ts";
import type { TopologyDocument } from "../../../../src/api/failover/policy-documents.ts";
import { linesOfChange } from "../../../../src/api/history/log-lines.ts";
import { awaitPendingRestartReports } from "../../../../src/api/members/await-pending-restarts.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { describeRecentFailover } from "../../../../src/api/status/describe-recent-failover.ts";
import { ok } from "../../../../src/base/result.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { DEFAULT_ASYNC } from "../../../../src/cluster/spec/spec.ts";
import type { ClusterState, FailoverRecord } from "../../../../src/cluster/state.ts";
import { epoch, lsn, SHORT_SPEC, timeline } from "../../../support/situation.ts";
import {
  applyCommands,
  M1,
  M2,
  M3,
  NO_FINDINGS,
  observed,
  PRIMARY,
  read,
  request,
  STANDBY,
  stateOf,
  statusOf,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
  member.fake.hosts["read-settings"] = () => ok({ settings: [], ...NO_FINDINGS });
});
afterEach(() => member.close());

const LOADED = { cancelHold: { isLoaded: true } };
const PENDING = { cancelHold: { isLoaded: false }, pendingRestart: ["shared_preload_libraries"] };
const FAILED = { cancelHold: { isLoaded: false, problem: "failed to map segment" } };
const ASYNC = { spec: { ...SHORT_SPEC, durability: DEFAULT_ASYNC } };
const OFF = { spec: { ...SHORT_SPEC, replication: { holdCancels: false } } } as const;

/** The primary m1 reports `first`, and the standbys have the module. */
function arrange(first: Partial<MemberStatus>, state: Partial<ClusterState> = {}): void {
  const { fake } = member;
  fake.state = stateOf(state);
  for (const id of [M1, M2, M3]) {
    const more = { instance: id, spec: { generation: 1, checksum: null }, ...(id === M1 ? first : LOADED) };
    const status = statusOf(id, id === M1 ? PRIMARY : STANDBY, more);
    fake.observations.set(id, observed(status));
    if (id === fake.selfId) fake.local = status;
  }
}

const said = async (line: string) => (await member.guacamole(line.split(" "))).out;
const get = async <T>(path: string) => read<T>(await request(member.fake, "GET", path));
const warnings = async () =>
  (await get<ClusterDocument>("/v1/cluster")).warnings.filter(({ code }) => code === "cancels-unheld");

describe("the setting", () => {
  test("says what turning it off risks, and is stored only while it is off", async () => {
    arrange(LOADED);
    expect(await get<TopologyDocument>("/v1/topology")).toMatchObject({ holdCancels: true, notice: null });
    const off = await said("topology set --hold-cancels no");
    expect(off).toContain(CANCEL_RISK);
    expect(off).toMatch(/m1, m2, m3.*restart --pending-only/);
    await said("topology set --clone-rate-max 0");
    expect(member.fake.state?.spec.replication).toEqual({ holdCancels: false });
    expect(await said("topology set --hold-cancels yes")).not.toContain(CANCEL_RISK);
    expect(member.fake.state?.spec.replication).toBeUndefined();
  });

  test.each([
    ["while it is on", {}],
    ["while it is off", OFF],
  ])("survives being written back %s", async (_, state) => {
    arrange(LOADED, state);
    const before = member.fake.state?.spec;
    const { durability, failover, timing, cloneRateMax, memberSlots, holdCancels } =
      await get<TopologyDocument>("/v1/topology");
    const copy = { durability, failover, timing, cloneRateMax, memberSlots, holdCancels };
    expect((await request(member.fake, "PATCH", "/v1/topology", copy)).status).toBe(200);
    expect(member.fake.state?.spec).toEqual(before);
  });

  test("is not stored when a spec file names the default", async () => {
    arrange(LOADED, OFF);
    await request(member.fake, "PUT", "/v1/spec", { replication: { holdCancels: true } });
    expect(member.fake.state?.spec.replication).toBeUndefined();
  });
});

describe("a server without the module", () => {
  test.each<[Partial<MemberStatus>, string, string]>([
    [PENDING, "m1", "restart --pending-only"],
    [FAILED, FAILED.cancelHold.problem, "member restart m1"],
  ])("is warned of, with the reason and the way out: %j", async (status, why, wayOut) => {
    arrange(status);
    const [warning, ...others] = await warnings();
    expect(others).toEqual([]);
    expect(warning?.text).toContain(CANCEL_RISK);
    expect(warning?.text).toContain(why);
    expect(warning?.hint).toContain(wayOut);
    for (const state of [ASYNC, OFF]) {
      arrange(status, state);
      expect(await warnings()).toEqual([]);
    }
  });

  test("has its pending restart told once, and explained", async () => {
    const explained = /m1: .*shared_preload_libraries \(to load /;
    arrange(PENDING);
    expect((await said("status")).match(/restart --pending-only/g)).toHaveLength(1);
    expect(await said("config diff")).toMatch(explained);
    arrange(PENDING, ASYNC);
    expect(await said("status")).toMatch(explained);
    arrange({ ...PENDING, pendingRestart: ["port", ...PENDING.pendingRestart] });
    expect(await said("status")).toMatch(explained);
  });

  test("counts for a restart of the pending members, although PostgreSQL knows of nothing pending", async () => {
    arrange(PENDING);
    expect(await awaitPendingRestartReports(member.fake.ports, stateOf().members)).toEqual([]);
  });

  test("is not predicted to fail over without a loss", async () => {
    arrange(FAILED);
    expect(await said("explain --lost m1")).toContain(CANCELLED_LOSS_CLAUSE);
    arrange(LOADED);
    expect(await warnings()).toEqual([]);
    expect(await said("explain --lost m1")).not.toContain(CANCELLED_LOSS_CLAUSE);
  });
});

describe("the history", () => {
  const guaranteed = { epoch: epoch(2), timeline: timeline(2), lsn: lsn(100) };
  const RECORD: FailoverRecord = {
    ...{ number: 1, kind: "automatic", epoch: epoch(2), nextEpoch: epoch(3), from: "m2", to: "m1" },
    ...{ reason: "member-lost", by: "leader", evidence: [], atMs: 0, detectionMs: null, phases: [] },
    ...{ positions: [], passedOver: [], loss: null },
  };
  const SWITCHOVER = { kind: "switchover", reason: "switchover" } as const;

  test.each<[string, Partial<FailoverRecord>, boolean]>([
    ["a primary that was not seen with the module", { guaranteed }, true],
    ["a record of an early release", {}, true],
    ["a manual failover", { guaranteed, kind: "manual", reason: "operator" }, true],
    ["a switchover whose primary failed", { ...SWITCHOVER, guaranteed }, true],
    ["a loss of other commits", { guaranteed, loss: "commits of role etl may be lost" }, true],
    ["a primary with the module", { guaranteed, hadCancelHold: true }, false],
    ["a successor with all WAL", { guaranteed: { ...guaranteed, isOldPrimaryEnd: true } }, false],
    ["a primary that is promoted again", { guaranteed, to: "m2" }, false],
    ["a switchover", SWITCHOVER, false],
    ["a loss of any commit", { loss: "asynchronous replication" }, false],
  ])("of %s", async (_, more, mayHaveLost) => {
    const record = { ...RECORD, ...more };
    const state = stateOf({ failovers: [record] });
    arrange(LOADED, state);
    const { loss, cancelledLoss } = await get<FailoverDocument>("/v1/history/1");
    expect([loss, cancelledLoss !== undefined]).toEqual([record.loss, mayHaveLost]);
    const texts = [
      await said("history show 1"),
      linesOfChange(state, record).downtime.text,
      ...(record.kind === "switchover" ? [] : [describeRecentFailover(state, 0)?.text ?? ""]),
    ];
    for (const text of texts) {
      expect(text.includes("member forks m2")).toBe(mayHaveLost);
      expect(/No \w+ commit/.test(text)).toBe(!mayHaveLost && loss === null);
    }
    expect((await said("history list")).includes("maybe")).toBe(mayHaveLost || loss !== null);
  });
});
