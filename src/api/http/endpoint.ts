/**
 * Each endpoint of the API is one declaration. Its kind decides which behaviour it gets automatically:
 *
 * | kind         | for                                        | it gets                                                 |
 * | ------------ | ------------------------------------------ | ------------------------------------------------------- |
 * | `read`       | an answer from the cluster state           | `?consistency`; an ETag if it shows a part of the spec  |
 * | `command`    | one change of the cluster state            | Idempotency-Key, audit entry; the impact, `?dryRun`     |
 * | `operation`  | a change that starts long-running work     | as `command`, and 202 with the operation and `Location` |
 * | `specChange` | a change of the spec                       | key, audit entry, If-Match, ETag, retries, `?dryRun`    |
 * | `onHost`     | long-running work on one member's host     | key and audit entry, by an operation recorded first     |
 * | `action`     | a write that fits no other kind            | an audit entry, even if it commits nothing              |
 * | `plain`      | files and health checks, without a cluster | nothing                                                 |
 *
 * Every kind gets the check of its scope and of its input, and its OpenAPI entry. All but `plain` get their
 * types in the command line's client.
 */

import type { Static, TObject, TProperties, TSchema } from "@sinclair/typebox";
import { isRecord } from "../../base/records.ts";
import type { Change } from "../../cluster/command.ts";
import type { HostOperationKind } from "../../cluster/history/operation-kind.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { ClusterState, Operation } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { AskedChange } from "../../decision/members/asked-change.ts";
import type { Caller, Need } from "./access.ts";
import type { BodyLimits } from "./body-limits.ts";
import { changeSpec, type Prepared } from "./change-spec.ts";
import { CONSISTENCY, readSnapshotWith } from "./consistency.ts";
import { describeOperation } from "./describe-operation.ts";
import type { Group } from "./groups.ts";
import { begunEarlier, type HostWork, runOnHost } from "./host-operation.ts";
import { type OperationDocument, OperationSchema } from "./operation-document.ts";
import type { ApiPorts } from "./ports.ts";
import type { PriceDocument } from "./price-document.ts";
import { ApiProblem, conflict } from "./problem.ts";
import { readSnapshot } from "./read-snapshot.ts";
import { etagOf } from "./spec-version.ts";
import {
  type Author,
  type ChangeRequest,
  changeRequestOf,
  noteRequest,
  type RequestCaller,
  submit,
  tryChange,
  wasCommitted,
} from "./submit.ts";

type Route<Method extends string> = `${Method} /${string}`;
type WriteRoute = Route<"POST" | "PUT" | "PATCH" | "DELETE">;
type Awaitable<T> = T | Promise<T>;

/**
 * The schemas of the answers, by HTTP status. The lowest status is the default, and a handler chooses another
 * with `reply.status`.
 */
type Answers = Readonly<Record<number, TSchema>>;
type Answer<A extends Answers> = Static<A[keyof A & number]>;

type Fields = Readonly<TProperties>;
type None = Record<never, never>;

/** The fields that every kind of endpoint declares. */
interface Declaration<P extends Fields = Fields, Q extends Fields = Fields, B extends TSchema = TSchema> {
  readonly scope: Need;
  /** The endpoint's group in the OpenAPI document. If null, the document omits the endpoint. */
  readonly group: Group | null;
  readonly summary: string;
  readonly description?: string | undefined;
  /** The schemas of the path's variable parts. */
  readonly params?: P;
  readonly query?: Q;
  /** The schema of the body. If absent, the body is ignored. */
  readonly body?: B;
  /** The endpoint refuses an empty body, although the schema requires no field. */
  readonly needsBody?: true;
  /** With `text`, the body may also be plain text, which the handler gets as the field `text`. */
  readonly takes?: "text";
  /** Returns the limits for the body. If absent, the default limits for the caller apply. */
  limits?(ports: ApiPorts, caller: Caller): BodyLimits;
  /**
   * For an endpoint with the scope `none`, checks a credential other than an API token, before the body is
   * read. Such requests arrive every second, so only those with wrong credentials are logged.
   * @throws {ApiProblem} 401
   */
  authenticate?(ports: ApiPorts, request: Request): void;
  /** The request headers that the endpoint itself reads, with names in lower case. */
  readonly headers?: Fields;
  /**
   * The media type of an answer that is not JSON. If the endpoint also has `answers`, the request's `Accept`
   * header chooses between the two.
   */
  readonly produces?: string;
}

