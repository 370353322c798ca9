/**
 * Decides the outcome of an adoption once its primary accepts writes. The operation succeeds when every
 * member streams, and otherwise fails with the reason of each member that does not.
 */

import { CLONE_INSTEAD_REMEDY, DATA_UNCHANGED_PHRASE } from "../../cluster/adopt/existing-data.ts";
import type { Member } from "../../cluster/member.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { memberName, type Operation } from "../../cluster/state.ts";
import { advanceOperation, type ClusterDecision, finishOperation } from "../cluster-decision.ts";
import { type ClusterView, dataMembers, msSinceContact, recentStatusOf } from "../cluster-view.ts";
import { describeMemberReason, OPERATION_STALL_MS_MAX } from "../members/decide-overdue.ts";
import { msWithoutProgress } from "../members/operation-waits.ts";

/** A member's problem or silence that lasts this long is not expected to resolve by itself. */
const MEMBER_PROBLEM_MS_MAX = 60_000;

/**
 * Returns the next step of the adoption's operation, or null if there is nothing to record yet.
 * @param isStreaming checks whether a member receives the primary's WAL at present.
 * @param isProtected whether commits wait for the standbys as the spec requires.
 */
export function decideAdoptionOutcome(
  view: ClusterView,
  operation: Operation,
  isStreaming: (member: Member) => boolean,
  isProtected: boolean,
): ClusterDecision | null {
  const operationId = operation.id;
  const primaryId = view.state.reign?.primaryId ?? operation.memberId;
  const others = dataMembers(view.state).filter(({ id }) => id !== primaryId);
  const pendingMembers = others.filter((member) => member.data !== "ready" || !isStreaming(member));
  const readyMembers = others.filter((member) => !pendingMembers.includes(member));
  const primaryText = `${memberName(view.state, primaryId)} accepts writes`;
  const delayedMembers = readyMembers.filter(({ name }) => delayOf(view.state.spec, name) !== null);
  const streamingMembers = readyMembers.filter((member) => !delayedMembers.includes(member));
  const summary = [
    primaryText,
    streamingMembers.length === 0 ? "" : `, and streams to ${namesOf(streamingMembers)}`,
    delayedMembers.length === 0
      ? ""
      : `; delayed standbys, replaying from the archive: ${namesOf(delayedMembers)}`,
  ].join("");
  if (pendingMembers.length === 0)
    return isProtected ? finishOperation(operationId, "succeeded", summary) : null;
  const reasons = pendingMembers.map((member) =>
    whyNotAdopted(view, member, msWithoutProgress(view, operationId)),
  );
  if (reasons.every((why) => why !== null))
    return finishOperation(
      operationId,
      "failed",
      `${summary}, but ${namesOf(pendingMembers)} ${pendingMembers.length === 1 ? "is" : "are"} not taken over. ${reasons.join(" ")} guacamole keeps trying: do not run 'guacamole adopt' again.`,
    );
  if (operation.phase === "cloning") return null;
  const message = `${primaryText}; waiting until it streams to ${namesOf(pendingMembers)}`;
  return advanceOperation(operationId, "cloning", message);
}

function namesOf(members: readonly Member[]): string {
  return members.map(({ name }) => name).join(", ");
}

/**
 * Returns why a member is not adopted. Returns null if the member may still become a standby without help.
 */
function whyNotAdopted(view: ClusterView, { id, name }: Member, elapsedMs: number): string | null {
  const status = recentStatusOf(view, id);
  if (status === undefined)
    return msSinceContact(view, id) >= MEMBER_PROBLEM_MS_MAX ? describeMemberReason(view, id) : null;
  const { postgres, detail, work } = status;
  if (postgres.kind === "foreign") {
    if (detail?.includes(DATA_UNCHANGED_PHRASE) === true) return `${name}: ${detail}.`;
    const { existing } = postgres;
    if (existing?.systemIdentifier !== view.state.systemIdentifier || existing.serves === "primary")
      return `${name}: its data ${DATA_UNCHANGED_PHRASE}: it is not a standby of the primary. ${CLONE_INSTEAD_REMEDY}.`;
  }
  // A clone or rewind, and the WAL replay after it, may show no progress for a long time.
  if (work !== null || postgres.kind === "starting") return null;
  return elapsedMs >= (detail === null ? OPERATION_STALL_MS_MAX : MEMBER_PROBLEM_MS_MAX)
    ? describeMemberReason(view, id)
    : null;
}
