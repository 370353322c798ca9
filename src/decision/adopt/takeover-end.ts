/**
 * Decides the outcome of an adoption once its primary accepts writes. The operation succeeds when every
 * member streams, and otherwise fails with the reason of each member that does not.
 */

import { KEPT_AS_IT_IS, TO_HAVE_IT_CLONED } from "../../cluster/adopt/existing-data.ts";
import type { Member } from "../../cluster/member.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { memberName, type Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finish, progress } from "../cluster-decision.ts";
import { type ClusterView, dataMembers, silentMs, statusIfHeard } from "../cluster-view.ts";
import { memberSays, STILL_MS_MAX } from "../members/decide-overdue.ts";
import { waitedMs } from "../members/waits-seen.ts";

/** A member's problem or silence that lasts this long is not expected to resolve by itself. */
const FAILING_MS_MAX = 60_000;

/**
 * Returns the next step of the adoption's operation, or null if there is nothing to record yet.
 * @param streams checks whether a member receives the primary's WAL at present.
 * @param isProtected whether commits wait for the standbys as the spec requires.
 */
export function decideTakeoverEnd(
  view: ClusterView,
  operation: Operation,
  streams: (member: Member) => boolean,
  isProtected: boolean,
): ClusterDecision | null {
  const operationId = operation.id;
  const primaryId = view.state.reign?.primaryId ?? operation.memberId;
  const others = dataMembers(view.state).filter(({ id }) => id !== primaryId);
  const waiting = others.filter((member) => member.data !== "ready" || !streams(member));
  const following = others.filter((member) => !waiting.includes(member));
  const serves = `${memberName(view.state, primaryId)} accepts writes`;
  const late = following.filter(({ name }) => delayOf(view.state.spec, name) !== null);
  const streaming = following.filter((member) => !late.includes(member));
  const done = [
    serves,
    streaming.length === 0 ? "" : `, and streams to ${namesOf(streaming)}`,
    late.length === 0 ? "" : `; delayed standbys, replaying from the archive: ${namesOf(late)}`,
  ].join("");
  if (waiting.length === 0) return isProtected ? finish(operationId, "succeeded", done) : null;
  const reasons = waiting.map((member) => whyLeft(view, member, waitedMs(view, operationId)));
  if (reasons.every((why) => why !== null))
    return finish(
      operationId,
      "failed",
      `${done}, but ${namesOf(waiting)} ${waiting.length === 1 ? "is" : "are"} not taken over. ${reasons.join(" ")} guacamole keeps trying: do not run 'guacamole adopt' again.`,
    );
  if (operation.phase === "cloning") return null;
  const message = `${serves}; waiting until it streams to ${namesOf(waiting)}`;
  return progress(operationId, "cloning", message);
}

function namesOf(members: readonly Member[]): string {
  return members.map(({ name }) => name).join(", ");
}

/**
 * Returns why a member is not adopted. Returns null if the member may still become a standby without help.
 */
function whyLeft(view: ClusterView, { id, name }: Member, passedMs: number): string | null {
  const status = statusIfHeard(view, id);
  if (status === undefined) return silentMs(view, id) >= FAILING_MS_MAX ? memberSays(view, id) : null;
  const { postgres, detail, work } = status;
  if (postgres.kind === "foreign") {
    if (detail?.includes(KEPT_AS_IT_IS) === true) return `${name}: ${detail}.`;
    const { existing } = postgres;
    if (existing?.systemIdentifier !== view.state.systemIdentifier || existing.serves === "primary")
      return `${name}: its data ${KEPT_AS_IT_IS}: it is not a standby of the primary. ${TO_HAVE_IT_CLONED}.`;
  }
  // A clone or rewind, and the WAL replay after it, may show no progress for a long time.
  if (work !== null || postgres.kind === "starting") return null;
  return passedMs >= (detail === null ? STILL_MS_MAX : FAILING_MS_MAX) ? memberSays(view, id) : null;
}
