/**
 * Validates `pg_hba.conf` rules before they are committed, first as a list and then by each member's
 * PostgreSQL.
 */

import { type AccessTrial, describeFault } from "../../cluster/hba/access-trial.ts";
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
import { type ListItem, sameName } from "../../cluster/hba/list-edit.ts";
import type { AccessLines } from "../../cluster/managed-settings.ts";
import type { Member } from "../../cluster/member.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import type { HbaDocument } from "./access-documents.ts";

/**
 * Builds the spec's access section from new rules and maps.
 * @throws {ApiProblem} 422 if a rule names an unknown member, a list is too long, or two items have the same
 * name.
 */
export function accessOf(
  state: ClusterState,
  hba: readonly HbaRule[],
  maps: readonly IdentMap[],
): AccessSpec {
  const known = new Set(state.members.map(({ name }) => name));
  const unknownMembers = hba.flatMap((rule, index) =>
    (rule.members ?? [])
      .filter((name) => !known.has(name) && !name.startsWith(OTHER_SITE_PREFIX))
      .map((name) => ({ field: `rules.${index + 1}`, message: `there is no member '${name}'` })),
  );
  if (unknownMembers.length > 0) throw invalidRules(unknownMembers);
  requireList("rules", hba, RULES_MAX);
  requireList("identMaps", maps, IDENT_MAPS_MAX);
  return { revision: state.generation + 1, hba, ...(maps.length === 0 ? {} : { identMaps: maps }) };
}

/** @throws {ApiProblem} 422 if the list has too many items, or two items with the same name. */
function requireList(field: string, items: readonly ListItem[], countMax: number): void {
  const same = sameName(items);
  if (same !== null)
    throw invalidRules([
      {
        field: `${field}.${same.second}`,
        message: `number ${same.first} already has the name '${same.name}'`,
      },
    ]);
  if (items.length > countMax) throw invalidRules([{ field, message: `there are more than ${countMax}` }]);
}

/**
 * Lets the PostgreSQL of each reachable member test all rules, including the rules for other members and
 * roles, because the meaning of a line does not depend on where it applies.
 *
 * @throws {ApiProblem} 422 if any server rejects the rules, 503 if no server could test them.
 */
export async function validateRules(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  access: AccessSpec,
): Promise<HbaDocument["tried"]> {
  const { state } = snapshot;
  const lines: AccessLines = {
    revision: access.revision,
    hba: access.hba.map(renderRuleLine),
    identMaps: (access.identMaps ?? []).map(renderIdentLine),
  };
  const asked = state.members.filter(({ kind, isLeaving }) => kind === "data" && isLeaving !== true);
  const trials = await Promise.all(
    asked.map(async (member) => ({ member, trial: await tryOn(ports, snapshot, member, lines) })),
  );
  const errors = trials.flatMap(({ member, trial }) => refusals(member, trial, lines));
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
  const tried = trials.map(({ member, trial }) => ({
    member: member.name,
    isGood: trial.kind === "good",
    detail: trial.kind === "untried" ? trial.why : `PostgreSQL ${trial.version} accepts them`,
  }));
  if (tried.some(({ isGood }) => isGood)) return tried;
  throw new ApiProblem({
    status: 503,
    code: "hba-untried",
    detail: `No PostgreSQL could check the rules (${tried.map(({ member, detail }) => `${member}: ${detail}`).join("; ")}). Nothing was changed.`,
    hint: "Try again when PostgreSQL runs on at least one member: see 'guacamole status'.",
    headers: { "retry-after": "1" },
  });
}

async function tryOn(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  member: Member,
  lines: AccessLines,
): Promise<AccessTrial> {
  if (isUnreachable(snapshot, member.id)) return { kind: "untried", why: "it cannot be reached" };
  const tried = await ports.ask(member.id, TRY_ACCESS, { lines });
  return tried.ok ? tried.value : { kind: "untried", why: tried.error };
}

function refusals(
  member: Member,
  trial: AccessTrial,
  { hba, identMaps }: AccessLines,
): readonly FieldError[] {
  if (trial.kind !== "bad") return [];
  return trial.faults.map((fault) => {
    const rule = hba.indexOf(fault.line ?? "");
    const map = identMaps.indexOf(fault.line ?? "");
    const field = rule !== -1 ? `rules.${rule + 1}` : map !== -1 ? `identMaps.${map + 1}` : "rules";
    return { field, message: `PostgreSQL ${trial.version} on ${member.name} says: ${describeFault(fault)}` };
  });
}

export interface FieldError {
  readonly field: string;
  readonly message: string;
}

/** Returns the 422 problem that lists the errors by field, for the caller to throw. */
export function invalidRules(errors: readonly FieldError[]): ApiProblem {
  const [first] = errors;
  const more = errors.length > 1 ? `; and ${errors.length - 1} more` : "";
  return new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `${first?.field}: ${first?.message}${more}. Nothing was changed.`,
    errors,
  });
}
