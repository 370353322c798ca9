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
import type { DatabaseProblem } from "./database-problems.ts";
import { refusesAllClients } from "./refusal.ts";

/** The part of the cluster's view that is needed to compare a member with the primary. */
export interface FitnessView {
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
export function whyUnfitForSomeClients(
  view: FitnessView,
  status: MemberStatus | null | undefined,
): string | null {
  if (status == null) return null;
  const problem = problemsNotOnPrimary(view, status).find(({ kind }) => kind !== "version");
  return (
    whyUnfitForAllClients(view, status) ??
    (status.access?.isPartial === true ? "has only a part of the pg_hba.conf rules" : null) ??
    (problem === undefined ? null : `cannot use the database ${problem.database} (${problem.why})`)
  );
}

/**
 * Like `whyUnfitForSomeClients`, but only for problems with which no application would work. A primary that
 * still runs is never replaced by a member with such a problem.
 */
export function whyUnfitForAllClients(
  view: FitnessView,
  status: MemberStatus | null | undefined,
): string | null {
  if (status == null || status.memberId === view.state.reign?.primaryId) return null;
  if (status.postgres.kind === "standby" && status.postgres.damagedAtLsn !== undefined)
    return "has WAL that it cannot replay";
  const refusal = status.checks?.refusal;
  if (refusal?.cause === "memory") return `needs a restart (${refusal.why})`;
  const isRefusingUnlikePrimary =
    refusesAllClients(refusal) && primaryStatusOf(view)?.checks?.refusal?.cause !== refusal.cause;
  return isRefusingUnlikePrimary ? `refuses new sessions (${refusal.why})` : null;
}

/** Checks whether a member refuses clients because of a rejected `pg_hba.conf` rule, and the primary does not. */
export function lacksRulesOfPrimary(view: FitnessView, { access }: MemberStatus): boolean {
  return access?.isPartial === true && primaryStatusOf(view)?.access?.isPartial !== true;
}

/**
 * Checks whether the readers of at least one database cannot log in on a member. A missing library or
 * collation is ignored, because it fails only the statements that use it.
 */
export function refusesSomeReaders(view: FitnessView, status: MemberStatus | null | undefined): boolean {
  if (status == null) return false;
  return (
    whyUnfitForAllClients(view, status) !== null ||
    lacksRulesOfPrimary(view, status) ||
    problemsNotOnPrimary(view, status).some(({ kind }) => kind === "login")
  );
}

/**
 * Checks whether a member has another version of a collation than the one that the indexes were built with,
 * while the primary does not.
 */
export function hasOtherCollationVersion(
  view: FitnessView,
  status: MemberStatus | null | undefined,
): boolean {
  return status != null && problemsNotOnPrimary(view, status).some(({ kind }) => kind === "version");
}

/**
 * Returns the member's problems that the primary does not have. If the primary's report is missing or
 * partial, the result has all the member's problems if some member has a complete report without problems,
 * and otherwise none.
 */
function problemsNotOnPrimary(
  view: FitnessView,
  { memberId, databases }: MemberStatus,
): readonly DatabaseProblem[] {
  const problems = databases?.troubles ?? [];
  if (problems.length === 0 || memberId === view.state.reign?.primaryId) return [];
  const primaryReport = primaryStatusOf(view)?.databases;
  if (primaryReport !== undefined && primaryReport.isPartial !== true)
    return problems.filter(
      (memberProblem) =>
        !primaryReport.troubles.some((primaryProblem) =>
          explainsMemberProblem(primaryProblem, memberProblem),
        ),
    );
  const isAnyMemberHealthy = [...(view.lastReports ?? view.observations).values()].some(
    ({ status }) => status.databases?.troubles.length === 0 && status.databases.isPartial !== true,
  );
  return isAnyMemberHealthy ? problems : [];
}

/**
 * Checks whether a problem of the primary accounts for a problem of a member. A failed login accounts for
 * every problem in its database, because nothing else is known about that database.
 */
function explainsMemberProblem(primaryProblem: DatabaseProblem, memberProblem: DatabaseProblem): boolean {
  const isSame = primaryProblem.kind === memberProblem.kind && primaryProblem.name === memberProblem.name;
  return primaryProblem.database === memberProblem.database && (isSame || primaryProblem.kind === "login");
}

function primaryStatusOf({
  state: { reign },
  observations,
  lastReports = observations,
}: FitnessView): MemberStatus | undefined {
  return reign === null ? undefined : lastReports.get(reign.primaryId)?.status;
}