/** The status and headers of a successful answer. */
export interface Reply {
  status?: number;
  /** The generation of the spec that the answer shows, as an ETag. */
  etag?: string;
  readonly headers: Record<string, string>;
}

/**
 * The functions that describe the impact of a change. The router supplies them, because they belong to
 * subjects such as failover and backup, which this folder must not import.
 */
export interface Impact {
  /** Queries the members, and returns the impact that the change would have. */
  lookUpPrice(ports: ApiPorts, snapshot: ClusterSnapshot, asked: AskedChange): Promise<PriceDocument>;
  /**
   * Starts the same lookup without holding up the change. The returned function gives the impact for the
   * answer.
   */
  beginPrice(ports: ApiPorts, snapshot: ClusterSnapshot, asked: AskedChange): () => Promise<PriceDocument>;
  /**
   * Returns notices on the harmful effects of a change of the spec. It runs before the commit, and may refuse
   * the change by throwing.
   * @param request is null for a dry run.
   */
  announceChange(
    ports: ApiPorts,
    snapshot: ClusterSnapshot,
    change: Change | null,
    request: Request | null,
  ): Promise<readonly string[]>;
  /**
   * Returns a notice, with its impact, for each change that the cluster will make automatically because of
   * the new spec.
   */
  announceUnattended(
    ports: ApiPorts,
    before: ClusterState,
    after: ClusterSnapshot,
  ): Promise<readonly string[]>;
}

/** A request that is authorized, and matches its schemas. */
export interface Call<P extends Fields = Fields, Q extends Fields = Fields, B extends TSchema = TSchema> {
  readonly ports: ApiPorts;
  readonly impact: Impact;
  readonly caller: RequestCaller;
  readonly params: Static<TObject<P>>;
  readonly query: Static<TObject<Q>>;
  readonly body: Static<B>;
  readonly request: Request;
  readonly reply: Reply;
  /**
   * The handler calls this after a step that stays in effect even if a later step fails. Every later error
   * then reports that the request was partly done.
   */
  readonly onChange: () => void;
  /** Records a request in this member's local audit trail, because its audit entry could not be committed. */
  readonly onUncommitted: (author: Author, why: string) => void;
}

/** A call, together with a snapshot of the cluster. */
export interface ClusterCall<
  P extends Fields = Fields,
  Q extends Fields = Fields,
  B extends TSchema = TSchema,
> extends Call<P, Q, B> {
  readonly snapshot: ClusterSnapshot;
  readonly state: ClusterState;
}

/** The types of a request and its answer, from which the typed client is derived. */
export interface Contract<
  Params = unknown,
  Query = unknown,
  Body = unknown,
  Result = unknown,
  Key = boolean,
> {
  readonly params: Params;
  readonly query: Query;
  readonly body: Body;
  readonly answer: Result;
  readonly takesKey: Key;
}

/** An endpoint's declaration in the form that the router uses. */
export interface Endpoint<R extends string = string, C extends Contract = Contract> extends Declaration {
  readonly kind: "read" | "command" | "operation" | "specChange" | "onHost" | "action" | "plain";
  readonly route: R;
  readonly answers?: Answers;
  /**
   * Whether the endpoint accepts an Idempotency-Key, so that a repeated request with the same key takes
   * effect only once.
   */
  readonly takesKey?: boolean;
  /** Whether the answer contains a secret, in which case the audit trail records the read. */
  readonly isSecret?: boolean;
  handle(call: Call): unknown;
  /** This field only carries the contract's type, and is never set. */
  readonly contract?: C;
}

type Declared<
  R extends string,
  P extends Fields,
  Q extends Fields,
  B extends TSchema,
  Result,
  Key extends boolean,
> = Endpoint<R, Contract<Static<TObject<P>>, Static<TObject<Q>>, Static<B>, Result, Key>>;

interface Repeatable<P extends Fields, Q extends Fields, B extends TSchema> extends Declaration<P, Q, B> {
  /**
   * The text that replaces the method and URL in the command's id. An Idempotency-Key is valid for one
   * caller, method and URL. A released endpoint keeps its text, so that members of that release recognize a
   * repeated request. A new endpoint needs none.
   */
  readonly repeatAs?: string | ((call: NoInfer<Call<P, Q, B>>) => string);
}

