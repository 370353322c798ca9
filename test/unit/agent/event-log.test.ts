import { expect, test } from "bun:test";
import { EventLog } from "../../../src/agent/history/event-log.ts";
import * as logLines from "../../../src/api/history/log-lines.ts";
import type { Epoch } from "../../../src/base/ids.ts";
import type { LogFields } from "../../../src/base/log.ts";
import type { FailoverRecord } from "../../../src/cluster/state.ts";
import { CountingClock } from "../../support/counting-clock.ts";
import { WatchedCluster } from "../../support/monitoring/watched-cluster.ts";
import { NOW_MS } from "../../support/situation.ts";

const FAILOVER: FailoverRecord = {
  number: 1,
  kind: "automatic",
  epoch: 1 as Epoch,
  nextEpoch: 2 as Epoch,
  from: "m1",
  to: "m2",
  reason: "member-lost",
  by: "leader",
  evidence: [],
  atMs: 0,
  detectionMs: 12_000,
  phases: [],
  positions: [],
  passedOver: [],
  loss: null,
};
const WRITABLE: FailoverRecord = { ...FAILOVER, phases: [{ phase: "writable", afterMs: 500 }] };

/** The cluster has had two events when the member starts: a fence, and the promotion that ended it. */
function started(clock: CountingClock, eventIdAtStart: number, record: FailoverRecord) {
  const cluster = new WatchedCluster(clock);
  const atMs = clock.wallMs() - 1;
  cluster.events.push(
    { id: 1, atMs, name: "primary.fenced", fields: { epoch: 1, member: "m1", reason: "member-lost" } },
    { id: 2, atMs, name: "primary.promoted", fields: { epoch: 2, member: "m2", timeline: 3 } },
  );
  const lines: LogFields[] = [];
  const at = (level: string) => (event: string, fields?: LogFields) =>
    void lines.push({ level, event, ...fields });
  const log = { error: at("error"), warn: at("warn"), info: at("info"), debug: at("debug") };
  const loop = new EventLog({ ...cluster.watcher("m3"), log, eventIdAtStart, ...logLines });
  /** The lines of one turn. */
  const turn = async (now = record) => {
    cluster.state = { ...cluster.state, failovers: [now] };
    await loop.iterate();
    return lines.splice(0);
  };
  return { cluster, turn };
}

test("a failover is one warning once writes are back, and its losses are another", async () => {
  using clock = new CountingClock(NOW_MS);
  const { turn } = started(clock, 1, FAILOVER);
  expect(await turn()).toMatchObject([{ level: "info", event: "cluster.event", name: "primary.promoted" }]);
  expect(await turn(WRITABLE)).toMatchObject([
    { level: "warn", event: "cluster.primary-changed", text: expect.stringMatching(/m1.*m2.*12\.5 s/) },
  ]);
  const lost = { emptied: { count: 1, first: ["shop.public.cache"], unreadDatabases: 0 }, slots: [] };
  expect(await turn({ ...WRITABLE, lost })).toMatchObject([
    { level: "warn", text: expect.stringContaining("shop.public.cache") },
  ]);
  expect(await turn({ ...WRITABLE, lost })).toEqual([]);
});

test.each([
  ["that restarts", 2],
  ["that has just joined", 0],
])("a member %s logs no old event, and each new one once", async (_, eventIdAtStart) => {
  using clock = new CountingClock(NOW_MS);
  const { cluster, turn } = started(clock, eventIdAtStart, WRITABLE);
  expect(await turn()).toEqual([]);
  cluster.events.push({
    id: 3,
    atMs: clock.wallMs(),
    name: "failover.paused",
    fields: { by: "ann", reason: "x" },
  });
  expect(await turn()).toMatchObject([{ level: "warn", name: "failover.paused" }]);
  expect(await turn()).toEqual([]);
});

test("a lost majority is logged once when it has lasted, and so is its return", async () => {
  using clock = new CountingClock(NOW_MS);
  const { cluster, turn } = started(clock, 2, WRITABLE);
  cluster.leader = null;
  expect(await turn()).toEqual([]);
  await clock.pass(10_000);
  expect(await turn()).toMatchObject([{ level: "error", event: "cluster.majority-lost" }]);
  expect(await turn()).toEqual([]);
  cluster.leader = "m2";
  expect(await turn()).toMatchObject([{ level: "info", event: "cluster.majority-back" }]);
  expect(await turn()).toEqual([]);
});
