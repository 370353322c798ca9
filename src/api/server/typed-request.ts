/**
 * The types of API requests, derived from the endpoints' declarations. The command line and the web console
 * use them.
 */
import type { Contract } from "../http/endpoint.ts";
import type { Contracts } from "./endpoints.ts";

/**
 * The type of a value in a request. Arrays may be readonly, and an optional field may be undefined, which
 * omits the field.
 */
export type RequestValue<T> = T extends readonly (infer Item)[]
  ? readonly RequestValue<Item>[]
  : T extends object
    ? { readonly [K in keyof T]: RequestValue<T[K]> | (undefined extends T[K] ? undefined : never) }
    : T;

/** The body of a route's request. */
export type BodyOf<Route extends keyof Contracts> = RequestValue<Contracts[Route]["body"]>;

type Empty = Record<never, never>;

/**
 * One part of a request, such as its query. The part is forbidden if it has no fields, and optional if all
 * its fields are optional.
 */
type RequestSection<Name extends string, T> = unknown extends T
  ? { readonly [N in Name]?: never }
  : [keyof T] extends [never]
    ? { readonly [N in Name]?: never }
    : Empty extends T
      ? { readonly [N in Name]?: RequestValue<T> }
      : { readonly [N in Name]: RequestValue<T> };

/**
 * The type of a query, in which flags are given as booleans instead of the strings `"true"` and `"false"`.
 */
type Query<T> = {
  [K in keyof T]: "true" | "false" extends T[K] ? (string extends T[K] ? T[K] : boolean) : T[K];
};

/** The parameters, query and body that an endpoint takes. */
export type RequestInputs<C extends Contract> = RequestSection<"params", C["params"]> &
  RequestSection<"query", Query<C["query"]>> &
  RequestSection<"body", C["body"]>;

/** The parameters, query and body of a request to any endpoint. */
export interface AnyRequestInputs {
  readonly params?: object;
  readonly query?: object;
  readonly body?: unknown;
}

/** Returns the request path with its parameters filled in, followed by the query string. */
export function pathWithQueryOf(path: string, { params = {}, query = {} }: AnyRequestInputs): string {
  const filled = path.replace(/:(\w+)/g, (_, name: string) => encodeURIComponent(Reflect.get(params, name)));
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return pairs.length === 0 ? filled : `${filled}?${pairs.join("&")}`;
}
