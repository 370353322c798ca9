/**
 * Decides which `pg_hba.conf` rules a server gets, from PostgreSQL's verdict on the wanted ones. The default
 * rules admit every role from anywhere, so they are never a fallback (`roadmap/0005-access.md`).
 */
import type { AccessLines } from "../managed-settings.ts";
import { type AccessFault, type AccessTestResult, describeFault } from "./access-test-result.ts";
import { parseHba, renderRuleLine } from "./hba-text.ts";

export interface ChosenRules {
  readonly inForce: AccessLines;
  /** Why the wanted rules are not known to be in force. Null if they are. */
  readonly problem: string | null;
  /** True if `inForce` is a narrower form of a list that PostgreSQL has rejected. */
  readonly isPartial: boolean;
}

/**
 * @param previous the rules that may stay. Null if there are none, or if PostgreSQL rejects them too.
 * @param closed the result of `closeRejectedLines`, if PostgreSQL accepts that.
 */
export function chooseRules(
  wanted: AccessLines,
  result: AccessTestResult,
  previous: Omit<ChosenRules, "problem"> | null,
  closed: AccessLines | null,
): ChosenRules {
  if (result.kind === "good") return { inForce: wanted, problem: null, isPartial: false };
  if (result.kind === "untried") {
    const consequence = previous === null ? "they are installed unchecked" : "the old ones stay in effect";
    const problem = `the new pg_hba.conf rules could not be checked on this host, so ${consequence}: ${result.why}`;
    return { ...(previous ?? { inForce: wanted, isPartial: false }), problem };
  }
  const [fault] = result.faults;
  const problemWith = (consequence: string) =>
    `PostgreSQL ${result.version} rejects the new pg_hba.conf rules, so ${consequence}${fault === undefined ? "" : `: ${describeFault(fault)}`}`;
  if (previous !== null && !previous.isPartial)
    return { ...previous, problem: problemWith("the old ones stay in effect") };
  if (closed !== null)
    return { inForce: closed, problem: problemWith("the clients of this line are refused"), isPartial: true };
  const inForce = rulesBeforeFaults(wanted, result.faults);
  const consequence =
    inForce.hba.length === 0 ? "no application can connect" : "only those before this line are in effect";
  return { inForce, problem: problemWith(consequence), isPartial: true };
}

/**
 * Gives each rejected line the method `reject`, which helps if PostgreSQL lacks the line's own method. Skipping
 * the line would not be safe, because its clients would reach a later rule.
 */
export function closeRejectedLines(wanted: AccessLines, faults: readonly AccessFault[]): AccessLines {
  const close = (line: string) => {
    const parsed = parseHba(line);
    const [rule] = parsed.ok ? parsed.value : [];
    return rule === undefined ? line : renderRuleLine({ ...rule, method: "reject", options: {} });
  };
  const rejectedLines = new Set(faults.map(({ line }) => line));
  return { ...wanted, hba: wanted.hba.map((line) => (rejectedLines.has(line) ? close(line) : line)) };
}

/** Returns the rules before the first rejected line, which admit nobody whom the whole list refuses. */
function rulesBeforeFaults(wanted: AccessLines, faults: readonly AccessFault[]): AccessLines {
  const indexes = faults.map(({ line }) => (line === null ? -1 : wanted.hba.indexOf(line)));
  // A fault without a line may be anywhere, also in a user name map.
  if (indexes.length === 0 || indexes.includes(-1)) return { ...wanted, hba: [], identMaps: [] };
  return { ...wanted, hba: wanted.hba.slice(0, Math.min(...indexes)) };
}
