/** What a member remembers of its looks at a source, for the question whether a promotion loses commits. */
import type { Position } from "../../base/lsn.ts";
import type { SourceHistory, SourceHost, SourceStatus } from "./following.ts";

export type Sightings = Pick<SourceStatus, "lastPositions" | "ranAfter">;

/** @param ownEnd where the member's WAL ended before the look began. Null: not known. */
export function withLook(
  before: Sightings,
  hosts: readonly SourceHost[],
  ownEnd: Position | null,
): Sightings {
  const told = hosts.flatMap(({ address, position }) =>
    position === undefined ? [] : [{ address, ...position }],
  );
  const others = (before.lastPositions ?? []).filter(
    ({ address }) => !told.some((each) => each.address === address),
  );
  const lastPositions = [...others, ...told];
  const running = hosts.find(mayWrite);
  const ranAfter =
    running === undefined || ownEnd === null ? before.ranAfter : { address: running.address, ...ownEnd };
  return {
    ...(lastPositions.length === 0 ? {} : { lastPositions }),
    ...(ranAfter === undefined ? {} : { ranAfter }),
  };
}

/**
 * A server that refuses the login runs, and does not say as what. The supervisor marks it with FATAL in any language; one of a release before
 * 0.6.0 passes on the server's words, also those of one that shuts down.
 */
function mayWrite({ state, problem }: SourceHost): boolean {
  return state === "primary" || (state === "failed" && /FATAL: (?!.*shutting down)/.test(problem ?? ""));
}

/** Whether WAL up to this position is of an earlier timeline, and not all part of the history. */
export function isOffHistory({ timeline, lsn }: Position, history: SourceHistory): boolean {
  const ancestor = history.ancestors.find((each) => each.timeline === timeline);
  return timeline < history.timeline && lsn > (ancestor?.endLsn ?? 0);
}
