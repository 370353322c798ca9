/**
 * Whether a host can serve the data that it has. Locales, libraries and collations belong to the host, and are not replicated. A trouble
 * that the primary has too says nothing against a standby: otherwise one that all share would leave nobody to take over.
 *
 * A trouble of one database is a rank, not a veto: the other databases work there, and its cure may need a primary.
 */
import type { MemberId } from "../../base/ids.ts";
import type { MemberStatus, Observation } from "../observation.ts";
import type { ClusterState } from "../state.ts";
import type { DatabaseTrouble } from "./database-troubles.ts";
import { keepsAllOut } from "./refusal.ts";

export interface Hosts {
  readonly state: Pick<ClusterState, "reign">;
  readonly observations: ReadonlyMap<MemberId, Observation>;
  /** Where `observations` leaves out members that are thought lost: their last reports still count. Absent: it leaves out none. */
  readonly lastReports?: ReadonlyMap<MemberId, Observation>;
}

/** Why some applications would not work on this member, as the end of a sentence that starts with its name. Null: nothing is known against it. */
export function whyUnfit(hosts: Hosts, status: MemberStatus | null | undefined): string | null {
  if (status == null) return null;
  const trouble = ownTroubles(hosts, status).find(({ kind }) => kind !== "version");
  return (
    whyUseless(hosts, status) ??
    (trouble === undefined ? null : `cannot use the database ${trouble.database} (${trouble.why})`)
  );
}

/** The same where no application would. A primary that still runs is never given up for such a member. */
export function whyUseless(hosts: Hosts, status: MemberStatus | null | undefined): string | null {
  if (status == null || status.memberId === hosts.state.reign?.primaryId) return null;
  if (status.postgres.kind === "standby" && status.postgres.damagedAtLsn !== undefined)
    return "has WAL that it cannot replay";
  const refusal = status.checks?.refusal;
  if (refusal?.cause === "memory") return `needs a restart (${refusal.why})`;
  const isOwn = keepsAllOut(refusal) && primaryOf(hosts)?.checks?.refusal?.cause !== refusal.cause;
  return isOwn ? `refuses new sessions (${refusal.why})` : null;
}

/** The readers of some database get no session here. A missing library or collation only fails the statements that use it. */
export function turnsReadersAway(hosts: Hosts, status: MemberStatus | null | undefined): boolean {
  if (status == null) return false;
  return (
    whyUseless(hosts, status) !== null || ownTroubles(hosts, status).some(({ kind }) => kind === "login")
  );
}

/** It sorts text by another version of a collation than the one that the indexes were made with, and the primary does not. */
export function sortsOtherwise(hosts: Hosts, status: MemberStatus | null | undefined): boolean {
  return status != null && ownTroubles(hosts, status).some(({ kind }) => kind === "version");
}

/** Those that the primary does not have. If its report is not known, a member without any trouble stands for it. */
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

/** Of a database that lets nobody in, nothing else is known. */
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
