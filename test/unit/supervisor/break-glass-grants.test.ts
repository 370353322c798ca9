import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { SupervisedGrant } from "../../../src/cluster/roles/break-glass.ts";
import {
  breakGlassRules,
  type ClockReadings,
  endIfExpired,
  mergeGrants,
  type StoredGrant,
  statusOf,
} from "../../../src/supervisor/roles/break-glass-grants.ts";
import { wording } from "../../support/wording/wording.ts";

const HOUR = 3_600_000;
/** The wall clock is far from the host's own time, and at first as far as it should be. */
const WALL = 1_700_000_000_000;
const at = (hostMs: number, wallMs = WALL + hostMs, bootId = "boot-1"): ClockReadings => ({
  bootId,
  hostMs,
  wallMs,
});
const wanted = (over: Partial<SupervisedGrant> = {}): SupervisedGrant => ({
  id: "g1",
  role: "guacamole_bg_1",
  address: "10.0.0.7/32",
  durationMs: HOUR,
  expiresAtMs: WALL + HOUR,
  isOver: false,
  knownMs: 0,
  ...over,
});

function only(kept: readonly StoredGrant[]): StoredGrant {
  const [grant] = kept;
  if (grant === undefined || kept.length > 1) throw new Error(`there are ${kept.length} grants`);
  return grant;
}

const isOver = (grant: StoredGrant) => grant.over !== null;

describe("the time of a grant", () => {
  test("is counted from when this host first learnt of it, minus the time that its member knew it", () => {
    expect(only(mergeGrants([], [wanted()], at(0))).untilMs).toBe(HOUR);
    expect(only(mergeGrants([], [wanted({ knownMs: 600_000 })], at(1_000))).untilMs).toBe(
      1_000 + HOUR - 600_000,
    );
  });

  test("does not start again when the grant is repeated, and the next supervisor of this boot finds it", () => {
    const first = mergeGrants([], [wanted()], at(0));
    const found = JSON.parse(JSON.stringify(first)) as typeof first;
    expect(only(mergeGrants(found, [wanted()], at(600_000))).untilMs).toBe(HOUR);
    expect(isOver(endIfExpired(only(found), at(HOUR - 1)))).toBe(false);
    expect(isOver(endIfExpired(only(found), at(HOUR)))).toBe(true);
  });

  test("ends earlier if the wall clock says so, and not later if that is set back", () => {
    const grant = only(mergeGrants([], [wanted()], at(0)));
    expect(isOver(endIfExpired(grant, at(1_000, WALL + HOUR)))).toBe(true);
    expect(isOver(endIfExpired(grant, at(HOUR, WALL - 24 * HOUR)))).toBe(true);
    expect(statusOf(grant, at(HOUR / 2, WALL - HOUR)).remainingMs).toBe(HOUR / 2);
    expect(statusOf(grant, at(1_000, WALL + HOUR - 5)).remainingMs).toBe(5);
  });

  test("is over after a reboot, because nobody knows how long the host was down", () => {
    const grant = only(mergeGrants([], [wanted()], at(0)));
    expect(endIfExpired(grant, at(10, WALL + 10, "boot-2")).over?.why).toContain(
      wording("host-was-rebooted"),
    );
  });

  test("grows only by an extension", () => {
    const before = mergeGrants([], [wanted()], at(0));
    const longer = wanted({ durationMs: 2 * HOUR, expiresAtMs: WALL + 2 * HOUR });
    const after = mergeGrants(before, [longer], at(HOUR / 2));
    expect(only(after).untilMs).toBe(2 * HOUR);
    expect(only(mergeGrants(after, [longer], at(HOUR))).untilMs).toBe(2 * HOUR);
  });

  test("is over for good: no extension and no clock restores it", () => {
    const over = [endIfExpired(only(mergeGrants([], [wanted()], at(0))), at(HOUR))];
    const longer = wanted({ durationMs: 5 * HOUR, expiresAtMs: WALL + 5 * HOUR });
    expect(isOver(only(mergeGrants(over, [longer], at(HOUR + 1))))).toBe(true);
    expect(isOver(endIfExpired(only(over), at(10, WALL)))).toBe(true);
  });

  test("is over when the grant is revoked, or when nobody knows it any more; then it is forgotten", () => {
    const before = mergeGrants([], [wanted()], at(0));
    expect(isOver(only(mergeGrants(before, [wanted({ isOver: true })], at(5))))).toBe(true);
    const unknown = mergeGrants(before, [], at(5));
    expect(isOver(only(unknown))).toBe(true);
    expect(mergeGrants(unknown, [], at(6))).toEqual([]);
  });

  test("is never more than was granted in all, whatever happens to clocks, supervisors and messages", async () => {
    const step = fc.record({
      passedMs: fc.integer({ min: 0, max: HOUR / 2 }),
      wallJumpMs: fc.integer({ min: -48 * HOUR, max: 48 * HOUR }),
      what: fc.constantFrom("look", "tell", "restart"),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        let hostMs = 0;
        let kept = mergeGrants([], [wanted()], at(0));
        let jumpMs = 0;
        for (const { passedMs, wallJumpMs, what } of steps) {
          hostMs += passedMs;
          jumpMs += wallJumpMs;
          const clocks = at(hostMs, WALL + hostMs + jumpMs);
          if (what === "restart") kept = JSON.parse(JSON.stringify(kept)) as typeof kept;
          if (what === "tell") kept = mergeGrants(kept, [wanted()], clocks);
          const before = kept.map(isOver);
          kept = kept.map((grant) => endIfExpired(grant, clocks));
          kept.forEach((grant, index) => {
            if (hostMs >= HOUR || before[index] === true) expect(isOver(grant)).toBe(true);
          });
        }
      }),
    );
  });
});

test("the rules of a grant let the role in from its address over TLS only; after its end they let it in nowhere", () => {
  const grant = only(mergeGrants([], [wanted()], at(0)));
  const refusals = [
    "host all guacamole_bg_1 all reject",
    "host replication guacamole_bg_1 all reject",
    "local all guacamole_bg_1 reject",
    "local replication guacamole_bg_1 reject",
  ];
  expect(breakGlassRules([grant])).toEqual([
    "hostssl all guacamole_bg_1 10.0.0.7/32 scram-sha-256",
    ...refusals,
  ]);
  expect(breakGlassRules([endIfExpired(grant, at(HOUR))])).toEqual(refusals);
});
