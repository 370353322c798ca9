/**
 * What follows from clones and rewinds that fail. A source that has given the same error twice is passed over: a rewind becomes a clone,
 * and a clone takes another server. When none is left, `member reinit` fails, and the member tries again after pauses that grow.
 */

import type { MemberId } from "../../base/ids.ts";
import type { Change } from "../../cluster/command.ts";
import { doubtOf } from "../../cluster/failover/known-data.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import type { Upstream } from "../../cluster/managed-settings.ts";
import type { Observation } from "../../cluster/observation.ts";
import { copyWayOut, type FailedCopy, NO_ROOM_FOR_REWIND } from "../../cluster/replication/copies.ts";
import { type ClusterState, isNamedByReign, memberName, type Operation } from "../../cluster/state.ts";
import { isWritable } from "../../cluster/status/writable.ts";
import type { MemberView } from "../member-view.ts";
import { type Plan, wait } from "../plan.ts";

const TRIES = 2;
/** Errors that differ each time are no better. */
const TRIES_MAX = 4;
const FIRST_PAUSE_MS = 10_000;
const PAUSE_MS_MAX = 10 * 60_000;
/** A rewind that lacks space is tried for about ten minutes. After that a clone follows, which may be the only way to make space. */
const ROOM_TRIES = 60;

/** host:port. */
export function nameOfSource({ host, port }: Upstream): string {
  return `${host}:${port}`;
}

/** Whether its source is passed over. */
export function isSpent({ sameCount, count }: FailedCopy): boolean {
  return sameCount >= TRIES || count >= TRIES_MAX;
}

/** Null: this source deserves another try. */
export function spentCopy(view: MemberView, kind: FailedCopy["kind"], source: Upstream): FailedCopy | null {
  const name = nameOfSource(source);
  return (
    view.failedCopies?.find((each) => each.kind === kind && each.source === name && isSpent(each)) ?? null
  );
}

/**
 * What follows once a rewind's source is spent. A rewind that was refused for lack of space is tried again after each pause, also between
 * clones that fail. A member that commits may wait for tries a clone without delay.
 */
export function afterSpentRewind(view: MemberView, spent: FailedCopy): "rewind" | "wait" | "clone" {
  if (!spent.why.includes(NO_ROOM_FOR_REWIND)) return "clone";
  const isCloneDue = spent.count >= ROOM_TRIES || mayCommitsWait(view);
  const hasCloneFailed =
    view.failedCopies?.some(({ kind, agoMs }) => kind === "clone" && agoMs <= spent.agoMs) === true;
  // The start after a refused rewind may outlast the pause, so a clone that is due has its turn first.
  if (spent.agoMs >= FIRST_PAUSE_MS && (!isCloneDue || hasCloneFailed)) return "rewind";
  return isCloneDue ? "clone" : "wait";
}

/** After a failover between two servers no rule names the former primary, and yet no commit succeeds without it. */
function mayCommitsWait({ state, selfId, primary }: MemberView): boolean {
  const theirs = primary?.status;
  const lacksStandbys =
    theirs?.postgres.kind === "primary" && !isWritable(state, theirs.memberId, theirs.postgres);
  return lacksStandbys || isNamedByReign(state, selfId);
}

/** As a clause. */
export function describeFailure({ kind, source, count, why }: FailedCopy): string {
  return `the ${kind} from ${source} has failed ${count} times: ${why}`;
}

/** The latest one, and what else was tried. @param failures at least one, the latest last. */
export function describeFailures(failures: readonly FailedCopy[]): string {
  const told = failures.map((each) =>
    each === failures.at(-1) ? describeFailure(each) : `the ${each.kind} from ${each.source} was abandoned`,
  );
  return told.join(", and ");
}

/** The wait after all sources have failed. Null: it is over. */
export function pauseAfter(failures: readonly FailedCopy[]): Plan | null {
  const [last] = failures.toSorted((one, other) => one.agoMs - other.agoMs);
  if (last === undefined) return null;
  const repeats = failures.reduce((sum, { count }) => sum + count - TRIES, 0);
  const isOver = last.agoMs >= Math.min(FIRST_PAUSE_MS * 2 ** repeats, PAUSE_MS_MAX);
  return isOver ? null : wait("clone-failed", describeFailure(last));
}

/** The member's latest `member reinit`, also one that has ended. */
export function reinitOf({ state, selfId }: Pick<MemberView, "state" | "selfId">): Operation | undefined {
  return state.operations.findLast(({ kind, memberId }) => kind === "reinitialize" && memberId === selfId);
}

interface Seen {
  readonly state: ClusterState;
  readonly observations: ReadonlyMap<MemberId, Observation>;
}

/** Ends a `member reinit` whose member has run out of sources. Null: it has not, or this is another operation. */
export function failReinit(seen: Seen, { id, memberId }: Operation): Change | null {
  const status = seen.observations.get(memberId)?.status;
  if (status?.copyTrouble?.failsOperationId !== id) return null;
  const { why } = status.copyTrouble;
  const name = memberName(seen.state, memberId);
  // Unknown data that an operator has given up stays so.
  const mayKeep = hasOwnData(seen, memberId) && doubtOf(seen, status) === null;
  const failed = { kind: "finish-operation", operationId: id, status: "failed" } as const;
  const keepsData = mayKeep && isUnderstoodByAll(seen.state, { ...failed, message: why, keepsData: true });
  const then = keepsData ? "keeps its data, unless that is unusable" : "keeps retrying at intervals";
  const message = `${why}. ${name} ${then}. ${copyWayOut(why, name)}`;
  return { ...failed, message, ...(keepsData ? { keepsData } : {}) };
}

/** Ends a `member reinit`, and takes it back. Unknown data then waits for an operator again. */
export function cancelReinit(seen: Seen, { id, memberId }: Operation, by: string): Change {
  const name = memberName(seen.state, memberId);
  const keepsData = hasOwnData(seen, memberId);
  const then = keepsData ? "keeps its data. If that is unusable, it" : "has no usable data, so it";
  const message = `${by} cancelled it. ${name} ${then} is still cloned automatically; 'guacamole member stop ${name}' prevents that`;
  return {
    kind: "finish-operation",
    operationId: id,
    status: "failed",
    message,
    ...(keepsData ? { keepsData } : {}),
  };
}

/** As it was last heard. Its supervisor starts no data that is half rewound or half removed. */
function hasOwnData({ state, observations }: Seen, id: MemberId): boolean {
  const postgres = observations.get(id)?.status.postgres;
  if (postgres?.kind === "starting" || postgres?.kind === "unresponsive") return true;
  const isKnown = postgres?.kind === "stopped" || postgres?.kind === "standby";
  return isKnown && postgres.systemIdentifier === state.systemIdentifier;
}
