/** Finds out from the report of the primary's member whether declared roles and databases are in effect. */
import type { Result } from "../../base/result.ts";
import { DECLARED_REPORT } from "../../cluster/roles/calls.ts";
import type { DeclaredItem, DeclaredProblem, DeclaredReport } from "../../cluster/roles/catalog.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { askPrimary } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";

/** Whether one declaration is in effect on the primary, and the reason if it is not. */

export interface DeclarationState {
  readonly state: "in-force" | "pending" | "impossible" | "drift" | "unknown";
  readonly reason: string | null;
  readonly hasUnmetWithdrawal?: true;
}

/** Asks the primary's member for its report on the declarations. An error says why their state is unknown. */
export function askDeclaredReport(ports: ApiPorts, snapshot: ClusterSnapshot) {
  return askPrimary(ports, snapshot, DECLARED_REPORT, null);
}

/**
 * Returns a function that finds the state of one declaration in the report. Its argument `since` is the
 * generation of the declaration's last change.
 */
export function stateLookupOf(
  report: Result<DeclaredReport, string>,
): (item: DeclaredItem, since: number) => DeclarationState {
  if (!report.ok) return () => ({ state: "unknown", reason: report.error });
  const { revision, problems, roles, progress = null } = report.value;
  const unmetRoles = new Set(roles?.unmet);
  const problemByItem = new Map<string, DeclarationState>();
  for (const { kind, name, state, reason } of problems) {
    const key = `${kind} ${name}`;
    const before = problemByItem.get(key);
    if (before === undefined) problemByItem.set(key, { state, reason });
    else if (before.state === state) problemByItem.set(key, { state, reason: `${before.reason} ${reason}` });
  }
  for (const { kind, name, isWithdrawal } of problems) {
    const found = isWithdrawal === true ? problemByItem.get(`${kind} ${name}`) : undefined;
    if (found !== undefined) problemByItem.set(`${kind} ${name}`, { ...found, hasUnmetWithdrawal: true });
  }
  return ({ kind, name }, since) => {
    if (revision === null || since > revision)
      return kind === "role" && since <= (roles?.revision ?? -1) && !unmetRoles.has(name)
        ? { state: "in-force", reason: null }
        : { state: "pending", reason: progress };
    return problemByItem.get(`${kind} ${name}`) ?? { state: "in-force", reason: null };
  };
}

/** Finds the state of one object inside a declared database, such as `publication orders`, in the report. */
export function entryStateOf(
  report: Result<DeclaredReport, string>,
  database: string,
  since: number,
  entry: string,
): DeclarationState {
  if (!report.ok) return { state: "unknown", reason: report.error };
  const { revision, problems, progress = null } = report.value;
  if (revision === null || since > revision) return { state: "pending", reason: progress };
  const isAboutEntry = (problem: DeclaredProblem) =>
    problem.kind === "database" && problem.name === database && (problem.what ?? entry) === entry;
  const found = problems.find(isAboutEntry);
  return found === undefined
    ? { state: "in-force", reason: null }
    : { state: found.state, reason: found.reason };
}
