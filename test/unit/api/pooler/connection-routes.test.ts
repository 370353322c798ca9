import { expect, test } from "bun:test";
import { ok } from "../../../../src/base/result.ts";
import { living, pollingClock, request } from "../fixture.ts";

/** Locks a role and disconnects it. The primary applies the lock after `pollsUntilApplied` polls. */
async function lockAndDisconnect(pollsUntilApplied: number) {
  const fake = living();
  await request(fake, "PUT", "/v1/access/roles/app", { login: false });
  let polls = 0;
  const isApplied = () => polls >= pollsUntilApplied;
  const wasApplied = new Set<boolean>();
  Object.assign(fake.ports, { clock: pollingClock(() => void polls++) });
  fake.hosts["declared-report"] = () => ok({ revision: isApplied() ? 2 : 1, problems: [], corrected: [] });
  fake.hosts["end-sessions"] = () => {
    wasApplied.add(isApplied());
    return ok({ ended: 1, left: 0, isKnown: true });
  };
  const { status, headers } = await request(fake, "POST", "/v1/access/roles/app/disconnect");
  return { status, wasApplied: [...wasApplied], hasNotice: headers.has("x-notice") };
}

test("a role is disconnected only when its lock is in effect, so that its clients cannot return", async () => {
  expect(await lockAndDisconnect(3)).toEqual({ status: 200, wasApplied: [true], hasNotice: false });
});

test("a role whose change stays pending is disconnected too, with a notice", async () => {
  expect(await lockAndDisconnect(Infinity)).toEqual({ status: 200, wasApplied: [false], hasNotice: true });
});
