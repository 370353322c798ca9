import { afterAll, afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Epoch } from "../../../src/base/ids.ts";
import { SupervisorHandover } from "../../../src/supervisor/process/hand-over.ts";
import type { SupervisorReport, SupervisorResponse } from "../../../src/supervisor/socket/protocol.ts";
import { StateLock, statePaths } from "../../../src/supervisor/state-directory.ts";
import { realClock } from "../../support/postgres/postgres-clock.ts";
import { EMPTY_REPORT, RUNNING_POSTMASTER } from "../../support/supervisor-report.ts";

const root = mkdtempSync(join(tmpdir(), "guacamole-hand-over-"));
const paths = statePaths(join(root, "data"));
mkdirSync(paths.stateDirectory);
afterAll(() => rmSync(root, { recursive: true }));

const ASKED = { kind: "hand-over" } as const;
const WORK = { kind: "clone", phase: "copying", doneBytes: null, totalBytes: null } as const;
const PROMOTED = { ...RUNNING_POSTMASTER, isPromoted: true };

function seen(changes: Partial<SupervisorReport> = {}): SupervisorResponse {
  return { ok: true, look: { ...EMPTY_REPORT, ...changes } };
}

let lock: StateLock;
beforeEach(() => {
  lock = new StateLock(paths);
  expect(lock.take()).toBe(true);
});
afterEach(() => lock.release());

describe("the place of a supervisor", () => {
  test.each([
    ["a clone is under way", { work: WORK }, "clone"],
    ["PostgreSQL is being promoted", { postmaster: PROMOTED, hasStandbySignal: true }, "promoted"],
  ])("is not given up while %s", async (_what, changes, why) => {
    const handOver = new SupervisorHandover(lock, realClock);
    const answer = await handOver.runRequest(ASKED, async () => handOver.answer(seen(changes)));
    expect(answer).toMatchObject({ ok: false, message: expect.stringContaining(why) });
    expect(await handOver.runRequest({ kind: "reload" }, async () => seen())).toEqual(seen());
  });

  test("is not given up during a change, and no change begins afterwards", async () => {
    const handOver = new SupervisorHandover(lock, realClock);
    const pledging = Promise.withResolvers<SupervisorResponse>();
    const pledged = handOver.runRequest({ kind: "pledge", epoch: 1 as Epoch }, () => pledging.promise);
    expect(handOver.answer(seen())).toMatchObject({ ok: false });
    pledging.resolve(seen());
    await pledged;

    expect(handOver.answer(seen({ postmaster: PROMOTED, hasStandbySignal: false }))).toMatchObject({
      ok: true,
    });
    let isBegun = false;
    const begin = async () => {
      isBegun = true;
      return seen();
    };
    expect(await handOver.runRequest({ kind: "pledge", epoch: 2 as Epoch }, begin)).toMatchObject({
      ok: false,
    });
    expect(isBegun).toBe(false);
  });

  test("is taken back with the lock if the next supervisor has crashed", async () => {
    const handOver = new SupervisorHandover(lock, realClock);
    expect(handOver.answer(seen())).toMatchObject({ ok: true });
    handOver.onAnswerSent();
    expect(await handOver.granted).toBe("granted");
    const next = new StateLock(paths);
    const tried = Promise.withResolvers<void>();
    const takenBack = handOver.releaseLockUntilReplacementFails(tried.resolve);
    expect(next.take()).toBe(true);
    await tried.promise;
    next.release();
    await takenBack;

    expect(next.take()).toBe(false);
    expect(await handOver.runRequest({ kind: "reload" }, async () => seen())).toEqual(seen());
  });
});
