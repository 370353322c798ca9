/** How a takeover ends once its primary serves: with every member streaming, or with the reasons of those that do not. */

import { KEPT_AS_IT_IS, TO_HAVE_IT_CLONED } from "../../cluster/adopt/existing-data.ts";
import type { Member } from "../../cluster/member.ts";
import { delayOf } from "../../cluster/replication/delays.ts";
import { memberName, type Operation } from "../../cluster/state.ts";
import { type ClusterDecision, finish, progress } from "../cluster-decision.ts";
import { type ClusterView, dataMembers, silentMs, statusIfHeard } from "../cluster-view.ts";
import { memberSays, STILL_MS_MAX } from "../members/decide-overdue.ts";
import { waitedMs } from "../members/waits-seen.ts";

/** A failure that lasts so long does not pass by itself. */
const FAILING_MS_MAX = 60_000;

/**
 * @param streams whether WAL of the primary arrives at a member now.
 * @param isProtected commits wait for the standbys as the settings say.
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

/** Null: it may still get there by itself. */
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
  // A copy, and the replay after it, may show no progress for long.
  if (work !== null || postgres.kind === "starting") return null;
  return passedMs >= (detail === null ? STILL_MS_MAX : FAILING_MS_MAX) ? memberSays(view, id) : null;
}
