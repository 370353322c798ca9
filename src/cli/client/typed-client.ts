/**
 * The client that commands use. The endpoints' declarations give the types of each request and answer:
 *
 *     client.post("/v1/members/:name/stop", { params: { name }, body: { reason } })
 *
 * These are the types of this release. A member of the previous release omits the fields that this one adds.
 */

import type { EventDocument } from "../../api/history/event-documents.ts";
import type { Contract } from "../../api/http/endpoint.ts";
import type { Contracts } from "../../api/server/endpoints.ts";
import {
  type AnyRequestInputs,
  pathWithQueryOf,
  type RequestInputs,
} from "../../api/server/typed-request.ts";
import { parseJson } from "../../base/nesting.ts";
import type { Protection } from "../../cluster/monitoring/unconfirmed.ts";
import type { ApiClient, WriteOptions } from "./client.ts";
import { CliError, EXIT } from "./exit-code.ts";
import { readServerSentEvents } from "./server-sent-events.ts";

/**
 * The deadline for a slow request, such as a change that every member's PostgreSQL validates before it is
 * committed.
 */
export const VALIDATION_DEADLINE_MS = 45_000;

type Method = "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
type Path<M extends Method, Route = keyof Contracts> = Route extends `${M} ${infer P}` ? P : never;
type ContractOf<M extends Method, P extends string> = Contracts[`${M} ${P}` & keyof Contracts];
type Answer<M extends Method, P extends string> = Promise<ContractOf<M, P>["answer"]>;

interface ReadFields {
  /** How long the member may hold the request while the change that it shows is pending. */
  readonly waitMs?: number | undefined;
}

interface WriteFields {
  /** The generation of the spec on which the change is based. It is sent as `If-Match`. */
  readonly ifMatch?: number | undefined;
  /**
   * The reason for the change, for the history and the audit trail. If absent, the connection's reason
   * (`GUACAMOLE_REASON`) is used.
   */
  readonly reason?: string | undefined;
}

/**
 * A write gets a new Idempotency-Key, with which it is retried on another member if its answer is lost. If
 * the endpoint takes no key, a retry could take effect twice, for example by creating a second token, so the
 * caller has to pass `takesKey: false`.
 */
type IdempotencyKeyOption<TakesKey> = TakesKey extends true
  ? { readonly takesKey?: never }
  : { readonly takesKey: false };

type Request<M extends Method, C extends Contract> = RequestInputs<C> & {
  readonly deadlineMs?: number;
} & (M extends "GET" ? ReadFields : WriteFields & IdempotencyKeyOption<C["takesKey"]>);

/** The arguments after the path. The request may be omitted if it has no required field. */
type Arguments<M extends Method, P extends string, R = Request<M, ContractOf<M, P>>> = NoInfer<
  Record<never, never> extends R ? [request?: R] : [request: R]
>;

interface AnyRequest extends ReadFields, WriteFields, AnyRequestInputs {
  readonly deadlineMs?: number;
  readonly takesKey?: false;
}

/**
 * Sends a write, and asks the user before a harmful one:
 * 1. The write is sent with `keepsProtections`, so the member refuses it if it would turn off a data
 *    protection such as archiving.
 * 2. After such a refusal the user is asked, and the write is sent again without that flag.
 * 3. If the user has said yes, `confirm` records that the protections were turned off on purpose.
 *
 * @throws {CliError}
 */
export type ProtectionPrompt = (
  send: (keepsProtections: boolean, confirmedText?: string) => Promise<unknown>,
  confirm: (subjects: Protection[]) => Promise<unknown>,
) => Promise<unknown>;

/**
 * The typed client of the API. Each request throws `CliError` if no member answers, or if the request is
 * refused.
 */
export class Client {
  /** The underlying HTTP client, for downloads, which have no types. */
  readonly transport: ApiClient;
  readonly #newIdempotencyKey: () => string;
  readonly #interrupted: AbortSignal | undefined;
  readonly #protectionPrompt: ProtectionPrompt | undefined;

  /**
   * @param interrupted is aborted by Ctrl-C. After that no further write is sent, no matter which wait was
   * interrupted.
   */
  constructor(
    transport: ApiClient,
    newKey: () => string,
    interrupted?: AbortSignal,
    protectionPrompt?: ProtectionPrompt,
  ) {
    this.#protectionPrompt = protectionPrompt;
    this.#interrupted = interrupted;
    this.transport = transport;
    this.#newIdempotencyKey = newKey;
  }

  get<P extends Path<"GET">>(path: P, ...request: Arguments<"GET", P>): Answer<"GET", P>;
  get(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.transport.get(pathWithQueryOf(path, request), request.deadlineMs, request.waitMs);
  }

  post<P extends Path<"POST">>(path: P, ...request: Arguments<"POST", P>): Answer<"POST", P>;
  post(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.#sendWithPrompt(request, (options) =>
      this.transport.post(pathWithQueryOf(path, request), request.body ?? {}, options),
    );
  }

  put<P extends Path<"PUT">>(path: P, ...request: Arguments<"PUT", P>): Answer<"PUT", P>;
  put(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.#sendWithPrompt(request, (options) =>
      this.transport.put(pathWithQueryOf(path, request), request.body ?? {}, options),
    );
  }

  patch<P extends Path<"PATCH">>(path: P, ...request: Arguments<"PATCH", P>): Answer<"PATCH", P>;
  patch(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.#sendWithPrompt(request, (options) =>
      this.transport.patch(pathWithQueryOf(path, request), request.body ?? {}, options),
    );
  }

  delete<P extends Path<"DELETE">>(path: P, ...request: Arguments<"DELETE", P>): Answer<"DELETE", P>;
  delete(path: string, request: AnyRequest = {}): Promise<unknown> {
    return this.#sendWithPrompt(request, (options) =>
      this.transport.delete(pathWithQueryOf(path, request), options),
    );
  }

  /** Opens the stream of the events that follow the event with the id `after`. */
  async events(after: number, signal: AbortSignal): Promise<AsyncIterable<EventDocument>> {
    const headers = {
      accept: "text/event-stream",
      ...(after === null ? {} : { "last-event-id": String(after) }),
    };
    return eventsIn((await this.transport.stream("/v1/events", signal, headers)).body);
  }

  #sendWithPrompt(request: AnyRequest, send: (options: WriteOptions) => Promise<unknown>): Promise<unknown> {
    if (this.#protectionPrompt === undefined) return send(this.#optionsOf(request));
    return this.#protectionPrompt(
      (keepsProtections, confirmedText) =>
        send({ ...this.#optionsOf(request), keepsProtections, confirmedText }),
      (subjects) => this.post("/v1/confirmations", { body: { subjects }, reason: request.reason }),
    );
  }

  #optionsOf({ takesKey, ifMatch, reason, deadlineMs }: AnyRequest): WriteOptions {
    if (this.#interrupted?.aborted) throw new CliError(EXIT.refused, "Interrupted. Nothing was changed.");
    return {
      idempotencyKey: takesKey === false ? undefined : this.#newIdempotencyKey(),
      ifMatch: ifMatch === undefined ? undefined : `"${ifMatch}"`,
      reason,
      deadlineMs,
    };
  }
}

/**
 * Casts a value from a user's file or command line, so that it can go into a request unchecked. The API
 * validates the value, and reports what is wrong with it.
 */
export function checkedByServer<T = never>(value: unknown): T {
  return value as T;
}

async function* eventsIn(stream: ReadableStream<Uint8Array>): AsyncIterable<EventDocument> {
  for await (const { data } of readServerSentEvents(stream)) yield parseJson(data) as EventDocument;
}