/**
 * Declares an endpoint that answers from the cluster state, and changes nothing. A query that needs a body is
 * a POST.
 */
export function read<
  const R extends Route<"GET" | "POST">,
  A extends Answers,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
>(
  route: R,
  declared: Declaration<P, Q, B> & {
    readonly answers: A;
    show(call: NoInfer<ClusterCall<P, Q & typeof CONSISTENCY, B>>): Awaitable<NoInfer<Answer<A>> | Response>;
  },
): Declared<R, P, Q & typeof CONSISTENCY, B, Answer<A>, false> {
  return {
    ...declared,
    kind: "read",
    route,
    query: { ...CONSISTENCY, ...declared.query },
    async handle(call: Call<P, Q & typeof CONSISTENCY, B>) {
      const snapshot = await readSnapshotWith(call.ports, call.query);
      call.reply.etag = etagOf(snapshot.state);
      return declared.show(at(snapshot, call));
    },
  };
}

interface Changing<P extends Fields, Q extends Fields, B extends TSchema> extends Repeatable<P, Q, B> {
  /**
   * Validates the request, and returns the change to commit, or null if there is nothing to commit. It does
   * not run for a repeated request.
   *
   * @param id the id of the command, and of the operation that the command starts.
   */
  change(call: NoInfer<ClusterCall<P, Q, B>>, id: string): Awaitable<Change | null>;
  /**
   * Returns the planned change whose impact the answer reports in its field `price`, or null if the answer
   * reports no impact. If `query` declares `dryRun`, a request with that parameter is validated and answered,
   * and commits nothing.
   */
  price?(call: NoInfer<ClusterCall<P, Q, B>>): AskedChange | null;
  /** Adds an explanation to each refusal, including a refusal by the state machine. */
  explainRefusal?(problem: ApiProblem, ports: ApiPorts): ApiProblem;
}

/** Declares an endpoint that commits one change, and answers from the cluster state after the commit. */
export function command<
  const R extends WriteRoute,
  A extends Answers,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
>(
  route: R,
  declared: Changing<P, Q, B> & {
    readonly answers: A;
    show(call: NoInfer<ClusterCall<P, Q, B>>, id: string): Awaitable<NoInfer<Answer<A>>>;
  },
): Declared<R, P, Q, B, Answer<A>, true> {
  return {
    ...declared,
    kind: "command",
    route,
    takesKey: true,
    async handle(call: Call<P, Q, B>) {
      const { ports, impact } = call;
      const request = changeRequestFor(call, declared.repeatAs);
      const isDryRun = asksDryRun(declared, call);
      let price: (() => Promise<PriceDocument>) | null = null;
      let tried: ClusterSnapshot | null = null;
      try {
        if (isDryRun || !(await wasCommitted(ports, request))) {
          const change = await declared.change(now(call), request.commandId);
          const before = now(call);
          const asked = declared.price?.(before) ?? null;
          if (isDryRun) {
            const state = change === null ? before.state : await tryChange(ports, request, change);
            tried = { ...before.snapshot, state };
            price = asked && (() => impact.lookUpPrice(ports, before.snapshot, asked));
          } else {
            price = asked && impact.beginPrice(ports, before.snapshot, asked);
            if (change !== null) await submit(ports, request, change);
          }
        }
      } catch (error) {
        throw error instanceof ApiProblem ? (declared.explainRefusal?.(error, ports) ?? error) : error;
      }
      const answer = await declared.show(tried === null ? now(call) : at(tried, call), request.commandId);
      return price !== null && isRecord(answer) ? { ...answer, price: await price() } : answer;
    },
  };
}

function asksDryRun(declared: Pick<Declaration, "query">, { query }: { readonly query: object }): boolean {
  return declared.query?.["dryRun"] !== undefined && Reflect.get(query, "dryRun") === "true";
}

/**
 * Declares an endpoint that commits a change which starts an operation, and answers 202 with that operation.
 */
export function operation<
  const R extends WriteRoute,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
>(route: R, declared: Changing<P, Q, B>): Declared<R, P, Q, B, OperationDocument, true> {
  const answers = { 202: OperationSchema };
  return { ...command(route, { ...declared, answers, show: acceptedOperation }), kind: "operation" };
}

/**
 * Answers 202 with the operation that a command has started.
 * @throws {ApiProblem} 409 `stale-operation` if the operation is not stored any more.
 */
