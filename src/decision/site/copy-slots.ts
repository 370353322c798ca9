/** Which member of a following site copies the other site's logical slots, and which of them a handover can carry. */
import type { MemberId } from "../../base/ids.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import type { LogicalSlot } from "../../cluster/replication/logical-slots.ts";
import {
  carriesSlots,
  FEEDBACK_MS_MAX,
  hasCaughtUp,
  type PlacedSlot,
  type SiteCopies,
  takenSlots,
  wantsFeedback,
} from "../../cluster/site/carried-slots.ts";
import type { SourcePrimary } from "../../cluster/site/following.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import type { MemberView } from "../member-view.ts";

/**
 * Whether this member streams through the source's slot for the site, and so copies logical slots. It goes on while it has a copy of one
 * that was dropped: PostgreSQL then drops that too.
 *
 * @param source as it was last seen. Null: it was not.
 */
export function mayCopySlots(view: MemberView, source: SourcePrimary | null): boolean {
  const { postgres } = view;
  if (!isCopier(view) || view.avoidsSlot === true || source?.logical?.hasSiteSlot !== true) return false;
  const held = postgres.kind === "standby" ? postgres.logicalSlots : "own";
  // An own slot of the same name ends PostgreSQL's worker for ten seconds.
  return held === "copies" || (held === undefined && source.logical.slots.length > 0);
}

/** Less WAL than this has few dead rows, and an idle source has no recent commit either. */
const BEHIND_BYTES_MIN = 16 * 2 ** 20;

/**
 * Whether the source has had to keep rows or WAL for this head for too long: for a query, or because its stream or replay lags.
 *
 * @param behindMs since the head had replayed all. The last commit of a source that was idle is old, too.
 */
export function burdensSource(
  { state, selfId, observations, postgres }: MemberView,
  source: SourcePrimary,
  behindMs: number,
): boolean {
  const overdue = observations.get(selfId)?.status.logical?.overdue;
  if (overdue === undefined || postgres.kind !== "standby") return false;
  const isBehind = source.lsn - postgres.replayedLsn >= BEHIND_BYTES_MIN && behindMs > FEEDBACK_MS_MAX;
  return overdue === "query" ? !wantsFeedback(state, selfId) : isBehind;
}

/** The head of a site that copies slots, with a PostgreSQL that can. Copies are of use only on a member that may become primary. */
export function isCopier({ state, selfId, canCopySlots }: MemberView): boolean {
  const { following } = state;
  // The restart that drops the copies before a promotion must bring no new ones.
  const isWanted = following?.ending == null || takenSlots(state).length > 0;
  if (following?.headId !== selfId || !isWanted || !carriesSlots(state) || canCopySlots !== true)
    return false;
  const self = memberById(state, selfId);
  return self !== undefined && whyNeverPrimary(state.spec, self) === null;
}

/**
 * Whether a member of a linked site that is being promoted has slots that must not get into its reign. After a forced promotion a
 * consumer may be ahead of this site. Other slots are from before the other site wrote, and would send old changes again.
 */
export function hasSlotsToLose(state: ClusterState, id: MemberId, postgres: PostgresStatus): boolean {
  const held = postgres.kind === "standby" ? postgres.logicalSlots : undefined;
  if (state.link == null || held === undefined) return false;
  return held === "own" || state.following?.headId !== id || takenSlots(state).length === 0;
}

/** What becomes of the writing site's slots in a handover. */
export interface Carriage {
  readonly carried: readonly string[];
  /** They could be carried, and have no copy that is complete and has caught up. Each with a clause. */
  readonly awaited: readonly { readonly name: string; readonly why: string }[];
}

/**
 * @param slots those on the primary that standbys copy.
 * @param goals how far they were when the handover was asked for. Without one, any complete copy will do.
 * @param copies undefined: the other site copies none, so they end.
 */
export function judgeCarriage(
  slots: readonly Pick<LogicalSlot, "name" | "isActive">[],
  goals: readonly PlacedSlot[],
  copies: SiteCopies | undefined,
): Carriage {
  if (copies === undefined) return { carried: [], awaited: [] };
  const judged = slots.map(({ name, isActive }) => {
    const [copy, goal] = [copies.slots, goals].map((list) => list.find((each) => each.name === name));
    if (copy === undefined) return { name, why: copies.problem ?? (isActive ? NO_COPY_YET : NOT_READ) };
    return {
      name,
      why: goal === undefined || hasCaughtUp(copy.reach, goal.reach) ? null : (copies.problem ?? BEHIND),
    };
  });
  return {
    carried: judged.filter(({ why }) => why === null).map(({ name }) => name),
    awaited: judged.flatMap(({ name, why }) => (why === null ? [] : [{ name, why }])),
  };
}

const NO_COPY_YET =
  "synchronization completes once the consumer has confirmed the WAL position at which it began; if the consumer has, PostgreSQL's log on that site's standby leader shows the cause";
const NOT_READ =
  "no consumer reads the slot now, and synchronization completes only once its consumer has confirmed the WAL position at which it began";
const BEHIND =
  "the synchronized slot is behind what the consumer has confirmed; PostgreSQL's log on that site's standby leader shows the cause";

/** The end of the sentence with which a handover ends. @param source as seen since. Null: it was not. */
export function wordCarried(offered: readonly string[], source: SourcePrimary | null): string {
  if (offered.length === 0) return "";
  if (source === null)
    return `. Its logical slots could not be checked: 'guacamole slot list' there should show ${offered.join(", ")}`;
  const found = offered.filter((name) => source.logical?.slots.includes(name) === true);
  const missing = offered.filter((name) => !found.includes(name));
  return [
    found.length === 0 ? "" : `. These logical slots remain usable there: ${found.join(", ")}`,
    missing.length === 0
      ? ""
      : `. These logical slots were lost in the site switchover, and their consumers must resynchronize from scratch: ${missing.join(", ")}`,
  ].join("");
}
