/** Validates a change of the spec section by section, and turns it into one atomic Raft command. */
import { isSameJson } from "../../base/json-hash.ts";
import type { Change } from "../../cluster/command.ts";
import type { TagChange } from "../../cluster/member.ts";
import { changedDeclaration, type DeclaredChanges } from "../../cluster/roles/declared.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import { requireSafeForDrill } from "../backup/describe-recovered.ts";
import type { HbaDocument } from "../hba/access-documents.ts";
import { type Caller, includesScope, scopesText } from "../http/access.ts";
import { type PreparedChange, UNCHANGED_SPEC } from "../http/change-spec.ts";
import { lacksScope } from "../http/problem.ts";
import { members } from "../members/members-section.ts";
import { declaredChanges } from "../roles/declared-section.ts";
import { SECTION_SCOPES, type Section, type SectionValues, type SpecCall, withSections } from "./section.ts";
import { SECTIONS } from "./spec-body.ts";

interface ValidatedSpec {
  /** The change to propose. Null if the target does not differ from the present spec. */
  readonly change: Change | null;
  /** The spec after the change. */
  readonly after: ClusterSpec;
  readonly notices: string[];
  readonly tried: HbaDocument["tried"];
}

/**
 * Checks that the caller may apply the target spec and that it is valid, and builds the change to propose.
 * Only the sections that differ are checked. This function proposes nothing itself.
 * @param tags the changes of members' tags that are part of the same command. The state in `call` already
 * includes them.
 * @throws {ApiProblem} 403, and the errors of each section's checks.
 */
export async function validateSpec(
  call: SpecCall,
  target: ClusterSpec,
  tags: readonly TagChange[] = [],
): Promise<ValidatedSpec> {
  const { state, caller } = call;
  const { spec: present, generation } = state;
  const changedSections = SECTIONS.filter(
    ({ key, isSame = isSameJson }) => !isSame(present[key], target[key]),
  );
  requireScopes(caller, tags.length === 0 ? changedSections : [members, ...changedSections]);
  requireSafeForDrill(state, target);
  for (const { check } of changedSections) check?.(target, call);
  let spec = present;
  const notices: string[] = [];
  const tried: HbaDocument["tried"] = [];
  for (const { key, checkOnServers } of changedSections) {
    const { stored = target[key], ...checkResult } = (await checkOnServers?.(target, call)) ?? {};
    spec = withSections(spec, { [key]: stored });
    notices.push(...(checkResult.notices ?? []));
    tried.push(...(checkResult.tried ?? []));
  }
  // There may be thousands of roles, so the command carries only the declarations that differ.
  const declarationChanges = declaredChanges(present.declared, target.declared);
  const change = buildChange(
    call,
    withSections(spec, { declared: present.declared }),
    declarationChanges,
    tags,
  );
  const declared =
    declarationChanges === null
      ? present.declared
      : changedDeclaration(present.declared, declarationChanges, generation + 1);
  return { change, after: withSections(spec, { declared }), notices, tried };
}

/**
 * Prepares the change for a section's own route, with the same checks as for a whole spec. The route's
 * result is the list of notices.
 */
export async function prepareSectionChange(
  call: SpecCall,
  values: SectionValues,
): Promise<PreparedChange<string[]>> {
  const { state } = call;
  const { change, notices } = await validateSpec(call, withSections(state.spec, values));
  return { ...(change === null ? UNCHANGED_SPEC : { change }), result: notices };
}

function buildChange(
  { state, fromFiles }: SpecCall,
  spec: ClusterSpec,
  declarationChanges: DeclaredChanges | null,
  tags: readonly TagChange[],
): Change | null {
  const { generation } = state;
  if (tags.length === 0 && fromFiles === undefined && isSameJson(spec, state.spec))
    return declarationChanges === null ? null : { kind: "declare", generation, changes: declarationChanges };
  return {
    kind: "change-spec",
    generation,
    spec,
    ...(declarationChanges === null ? {} : { declares: declarationChanges }),
    ...(tags.length === 0 ? {} : { tags }),
    ...(fromFiles && { fromFiles }),
  };
}

/** Requires that the caller has the scope of each of these sections. @throws {ApiProblem} 403 */
function requireScopes(
  caller: Caller,
  sections: readonly { readonly key: string; readonly scope: Section["scope"] }[],
): void {
  const missingScopeTexts = SECTION_SCOPES.filter((scope) => !includesScope(caller.scopes, scope))
    .flatMap((lacking) => sections.filter(({ scope }) => scope === lacking))
    .map(({ key, scope }) => `${key} needs a token of scope '${scope}'`);
  if (missingScopeTexts.length === 0) return;
  throw lacksScope(
    `Changing ${missingScopeTexts.join(", ")}; this one has ${scopesText(caller)}. Nothing was changed.`,
  );
}
