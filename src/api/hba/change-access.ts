/**
 * Changes the rules for connections, for every route that does so: each reachable PostgreSQL checks them before they
 * are committed.
 */
import { t } from "elysia";
import type { Change } from "../../cluster/command.ts";
import type { AccessSpec } from "../../cluster/hba/hba-rule.ts";
import { renderIdentLine, renderRuleLine } from "../../cluster/hba/hba-text.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { changeSpec, type RequestedChange } from "../http/change-spec.ts";
import { type ClusterSnapshot, readSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { etagOf } from "../http/spec-version.ts";
import { requireUnderstood } from "../http/submit.ts";
import type { HbaDocument } from "./access-documents.ts";
import { describeHba } from "./describe-hba.ts";
import { withAuthor } from "./trusted-access.ts";
import { proveRules } from "./validate-rules.ts";

export const dryRunQuery = t.Object({
  dryRun: t.Optional(
    t.Union([t.Literal("true"), t.Literal("false")], { description: "Try them, and change nothing" }),
  ),
});

interface ChangedAccess {
  readonly hba: HbaDocument;
  readonly etag: string;
}

/**
 * @param wanted makes the new rules from the present state, and may run several times. Null: the default rules.
 * @throws {ApiProblem} whatever `wanted`, `withAuthor`, `proveRules` and `changeSpec` throw.
 */
export async function changeAccess(
  ports: ApiPorts,
  requested: RequestedChange,
  isDryRun: boolean,
  wanted: (state: ClusterState) => AccessSpec | null,
): Promise<ChangedAccess> {
  const prove = provingOnce(ports);
  const told = await changeSpec(ports, { ...requested, isDryRun }, async (snapshot, generation) => {
    const { state } = snapshot;
    const said = wanted(state);
    const access = said === null ? null : withAuthor(state, requested.caller, said);
    const { access: _, ...others } = state.spec;
    const spec = access === null ? others : { ...others, access };
    const change: Change = { kind: "change-spec", generation, spec };
    requireUnderstood(state, change);
    const tried = access === null ? [] : await prove(snapshot, access);
    const dry = { ...snapshot, state: { ...state, spec } };
    return { change: isDryRun ? null : change, told: { tried, dry } };
  });
  const shown = isDryRun && told !== null ? told.dry : readSnapshot(ports);
  return {
    hba: { ...describeHba(shown, requested.caller), tried: told?.tried ?? [] },
    etag: etagOf(shown.state),
  };
}

/**
 * Checks each line only once, even if others change the rules meanwhile. The meaning of a line does not depend on
 * other lines, and the lines of others were checked for them.
 */
function provingOnce(ports: ApiPorts) {
  let proven: { readonly lines: ReadonlySet<string>; readonly tried: HbaDocument["tried"] } | null = null;
  return async (snapshot: ClusterSnapshot, access: AccessSpec): Promise<HbaDocument["tried"]> => {
    const agreed = linesOf(snapshot.state.spec.access);
    const lines = linesOf(access);
    const isProven = proven !== null && lines.difference(agreed).isSubsetOf(proven.lines);
    if (proven === null || !isProven) proven = { lines, tried: await proveRules(ports, snapshot, access) };
    return proven.tried;
  };
}

function linesOf(access: AccessSpec | undefined): ReadonlySet<string> {
  const { hba = [], identMaps = [] } = access ?? {};
  return new Set([...hba.map(renderRuleLine), ...identMaps.map(renderIdentLine)]);
}