export function acceptedOperation(
  { snapshot, reply }: Pick<ClusterCall, "snapshot" | "reply">,
  id: string,
): OperationDocument {
  const begun = operationById(snapshot.state, id);
  if (begun === undefined)
    throw conflict(
      "stale-operation",
      "This request was made before, and its operation is no longer stored.",
      "To run it again, use another Idempotency-Key.",
    );
  reply.status = 202;
  reply.headers["location"] = `/v1/operations/${id}`;
  return describeOperation(snapshot, begun);
}

/**
 * Declares an endpoint that changes the spec. If `query` declares `dryRun`, a request with that parameter is
 * validated and answered, and commits nothing. The answer's notices name the protections that the change
 * turns off.
 */
export function specChange<
  const R extends WriteRoute,
  A extends Answers,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
  Result = undefined,
  Memory = undefined,
>(
  route: R,
  declared: Repeatable<P, Q, B> & {
    readonly answers: A;
    /** Creates a value that all attempts of one request share. */
    memory?(call: NoInfer<Call<P, Q, B>>): Memory;
    /**
     * Prepares the change for the call's cluster state. It runs again if another change was committed first.
     */
    change(call: NoInfer<ClusterCall<P, Q, B>>, memory: NoInfer<Memory>): Awaitable<Prepared<Result>>;
    /** Builds the answer. @param result the result of `change`, which is undefined for a repeated request. */
    show(
      call: NoInfer<ClusterCall<P, Q, B>>,
      result: NoInfer<Result> | undefined,
    ): Awaitable<NoInfer<Answer<A>>>;
  },
): Declared<R, P, Q, B, Answer<A>, true> {
  return {
    ...declared,
    kind: "specChange",
    route,
    takesKey: true,
    async handle(call: Call<P, Q, B>) {
      const { ports, impact, request, reply } = call;
      const isDryRun = asksDryRun(declared, call);
      const memory = declared.memory?.(call) as Memory;
      let ends: readonly string[] = [];
      let before: ClusterState | undefined;
      const prepare = async (snapshot: ClusterSnapshot) => {
        const prepared = await declared.change(at(snapshot, call), memory);
        before = snapshot.state;
        ends = await impact.announceChange(ports, snapshot, prepared.change, isDryRun ? null : request);
        return prepared;
      };
      const changed = await changeSpec(ports, changeRequestFor(call, declared.repeatAs), prepare, {
        isDryRun,
        ifMatch: request.headers.get("if-match"),
      });
      reply.etag = etagOf(changed.snapshot.state);
      const { snapshot, tried = snapshot.state, result } = changed;
      const prices = await impact.announceUnattended(ports, before ?? tried, { ...snapshot, state: tried });
      return withNotices(await declared.show(at(snapshot, call), result), [...ends, ...prices], reply);
    },
  };
}

/**
 * Prepends the sentences to an answer's `notices`, or puts them into the header `x-notice` if the answer has
 * no such field.
 */
export function withNotices<Shown>(answer: Shown, sentences: readonly string[], reply: Reply): Shown {
  if (sentences.length === 0) return answer;
  if (isRecord(answer) && Array.isArray(answer["notices"]))
    return { ...answer, notices: [...sentences, ...answer["notices"]] };
  // Other characters are escaped, because a header can hold only ASCII, and a role's name need not be ASCII.
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  reply.headers["x-notice"] = sentences.join(" ").replace(/[^ -~]/g, escaped);
  return answer;
}

/**
 * Declares an endpoint that runs work on a member's host, which is not a change of the cluster state. The
 * work is recorded as an operation.
 */
export function onHost<
  const R extends WriteRoute,
  A extends Answers,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
>(
  route: R,
  declared: Declaration<P, Q, B> & {
    readonly answers: A;
    readonly operationKind: HostOperationKind;
    /** Validates the request and returns the work to run, without changing anything. */
    plan(call: NoInfer<ClusterCall<P, Q, B>>): Awaitable<HostWork<NoInfer<Answer<A>>>>;
    /** Builds the answer to a repeated request, from the operation that the first request started. */
    showAgain(call: NoInfer<ClusterCall<P, Q, B>>, earlier: Operation): Awaitable<NoInfer<Answer<A>>>;
  },
): Declared<R, P, Q, B, Answer<A>, true> {
  return {
    ...declared,
    kind: "onHost",
    route,
    takesKey: true,
    async handle(call: Call<P, Q, B>) {
      const request = changeRequestFor(call);
      const earlier = await begunEarlier(call.ports, request);
      if (earlier !== null) return declared.showAgain(now(call), earlier);
      return runOnHost(call.ports, request, declared.operationKind, await declared.plan(now(call)));
    },
  };
}

