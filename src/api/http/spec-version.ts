import type { ClusterState } from "../../cluster/state.ts";
import { ApiProblem } from "./problem.ts";

/**
 * Returns the spec's generation as an ETag. A client sends it back in `If-Match` to say for which version of
 * the spec a change is meant.
 */
export function etagOf({ generation }: ClusterState): string {
  return `"${generation}"`;
}

/** @throws {ApiProblem} 412 if `If-Match` names a version of the spec other than the current one. */
export function requireSpecVersionMatch(state: ClusterState, ifMatch: string | null): void {
  if (ifMatch === null || etagsIn(ifMatch).some((tag) => tag === "*" || tag === String(state.generation)))
    return;
  throw new ApiProblem({
    status: 412,
    code: "stale-generation",
    detail: `The spec is at version ${state.generation}, but the request was made for version ${ifMatch}. Nothing was changed.`,
    hint: "Read the spec again, and repeat your change.",
  });
}

/**
 * Parses an `If-Match` header, which by RFC 9110 is a list of quoted tags. An unquoted tag is accepted too,
 * because API documents show `generation` without quotes.
 */
function etagsIn(header: string): readonly string[] {
  return header.split(",").map((tag) => tag.trim().replace(/^"(.*)"$/, "$1"));
}
