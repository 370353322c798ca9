import { expect, test } from "bun:test";
import type { Clock } from "../../../../src/base/clock.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { retryingOnTimeout } from "../../../../src/cluster/backup/ask-again.ts";
import { BACKUP_STORAGE } from "../../../../src/cluster/backup/calls.ts";
import type { CallHost } from "../../../../src/cluster/host-calls.ts";
import { wording } from "../../../support/wording/wording.ts";

/** Of a host that lists its storage for so long, and whose supervisor is given up a second before the call. Three calls are allowed. */
async function askHost(listMs: number, failure?: string) {
  let [nowMs, calls] = [0, 0];
  const ask: CallHost = async (_id, { deadlineMs }) => {
    calls += 1;
    nowMs = Math.min(listMs, nowMs + deadlineMs - 1_000);
    if (nowMs < listMs) return err("late");
    return failure === undefined ? ok(null as never) : err(failure);
  };
  const patient = retryingOnTimeout(ask, { nowMs: () => nowMs } as Clock, (count) => count < 3);
  const answer = await patient("m1" as MemberId, BACKUP_STORAGE, null);
  return [calls, answer.ok ? "listed" : answer.error];
}

test("a slow storage is asked until it has listed, and a silent one only so often", async () => {
  expect(await askHost(100)).toEqual([1, "listed"]);
  expect(await askHost(30_000)).toEqual([3, "listed"]);
  expect(await askHost(60_000)).toEqual([
    3,
    expect.stringContaining(wording("has-not-answered-for-seconds", "42")),
  ]);
});

test("a failure is the answer", async () => {
  expect(await askHost(100, "403")).toEqual([1, "403"]);
  expect(await askHost(20_000, "503")).toEqual([2, "503"]);
});
