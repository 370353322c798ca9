import { afterEach, beforeEach, expect, test } from "bun:test";
import type { MemberStatus } from "../../../../src/cluster/observation.ts";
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
    const breakGlass = { problem: null, grants, database: "template1" };
    if (looks === 3 && fake.local !== null) fake.local = { ...fake.local, breakGlass };
  };
  const { code, out } = await member.guacamole(request);
  const role = member.fake.state?.breakGlass?.[0]?.role;
  expect([code, looks]).toEqual([0, 3]);
  expect(out).toContain(`\n  psql 'postgresql://${role}@m1.test:5432,`);
  expect(out).toContain("/template1?");
  expect(out).toMatch(/target_session_attrs=read-write&connect_timeout=5&.*&sslmode=require'\n/);
  expect(out.split(/password +(\S+)/.exec(out)?.[1] ?? "")).toHaveLength(2);
  expect(out).not.toContain(wording("not-yet"));
});

function reportOnPrimary(fields: Partial<MemberStatus>): void {
  const { fake } = member;
  if (fake.local !== null) fake.local = { ...fake.local, ...fields };
}

const ends = () => member.fake.state?.breakGlass?.map(({ ended }) => ended?.why ?? null) ?? [];

/** Adds somebody else's request, which needs one approval. @returns its id. */
async function requestOfAnother(): Promise<string> {
  await member.guacamole([...request, "--no-wait"]);
  const { fake } = member;
  const [grant] = fake.state?.breakGlass ?? [];
  if (fake.state === null || grant === undefined) throw new Error("nothing was requested");
  const waiting = { ...grant, by: "ann", approvalsNeeded: 1, openedAtMs: null };
  fake.state = { ...fake.state, breakGlass: [waiting] };
  return grant.id;
}

test("a request whose login does not work fails with the cause, and stays", async () => {
  reportOnPrimary({ breakGlass: { grants: [], problem: "the disk is full", database: "postgres" } });
  const { code, out, err } = await member.guacamole(request);
  expect([code, ends()]).toEqual([5, [null]]);
  expect(out).toContain("password  ");
  expect(err).toContain(`break-glass revoke ${member.fake.state?.breakGlass?.[0]?.id}`);
  expect(err).toContain("the disk is full");
});

test("a last approval whose login does not work fails, and stays", async () => {
  const { code } = await member.guacamole(["break-glass", "approve", await requestOfAnother()]);
  expect([code, ends()]).toEqual([5, [null]]);
});

test("a request that does not wait prints the password, and stays", async () => {
  const { code, out } = await member.guacamole([...request, "--no-wait"]);
  expect([code, ends()]).toEqual([0, [null]]);
  expect(out).toContain("password  ");
  expect(out).toContain(wording("not-yet-on-primary-guacamole"));
});

test("the password is printed, with an unknown result, if the member stops answering", async () => {
  member.onSleep = () => {
    member.fake.state = null;
  };
  const { code, out } = await member.guacamole(request);
  expect(code).toBe(6);
  expect(out).toContain("password  ");
});

test("a report of a locked superuser refuses nothing, and the failure names the repair", async () => {
  reportOnPrimary({ entry: { why: "it may not log in", remedy: "ALTER ROLE postgres LOGIN" } });
  const { code, err } = await member.guacamole(request);
  expect([code, ends()]).toEqual([5, [null]]);
  expect(err).toMatch(/ALTER ROLE postgres LOGIN.*'Repair the superuser'/s);
});
