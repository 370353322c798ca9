import { expect, test } from "bun:test";
import { PowerfulRolesLoop } from "../../../src/agent/roles/powerful-roles-loop.ts";
import type { Clock } from "../../../src/base/clock.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { ObservedCatalog, ObservedRole } from "../../../src/cluster/roles/catalog.ts";
import type { PowerfulRoles } from "../../../src/cluster/roles/declared.ts";
import { drive } from "../../support/drive.ts";
import { ownMember } from "../../support/own-member.ts";
import { BLANK } from "../../support/roles/catalog-model.ts";
import { createFake, M1, PRIMARY, STANDBY, stateOf, statusOf } from "../api/fixture.ts";

const memberOf = (...roles: readonly string[]): ObservedRole => ({
  ...BLANK,
  memberOf: roles.map((role) => ({ role, isAdmin: false, grantor: "postgres" })),
});
const BOSS = { ...BLANK, superuser: true };

test("privileged roles are recorded once, and again when they change", async () => {
  const fake = createFake();
  fake.state = stateOf();
  const roles = new Map([
    ["postgres", BOSS],
    ["ops", memberOf("postgres", "staff")],
    ["anna", memberOf("ops")],
    ["app", BLANK],
  ]);
  const recorded: PowerfulRoles[] = [];
  const waits: number[] = [];
  let [isPrimary, isHeard] = [true, true];
  let wake = () => {};
  const clock: Clock = {
    nowMs: () => 0,
    wallMs: () => 0,
    sleep: (durationMs, signal) =>
      new Promise((resolve, reject) => {
        waits.push(durationMs);
        signal?.addEventListener("abort", () => reject(signal.reason));
        wake = resolve;
      }),
  };
  const pass = async () => {
    wake();
    fake.changed();
    for (let turn = 0; turn < 50; turn += 1) await Promise.resolve();
  };
  const consensus = fake.ports.consensus();
  if (consensus === null) throw new Error("the fixture has one");
  const observed = (): ObservedCatalog => ({
    now: "",
    major: 18,
    roles: new Map(roles),
    databases: new Map(),
  });
  const loop = new PowerfulRolesLoop({
    ...ownMember(consensus),
    catalog: {
      readFingerprint: async () => ({ fingerprint: JSON.stringify([...roles]), now: "" }),
      read: async () => observed(),
      close: async () => {},
    },
    status: () => statusOf(M1, isPrimary ? PRIMARY : STANDBY),
  });
  fake.onCommand = (command) => {
    if (command.change.kind === "record-powerful-roles") recorded.push(command.change.roles);
    if (isHeard) fake.state = apply(fake.state, command).state;
  };
  const driver = drive(loop, { consensus, clock, log: fake.ports.log });
  await pass();
  await pass();
  expect(recorded).toHaveLength(1);
  expect(fake.state?.powerfulRoles).toMatchObject({ anna: ["ops", "postgres", "staff"], postgres: [] });
  expect(fake.state?.powerfulRoles).not.toHaveProperty("app");
  expect(waits.at(-1)).toBe(60_000);
  // Back to what it was before anybody has noted that it was different.
  isHeard = false;
  roles.set("app", memberOf("ops"));
  await pass();
  isHeard = true;
  await pass();
  expect(fake.state?.powerfulRoles).toHaveProperty("app");
  roles.set("app", BLANK);
  await pass();
  expect(fake.state?.powerfulRoles).not.toHaveProperty("app");
  isPrimary = false;
  roles.set("app", BOSS);
  await pass();
  expect(recorded).toHaveLength(4);
  await driver.stop();
});
