/**
 * Repeats a host call that has timed out. On slow storage, listing the backups takes longer than one call may
 * last. The supervisor continues the listing, and the next call waits for that same listing. So a caller that
 * can wait asks again.
 */
import type { Clock } from "../../base/clock.ts";
import { err } from "../../base/result.ts";
import type { CallHost } from "../host-calls.ts";

/**
 * A member stops waiting for its supervisor at most this long before the call's own deadline. An error within
 * this margin is therefore treated as a timeout.
 */
const DEADLINE_MARGIN_MS = 1_500;

/**
 * Wraps `ask` so that a call that times out is repeated. Any other error is returned at once.
 *
 * @param shouldRetry decides whether to ask once more, given the number of calls that have timed out.
 */
export function retryingOnTimeout(
  ask: CallHost,
  clock: Clock,
  shouldRetry: (calls: number) => boolean,
): CallHost {
  return async (memberId, call, request) => {
    const startedAtMs = clock.nowMs();
    for (let calls = 1; ; calls += 1) {
      const askedAtMs = clock.nowMs();
      const answer = await ask(memberId, call, request);
      if (answer.ok || clock.nowMs() - askedAtMs < call.deadlineMs - DEADLINE_MARGIN_MS) return answer;
      if (shouldRetry(calls)) continue;
      const seconds = Math.round((clock.nowMs() - startedAtMs) / 1_000);
      return err(`the host or its backup storage has not responded for ${seconds} seconds (${answer.error})`);
    }
  };
}
