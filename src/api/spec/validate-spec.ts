/** Checks a change of the spec, section by section, and makes one atomic change of it. */
import { isSameJson } from "../../base/json-hash.ts";
import type { Change } from "../../cluster/command.ts";
import { COMMAND_BYTES_MAX } from "../../cluster/command-codec.ts";
import { changedDeclaration, type DeclaredChanges } from "../../cluster/roles/declared.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { requireHarmless } from "../backup/describe-recovered.ts";
import type { HbaDocument } from "../hba/access-documents.ts";
import { type Caller, mayDo, scopesText } from "../http/access.ts";
import { type Prepared, toSpec } from "../http/change-spec.ts";
import { ApiProblem, lacksScope } from "../http/problem.ts";
import { withoutUnchangedRoles } from "../http/submit.ts";
import { declaredChanges } from "../roles/declared-section.ts";
import { SECTION_SCOPES, type Section, type SectionValues, type SpecCall, withSections } from "./section.ts";
import { SECTIONS } from "./spec-body.ts";

interface Validated {
  /** Null: nothing differs. */
  readonly change: Change | null;
  /** The spec after the change. */
  readonly after: ClusterSpec;
  readonly notices: string[];
  readonly tried: HbaDocument["tried"];
}

/**
 * Checks whether the caller may apply this spec, and makes the change. Only differences are checked. Changes nothing.
 *
 * @throws {ApiProblem} 403, 413, and the errors of each section's checks.
 */
export async function validateSpec(call: SpecCall, target: ClusterSpec): Promise<Validated> {
  const { state, caller } = call;
  const { spec: present, generation } = state;
  const changed = SECTIONS.filter(({ key, isSame = isSameJson }) => !isSame(present[key], target[key]));
  requireScopes(caller, changed);
  requireHarmless(state, target);
  for (const { check } of changed) check?.(target, call);
  let spec = present;
  const notices: string[] = [];
  const tried: HbaDocument["tried"] = [];
  for (const { key, checkOnServers } of changed) {
    const { stored = target[key], ...found } = (await checkOnServers?.(target, call)) ?? {};
    spec = withSections(spec, { [key]: stored });
    notices.push(...(found.notices ?? []));
    tried.push(...(found.tried ?? []));
  }
  // There may be thousands of roles, so the command has only the declarations that differ.
  const declares = declaredChanges(present.declared, target.declared);
  const change = changeTo(state, withSections(spec, { declared: present.declared }), declares);
  requireOneCommand(change === null ? null : withoutUnchangedRoles(state, change));
  const declared =
    declares === null ? present.declared : changedDeclaration(present.declared, declares, generation + 1);
  return { change, after: withSections(spec, { declared }), notices, tried };
}

/** The change of a section's own route, with the checks of a whole spec. It makes a version even if nothing differs. Its result is the notices. */
export async function changeSections(call: SpecCall, values: SectionValues): Promise<Prepared<string[]>> {
  const { state } = call;
  const { change, notices } = await validateSpec(call, withSections(state.spec, values));
  return { ...(change === null ? toSpec(state, state.spec) : { change }), result: notices };
}

function changeTo(state: ClusterState, spec: ClusterSpec, declares: DeclaredChanges | null): Change | null {
  const { generation } = state;
  if (isSameJson(spec, state.spec))
    return declares === null ? null : { kind: "declare", generation, changes: declares };
  return { kind: "change-spec", generation, spec, ...(declares === null ? {} : { declares }) };
}

/** Room for the author and the reason in the same command. */
const COMMAND_HEAD_BYTES = 8 * 1024;

/** @throws {ApiProblem} 413 if the change is too large for one log entry. */
function requireOneCommand(change: Change | null): void {
  const bytes = change === null ? 0 : Buffer.byteLength(JSON.stringify(change));
  if (bytes <= COMMAND_BYTES_MAX - COMMAND_HEAD_BYTES) return;
  throw new ApiProblem({
    status: 413,
    code: "change-too-large",
    detail: `The change has ${(bytes / 1024 / 1024).toFixed(1)} MiB, and the limit is 1 MiB. Nothing was changed.`,
    hint: "Apply the file in steps: first with some of its roles, then with more. Only differences count.",
  });
}

/** @throws {ApiProblem} 403 */
function requireScopes(caller: Caller, sections: readonly Section[]): void {
  const needed = SECTION_SCOPES.filter((scope) => !mayDo(caller.scopes, scope))
    .flatMap((lacking) => sections.filter(({ scope }) => scope === lacking))
    .map(({ key, scope }) => `${key} needs a token of scope '${scope}'`);
  if (needed.length === 0) return;
  throw lacksScope(`Changing ${needed.join(", ")}; this one has ${scopesText(caller)}. Nothing was changed.`);
}
