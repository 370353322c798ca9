/**
 * Accumulates what a member has seen in its probes of a source. The history helps to decide whether a
 * promotion loses commits.
 */
import type { Position } from "../../base/lsn.ts";
import type { SourceHistory, SourceHost, SourceStatus } from "./standby-cluster.ts";

export type SourceProbeHistory = Pick<SourceStatus, "lastPositions" | "ranAfter">;

/**
 * Adds the result of one probe to the history.
 * @param localWalEnd where the member's WAL ended before the probe started, or null if that is not known.
 */
export function withProbeResult(
  before: SourceProbeHistory,
  hosts: readonly SourceHost[],
  localWalEnd: Position | null,
): SourceProbeHistory {
  const reportedPositions = hosts.flatMap(({ address, position }) =>
    position === undefined ? [] : [{ address, ...position }],
  );
  const earlierPositions = (before.lastPositions ?? []).filter(
    ({ address }) => !reportedPositions.some((each) => each.address === address),
  );
  const lastPositions = [...earlierPositions, ...reportedPositions];
  const possibleWriter = hosts.find(mayAcceptWrites);
  const ranAfter =
    possibleWriter === undefined || localWalEnd === null
      ? before.ranAfter
      : { address: possibleWriter.address, ...localWalEnd };
  return {
    ...(lastPositions.length === 0 ? {} : { lastPositions }),
    ...(ranAfter === undefined ? {} : { ranAfter }),
  };
}

/**
 * Checks whether the host may be accepting writes. A server that refuses the login is running, but does not
 * reveal whether it is a primary. The supervisor labels such a refusal with FATAL, whatever the server's
 * language.
 */
function mayAcceptWrites({ state, problem }: SourceHost): boolean {
  return state === "primary" || (state === "failed" && /FATAL: (?!.*shutting down)/.test(problem ?? ""));
}

/**
 * Checks whether the position is on an earlier timeline than the history's, and includes WAL that is not part
 * of the history.
 */
export function hasWalOutsideHistory({ timeline, lsn }: Position, history: SourceHistory): boolean {
  const ancestor = history.ancestors.find((each) => each.timeline === timeline);
  return timeline < history.timeline && lsn > (ancestor?.endLsn ?? 0);
}
