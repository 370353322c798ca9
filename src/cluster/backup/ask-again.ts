/**
 * A slow storage takes longer for a list of backups than one call may. The supervisor goes on listing, and the next call joins that list:
 * so whoever can wait asks again, which works with hosts of every release.
 */
import type { Clock } from "../../base/clock.ts";
import { err } from "../../base/result.ts";
import type { Ask } from "../host-calls.ts";

/** A member gives its supervisor up this much before the call's own deadline, at most. */
const EARLIER_MS = 1_500;

/** @param isWanted whether to ask once more, after so many calls have run out of time. Any other error is the answer. */
export function askingAgain(ask: Ask, clock: Clock, isWanted: (calls: number) => boolean): Ask {
  return async (memberId, call, request) => {
    const beganMs = clock.nowMs();
    for (let calls = 1; ; calls += 1) {
      const askedMs = clock.nowMs();
      const answer = await ask(memberId, call, request);
      if (answer.ok || clock.nowMs() - askedMs < call.deadlineMs - EARLIER_MS) return answer;
      if (isWanted(calls)) continue;
      const seconds = Math.round((clock.nowMs() - beganMs) / 1_000);
      return err(`the host or its backup storage has not responded for ${seconds} seconds (${answer.error})`);
    }
  };
}
