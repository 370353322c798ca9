import { afterEach, beforeEach, expect, test } from "bun:test";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { recorded } from "../../../support/wording/outputs.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, PRIMARY, statusOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

const EMPTY = { name: "backup", restartLsn: null, keptBytes: 0, isActive: false };

test("slot add waits until the primary has it, and slot remove drops it", async () => {
  const slot = { ...EMPTY, restartLsn: 16 as Lsn };
  member.onSleep = () => {
    member.fake.local = statusOf(M1, PRIMARY, { slots: { generation: 2, slots: [slot] } });
  };
  const added = await member.guacamole(["slot", "add", "backup"]);
  expect([added.code, added.err]).toEqual([0, ""]);
  expect(added.out.split("\n").slice(0, 3).join("\n")).toEqual(recorded("slot-on-the-primary"));
  expect(added.out).toMatch(/^backup +m1 +0\/10 +0 B +yes\nbackup +m2 +- +-$/m);
  expect((await member.guacamole(["slot", "remove", "backup"])).out).toContain(wording("is-being-dropped"));
});

test("slot add says why the primary does not have it", async () => {
  const slot = { ...EMPTY, problem: "a logical replication slot has this name" };
  member.fake.local = statusOf(M1, PRIMARY, { slots: { generation: 2, slots: [slot] } });
  const { code, err } = await member.guacamole(["slot", "add", "backup"]);
  expect(code).toBe(6);
  expect(err).toContain(wording("does-not-have-it-yet", slot.problem));
  expect((await member.guacamole(["slot", "list", "--output", "json"])).code).toBe(0);
});

test("Ctrl-C on a terminal keeps the slot", async () => {
  await member.guacamole(["slot", "add", "backup", "--no-wait"]);
  const terminal = { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err() {} };
  const ports = { terminal, interrupted: AbortSignal.abort(), enterPressed: async () => {} };
  const before = member.fake.state;
  expect((await member.guacamole(["slot", "remove", "backup"], ports)).code).toBe(3);
  expect(member.fake.state).toBe(before);
});
