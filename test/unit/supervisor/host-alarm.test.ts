import { expect, spyOn, test } from "bun:test";
import { HostAlarm } from "../../../src/supervisor/process/host-alarm.ts";
import { hostUptimeMs } from "../../../src/supervisor/process/libc.ts";

test("the alarm rings again and again although the runtime's timers stand still, and only at the time that was set last", async () => {
  let rung = Promise.withResolvers<number>();
  const alarm = new HostAlarm(() => rung.resolve(hostUptimeMs()));
  for (let round = 0; round < 2; round += 1) {
    rung = Promise.withResolvers();
    const setAtMs = hostUptimeMs();
    const timers = spyOn(globalThis, "setTimeout").mockImplementation((() => undefined) as never);
    alarm.setIn(round === 0 ? 3_600_000 : 110);
    alarm.setIn(200);
    timers.mockRestore();
    expect(await rung.promise).toBeGreaterThanOrEqual(setAtMs + 200);
  }
  alarm.clear();
});
