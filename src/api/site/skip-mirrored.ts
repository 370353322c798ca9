/**
 * Lets one spec file serve both sites of a link. The standby cluster skips the sections that it copies from
 * the primary site (`cluster/site/mirror.ts`).
 */
import { isSameJson } from "../../base/json-hash.ts";
import { ApiProblem } from "../http/problem.ts";
import type { SpecCall } from "../spec/section.ts";
import { SECTIONS, type SpecBody, targetSpecOf } from "../spec/spec-body.ts";

/**
 * On a linked standby cluster, returns the spec without the sections `access` and `declared`, with a notice
 * if they differ from what this site has.
 */
export function skipMirroredSections(
  call: SpecCall,
  sentBody: SpecBody,
): { readonly body: SpecBody; readonly notices: readonly string[] } {
  const { link, following } = call.state;
  if (link == null || following == null) return { body: sentBody, notices: [] };
  const { access, declared, ...body } = sentBody;
  const differingSections = [
    ...(access !== undefined && differsFromCurrentSpec(call, { access }) ? ["access"] : []),
    ...(declared !== undefined && differsFromCurrentSpec(call, { declared }) ? ["declared"] : []),
  ];
  if (differingSections.length === 0) return { body, notices: [] };
  const other = link.other?.name ?? "the other site";
  return {
    body,
    notices: [
      `These sections of the file differ from this site's, but were skipped: ${differingSections.join(", ")}. This site is a standby cluster of ${other}, and copies roles, databases and pg_hba.conf rules from there: apply the file there too.`,
    ],
  };
}

function differsFromCurrentSpec(call: SpecCall, body: SpecBody): boolean {
  try {
    const target = targetSpecOf(call, body);
    return SECTIONS.some(({ key, isSame = isSameJson }) => !isSame(call.state.spec[key], target[key]));
  } catch (error) {
    // A section that is refused here counts as different. It may name members or secrets that only the
    // primary site has, so only that site can validate it.
    if (error instanceof ApiProblem) return true;
    throw error;
  }
}
