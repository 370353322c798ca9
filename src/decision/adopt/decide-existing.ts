/** What a member does with a PostgreSQL that ran on its host before guacamole came. */

import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import { memberById, type Reign } from "../../cluster/state.ts";
import { upstreamOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

/** The PostgreSQL that ran on this host before guacamole is to become the cluster's first primary. */
export function isTakingOver({ state, selfId }: MemberView): boolean {
  const { initialization, systemIdentifier } = state;
  return (
    initialization?.options.isExisting === true &&
    initialization.memberId === selfId &&
    systemIdentifier === null
  );
}

/** Its data was marked as the cluster's, or is about to be. */
export function decideTakeover({ state, postgres }: MemberView): Plan {
  if (postgres.kind === "absent") return wait("data-directory-missing");
  const inSpec = Object.keys(state.spec.postgres?.parameters?.cluster ?? {});
  return postgres.kind === "stopped"
    ? wait("initdb-done")
    : act("taking-over", { kind: "take-over", clusterId: state.clusterId, inSpec });
}

/**
 * Data that no cluster has marked stays as it is, with one exception: a standby of the server that became the cluster's follows it without
 * a copy. Whether its WAL really is the primary's, the supervisor finds out before it stops anything (E1, E2).
 */
export function decideForeign(
  view: MemberView,
  { detail, existing }: Extract<PostgresStatus, { kind: "foreign" }>,
  isPrimaryReady: (view: MemberView, reign: Reign) => boolean,
): Plan {
  const { state, selfId } = view;
  const { reign, systemIdentifier } = state;
  const isAwaited = memberById(state, selfId)?.data === "none" && reign?.primaryId !== selfId;
  if (existing === undefined || !isAwaited || existing.systemIdentifier !== systemIdentifier)
    return wait("data-directory-foreign", detail);
  if (existing.serves === "primary")
    return wait("data-directory-foreign", "its PostgreSQL runs as a primary, so guacamole leaves it alone");
  if (reign === null || reign.fence !== null || reign.lineage === null || !isPrimaryReady(view, reign))
    return wait("waiting-for-primary");
  if (isOtherFirst(view, systemIdentifier)) return wait("taking-over-others", null, "soon");
  const { epoch, timelines, lineage } = reign;
  const source = upstreamOf(state, reign.primaryId);
  const staleSlots = (state.initialization?.options.formerSlots ?? [])
    .filter(({ isCopy, memberIds }) => isCopy === true && memberIds.includes(selfId))
    .map(({ name }) => name);
  const stale = staleSlots.length === 0 ? {} : { staleSlots };
  const asStandby = { systemIdentifier, epoch, timelines, ...lineage, source, ...stale };
  return act("taking-over", { kind: "take-over", clusterId: state.clusterId, asStandby });
}

/** One after the other, so that readers keep a standby. Who cannot be taken over holds up nobody. */
function isOtherFirst({ state, selfId, observations }: MemberView, systemIdentifier: string): boolean {
  return state.members.some(({ id }) => {
    const seen = id < selfId ? observations.get(id) : undefined;
    if (seen?.isConnected !== true || seen.status.detail !== null) return false;
    return existingOf(seen.status.postgres)?.systemIdentifier === systemIdentifier;
  });
}

/** Data on a member's host that is not the cluster's yet. Null: there is none. */
function existingOf(postgres: PostgresStatus): ExistingData | null {
  return postgres.kind === "foreign" ? (postgres.existing ?? null) : null;
}
