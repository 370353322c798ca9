/**
 * Reads the standby limits, such as `max_connections`, of a server that admits no superuser. A restart may be
 * the cure for such a server, and the order of the restarts depends on these limits.
 */

import type { SharedLimitValues } from "../../cluster/observation.ts";
import { STANDBY_LIMITS } from "../../cluster/parameters/parameter-rules.ts";
import type { LocalPostgres } from "../ports.ts";

const READ_DEADLINE_MS = 3_000;

/** Returns null if the server or the supervisor cannot supply its part. Never rejects. */
export async function readLimitsWithoutSession({
  probe,
  supervisor,
}: LocalPostgres): Promise<SharedLimitValues | null> {
  const running = (await probe.runningLimits?.(READ_DEADLINE_MS)) ?? null;
  if (running === null) return null;
  // A supervisor that does not answer is reported by the member's loop, and a later check asks again.
  const answer = await supervisor.request({ kind: "read-limits" }).catch(() => null);
  const wanted = answer?.ok === true ? answer.limits : null;
  if (wanted === null) return null;
  return Object.fromEntries(
    STANDBY_LIMITS.map((name) => [name, { running: running[name], wanted: wanted[name] }]),
  ) as SharedLimitValues;
}
