import { expect, test } from "bun:test";
import {
  LogicalSlotLoop,
  type LogicalSlotLoopOptions,
} from "../../../src/agent/replication/logical-slot-loop.ts";
import { drive } from "../../support/drive.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { untilTrue } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";
import { M1, PRIMARY, stateOf, statusOf } from "../api/fixture.ts";

/** What a primary with `wal_level = replica` reports, after some turns, of a slot that is made after its first look. */
async function reported(postgresMajor: number) {
  const slot = { name: "etl", database: "app", isActive: true, isKept: true, isLost: false, isCopy: false };
  let [looks, turns] = [0, 0];
  const parts = {
    selfId: M1,
    consensus: { state: stateOf(), observations: new Map(), onChange: () => () => {} },
    server: {
      logicalSlots: async () => {
        looks += 1;
        return { version: `${postgresMajor}.4`, logical: looks > 1 ? [slot] : [], members: [] };
      },
    },
    status: () => statusOf(M1, PRIMARY, { postgresMajor }),
    clock: {
      sleep: (_: number, signal: AbortSignal) => {
        turns += 1;
        return realClock.sleep(1, signal);
      },
    },
  } as unknown as LogicalSlotLoopOptions & Parameters<typeof drive>[1];
  const loop = new LogicalSlotLoop(parts);
  const driver = drive(loop, parts);
  await untilTrue("it has turned", () => turns >= (postgresMajor < 19 ? 1 : 3));
  await driver.stop();
  return { status: loop.reports().logical, looks };
}

test("a slot that PostgreSQL 19 makes without wal_level = logical is reported as one that nothing copies", async () => {
  const { status } = await reported(19);
  expect(status?.slots.map(({ name }) => name)).toEqual(["etl"]);
  expect(status?.problem).toContain(wording("only-with-wal-level-logical"));
  expect(await reported(18)).toEqual({ status: null, looks: 1 });
});
