/**
 * Validates `pg_hba.conf` rules before they are committed, first as a list and then by each member's
 * PostgreSQL.
 */

import { type AccessTestResult, describeFault } from "../../cluster/hba/access-test-result.ts";
import { TRY_ACCESS } from "../../cluster/hba/calls.ts";
import {
  type AccessSpec,
  type HbaRule,
  IDENT_MAPS_MAX,
  type IdentMap,
  OTHER_SITE_PREFIX,
  RULES_MAX,
} from "../../cluster/hba/hba-rule.ts";
import { renderIdentLine, renderRuleLine } from "../../cluster/hba/hba-text.ts";
import { findDuplicateName, type ListItem } from "../../cluster/hba/list-edit.ts";
import type { AccessLines } from "../../cluster/managed-settings.ts";
import type { Member } from "../../cluster/member.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, type FieldError } from "../http/problem.ts";
import type { HbaDocument } from "./access-documents.ts";

/**
 * Builds the spec's access section from new rules and maps.
 * @throws {ApiProblem} 422 if a rule names an unknown member, a list is too long, or two items have the same
 * name.
 */
export function buildAccessSpec(
  state: ClusterState,
  hba: readonly HbaRule[],
  maps: readonly IdentMap[],
): AccessSpec {
  const memberNames = new Set(state.members.map(({ name }) => name));
  const unknownMembers = hba.flatMap((rule, index) =>
    (rule.members ?? [])
      .filter((name) => !memberNames.has(name) && !name.startsWith(OTHER_SITE_PREFIX))
      .map((name) => ({ field: `rules.${index + 1}`, message: `there is no member '${name}'` })),
  );
  if (unknownMembers.length > 0) throw invalidRulesProblem(unknownMembers);
  requireValidList("rules", hba, RULES_MAX);
  requireValidList("identMaps", maps, IDENT_MAPS_MAX);
  return { revision: state.generation + 1, hba, ...(maps.length === 0 ? {} : { identMaps: maps }) };
}

/** @throws {ApiProblem} 422 if the list has too many items, or two items with the same name. */
function requireValidList(field: string, items: readonly ListItem[], countMax: number): void {
  const duplicate = findDuplicateName(items);
  if (duplicate !== null)
    throw invalidRulesProblem([
      {
        field: `${field}.${duplicate.second}`,
        message: `number ${duplicate.first} already has the name '${duplicate.name}'`,
      },
    ]);
  if (items.length > countMax)
    throw invalidRulesProblem([{ field, message: `there are more than ${countMax}` }]);
}

/**
 * Lets the PostgreSQL of each reachable member test all rules, including the rules for other members and
 * roles, because the meaning of a line does not depend on where it applies.
 *
 * @throws {ApiProblem} 422 if any server rejects a new rule, 503 if no server could test them.
 */
export async function validateRules(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  access: AccessSpec,
): Promise<HbaDocument["tried"]> {
  const { state } = snapshot;
  const lines = linesToTest(access);
  const dataMembers = state.members.filter(({ kind, isLeaving }) => kind === "data" && isLeaving !== true);
  const results = await Promise.all(
    dataMembers.map(async (member) => ({
      member,
      trial: await testOnMember(ports, snapshot, member, lines),
    })),
  );
  // A rule that is committed already must not block other changes, such as locking out a role.
  const committedLines = new Set<string | null>(state.spec.access?.hba.map(renderRuleLine));
  const errors = results.flatMap(({ member, trial }) => fieldErrorsOf(member, trial, lines, committedLines));
  if (errors.length > 0) {
    const [first] = errors;
    throw new ApiProblem({
      status: 422,
      code: "hba-refused",
      detail: `${first?.field}: ${first?.message}. Nothing was changed.`,
      hint: "PostgreSQL rejected the rules. Correct them and send them again.",
      errors,
    });
  }
  const tried = results.map(({ member, trial }) => ({
    member: member.name,
    isGood: trial.kind === "good",
    detail: describeTrial(trial),
  }));
  if (results.some(({ trial }) => trial.kind !== "untried")) return tried;
  throw new ApiProblem({
    status: 503,
    code: "hba-untried",
    detail: `No PostgreSQL could check the rules (${tried.map(({ member, detail }) => `${member}: ${detail}`).join("; ")}). Nothing was changed.`,
    hint: "The check needs guacamole on one member with data, but no running PostgreSQL. 'guacamole status' shows the state of each.",
    headers: { "retry-after": "1" },
  });
}

function describeTrial(trial: AccessTestResult): string {
  if (trial.kind === "untried") return trial.why;
  return trial.kind === "good"
    ? `PostgreSQL ${trial.version} accepts them`
    : `PostgreSQL ${trial.version} rejects one of the earlier rules`;
}

/** Returns one line for each rule and map entry, whichever members and roles the rule is for. */
export function linesToTest({ revision, hba, identMaps = [] }: AccessSpec): AccessLines {
  return { revision, hba: hba.map(renderRuleLine), identMaps: identMaps.map(renderIdentLine) };
}

export async function testOnMember(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  member: Member,
  lines: AccessLines,
): Promise<AccessTestResult> {
  if (isUnreachable(snapshot, member.id)) return { kind: "untried", why: "it cannot be reached" };
  const answer = await ports.ask(member.id, TRY_ACCESS, { lines });
  return answer.ok ? answer.value : { kind: "untried", why: answer.error };
}

function fieldErrorsOf(
  member: Member,
  result: AccessTestResult,
  { hba, identMaps }: AccessLines,
  ignoredLines: ReadonlySet<string | null>,
): readonly FieldError[] {
  if (result.kind !== "bad") return [];
  const faults = result.faults.filter(({ line }) => !ignoredLines.has(line));
  return faults.map((fault) => {
    const ruleIndex = hba.indexOf(fault.line ?? "");
    const entryIndex = identMaps.indexOf(fault.line ?? "");
    const field =
      ruleIndex !== -1
        ? `rules.${ruleIndex + 1}`
        : entryIndex !== -1
          ? `identMaps.${entryIndex + 1}`
          : "rules";
    return { field, message: `PostgreSQL ${result.version} on ${member.name} says: ${describeFault(fault)}` };
  });
}

/** Returns the 422 problem that lists the errors by field, for the caller to throw. */
export function invalidRulesProblem(errors: readonly FieldError[]): ApiProblem {
  const [first] = errors;
  const more = errors.length > 1 ? `; and ${errors.length - 1} more` : "";
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${first?.field}: ${first?.message}${more}. Nothing was changed.`,
    errors,
  });
}
