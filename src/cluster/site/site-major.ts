/**
 * Tracks two linked sites whose data may be of different major versions (`roadmap/0025-second-site.md`). WAL
 * cannot be replayed across a major upgrade. So the standby cluster keeps the old data during the rollback
 * window, and then clones the new data.
 */
import type { MemberStatus } from "../observation.ts";
import type { ClusterState } from "../state.ts";
import type { Link, SiteData, System, UpgradedFrom } from "./link.ts";

/** From this feature level on, a link survives a major upgrade. */
export const LINKED_UPGRADE_LEVEL = 7;

type Linked = Pick<ClusterState, "link" | "systemIdentifier">;

/** Returns the other site's data if it differs from this site's data, or else null. */
export function otherData({ link, systemIdentifier }: Linked): SiteData | null {
  const data = link?.theirs.data;
  return data === undefined || data.systemIdentifier === systemIdentifier ? null : data;
}

/** Checks whether the member has its site's current data, whether or not its server runs. */
export function hasOwnData(state: Linked, status: MemberStatus): boolean {
  const postgres = status.besideClone ?? status.postgres;
  const isOwn = "systemIdentifier" in postgres && postgres.systemIdentifier === state.systemIdentifier;
  return isOwn && status.awaitsClone !== true;
}

/**
 * The rollback window of one site's major upgrade, during which the other site keeps the old data. `to` is
 * the new major version.
 */
export interface SiteWayBack {
  readonly from: UpgradedFrom;
  readonly to: number;
  readonly untilMs: number;
}

function wayBackIn(data: SiteData | null | undefined): SiteWayBack | null {
  return data?.upgradedFrom === undefined || data.wayBackUntilMs === undefined
    ? null
    : { from: data.upgradedFrom, to: data.major, untilMs: data.wayBackUntilMs };
}

/**
 * Returns the rollback window, on the site that was upgraded. Null if the other site is not asked to keep the
 * old data.
 */
export function wayBackThere({ link }: Linked): SiteWayBack | null {
  return wayBackIn(link?.own.data);
}

/** Returns the rollback window, on the standby cluster. Null if this site is not asked to keep its data. */
export function wayBackHere(state: Linked & Pick<ClusterState, "following">): SiteWayBack | null {
  return state.following == null ? null : wayBackIn(otherData(state));
}

/**
 * Returns the link of a site whose data is replaced. Timeline numbers start again, so the fingerprints are
 * dropped.
 *
 * @param before the data that the other site has, unless it has reported other data.
 */
export function withOwnData(link: Link, data: Omit<SiteData, "step">, before?: System): Link {
  const { marks: _marks, own, theirs, ...rest } = link;
  return {
    ...rest,
    own: { ...own, data: { ...data, step: (own.data?.step ?? 0) + 1 } },
    theirs: before === undefined ? theirs : { data: { ...before, step: 0 }, ...theirs },
  };
}

/**
 * Returns the link without the rollback window, so that the other site need not keep the old data any longer.
 */
export function withoutWayBack(link: Link): Link {
  if (link.own.data?.wayBackUntilMs === undefined) return link;
  const { wayBackUntilMs: _until, step, ...data } = link.own.data;
  return { ...link, own: { ...link.own, data: { ...data, step: step + 1 } } };
}
