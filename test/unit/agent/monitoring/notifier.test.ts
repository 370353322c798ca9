/** Who sends what to a receiver: N3 of roadmap/0021-notifications.md. */

import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DeliveryLoop } from "../../../../src/agent/monitoring/delivery-loop.ts";
import { EventQueue } from "../../../../src/agent/monitoring/event-queue.ts";
import { MajorityWatch } from "../../../../src/agent/monitoring/majority-watch.ts";
import { snapshotOf } from "../../../../src/agent/this-member.ts";
import { describeFailingReceivers } from "../../../../src/api/monitoring/describe-receivers.ts";
import {
  isChosen,
  type NotificationFilter,
  notificationOf,
} from "../../../../src/api/monitoring/notification.ts";
import { describeLostMajority } from "../../../../src/api/status/warnings.ts";
import type { ClusterEvent } from "../../../../src/cluster/command.ts";
import type { Notification } from "../../../../src/cluster/monitoring/notification.ts";
import { textWithoutSecrets } from "../../../../src/cluster/monitoring/without-secrets.ts";
import { CountingClock } from "../../../support/counting-clock.ts";
import { drive } from "../../../support/drive.ts";
import { WatchedCluster } from "../../../support/monitoring/watched-cluster.ts";
import { NOW_MS } from "../../../support/situation.ts";
import { recorded } from "../../../support/wording/outputs.ts";

const USUAL: NotificationFilter = { events: [], minSeverity: "info" };
const ID = "webhook-1";

let clock: CountingClock;
let cluster: WatchedCluster;
let directory: string;
let accepted: (Notification & { readonly from: string })[];
let answerTo: (notification: Notification) => "accepts" | "refuses" | "is-down";
const failing = new Set<string>();
const running = new Map<string, () => Promise<void>>();

beforeEach(() => {
  clock = new CountingClock(NOW_MS);
  cluster = new WatchedCluster(clock);
  directory = mkdtempSync(join(tmpdir(), "guacamole-notifier-"));
  accepted = [];
  answerTo = () => "accepts";
  failing.clear();
});

afterEach(async () => {
  for (const stop of running.values()) await stop();
  running.clear();
  clock[Symbol.dispose]();
  rmSync(directory, { recursive: true });
});

function start(from: string): void {
  const watcher = cluster.watcher(from);
  const wording = {
    isChosen: (event: ClusterEvent) => isChosen(USUAL, event),
    notificationOf,
    describeLostMajority,
  };
  const own = new MajorityWatch({
    ...watcher,
    file: join(directory, from),
    receiverIds: [ID],
    notificationBuilder: wording,
  });
  const send = async (notification: Notification) => {
    const answer = failing.has(from) ? "is-down" : answerTo(notification);
    if (answer === "is-down") return { isOk: false, isUnavailable: true, detail: "HTTP 503" } as const;
    if (answer === "accepts") accepted.push({ ...notification, from });
    return { isOk: answer === "accepts", detail: "HTTP 403" };
  };
  const loop = new DeliveryLoop({
    ...watcher,
    receiver: { id: ID, kind: "webhook", send },
    events: new EventQueue(watcher, ID, wording),
    majority: own,
  });
  const report = () => cluster.report(from, { receivers: [loop.status] });
  const unsubscribe = watcher.consensus.onChange(report);
  report();
  const drivers = [own, loop].map((each) => drive(each, watcher));
  running.set(from, async () => {
    unsubscribe();
    delete cluster.seen[from];
    await Promise.all(drivers.map((each) => each.stop()));
  });
}

const pause = (reason: string) => cluster.commit({ kind: "pause", reason });
const told = () => accepted.map(({ from, name, details }) => `${from} ${details["reason"] ?? name}`);

test("one member sends, from when the receiver is named, though the leader names none", async () => {
  pause("past");
  start("m1");
  start("m3");
  await cluster.pass(2);
  pause("a");
  pause("b");
  await cluster.pass(60);
  expect(told()).toEqual(["m1 a", "m1 b"]);
  expect(cluster.entries).toBe(6);
});

