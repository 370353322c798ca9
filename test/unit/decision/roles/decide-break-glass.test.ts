import { describe, expect, test } from "bun:test";
import type {
  BreakGlassGrant,
  BreakGlassRole,
  SupervisedGrantStatus,
} from "../../../../src/cluster/roles/break-glass.ts";
import {
  type BreakGlassView,
  decideBreakGlass,
  decideGrantEnd,
} from "../../../../src/decision/roles/decide-break-glass.ts";

const HOUR = 3_600_000;
const ROLE = "guacamole_bg_1";
const GRANT: BreakGlassGrant = {
  id: "g1",
  role: ROLE,
  verifier: "SCRAM-SHA-256$…",
  reason: "INC-1",
  by: "ann",
  address: "10.0.0.7/32",
  requestedAtMs: 0,
  durationMs: HOUR,
  approvalsNeeded: 0,
  approvals: [],
  openedAtMs: 0,
  extensions: [],
  ended: null,
};
const HELD: SupervisedGrantStatus = {
  id: "g1",
  role: ROLE,
  durationMs: HOUR,
  expiresAtMs: HOUR,
  remainingMs: HOUR,
  why: null,
};
const OVER: SupervisedGrantStatus = { ...HELD, remainingMs: null, why: "its time has expired" };
const FOUND: BreakGlassRole = { name: ROLE, isOpen: true, validUntilMs: HOUR };
const ENDED: BreakGlassGrant = { ...GRANT, verifier: null, ended: { atMs: 9, by: "bob", why: "revoked" } };

function steps(over: Partial<BreakGlassView>): readonly string[] {
  const view = {
    grants: [GRANT],
    guarded: [HELD],
    knownMs: () => 7,
    isPrimary: true,
    roles: [],
    nowWallMs: 10,
  };
  return decideBreakGlass({ ...view, ...over }).map((step) =>
    step.kind === "guard"
      ? `guard ${step.grants.map(({ id, isOver }) => `${id}${isOver ? " over" : ""}`)}`
      : step.kind,
  );
}

describe("a member with a break-glass grant", () => {
  test("gives it to the supervisor before it creates the role", () => {
    expect(steps({ guarded: [] })).toEqual(["guard g1"]);
    expect(steps({})).toEqual(["open-role"]);
    expect(steps({ roles: [FOUND] })).toEqual([]);
  });

  test("creates no role if it has ended on the supervisor or by the wall clock", () => {
    expect(steps({ guarded: [OVER] })).toEqual([]);
    expect(steps({ nowWallMs: HOUR })).toEqual([]);
  });

  test("removes roles without an open grant", () => {
    expect(steps({ roles: [FOUND], guarded: [OVER] })).toEqual(["close-role"]);
    expect(steps({ roles: [FOUND], nowWallMs: HOUR })).toEqual(["close-role"]);
    expect(steps({ grants: [ENDED], guarded: [OVER], roles: [FOUND] })).toEqual(["close-role"]);
    // A new primary that never heard of its grant: it came with replication.
    expect(steps({ grants: [], guarded: [], roles: [FOUND] })).toEqual(["close-role"]);
  });

  test("creates its role before it removes a locked one, but locks an open one first", () => {
    const locked = { ...FOUND, name: "guacamole_bg_old", isOpen: false };
    expect(steps({ roles: [locked], guarded: [] })).toEqual(["guard g1"]);
    expect(steps({ roles: [locked] })).toEqual(["open-role"]);
    expect(steps({ roles: [locked, FOUND] })).toEqual(["close-role"]);
    expect(steps({ roles: [locked], knownMs: () => HOUR })).toEqual(["close-role", "open-role"]);
    expect(steps({ roles: [{ ...locked, isOpen: true }] })).toEqual(["close-role", "open-role"]);
  });

  test("gives it to the supervisor on standbys too, and changes no roles there", () => {
    expect(steps({ guarded: [], isPrimary: false, roles: null })).toEqual(["guard g1"]);
    expect(steps({ isPrimary: false, roles: null })).toEqual([]);
  });

  test("passes on extensions and ends, and does not open it before it is approved", () => {
    const longer = { ...GRANT, durationMs: 2 * HOUR };
    expect(steps({ grants: [longer], roles: [FOUND] })).toEqual(["guard g1", "open-role"]);
    expect(steps({ grants: [ENDED], roles: [] })).toEqual(["guard g1 over"]);
    expect(steps({ grants: [{ ...GRANT, openedAtMs: null }], guarded: [], roles: [] })).toEqual([]);
  });

  test("repairs a role that differs from its grant", () => {
    expect(steps({ roles: [{ ...FOUND, isOpen: false }] })).toEqual(["open-role"]);
    expect(steps({ roles: [{ ...FOUND, validUntilMs: null }] })).toEqual(["open-role"]);
  });

  test("forgets grants that ended long ago", () => {
    const late = HOUR + 10;
    expect(steps({ grants: [ENDED], guarded: [OVER], nowWallMs: late })).toEqual(["guard "]);
    expect(steps({ grants: [ENDED], guarded: [], nowWallMs: late })).toEqual([]);
  });
});

describe("the leader records the end of a grant", () => {
  const status = (held: SupervisedGrantStatus) => ({ grants: [held], problem: null, database: "postgres" });

  test("by its wall clock, or when the primary's host reports it", () => {
    const expired = { kind: "end-break-glass", grantId: "g1", why: "expired" } as const;
    expect(decideGrantEnd([GRANT], status(HELD), 10)).toBeNull();
    expect(decideGrantEnd([GRANT], undefined, HOUR)).toEqual(expired);
    expect(decideGrantEnd([GRANT], status(OVER), 10)).toEqual(expired);
    // It was extended since: that host has not heard of it yet.
    expect(decideGrantEnd([{ ...GRANT, durationMs: 2 * HOUR }], status(OVER), 10)).toBeNull();
    expect(decideGrantEnd([ENDED], status(OVER), HOUR)).toBeNull();
  });

  test("after an hour without approval", () => {
    const waiting = { ...GRANT, openedAtMs: null };
    expect(decideGrantEnd([waiting], undefined, HOUR - 1)).toBeNull();
    expect(decideGrantEnd([waiting], undefined, HOUR)).toMatchObject({ why: "not-approved" });
  });
});
