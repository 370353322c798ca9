/**
 * Decides what a member does with a PostgreSQL that was on its host before guacamole: adopt it as the
 * primary, adopt it as a standby, or leave it untouched.
 */

import type { ExistingData } from "../../cluster/adopt/existing-data.ts";
import type { PostgresStatus } from "../../cluster/observation.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import { memberById } from "../../cluster/state.ts";
import { upstreamOf } from "../desired-settings.ts";
import type { MemberView } from "../member-view.ts";
import { act, type Plan, wait } from "../plan.ts";

/** Checks whether the existing PostgreSQL on this host is to become the cluster's first primary. */
export function isAdoptingPrimary({ state, selfId }: MemberView): boolean {
  const { initialization, systemIdentifier } = state;
  return (
    initialization?.options.isExisting === true &&
    initialization.memberId === selfId &&
    systemIdentifier === null
  );
}

/**
 * Plans the adoption of this host's server as the first primary. Its data already has the cluster's marker
 * file, or is about to get it.
 */
export function decidePrimaryAdoption({ state, postgres }: MemberView): Plan {
  if (postgres.kind === "absent") return wait("data-directory-missing");
  const inSpec = Object.keys(state.spec.postgres?.parameters?.cluster ?? {});
  return postgres.kind === "stopped"
    ? wait("initdb-done")
    : act("taking-over", { kind: "take-over", clusterId: state.clusterId, inSpec });
}

/**
 * Decides what to do with foreign data. The data stays untouched, with one exception: a standby of the
 * adopted primary is adopted too, without a clone. Before the supervisor stops anything, it verifies that the
 * standby's WAL really is the primary's (E1 and E2 in `roadmap/0018-existing-servers.md`).
 */
export function decideForeignData(
  view: MemberView,
  { detail, existing }: Extract<PostgresStatus, { kind: "foreign" }>,
  isPrimaryReady: (view: MemberView, reign: EpochState) => boolean,
): Plan {
  const { state, selfId } = view;
  const { reign, systemIdentifier } = state;
  const isAwaitingData = memberById(state, selfId)?.data === "none" && reign?.primaryId !== selfId;
  if (existing === undefined || !isAwaitingData || existing.systemIdentifier !== systemIdentifier)
    return wait("data-directory-foreign", detail);
  if (existing.serves === "primary")
    return wait("data-directory-foreign", "its PostgreSQL runs as a primary, so guacamole leaves it alone");
  if (reign === null || reign.fence !== null || reign.lineage === null || !isPrimaryReady(view, reign))
    return wait("waiting-for-primary");
  if (isOtherStandbyAdoptedFirst(view, systemIdentifier)) return wait("taking-over-others", null, "soon");
  const { epoch, timelines, lineage } = reign;
  const source = upstreamOf(state, reign.primaryId);
  const staleSlots = (state.initialization?.options.formerSlots ?? [])
    .filter(({ isCopy, memberIds }) => isCopy === true && memberIds.includes(selfId))
    .map(({ name }) => name);
  const staleSlotsField = staleSlots.length === 0 ? {} : { staleSlots };
  const asStandby = { systemIdentifier, epoch, timelines, ...lineage, source, ...staleSlotsField };
  return act("taking-over", { kind: "take-over", clusterId: state.clusterId, asStandby });
}

/**
 * Checks whether a member with a lower id has a standby to adopt first. Standbys are adopted one after the
 * other, so that readers always have one. A member that is disconnected or reports a problem delays no other.
 */
function isOtherStandbyAdoptedFirst(
  { state, selfId, observations }: MemberView,
  systemIdentifier: string,
): boolean {
  return state.members.some(({ id }) => {
    const observation = id < selfId ? observations.get(id) : undefined;
    if (observation?.isConnected !== true || observation.status.detail !== null) return false;
    return existingDataOf(observation.status.postgres)?.systemIdentifier === systemIdentifier;
  });
}

/** Returns the PostgreSQL data on a member's host that is not the cluster's yet, or null if there is none. */
function existingDataOf(postgres: PostgresStatus): ExistingData | null {
  return postgres.kind === "foreign" ? (postgres.existing ?? null) : null;
}
