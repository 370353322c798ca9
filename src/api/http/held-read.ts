/** Holds a read while the change that it shows is pending, so that a client need not poll to see its end at once. */
import { t } from "elysia";
import { withDeadlineOr } from "../../base/within.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "./ports.ts";
import { invalidInput } from "./problem.ts";
import { readSnapshot, requireConsensus } from "./read-snapshot.ts";

/** A request is authorized only when it arrives, so it is not held for long. */
const HOLD_MS_MAX = 1_000;

/** This is a header, because a member of an earlier release ignores that, and would refuse a query parameter. */
export const HOLD_HEADERS = {
  "x-wait-ms": t.Optional(
    t.String({
      description: `While a change is pending, wait up to this many milliseconds for its end before answering, at most ${HOLD_MS_MAX}`,
    }),
  ),
};

/**
 * Returns the snapshot as soon as nothing is pending in it, or when the request's `X-Wait-Ms` has passed. It only
 * chooses the moment of the answer, and proves nothing about the change.
 * @throws {ApiProblem} 422 for an invalid header, and the errors of `readSnapshot`.
 */
export async function holdWhilePending(
  ports: ApiPorts,
  request: Request,
  snapshot: ClusterSnapshot,
  isPending: (snapshot: ClusterSnapshot) => boolean,
): Promise<ClusterSnapshot> {
  const header = request.headers.get("x-wait-ms") ?? "0";
  if (!/^\d+$/.test(header) || Number(header) > HOLD_MS_MAX)
    throw invalidInput(`The header X-Wait-Ms must be a whole number from 0 to ${HOLD_MS_MAX}.`);
  const untilMs = ports.clock.nowMs() + Number(header);
  let latest = snapshot;
  while (ports.clock.nowMs() < untilMs && isPending(latest)) {
    const changed = Promise.withResolvers<void>();
    const unsubscribe = requireConsensus(ports).onChange(() => changed.resolve());
    await withDeadlineOr(changed.promise, untilMs - ports.clock.nowMs(), ports.clock, () => undefined);
    unsubscribe();
    latest = readSnapshot(ports);
  }
  return latest;
}
