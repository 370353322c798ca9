import type { Need } from "../http/access.ts";
import { ApiProblem } from "../http/problem.ts";
import type { BodyCheck } from "./body-check.ts";

/** A route, with what must be known before its handler runs. */
export interface RouteEntry {
  readonly method: string;
  /** With `:name` for a variable part. */
  readonly path: string;
  readonly need: Need;
  /** The body may be plain text. Absent: only JSON. */
  readonly takesText?: boolean;
  /** The body may be a whole spec. Absent: the usual size. */
  readonly takesSpec?: boolean;
  /** The answer does not depend on the caller. Absent: it may. */
  readonly isShared?: boolean;
  /** Absent: the route reads no body. */
  readonly checkBody?: BodyCheck;
}

/** Finds a route and its required scope before anything else of the request is read. */
export class RouteTable {
  readonly #routes: readonly (RouteEntry & { readonly pattern: RegExp })[];
  /** Routes without a variable part, by method and path. Most requests use one of these. */
  readonly #fixed: ReadonlyMap<string, RouteEntry>;

  constructor(routes: readonly RouteEntry[]) {
    this.#fixed = new Map(
      routes
        .filter(({ path }) => !path.includes(":"))
        .map((route) => [`${route.method} ${route.path}`, route]),
    );
    this.#routes = routes.map((route) => ({
      ...route,
      pattern: new RegExp(
        `^${route.path.replace(/[.*+?^${}()|[\]\\]/g, "\\$&").replace(/:[A-Za-z]+/g, "[^/]+")}$`,
      ),
    }));
  }

  /** @throws {ApiProblem} 404 for an unknown path, 405 for an unsupported method. */
  find(method: string, path: string): RouteEntry {
    // Fixed paths first: /v1/members/join is not a member called "join".
    const fixed = this.#fixed.get(`${method} ${path}`);
    if (fixed !== undefined) return fixed;
    const candidates = this.#routes.filter(({ pattern }) => pattern.test(path));
    const route = candidates.find((candidate) => candidate.method === method);
    if (route !== undefined) return route;
    if (candidates.length === 0) {
      throw new ApiProblem({
        status: 404,
        code: "path-unknown",
        detail: "There is nothing at this path.",
        hint: "/openapi.json lists every path, /swagger shows them to people.",
      });
    }
    const allowed = [...new Set(candidates.map((candidate) => candidate.method))].toSorted().join(", ");
    throw new ApiProblem({
      status: 405,
      code: "method-not-allowed",
      detail: `This path answers ${allowed}.`,
      headers: { allow: allowed },
    });
  }
}
