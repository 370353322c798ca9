import { expect, test } from "bun:test";
import type { PostgresStatus } from "../../../../src/cluster/observation.ts";
import {
  type PromotionProgress,
  updatePromotionProgress,
} from "../../../../src/decision/failover/promotion-progress.ts";
import { epoch, id, lsn, observation, pledgedStandby, reign, timeline } from "../../../support/situation.ts";

const PROMOTING = reign({ lineage: null });
const at = (replayed: number) =>
  new Map([[id("m1"), observation("m1", { postgres: pledgedStandby(500, { replayedLsn: lsn(replayed) }) })]]);

test("seeReplay() counts from the last progress of the appointed member", () => {
  const first = updatePromotionProgress(null, PROMOTING, at(100), 1_000);
  expect(first).toEqual({ epoch: epoch(1), replayedLsn: lsn(100), sinceMs: 1_000 });
  const still = updatePromotionProgress(first, PROMOTING, at(100), 2_000);
  expect(still).toBe(first);
  expect(updatePromotionProgress(still, PROMOTING, new Map(), 2_500)).toBe(first);
  expect(updatePromotionProgress(still, PROMOTING, at(101), 3_000)).toMatchObject({ sinceMs: 3_000 });
  expect(
    updatePromotionProgress(still, reign({ lineage: null, epoch: epoch(2) }), at(50), 4_000),
  ).toMatchObject({
    replayedLsn: lsn(50),
    sinceMs: 4_000,
  });
  expect(updatePromotionProgress(still, reign(), at(101), 5_000)).toBeNull();
});

test("seeReplay() notes the end of the server that was told to promote, and of no earlier one", () => {
  const starting = { kind: "starting", detail: "" } as const;
  const hasEnded = (...looks: readonly (readonly [walEpoch: number, instance: string])[]) =>
    looks.reduce(
      (seen, [walEpoch, instance]) => {
        const told = { postgres: starting, promises: { walEpoch: epoch(walEpoch) }, more: { instance } };
        return updatePromotionProgress(
          seen,
          PROMOTING,
          new Map([[id("m1"), observation("m1", told)]]),
          2_000,
        );
      },
      { epoch: epoch(1), replayedLsn: lsn(100), sinceMs: 0 } as ReturnType<typeof updatePromotionProgress>,
    )?.hasEnded;
  expect(hasEnded([0, "a"], [0, "b"], [1, "b"], [1, "b"])).toBeUndefined();
  expect(hasEnded([0, "a"], [1, "a"], [1, "b"])).toBe(true);
});

test("a server that exits while it replays up to its appointment has ended the promotion", () => {
  const appointed = reign({
    epoch: epoch(2),
    lineage: null,
    appointedAt: { timeline: timeline(2), lsn: lsn(500) },
  });
  const hasEndedAfter = (first: PostgresStatus) => {
    const look = (postgres: PostgresStatus, instance: string) =>
      new Map([[id("m1"), observation("m1", { postgres, more: { instance } })]]);
    const seen = updatePromotionProgress(null, appointed, look(first, "a"), 1_000);
    return updatePromotionProgress(seen, appointed, look({ kind: "starting", detail: "" }, "b"), 2_000)
      ?.hasEnded;
  };
  expect(hasEndedAfter(pledgedStandby(500, { replayedLsn: lsn(499) }))).toBe(true);
  // A server that has replayed everything may be restarted for its rule, and one with less WAL is an earlier one.
  for (const first of [pledgedStandby(500), pledgedStandby(499)])
    expect(hasEndedAfter(first)).toBeUndefined();
});

test("the restart of a server whose replay is blocked ends the promotion only after the promote signal", () => {
  const appointedAt = { timeline: timeline(2), lsn: lsn(500) };
  const appointed = reign({ epoch: epoch(2), lineage: null, appointedAt });
  const behind = { replayedLsn: lsn(499) };
  const hasEndedWith = (walEpoch: number) => {
    const look = (postgres: PostgresStatus, instance: string) => {
      const status = { postgres, promises: { walEpoch: epoch(walEpoch) }, more: { instance } };
      return new Map([[id("m1"), observation("m1", status)]]);
    };
    return [
      look(pledgedStandby(500, behind), "a"),
      look(pledgedStandby(500, { ...behind, isHeldUp: true }), "a"),
      look(pledgedStandby(500, behind), "b"),
    ].reduce<PromotionProgress | null>(
      (seen, next) => updatePromotionProgress(seen, appointed, next, 1_000),
      null,
    )?.hasEnded;
  };
  expect([hasEndedWith(1), hasEndedWith(2)]).toEqual([undefined, true]);
});
