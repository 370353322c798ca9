/**
 * The steps that all routes for changing `pg_hba.conf` rules share. Each reachable PostgreSQL tests the new
 * rules before they are committed.
 */
import { isSameJson } from "../../base/json-hash.ts";
import type { AccessSpec } from "../../cluster/hba/hba-rule.ts";
import { renderIdentLine, renderRuleLine } from "../../cluster/hba/hba-text.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { changeToSpec, type PreparedChange } from "../http/change-spec.ts";
import type { Call, ClusterCall } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { queryFlag } from "../http/schema.ts";
import { withSections } from "../spec/section.ts";
import { type HbaDocument, HbaSchema } from "./access-documents.ts";
import { describeHba } from "./describe-hba.ts";
import { withCallerTrust } from "./trusted-access.ts";
import { validateRules } from "./validate-rules.ts";

/** The parts of the endpoint declaration that all of these routes have in common. */
export const ACCESS_ENDPOINT_DEFAULTS = {
  query: { dryRun: queryFlag("Check the rules, and change nothing") },
  answers: { 200: HbaSchema },
  memory: ({ ports }: Pick<Call, "ports">) => createRulesTester(ports),
  show: showChangedRules,
};

interface TestedSpec {
  readonly spec: ClusterSpec;
  readonly tried: HbaDocument["tried"];
}

export type TestRules = ReturnType<typeof createRulesTester>;

/**
 * Prepares the spec change that sets the rules, and lets the servers test them.
 * @param wanted the new rules, or null to restore the default rules.
 * @throws {ApiProblem} the errors of `withCallerTrust` and `validateRules`.
 */
export async function changeAccess(
  { caller, snapshot, state }: ClusterCall,
  testRules: TestRules,
  wanted: AccessSpec | null,
): Promise<PreparedChange<TestedSpec>> {
  const access = wanted === null ? null : withCallerTrust(state, caller, wanted);
  const isSame = isSameJson({ ...access, revision: 0 }, { ...state.spec.access, revision: 0 });
  const spec = isSame ? state.spec : withSections(state.spec, { access });
  const { change } = changeToSpec(state, spec);
  return { change, result: { spec, tried: access === null ? [] : await testRules(snapshot, access) } };
}

/** Describes the rules after the change. For a dry run, it describes the rules as they would be. */
function showChangedRules(
  { caller, snapshot, state, query }: ClusterCall,
  result: TestedSpec | undefined,
): HbaDocument {
  const spec = query["dryRun"] === "true" ? (result?.spec ?? state.spec) : state.spec;
  return { ...describeHba({ ...snapshot, state: { ...state, spec } }, caller), tried: result?.tried ?? [] };
}

/**
 * Returns a function that tests rules for one request, and does not repeat the test when the request is
 * retried after a concurrent change. That is safe, because the validity of a line does not depend on other
 * lines, and the concurrent request has tested its own lines.
 */
function createRulesTester(ports: ApiPorts) {
  let lastTest: { readonly lines: ReadonlySet<string>; readonly tried: HbaDocument["tried"] } | null = null;
  return async (snapshot: ClusterSnapshot, access: AccessSpec): Promise<HbaDocument["tried"]> => {
    const committedLines = linesOf(snapshot.state.spec.access);
    const lines = linesOf(access);
    const isAlreadyTested = lastTest !== null && lines.difference(committedLines).isSubsetOf(lastTest.lines);
    if (lastTest === null || !isAlreadyTested)
      lastTest = { lines, tried: await validateRules(ports, snapshot, access) };
    return lastTest.tried;
  };
}

function linesOf(access: AccessSpec | undefined): ReadonlySet<string> {
  const { hba = [], identMaps = [] } = access ?? {};
  return new Set([...hba.map(renderRuleLine), ...identMaps.map(renderIdentLine)]);
}