test("the next member goes on where a dead sender stopped, which repeats nothing when it is back", async () => {
  start("m1");
  start("m3");
  await cluster.pass(2);
  pause("a");
  await cluster.pass(2);
  await running.get("m1")?.();
  pause("b");
  await cluster.pass(2);
  start("m1");
  pause("c");
  await cluster.pass(2);
  expect(told()).toEqual(["m1 a", "m3 b", "m1 c"]);
});

test("a host that does not reach the receiver is passed over, and if none does that is a warning", async () => {
  const warnings = () => describeFailingReceivers(snapshotOf(cluster.watcher("m2"))).map(({ text }) => text);
  start("m1");
  start("m3");
  await cluster.pass(2);
  failing.add("m1");
  pause("a");
  await cluster.pass(90);
  expect([told(), warnings()]).toEqual([["m3 a"], []]);
  failing.add("m3");
  pause("b");
  pause("c");
  await cluster.pass(90);
  expect(warnings()).toEqual([recorded("notifications-from-do-not-reach")]);
  // A support bundle recognizes the receiver's answer by the words before it.
  expect(textWithoutSecrets(warnings().join(), [])).toEndWith(": ***");
  failing.clear();
  await cluster.pass(40);
  expect([accepted.map(({ details }) => details["reason"]), warnings()]).toEqual([["a", "b", "c"], []]);
});

/** Starts a sender, and queues one notification for each reason. */
async function queue(...reasons: readonly string[]): Promise<void> {
  start("m1");
  await cluster.pass(2);
  for (const reason of reasons) {
    pause(reason);
    // A cluster holds only a few pauses at a time.
    cluster.state = { ...cluster.state, pauses: [] };
  }
}

const refusesBad: typeof answerTo = ({ details }) =>
  String(details["reason"]).startsWith("bad") ? "refuses" : "accepts";

test("refused notifications hold up a later one for a minute, and are then reported as lost", async () => {
  answerTo = refusesBad;
  await queue(...Array.from({ length: 30 }, (_, index) => `bad${index}`), "a", "b");
  await cluster.pass(55);
  expect(told()).toEqual([]);
  await cluster.pass(15);
  expect(told()).toEqual(["m1 a", "m1 notifications.lost", "m1 b"]);
  expect(accepted[1]).toMatchObject({ severity: "warning", link: null, details: { count: 30 } });
  expect(accepted[1]?.message).toEndWith(": failover.paused");
  expect(cluster.state.deliveries).toEqual([{ receiverId: ID, eventId: 32 }]);
});

test("a refused notification is kept until a later one is accepted", async () => {
  answerTo = refusesBad;
  await queue("bad");
  await cluster.pass(600);
  answerTo = () => "accepts";
  await cluster.pass(31);
  expect(told()).toEqual(["m1 bad"]);
});

test("a receiver that refuses the report of a loss still gets what follows, once", async () => {
  answerTo = (each) => (each.name === "notifications.lost" ? "refuses" : refusesBad(each));
  await queue("bad", "a", "b");
  await cluster.pass(300);
  expect(told()).toEqual(["m1 a", "m1 b"]);
});

test("a receiver that refuses everything is not flooded, and loses nothing", async () => {
  const reasons = Array.from({ length: 50 }, (_, index) => `r${index}`);
  let attempts = 0;
  answerTo = () => {
    attempts += 1;
    return "refuses";
  };
  await queue(...reasons);
  await cluster.pass(600);
  expect(attempts).toBeLessThan(100);
  answerTo = () => "accepts";
  await cluster.pass(35);
  expect(told()).toEqual(reasons.map((reason) => `m1 ${reason}`));
});

test("a later notification that was refused in an outage gets another turn", async () => {
  answerTo = () => "refuses";
  await queue("bad1", "bad2", "a");
  await cluster.pass(200);
  answerTo = refusesBad;
  await cluster.pass(65);
  expect(told()).toEqual(["m1 a", "m1 notifications.lost"]);
});

