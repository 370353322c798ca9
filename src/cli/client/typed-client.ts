/**
 * The client that commands use. The endpoints' declarations give the types of each request and answer:
 *
 *     client.post("/v1/members/:name/stop", { params: { name }, body: { reason } })
 *
 * These are the types of this release. An answer of an older member may lack newer fields.
 */
import type { EventDocument } from "../../api/history/event-documents.ts";
import type { Contract } from "../../api/http/endpoint.ts";
import type { Contracts } from "../../api/server/endpoints.ts";
import { parseJson } from "../../base/nesting.ts";
import type { ApiClient, WriteOptions } from "./client.ts";
import { CliError, EXIT } from "./exit-code.ts";
import { readServerSentEvents } from "./server-sent-events.ts";

/** For a change that every member's PostgreSQL tries first, which takes time. */
export const TRIAL_DEADLINE_MS = 45_000;

/** A value in a request: arrays may be readonly, and optional fields undefined, which leaves them out. */
export type Sent<T> = T extends readonly (infer Item)[]
  ? readonly Sent<Item>[]
  : T extends object
    ? { readonly [K in keyof T]: Sent<T[K]> | (undefined extends T[K] ? undefined : never) }
    : T;

/** The body of a route's request. */
export type BodyOf<Route extends keyof Contracts> = Sent<Contracts[Route]["body"]>;

type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
type Path<M extends Method, Route = keyof Contracts> = Route extends `${M} ${infer P}` ? P : never;
type ContractOf<M extends Method, P extends string> = Contracts[`${M} ${P}` & keyof Contracts];
type Answer<M extends Method, P extends string> = Promise<ContractOf<M, P>["answer"]>;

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

interface Write {
  /** The generation of the spec that the change is made for. */
  readonly ifMatch?: number | undefined;
  /** For the history and the audit trail. Absent: the connection's. */
  readonly reason?: string | undefined;
}

/**
 * A write gets a new Idempotency-Key, with which it is repeated on another member if its answer is lost. Where the
 * endpoint takes no key, a repetition could make a second token, so the caller has to pass `takesKey: false`.
 */
type Key<TakesKey> = TakesKey extends true ? { readonly takesKey?: never } : { readonly takesKey: false };

type Request<M extends Method, C extends Contract> = Part<"params", C["params"]> &
  Part<"query", Query<C["query"]>> &
  Part<"body", C["body"]> & { readonly deadlineMs?: number } & (M extends "GET"
    ? unknown
    : Write & Key<C["takesKey"]>);

/** The request can be left out if it needs nothing. */
type Arguments<M extends Method, P extends string, R = Request<M, ContractOf<M, P>>> = NoInfer<
  Empty extends R ? [request?: R] : [request: R]
>;

interface AnyRequest extends Write {
  readonly params?: object;
  readonly query?: object;
  readonly body?: unknown;
  readonly deadlineMs?: number;
  readonly takesKey?: false;
}

/** Each request throws `CliError` if no member answers it, or if it is refused. */
export class Client {
  /** For downloads, which have no types. */
  readonly transport: ApiClient;
  readonly #newKey: () => string;
  readonly #interrupted: AbortSignal | undefined;

  /** @param interrupted after Ctrl-C no further write is sent, whichever wait it has ended. */
  constructor(transport: ApiClient, newKey: () => string, interrupted?: AbortSignal) {
    this.#interrupted = interrupted;
    this.transport = transport;
    this.#newKey = newKey;
  }

  get<P extends Path<"GET">>(path: P, ...request: Arguments<"GET", P>): Answer<"GET", P>;
  get(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.transport.get(targetOf(path, request), request.deadlineMs);
  }

  post<P extends Path<"POST">>(path: P, ...request: Arguments<"POST", P>): Answer<"POST", P>;
  post(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.transport.post(targetOf(path, request), request.body ?? {}, this.#optionsOf(request));
  }

  put<P extends Path<"PUT">>(path: P, ...request: Arguments<"PUT", P>): Answer<"PUT", P>;
  put(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.transport.put(targetOf(path, request), request.body ?? {}, this.#optionsOf(request));
  }

  patch<P extends Path<"PATCH">>(path: P, ...request: Arguments<"PATCH", P>): Answer<"PATCH", P>;
  patch(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.transport.patch(targetOf(path, request), request.body ?? {}, this.#optionsOf(request));
  }

  delete<P extends Path<"DELETE">>(path: P, ...request: Arguments<"DELETE", P>): Answer<"DELETE", P>;
  delete(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.transport.delete(targetOf(path, request), this.#optionsOf(request));
  }

  /** Opens the stream of the events after this id. */
  async events(after: number, signal: AbortSignal): Promise<AsyncIterable<EventDocument>> {
    return eventsIn(await this.transport.stream("/v1/events", after, signal));
  }

  #optionsOf({ takesKey, ifMatch, reason, deadlineMs }: AnyRequest): WriteOptions {
    if (this.#interrupted?.aborted) throw new CliError(EXIT.refused, "Interrupted. Nothing was changed.");
    return {
      idempotencyKey: takesKey === false ? undefined : this.#newKey(),
      ifMatch: ifMatch === undefined ? undefined : `"${ifMatch}"`,
      reason,
      deadlineMs,
    };
  }
}

/** Puts a value from a person's file or command line into a request as it is. The API checks it, and names its faults. */
export function checkedByServer<T = never>(value: unknown): T {
  return value as T;
}

/** The path with its parameters and its query. */
function targetOf(path: string, { params = {}, query = {} }: AnyRequest): string {
  const filled = path.replace(/:(\w+)/g, (_, name: string) => encodeURIComponent(Reflect.get(params, name)));
  const pairs = Object.entries(query).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`],
  );
  return pairs.length === 0 ? filled : `${filled}?${pairs.join("&")}`;
}

async function* eventsIn(stream: ReadableStream<Uint8Array>): AsyncIterable<EventDocument> {
  for await (const { data } of readServerSentEvents(stream)) yield parseJson(data) as EventDocument;
}
