/** Parses and validates the `pg_hba.conf` rules and `pg_ident.conf` entries in a request. */
import type { Result } from "../../base/result.ts";
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import {
  type AccessSpec,
  checkIdentMap,
  checkRule,
  type HbaRule,
  type IdentMap,
} from "../../cluster/hba/hba-rule.ts";
import { parseHba, parseIdent } from "../../cluster/hba/hba-text.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { FieldError } from "../http/problem.ts";
import type { HbaRequest } from "./access-documents.ts";
import { unmaskedRules } from "./unmasked-rules.ts";
import { buildAccessSpec, invalidRulesProblem } from "./validate-rules.ts";

/**
 * Returns the requested rules and maps in canonical form. Whichever of the two the request omits stays as it
 * is.
 * @throws {ApiProblem} 422 that lists the errors by rule or by line.
 */
export function requestedAccess(state: ClusterState, request: HbaRequest): AccessSpec {
  const { rules, text, identMaps, identText } = request;
  const currentAccess = state.spec.access;
  const keepsRules = rules === undefined && text === undefined;
  const currentRules = accessInForce(state).hba;
  const hba = keepsRules ? currentRules : unmaskedRules(requestedRules(request), currentRules, "rules");
  const maps =
    identMaps === undefined && identText === undefined
      ? (currentAccess?.identMaps ?? [])
      : requestedMaps(request);
  return buildAccessSpec(state, hba, maps);
}

/**
 * Returns the rules of a request, which has them as a list or as the text of a `pg_hba.conf`.
 * @throws {ApiProblem} 422 that lists the errors by rule or by line.
 */
export function requestedRules({ rules, text }: Pick<HbaRequest, "rules" | "text">): readonly HbaRule[] {
  if (rules !== undefined && text !== undefined)
    throw invalidRulesProblem([{ field: "text", message: "cannot be combined with rules" }]);
  if (text !== undefined) return requireAnyRule(requireParsed(parseHba(text), "text"), text);
  return canonicalRules(rules ?? [], "rules");
}

/**
 * Refuses a file without rules, because that is usually the output of a command that failed.
 * @throws {ApiProblem} 422
 */
function requireAnyRule(rules: readonly HbaRule[], text: string): readonly HbaRule[] {
  if (rules.length > 0) return rules;
  const reason = text.trim() === "" ? "it is empty" : "it contains only comments";
  throw invalidRulesProblem([
    { field: "text", message: `${reason}. To let no application connect, send an empty list of rules` },
  ]);
}

/**
 * Validates rules and returns them in canonical form.
 * @throws {ApiProblem} 422 that lists all errors, each under `field` and the rule's number.
 */
export function canonicalRules(rules: readonly HbaRule[], field: string): readonly HbaRule[] {
  return requireValidItems(rules, field, checkRule);
}

/**
 * Validates map entries and returns them in canonical form.
 * @throws {ApiProblem} 422 that lists all errors, each under `field` and the entry's number.
 */
export function canonicalMaps(maps: readonly IdentMap[], field: string): readonly IdentMap[] {
  return requireValidItems(maps, field, checkIdentMap);
}

function requestedMaps({ identMaps, identText }: HbaRequest): readonly IdentMap[] {
  if (identMaps !== undefined && identText !== undefined)
    throw invalidRulesProblem([{ field: "identText", message: "cannot be combined with identMaps" }]);
  if (identText === undefined) return canonicalMaps(identMaps ?? [], "identMaps");
  // A file with only comments is accepted, because `initdb` writes such a `pg_ident.conf`. An empty file is
  // refused.
  if (identText.trim() === "")
    throw invalidRulesProblem([
      { field: "identText", message: "it is empty. To remove all maps, send an empty list" },
    ]);
  return requireParsed(parseIdent(identText), "identText");
}

function requireParsed<T>(
  parsed: Result<readonly T[], readonly { readonly line: number; readonly message: string }[]>,
  field: string,
): readonly T[] {
  if (parsed.ok) return parsed.value;
  throw invalidRulesProblem(
    parsed.error.map(({ line, message }) => ({ field: `${field}:${line}`, message })),
  );
}

function requireValidItems<I, O>(
  items: readonly I[],
  field: string,
  check: (item: I) => Result<O, string>,
): readonly O[] {
  const errors: FieldError[] = [];
  const checked = items.flatMap((item, index) => {
    const result = check(item);
    if (!result.ok) errors.push({ field: `${field}.${index + 1}`, message: result.error });
    return result.ok ? [result.value] : [];
  });
  if (errors.length > 0) throw invalidRulesProblem(errors);
  return checked;
}