test("a receiver that is down is offered only the oldest notification", async () => {
  const offered = new Set<unknown>();
  answerTo = ({ details }) => {
    offered.add(details["reason"]);
    return "is-down";
  };
  await queue("a", "b");
  await cluster.pass(600);
  expect([...offered]).toEqual(["a"]);
});

test("a receiver that recovers between two attempts loses nothing, and hears the newest last", async () => {
  answerTo = ({ details }) => (details["reason"] === "c" || accepted.length > 0 ? "accepts" : "refuses");
  await queue("a", "b", "c");
  await cluster.pass(70);
  expect(told()).toEqual(["m1 c", "m1 a", "m1 b", "m1 c"]);
});

test("a receiver that goes down during the last attempt loses nothing", async () => {
  answerTo = (each) => (accepted.length > 0 ? "is-down" : refusesBad(each));
  await queue("bad", "a");
  await cluster.pass(200);
  answerTo = () => "accepts";
  await cluster.pass(35);
  expect(told()).toEqual(["m1 a", "m1 bad", "m1 a"]);
});

test("a refused notification of a lost majority silences nothing, and its loss is critical", async () => {
  answerTo = ({ link }) => (link === null ? "accepts" : "refuses");
  await queue();
  cluster.leader = null;
  await cluster.pass(15);
  cluster.leader = "m2";
  pause("a");
  await cluster.pass(90);
  expect(told()).toEqual(["m1 a", "m1 notifications.lost"]);
  expect(accepted[1]).toMatchObject({ severity: "critical", details: { count: 2 } });
  expect(accepted[1]?.message).toEndWith(": warning.begun majority-lost, warning.ended majority-lost");
});

test("events that are gone are told, and those that were never chosen are not missed", async () => {
  const noise = () => {
    for (let count = 0; count < 1_100; count += 1)
      cluster.commit({ kind: "note-powerful-roles", role: "r", names: [] });
  };
  start("m1");
  await cluster.pass(2);
  noise();
  cluster.events = cluster.events.map((event) => ({ ...event, name: "spec.changed" }));
  await cluster.pass(3);
  expect([told(), cluster.state.deliveries]).toEqual([[], [{ receiverId: ID, eventId: 1_100 }]]);
  noise();
  pause("a");
  cluster.events = cluster.events.slice(-1);
  await cluster.pass(2);
  expect(told()).toEqual(["m1 notifications.lost", "m1 a"]);
  expect(accepted[0]?.details).toEqual({ count: 1_100 });
});

test("a lost majority and its end are told, through a restart", async () => {
  start("m3");
  cluster.leader = null;
  await cluster.pass(5);
  cluster.leader = "m2";
  await cluster.pass(5);
  expect(told()).toEqual([]);
  failing.add("m3");
  cluster.leader = null;
  await cluster.pass(15);
  await running.get("m3")?.();
  failing.clear();
  cluster.leader = "m2";
  start("m3");
  await cluster.pass(25);
  expect(told()).toEqual(["m3 warning.begun", "m3 warning.ended"]);
  expect(accepted[0]).toMatchObject({
    severity: "critical",
    details: { code: "majority-lost", member: "m3" },
  });
  expect(accepted[1]?.text).toBe(`[${cluster.state.name}] resolved: ${accepted[0]?.message}`);
});

test("the keys choose by name and severity, and never the audit trail", () => {
  const event = (name: string, fields = {}): ClusterEvent => ({ name, atMs: 0, fields });
  const audit = { kind: "pause", byName: null, address: null, request: "", values: [], untold: 0 } as const;
  const all: NotificationFilter = { events: ["*"], minSeverity: "info" };
  const critical: NotificationFilter = { events: [], minSeverity: "critical" };
  expect([USUAL, all].map((choice) => isChosen(choice, event("spec.changed")))).toEqual([false, true]);
  expect(isChosen(all, { ...event("audit.pause"), audit })).toBe(false);
  expect(
    ["silent", "switchover"].map((reason) => isChosen(critical, event("primary.fenced", { reason }))),
  ).toEqual([true, false]);
  expect(
    ["disk-full", "disk-low"].map((code) => isChosen(critical, event("warning.ended", { code }))),
  ).toEqual([true, false]);
});
