/** Warnings as events: N1 and N2 of roadmap/0021-notifications.md. */

import { afterEach, beforeEach, expect, test } from "bun:test";
import { WarningWatch } from "../../../../src/agent/monitoring/warning-watch.ts";
import type { LoopDriver } from "../../../../src/agent/side-loops.ts";
import { findWarnings } from "../../../../src/api/status/warnings.ts";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
import { CountingClock } from "../../../support/counting-clock.ts";
import { drive } from "../../../support/drive.ts";
import { WatchedCluster } from "../../../support/monitoring/watched-cluster.ts";
import { NOW_MS } from "../../../support/situation.ts";

let clock: CountingClock;
let cluster: WatchedCluster;
let watches: LoopDriver[];

beforeEach(() => {
  clock = new CountingClock(NOW_MS);
  cluster = new WatchedCluster(clock);
  watches = ["m1", "m2"]
    .map((name) => cluster.watcher(name))
    .map((watcher) => drive(new WarningWatch({ ...watcher, findWarnings }), watcher));
});

afterEach(async () => {
  for (const watch of watches) await watch.stop();
  clock[Symbol.dispose]();
});

const told = () =>
  cluster.events.map(({ name, fields: { code, member, about } }) =>
    [name, code, member, about].filter(Boolean).join(" "),
  );

function lowDisks(freeMb: number, ...paths: readonly string[]): Partial<MemberStatus> {
  const room = { freeBytes: freeMb * 2 ** 20, usedBytes: 2 ** 32, freeInodes: 1e6, totalInodes: 2e6 };
  return { lowDisks: paths.map((path) => ({ path, places: ["backups"], lacks: "bytes", ...room })) };
}

test("a healthy cluster writes nothing, and neither do short troubles", async () => {
  for (let round = 0; round < 5; round += 1) {
    cluster.report("m3", lowDisks(500, "/a"));
    await cluster.pass(8);
    cluster.report("m3", {});
    await cluster.pass(2);
  }
  expect(cluster.entries).toBe(0);
});

test("each disk begins and ends once, whatever its numbers are and whoever leads", async () => {
  for (const [freeMb, leader] of [
    [500, "m2"],
    [400, "m1"],
    [300, "m2"],
  ] as const) {
    cluster.leader = leader;
    cluster.report("m3", lowDisks(freeMb, "/a", "/b"));
    await cluster.pass(30);
  }
  cluster.report("m3", lowDisks(300, "/b"));
  await cluster.pass(30);
  expect(told()).toEqual([
    "warning.begun disk-low m3 /a",
    "warning.begun disk-low m3 /b",
    "warning.ended disk-low m3 /a",
  ]);
});

test("a low disk that fills up is not called resolved", async () => {
  for (const freeMb of [500, 0]) {
    cluster.report("m3", lowDisks(freeMb, "/a"));
    await cluster.pass(40);
  }
  expect(told()).toEqual(["warning.begun disk-low m3 /a", "warning.begun disk-full m3 /a"]);
});

test("a new leader that has not heard a member ends none of its warnings", async () => {
  cluster.report("m3", lowDisks(500, "/a"));
  await cluster.pass(20);
  cluster.leader = "m1";
  delete cluster.seen["m3"];
  await cluster.pass(60);
  expect(told().slice(1)).toEqual(["warning.begun no-failover", "warning.begun member-unreachable m3"]);
  cluster.report("m3", {});
  await cluster.pass(30);
  expect(cluster.state.openWarnings).toEqual([]);
});

test("a warning of the primary stays while there is none, and writes are missed", async () => {
  cluster.report("m1", { archiveFailure: { wal: "000000020000000000000001", lastTakenAt: null } });
  await cluster.pass(20);
  delete cluster.seen["m1"];
  await cluster.pass(60);
  expect(told()).toContain("warning.begun archive-failing");
  expect(told()).toContain("warning.begun not-writable");
  expect(told().filter((each) => each.startsWith("warning.ended"))).toEqual([]);
});

test("a flood of one code is bounded, and is not proposed again and again", async () => {
  cluster.report("m3", lowDisks(500, ...Array.from({ length: 200 }, (_, at) => `/${at}`)));
  await cluster.pass(60);
  expect([cluster.state.openWarnings?.length, cluster.entries]).toEqual([20, 1]);
});

test("what two leaders propose is one event", () => {
  const begun = [{ code: "wraparound", member: null, about: null, text: "soon", hint: "", reporters: null }];
  for (const _leader of ["m1", "m2"]) cluster.commit({ kind: "note-warnings", begun, ended: [] });
  for (const _leader of ["m1", "m2"]) cluster.commit({ kind: "note-warnings", begun: [], ended: begun });
  expect(told()).toEqual(["warning.begun wraparound", "warning.ended wraparound"]);
});

test("a receiver is forgotten only when no member can name it", async () => {
  cluster.commit({ kind: "note-delivery", receiverId: "webhook-1", eventId: 0 });
  delete cluster.seen["m3"];
  await cluster.pass(20);
  expect(cluster.state.deliveries).toHaveLength(1);
  cluster.report("m3", {});
  await cluster.pass(20);
  expect(cluster.state.deliveries).toEqual([]);
});

test("a warning of a server does not end because that server has stopped", async () => {
  const running = cluster.seen["m3"];
  cluster.report("m3", { idleSlots: [{ name: "forgotten", keptBytes: 1 }] });
  await cluster.pass(20);
  cluster.seen["m3"] = { postgres: { kind: "starting", detail: "" } };
  await cluster.pass(60);
  expect(told().filter((each) => each.includes("slot-unused"))).toEqual(["warning.begun slot-unused m3"]);
  Object.assign(cluster.seen, { m3: running });
  await cluster.pass(30);
  expect(told()).toContain("warning.ended slot-unused m3");
});