/**
 * Commits a change for an `action`.
 *
 * @param repeatAs as in `Repeatable`, for each command of an action that takes an Idempotency-Key.
 */
type Commit = (change: Change, repeatAs?: string) => Promise<void>;

/**
 * Records the audit entry of an `action` without depending on a Raft majority: if the entry cannot be
 * committed soon, this member stores it locally.
 *
 * @param change a change that is committed with the entry.
 * @param instead a fallback that runs if the commit fails. If the fallback throws, no entry is recorded.
 * @returns whether the entry was committed.
 */
type Recorder = (author: Author, change?: Change, instead?: () => void) => Promise<boolean>;

/**
 * Declares a write that fits no other kind, above all one whose answer contains a new secret. Such a secret
 * is not stored, so a repeated request could not get the first answer, and that endpoint takes no
 * Idempotency-Key.
 */
export function action<
  const R extends WriteRoute,
  A extends Answers,
  Key extends boolean,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
>(
  route: R,
  declared: Declaration<P, Q, B> & {
    readonly answers: A;
    readonly takesKey: Key;
    run(call: NoInfer<Call<P, Q, B>>, commit: Commit, record: Recorder): Promise<NoInfer<Answer<A>>>;
  },
): Declared<R, P, Q, B, Answer<A>, Key> {
  return {
    ...declared,
    kind: "action",
    route,
    async handle(call: Call<P, Q, B>) {
      const { ports, caller } = call;
      let hasEntry = false;
      const commit: Commit = (change, repeatAs) => {
        hasEntry = true;
        return submit(
          ports,
          declared.takesKey ? changeRequestFor(call, repeatAs) : changeRequestOf(ports, caller),
          change,
        );
      };
      const record: Recorder = async (author, change, instead) => {
        hasEntry = true;
        const why = await noteRequest(ports, author, change);
        if (why === null) return true;
        instead?.();
        call.onUncommitted(author, why);
        return false;
      };
      const answer = await declared.run(call, commit, record);
      // An action that has committed nothing still gets an audit entry. Actions that need no token are
      // exempt, because they form or join a cluster, which makes its own commits.
      if (!hasEntry && declared.scope !== "none" && declared.scope !== "local") await record(caller);
      return answer;
    },
  };
}

/** An endpoint without a contract, because the typed client does not call it. */
type PlainEndpoint = Endpoint & { readonly kind: "plain" };

/**
 * Declares a read whose handler builds the whole answer. It also works on a member that belongs to no
 * cluster.
 */
export function plain<Q extends Fields = None>(
  route: `${"GET" | "HEAD" | "OPTIONS"} ${string}`,
  declared: Declaration<None, Q> &
    Pick<Endpoint, "answers" | "isSecret"> & { handle(call: NoInfer<Call<None, Q>>): unknown },
): PlainEndpoint {
  return { ...declared, kind: "plain", route };
}

function changeRequestFor<C extends Pick<Call, "ports" | "caller" | "request">>(
  call: C,
  repeatAs?: string | ((call: C) => string),
): ChangeRequest {
  const { ports, caller, request } = call;
  const key = request.headers.get("idempotency-key");
  if (key === null) return changeRequestOf(ports, caller);
  const { pathname, search } = new URL(request.url);
  const route = typeof repeatAs === "function" ? repeatAs(call) : repeatAs;
  return changeRequestOf(ports, caller, { key, route: route ?? `${request.method} ${pathname}${search}` });
}

function at<C>(snapshot: ClusterSnapshot, call: C): C & Pick<ClusterCall, "snapshot" | "state"> {
  return { ...call, snapshot, state: snapshot.state };
}

/** Adds the current snapshot of the cluster to a call. @throws {ApiProblem} the errors of `readSnapshot`. */
function now<C extends Pick<Call, "ports">>(call: C): C & Pick<ClusterCall, "snapshot" | "state"> {
  return at(readSnapshot(call.ports), call);
}
