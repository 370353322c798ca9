import { afterEach, beforeEach, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { UNCHOSEN_POOLER } from "../../../../src/cluster/pooler/pooler-spec.ts";
import { regex, wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, M2, M3 } from "../../api/fixture.ts";
import { REPORT, setPooler } from "../../api/pooler/pooled.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  const { fake } = member;
  applyCommands(fake);
  for (const id of [M1, M2]) setPooler(fake, id, { spec: UNCHOSEN_POOLER, standby: "m1" });
  fake.hosts["describe-pooler"] = () => ok(REPORT);
  fake.hosts["reconnect-pooler"] = () => ok({ ended: 4, left: 1 });
  fake.hosts["end-pooled-clients"] = () => ok({ ended: 0, left: 0 });
  fake.hosts["end-sessions"] = () => ok({ isKnown: true, ended: 2, left: 0 });
});
afterEach(() => member.close());

const run = (line: string) => member.guacamole(line.split(" "));

test("reconnect asks the hosts with a pooler, and fails with the name of one that does not answer", async () => {
  const done = await run("pooler reconnect orders");
  expect(done.code).toBe(0);
  expect(done.out).toMatch(regex`\nm1 +4 +1\nm2 +4 +1\n\n${wording("those-in-use-close")}`);
  member.fake.hosts["reconnect-pooler"] = (id) => (id === M2 ? err("away") : ok({ ended: 4, left: 0 }));
  const partly = await run("pooler reconnect");
  expect(partly).toMatchObject({ code: 6, out: expect.stringMatching(/^m2 +unknown +unknown$/m) });
  expect(partly.err).toContain(wording("of-has-not-answered", "pooler", "m2", "away"));
});

test("disconnect succeeds only if every host has counted none left", async () => {
  expect((await run("role disconnect app")).code).toBe(0);
  member.fake.hosts["end-sessions"] = (id) =>
    id === M3 ? err("away") : ok({ isKnown: true, ended: 2, left: id === M2 ? 1 : 0 });
  const { code, err: said } = await run("role disconnect app");
  expect(code).toBe(6);
  expect(said).toContain(wording("of-still-has", "server", "m2", "1"));
  expect(said).toContain(wording("of-has-not-answered", "server", "m3", "away"));
});

test("only the primary can say that there is no such role, and guacamole's own stay", async () => {
  const none = ok({ isKnown: false, ended: 0, left: 0 });
  member.fake.hosts["end-sessions"] = () => none;
  expect((await run("role disconnect ap")).err).toContain(wording("there-is-no-role", "ap"));
  member.fake.hosts["end-sessions"] = (id) => (id === M1 ? err("away") : none);
  expect((await run("role disconnect ap")).code).toBe(6);
  for (const role of ["postgres", "guacamole_pooler"])
    expect((await run(`role disconnect ${role}`)).err).toContain("guacamole");
});

test("the two guards are stored only while they differ from the default, and say what they cost", async () => {
  const { out, err: said } = await run("pooler set --reset no --read-fallback none --no-wait");
  expect(said).toContain(wording("reach-next-client"));
  expect(said).toContain(wording("no-standby-serves-readers", "m1, m2"));
  expect(out).toContain(wording("no-reset-between-clients"));
  expect(out).toContain(wording("no-readers-on-primary"));
  await run("pooler set --pool-size 5 --no-wait");
  expect(member.fake.state?.spec.pooler).toMatchObject({ reset: false, readFallback: "none" });
  await run("pooler set --pool-size 20 --reset yes --read-fallback primary --no-wait");
  expect(member.fake.state?.spec.pooler).toEqual(UNCHOSEN_POOLER);
});
