/** Requests as the endpoints' declarations type them, for the command line and the console. */
import type { Contract } from "../http/endpoint.ts";
import type { Contracts } from "./endpoints.ts";

/** A value in a request: arrays may be readonly, and optional fields undefined, which leaves them out. */
export type Sent<T> = T extends readonly (infer Item)[]
  ? readonly Sent<Item>[]
  : T extends object
    ? { readonly [K in keyof T]: Sent<T[K]> | (undefined extends T[K] ? undefined : never) }
    : T;

/** The body of a route's request. */
export type BodyOf<Route extends keyof Contracts> = Sent<Contracts[Route]["body"]>;

type Empty = Record<never, never>;

/** A part of a request: forbidden if it has no fields, optional if all its fields are. */
type Part<Name extends string, T> = unknown extends T
  ? { readonly [N in Name]?: never }
  : [keyof T] extends [never]
    ? { readonly [N in Name]?: never }
    : Empty extends T
      ? { readonly [N in Name]?: Sent<T> }
      : { readonly [N in Name]: Sent<T> };

/** The flags of a query are given as booleans. */
type Query<T> = {
  [K in keyof T]: "true" | "false" extends T[K] ? (string extends T[K] ? T[K] : boolean) : T[K];
};

/** The parameters, query and body that an endpoint takes. */
export type RequestParts<C extends Contract> = Part<"params", C["params"]> &
  Part<"query", Query<C["query"]>> &
  Part<"body", C["body"]>;

/** Those of any endpoint. */
export interface AnyParts {
  readonly params?: object;
  readonly query?: object;
  readonly body?: unknown;
}

/** The path with its parameters and its query. */
export function targetOf(path: string, { params = {}, query = {} }: AnyParts): string {
  const filled = path.replace(/:(\w+)/g, (_, name: string) => encodeURIComponent(Reflect.get(params, name)));
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return pairs.length === 0 ? filled : `${filled}?${pairs.join("&")}`;
}
