import { afterEach, beforeEach, expect, test } from "bun:test";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

const request = ["break-glass", "request", "--reason", "INC-1", "--from", "10.0.0.7"];

test("a request ends when the primary lets the role in, with the whole command", async () => {
  let looks = 0;
  member.onSleep = () => {
    looks += 1;
    const { fake } = member;
    const held = (fake.state?.breakGlass ?? []).map(({ id, role }) => ({ id, role, why: null }));
    const grants = held.map((each) => ({ ...each, durationMs: 9, expiresAtMs: 9, remainingMs: 60_000 }));
    const breakGlass = { problem: null, grants };
    if (looks === 3 && fake.local !== null) fake.local = { ...fake.local, breakGlass };
  };
  const { code, out } = await member.guacamole(request);
  const role = member.fake.state?.breakGlass?.[0]?.role;
  expect([code, looks]).toEqual([0, 3]);
  expect(out).toContain(`\n  psql 'postgresql://${role}@m1.test:5432,`);
  expect(out).toMatch(/target_session_attrs=read-write&connect_timeout=5&.*&sslmode=require'\n/);
  expect(out.split(/password +(\S+)/.exec(out)?.[1] ?? "")).toHaveLength(2);
  expect(out).not.toContain(wording("not-yet"));
});

test("the password is printed even if the login does not work in time", async () => {
  const { code, out } = await member.guacamole(request);
  expect(code).toBe(0);
  expect(out).toContain("password  ");
  expect(out).toContain(wording("not-yet-on-primary-guacamole"));
});
