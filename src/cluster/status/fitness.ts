/**
 * Judges whether a host can serve the data that it has. Locales, libraries and collations belong to the host,
 * and are not replicated. A problem that the primary has too is not held against a standby. Otherwise a
 * problem that all hosts share would leave no standby to promote.
 *
 * A problem in one database lowers a standby's rank, but does not exclude the standby. The other databases
 * work there, and the repair may need a primary.
 */
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../observation.ts";
import type { ClusterState } from "../state.ts";
import type { DatabaseTrouble } from "./database-troubles.ts";
import { keepsAllOut } from "./refusal.ts";

/** The part of the cluster's view that is needed to compare a member with the primary. */
export interface Hosts {
  readonly state: Pick<ClusterState, "reign">;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  /**
   * The last observations of all members, for callers whose `observations` leave out members that are
   * presumed lost. If absent, `observations` leaves out no member.
   */
  readonly lastReports?: ReadonlyMap<MemberId, Observation>;
}

/**
 * Returns why some applications would not work on a member, as the end of a sentence that starts with the
 * member's name. Returns null if no problem is known.
 */
export function whyUnfit(hosts: Hosts, status: MemberStatus | null | undefined): string | null {
  if (status == null) return null;
  const trouble = ownTroubles(hosts, status).find(({ kind }) => kind !== "version");
  return (
    whyUseless(hosts, status) ??
    (trouble === undefined ? null : `cannot use the database ${trouble.database} (${trouble.why})`)
  );
}

/**
 * Like `whyUnfit`, but only for problems with which no application would work. A primary that still runs is
 * never replaced by a member with such a problem.
 */
export function whyUseless(hosts: Hosts, status: MemberStatus | null | undefined): string | null {
  if (status == null || status.memberId === hosts.state.reign?.primaryId) return null;
  if (status.postgres.kind === "standby" && status.postgres.damagedAtLsn !== undefined)
    return "has WAL that it cannot replay";
  const refusal = status.checks?.refusal;
  if (refusal?.cause === "memory") return `needs a restart (${refusal.why})`;
  const isOwn = keepsAllOut(refusal) && primaryOf(hosts)?.checks?.refusal?.cause !== refusal.cause;
  return isOwn ? `refuses new sessions (${refusal.why})` : null;
}

/**
 * Checks whether the readers of at least one database cannot log in on a member. A missing library or
 * collation is ignored, because it fails only the statements that use it.
 */
export function turnsReadersAway(hosts: Hosts, status: MemberStatus | null | undefined): boolean {
  if (status == null) return false;
  return (
    whyUseless(hosts, status) !== null || ownTroubles(hosts, status).some(({ kind }) => kind === "login")
  );
}

/**
 * Checks whether a member has another version of a collation than the one that the indexes were built with,
 * while the primary does not.
 */
export function sortsOtherwise(hosts: Hosts, status: MemberStatus | null | undefined): boolean {
  return status != null && ownTroubles(hosts, status).some(({ kind }) => kind === "version");
}

/**
 * Returns the member's problems that the primary does not have. If the primary's report is missing or
 * partial, any member without problems stands in for the primary.
 */
function ownTroubles(hosts: Hosts, { memberId, databases }: MemberStatus): readonly DatabaseTrouble[] {
  const troubles = databases?.troubles ?? [];
  if (troubles.length === 0 || memberId === hosts.state.reign?.primaryId) return [];
  const primary = primaryOf(hosts)?.databases;
  if (primary !== undefined && primary.isPartial !== true)
    return troubles.filter((own) => !primary.troubles.some((theirs) => covers(theirs, own)));
  const isAnySound = [...(hosts.lastReports ?? hosts.observations).values()].some(
    ({ status }) => status.databases?.troubles.length === 0 && status.databases.isPartial !== true,
  );
  return isAnySound ? troubles : [];
}

/**
 * Checks whether a problem of the primary accounts for a problem of a member. A failed login accounts for
 * every problem in its database, because nothing else is known about that database.
 */
function covers(theirs: DatabaseTrouble, own: DatabaseTrouble): boolean {
  const isSame = theirs.kind === own.kind && theirs.name === own.name;
  return theirs.database === own.database && (isSame || theirs.kind === "login");
}

function primaryOf({
  state: { reign },
  observations,
  lastReports = observations,
}: Hosts): MemberStatus | undefined {
  return reign === null ? undefined : lastReports.get(reign.primaryId)?.status;
}
