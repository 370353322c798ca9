/**
 * Repeats a host call that has timed out. On slow storage, listing the backups takes longer than one call may
 * last. The supervisor continues the listing, and the next call waits for that same listing. So a caller that
 * can wait asks again, which works with hosts of every release.
 */
import type { Clock } from "../../base/clock.ts";
import { err } from "../../base/result.ts";
import type { Ask } from "../host-calls.ts";

/**
 * A member stops waiting for its supervisor at most this long before the call's own deadline. An error within
 * this margin is therefore treated as a timeout.
 */
const EARLIER_MS = 1_500;

/**
 * Wraps `ask` so that a call that times out is repeated. Any other error is returned at once.
 *
 * @param isWanted decides whether to ask once more, given the number of calls that have timed out.
 */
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
