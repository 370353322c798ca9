import { afterEach, beforeEach, expect, test } from "bun:test";
import { memberById } from "../../../../src/cluster/state.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, M2 } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

/** The leader ends whatever is running. */
function finish(message: string): void {
  member.onSleep = () => {
    const running = member.fake.state?.operations.find(({ status }) => status === "running");
    if (running === undefined) return;
    const done = { kind: "finish-operation", operationId: running.id, status: "succeeded", message } as const;
    member.fake.onCommand({ id: `f-${running.id}`, atMs: 1, by: "leader", change: done });
  };
}

const stopped = () => {
  const { state } = member.fake;
  return state === null ? undefined : memberById(state, M2)?.stopped;
};

test("member stop and start follow the operation to its end", async () => {
  finish("it is done");
  const { code, out, err } = await member.guacamole(["member", "stop", "m2", "--reason", "new disk"]);
  expect([code, out]).toEqual([0, `${wording("postgresql-on-is-stopped", "m2")}\n`]);
  expect(err).toContain("it is done");
  expect(stopped()).toMatchObject({ reason: "new disk" });
  expect(await member.guacamole(["member", "start", "m2"])).toMatchObject({
    code: 0,
    out: `${wording("runs-and-follows-primary", "m2")}\n`,
  });
  expect(stopped()).toBeUndefined();
});

test("maintenance takes the whole host out of service, and brings it back", async () => {
  expect((await member.guacamole(["maintenance", "on", "m2", "--no-wait"])).code).toBe(0);
  expect(stopped()).toMatchObject({ isHostAway: true });
  expect((await member.guacamole(["maintenance", "off", "m2", "--no-wait"])).code).toBe(0);
  expect(stopped()).toBeUndefined();
  const refused = await member.guacamole(["maintenance", "off", "m2"]);
  expect(refused.code).toBe(3);
  expect(refused.err).toContain(wording("no-operator-stopped-postgresql"));
});
