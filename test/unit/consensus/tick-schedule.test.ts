import { expect, test } from "bun:test";
import { NEW_CLUSTER_SPEC, TIMING_PROFILES } from "../../../src/cluster/spec/spec.ts";
import { followerSleepTicks, TICK_MS, TickSchedule, ticksOf } from "../../../src/consensus/tick-schedule.ts";

const HEARTBEAT = 15;

test("a leader sleeps until its next heartbeat, and counts all of that time", () => {
  const schedule = new TickSchedule(1000);
  expect(schedule.plan(1000, HEARTBEAT)).toBe(75);
  expect(schedule.takeDueTicks(1075)).toEqual({ ticks: 15, overdueTicks: 0 });
  // A millisecond late is made good at the next one.
  expect(schedule.plan(1076, HEARTBEAT)).toBe(74);
  expect(schedule.takeDueTicks(1150).ticks).toBe(15);
});

test("a follower counts from the last heartbeat, however rarely it wakes", () => {
  const schedule = new TickSchedule(0);
  expect(schedule.plan(0, 4 * HEARTBEAT)).toBe(300);
  for (const heardAtMs of [75, 150, 225, 298]) schedule.onLeaderContact(heardAtMs);
  expect(schedule.takeDueTicks(300)).toEqual({ ticks: 0, overdueTicks: 0 });
  expect(schedule.plan(300, 4 * HEARTBEAT)).toBe(298);
  expect(schedule.takeDueTicks(598).ticks).toBe(60);
  expect(schedule.plan(598, null)).toBe(10);
  expect(schedule.takeDueTicks(608).ticks).toBe(2);
});

test("a follower without heartbeats wakes before the shortest election timeout, with every profile", () => {
  for (const timing of Object.values(TIMING_PROFILES)) {
    const schedule = new TickSchedule(0);
    expect(schedule.plan(0, followerSleepTicks(ticksOf(timing), 0))).toBeLessThan(timing.electionMsMin);
  }
});

test("a pause of the process counts as one tick for a follower's election timeout, and in full for a leader's authority", () => {
  const schedule = new TickSchedule(0);
  schedule.plan(0, null);
  expect(schedule.isLate(10 + TICK_MS)).toBe(false);
  expect(schedule.isLate(5000)).toBe(true);
  expect(schedule.lateMs(5000)).toBe(4990);
  expect(schedule.takeDueTicks(5000)).toEqual({ ticks: 3, overdueTicks: 997 });
  schedule.plan(5000, null);
  expect(schedule.takeDueTicks(5010)).toEqual({ ticks: 2, overdueTicks: 0 });
});

test("a delay counts once, even if messages that waited in the sockets change the schedule before a tick", () => {
  const schedule = new TickSchedule(0);
  schedule.plan(0, null);
  expect(schedule.isLate(5000)).toBe(true);
  // Somebody asked for a vote meanwhile: another role, another plan.
  schedule.plan(5001, null);
  expect(schedule.takeDueTicks(5001)).toEqual({ ticks: 3, overdueTicks: 997 });
  expect(schedule.takeDueTicks(5011)).toEqual({ ticks: 2, overdueTicks: 0 });
});

test("after a delay a heartbeat from the leader resets the election timeout", () => {
  const schedule = new TickSchedule(0);
  schedule.plan(0, 4 * HEARTBEAT);
  schedule.onLeaderContact(5000);
  expect(schedule.takeDueTicks(5001).ticks).toBe(0);
});

test("the profiles have the same proportions in ticks", () => {
  expect(ticksOf(TIMING_PROFILES.lan)).toEqual({
    heartbeatTicks: 15,
    electionTicksMin: 100,
    electionTicksMax: 160,
    quorumTicks: 100,
    slackTicks: 0,
  });
  expect(ticksOf(TIMING_PROFILES["lan-fast"]).heartbeatTicks).toBe(10);
});

test("with the default timing a follower sleeps through the heartbeats of a group at rest, and wakes before its election", () => {
  const ticks = ticksOf(NEW_CLUSTER_SPEC.timing);
  const restTicks = ticks.heartbeatTicks + ticks.slackTicks;
  expect(restTicks * TICK_MS).toBe(500);
  expect(followerSleepTicks(ticks, 500)).toBeGreaterThan(restTicks);
  expect(followerSleepTicks(ticks, 0)).toBeLessThan(ticks.slackTicks + ticks.electionTicksMin);
  expect(followerSleepTicks(ticks, Number.POSITIVE_INFINITY)).toBeNull();
});

test("an event takes the ticks of the sleep that it interrupts, and leaves a delay to the wake-up", () => {
  const schedule = new TickSchedule(0);
  schedule.plan(0, 100);
  expect(schedule.takeElapsedTicks(402)).toBe(80);
  expect([schedule.sleepsBeyond(HEARTBEAT), schedule.sleepsBeyond(20)]).toEqual([true, false]);
  expect(schedule.takeElapsedTicks(5000)).toBe(20);
  expect(schedule.takeDueTicks(5000)).toEqual({ ticks: 1, overdueTicks: 899 });
});

test("a follower's pause does not count against a leadership that it gets later", () => {
  const schedule = new TickSchedule(0);
  schedule.plan(0, 145);
  schedule.onLeaderContact(5000);
  schedule.plan(5000, 145);
  schedule.plan(5100, HEARTBEAT);
  expect(schedule.takeDueTicks(5100).overdueTicks).toBe(0);
});
