import { t } from "elysia";
import type { ClusterState } from "../../cluster/state.ts";
import { idempotent } from "../status/cluster-routes.ts";
import { ApiProblem } from "./problem.ts";

/** The version of the settings, for changes that name the one that they are made for. */

/** The headers of every change of the settings. */
export const specChangeHeaders = t.Composite([
  idempotent,
  t.Object({
    "if-match": t.Optional(t.String({ description: "The ETag of the version that you want to change" })),
  }),
]);

export function etagOf({ generation }: ClusterState): string {
  return `"${generation}"`;
}

/** The generation to change. @throws {ApiProblem} 412 if `If-Match` names another one. */
export function requireMatch(state: ClusterState, ifMatch: string | null): ClusterState["generation"] {
  if (ifMatch === null || tagsIn(ifMatch).some((tag) => tag === "*" || tag === String(state.generation)))
    return state.generation;
  throw new ApiProblem({
    status: 412,
    code: "stale-generation",
    detail: `The settings have generation ${state.generation}; the request was made for ${ifMatch}. Nothing was changed.`,
    hint: "Read them again, and repeat your change.",
  });
}

/** As RFC 9110 has it, a list of tags in quotes; `generation` as it stands in a document, without them, is good, too. */
function tagsIn(header: string): readonly string[] {
  return header.split(",").map((tag) => tag.trim().replace(/^"(.*)"$/, "$1"));
}
