/**
 * The steps that all routes for changing `pg_hba.conf` rules share. Each reachable PostgreSQL tests the new
 * rules before they are committed.
 */
import type { AccessSpec } from "../../cluster/hba/hba-rule.ts";
import { renderIdentLine, renderRuleLine } from "../../cluster/hba/hba-text.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { type Prepared, toSpec } from "../http/change-spec.ts";
import type { Call, ClusterCall } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { queryFlag } from "../http/schema.ts";
import { requireUnderstood } from "../http/submit.ts";
import { withSections } from "../spec/section.ts";
import { type HbaDocument, HbaSchema } from "./access-documents.ts";
import { describeHba } from "./describe-hba.ts";
import { withAuthor } from "./trusted-access.ts";
import { validateRules } from "./validate-rules.ts";

/** The parts of the endpoint declaration that all of these routes have in common. */
export const ACCESS_CHANGE = {
  query: { dryRun: queryFlag("Check the rules, and change nothing") },
  answers: { 200: HbaSchema },
  memory: ({ ports }: Pick<Call, "ports">) => tryingOnce(ports),
  show: showChanged,
};

interface Tried {
  readonly spec: ClusterSpec;
  readonly tried: HbaDocument["tried"];
}

export type TryRules = ReturnType<typeof tryingOnce>;

/**
 * Prepares the spec change that sets the rules, and lets the servers test them.
 * @param wanted the new rules, or null to restore the default rules.
 * @throws {ApiProblem} the errors of `withAuthor` and `validateRules`.
 */
export async function changeAccess(
  { caller, snapshot, state }: ClusterCall,
  tryRules: TryRules,
  wanted: AccessSpec | null,
): Promise<Prepared<Tried>> {
  const access = wanted === null ? null : withAuthor(state, caller, wanted);
  const spec = withSections(state.spec, { access });
  const { change } = toSpec(state, spec);
  requireUnderstood(state, change);
  return { change, result: { spec, tried: access === null ? [] : await tryRules(snapshot, access) } };
}

/** Describes the rules after the change. For a dry run, it describes the rules as they would be. */
function showChanged(
  { caller, snapshot, state, query }: ClusterCall,
  result: Tried | undefined,
): HbaDocument {
  const spec = query["dryRun"] === "true" ? (result?.spec ?? state.spec) : state.spec;
  return { ...describeHba({ ...snapshot, state: { ...state, spec } }, caller), tried: result?.tried ?? [] };
}

/**
 * Returns a function that tests rules for one request, and does not repeat the test when the request is
 * retried after a concurrent change. That is safe, because the validity of a line does not depend on other
 * lines, and the concurrent request has tested its own lines.
 */
function tryingOnce(ports: ApiPorts) {
  let known: { readonly lines: ReadonlySet<string>; readonly tried: HbaDocument["tried"] } | null = null;
  return async (snapshot: ClusterSnapshot, access: AccessSpec): Promise<HbaDocument["tried"]> => {
    const agreed = linesOf(snapshot.state.spec.access);
    const lines = linesOf(access);
    const isKnown = known !== null && lines.difference(agreed).isSubsetOf(known.lines);
    if (known === null || !isKnown) known = { lines, tried: await validateRules(ports, snapshot, access) };
    return known.tried;
  };
}

function linesOf(access: AccessSpec | undefined): ReadonlySet<string> {
  const { hba = [], identMaps = [] } = access ?? {};
  return new Set([...hba.map(renderRuleLine), ...identMaps.map(renderIdentLine)]);
}
