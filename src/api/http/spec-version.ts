import type { ClusterState } from "../../cluster/state.ts";
import { ApiProblem } from "./problem.ts";

/** The version of the spec, for changes that name the one that they are made for. */
export function etagOf({ generation }: ClusterState): string {
  return `"${generation}"`;
}

/** @throws {ApiProblem} 412 if `If-Match` names another version. */
export function requireMatch(state: ClusterState, ifMatch: string | null): void {
  if (ifMatch === null || tagsIn(ifMatch).some((tag) => tag === "*" || tag === String(state.generation)))
    return;
  throw new ApiProblem({
    status: 412,
    code: "stale-generation",
    detail: `The spec is at version ${state.generation}, but the request was made for version ${ifMatch}. Nothing was changed.`,
    hint: "Read the spec again, and repeat your change.",
  });
}

/** As RFC 9110 has it, a list of tags in quotes; `generation` as it stands in a document, without them, is good, too. */
function tagsIn(header: string): readonly string[] {
  return header.split(",").map((tag) => tag.trim().replace(/^"(.*)"$/, "$1"));
}
