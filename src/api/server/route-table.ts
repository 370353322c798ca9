import type { Endpoint } from "../http/endpoint.ts";
import { ApiProblem, notFound } from "../http/problem.ts";
import { type BodyCheck, bodyCheck } from "./body-check.ts";

interface RouteEntry {
  readonly endpoint: Endpoint;
  readonly method: string;
  readonly pattern: RegExp;
  /** Validates the request's body. Null if the endpoint reads no body. */
  readonly checkBody: BodyCheck | null;
}

/** Splits a route such as `"GET /v1/members/:name"` into its method and its path. */
export function splitRoute(route: string): { readonly method: string; readonly path: string } {
  const [method = "", path = ""] = route.split(" ");
  return { method, path };
}

/**
 * Finds the endpoint for a request, and with it the required scope, before any other part of the request is
 * read.
 */
export class RouteTable {
  readonly #routes: readonly RouteEntry[];
  /** The routes that have no path parameter. Most requests use one of them. */
  readonly #parameterlessRoutes: ReadonlyMap<string, RouteEntry>;

  constructor(endpoints: readonly Endpoint[]) {
    this.#routes = endpoints.map((endpoint) => {
      const { method, path } = splitRoute(endpoint.route);
      const pattern = new RegExp(
        `^${path.replace(/[.*+?^${}()|[\]\\]/g, "\\$&").replace(/:[A-Za-z]+/g, "[^/]+")}$`,
      );
      return {
        endpoint,
        method,
        pattern,
        checkBody: endpoint.body === undefined ? null : bodyCheck(endpoint.body),
      };
    });
    const fixed = this.#routes.filter(({ endpoint }) => !endpoint.route.includes(":"));
    this.#parameterlessRoutes = new Map(fixed.map((entry) => [entry.endpoint.route, entry]));
  }

  /**
   * Returns the route for a method and a path.
   * @throws {ApiProblem} 404 for an unknown path, 405 for an unsupported method.
   */
  find(method: string, path: string): RouteEntry {
    // Fixed paths take precedence, so that /v1/members/join is not taken for a member called "join".
    const fixed = this.#parameterlessRoutes.get(`${method} ${path}`);
    if (fixed !== undefined) return fixed;
    const candidates = this.#routes.filter(({ pattern }) => pattern.test(path));
    const route = candidates.find((candidate) => candidate.method === method);
    if (route !== undefined) return route;
    if (candidates.length === 0) {
      throw notFound(
        "path-unknown",
        "There is nothing at this path.",
        "/openapi.json lists every path, /swagger shows them to people.",
      );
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
