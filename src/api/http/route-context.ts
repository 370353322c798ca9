import type { RequestOrigin } from "../../cluster/command.ts";
import type { Caller, Need } from "./access.ts";
import type { Group } from "./groups.ts";
import { ApiProblem } from "./problem.ts";

/** The caller, with details for the command and the audit trail. */
export interface RequestCaller extends Caller {
  readonly asked: RequestOrigin;
}

/** The caller of each request: set after authorization, read by handlers. */
const callers = new WeakMap<Request, RequestCaller>();

export function rememberCaller(request: Request, caller: RequestCaller): void {
  callers.set(request, caller);
}

/**
 * @throws {ApiProblem} 500 for a request that was not authorized. That would be a bug, and must not let anybody in.
 */
export function callerOf(request: Request): RequestCaller {
  const caller = callers.get(request);
  if (caller !== undefined) return caller;
  throw new ApiProblem({
    status: 500,
    code: "internal-error",
    detail: "A request reached its handler unchecked.",
  });
}

/** OpenAPI extension with the scope that a route requires. The router reads it, too. */
export const NEED_KEY = "x-guacamole-scope";

/** The body may also be plain text, which becomes the field `text`. */
export const TAKES_TEXT_KEY = "x-guacamole-takes-text";

/** The body may be as large as a whole spec. */
export const TAKES_SPEC_KEY = "x-guacamole-takes-spec";

/** The answer does not depend on the caller: see `describeShared`. */
export const SHARED_KEY = "x-guacamole-shared";

interface RouteDetail {
  readonly summary: string;
  readonly tags: string[];
  readonly description: string;
  readonly hide?: boolean;
}

/**
 * A route's description together with the scope that it requires. A route without one needs `admin`.
 *
 * @param group null: not shown in the documentation.
 */
export function describeRoute(
  need: Need,
  group: Group | null,
  summary: string,
  description?: string,
): RouteDetail {
  const detail = {
    summary,
    tags: group === null ? [] : [group],
    ...(group === null ? { hide: true } : {}),
    [NEED_KEY]: need,
    ...(need === "none" || need === "local" ? { security: [] } : {}),
    description: [...(description === undefined ? [] : [description]), whoMay(need)].join("\n\n"),
  };
  return detail;
}

function whoMay(need: Need): string {
  if (need === "none") return "*Needs no token.*";
  if (need === "local")
    return "*Only over the Unix socket on the member's own host, where no token is needed.*";
  return `*Needs a token with the scope* \`${need}\`.`;
}

/**
 * Like `describeRoute`, for reads whose answer follows from the `ClusterSnapshot` and the path alone, so that callers
 * can share it (`KeptAnswers`). The handler does not know the caller.
 */
export function describeShared(need: Need, group: Group, summary: string, description?: string): RouteDetail {
  const detail = { ...describeRoute(need, group, summary, description), [SHARED_KEY]: true };
  return detail;
}
