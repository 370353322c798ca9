/**
 * An endpoint of the API is one declaration. Its kind decides what it gets without asking:
 *
 * | kind         | for                                       | it gets                                                   |
 * | ------------ | ----------------------------------------- | --------------------------------------------------------- |
 * | `read`       | an answer from the cluster state          | `?consistency`; an ETag if the spec is changed there      |
 * | `command`    | one change of the cluster state           | Idempotency-Key, audit entry; a price, `?dryRun`          |
 * | `operation`  | a change that begins long work            | the same, and 202 with the operation and its `Location`   |
 * | `specChange` | a change of the spec                      | the same, and If-Match, ETag, retries, `?dryRun`          |
 * | `onHost`     | long work on one member's host            | the same, by an operation that is recorded first          |
 * | `action`     | a write that fits none of these           | an audit entry, also if it commits nothing                |
 * | `plain`      | files and health checks, without a cluster | nothing                                                  |
 *
 * Every kind gets the check of its scope and of its input, its OpenAPI entry, and its types in the command line's client.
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

/** Schemas by HTTP status. The lowest status is the usual one; `reply.status` chooses another. */
type Answers = Readonly<Record<number, TSchema>>;
type Answer<A extends Answers> = Static<A[keyof A & number]>;

type Fields = Readonly<TProperties>;
type None = Record<never, never>;

/** The parts that every kind declares. */
interface Declaration<P extends Fields = Fields, Q extends Fields = Fields, B extends TSchema = TSchema> {
  readonly scope: Need;
  /** Null: not in the OpenAPI document. */
  readonly group: Group | null;
  readonly summary: string;
  readonly description?: string | undefined;
  /** The variable parts of the path. */
  readonly params?: P;
  readonly query?: Q;
  /** Absent: the body is ignored. */
  readonly body?: B;
  /** The endpoint refuses an empty body, although the schema requires no field. */
  readonly needsBody?: true;
  /** `text`: the body may also be plain text, which becomes the field `text`. */
  readonly takes?: "text";
  /** Absent: the usual ones for the caller. */
  limits?(ports: ApiPorts, caller: Caller): BodyLimits;
  /**
   * For the scope `none`: checks a credential that is no API token, before the body is read. Such requests come each second, so only
   * wrong credentials are logged. @throws {ApiProblem} 401
   */
  authenticate?(ports: ApiPorts, request: Request): void;
  /** Headers that the endpoint itself reads, in lower case. */
  readonly headers?: Fields;
  /** The media type of an answer that is not JSON. With `answers`, the request's `Accept` chooses. */
  readonly produces?: string;
}

/** The status and headers of a successful answer. */
export interface Reply {
  status?: number;
  /** The version of the spec that the answer shows. */
  etag?: string;
  readonly headers: Record<string, string>;
}

/** What the subjects say of a change's consequences. The router supplies it, because this folder loads no subject. */
export interface Impact {
  lookUpPrice(ports: ApiPorts, snapshot: ClusterSnapshot, asked: AskedChange): Promise<PriceDocument>;
  beginPrice(ports: ApiPorts, snapshot: ClusterSnapshot, asked: AskedChange): () => Promise<PriceDocument>;
  /** Runs before the commit, and may refuse it. @param request is null for a dry run. */
  announceChange(
    ports: ApiPorts,
    snapshot: ClusterSnapshot,
    change: Change | null,
    request: Request | null,
  ): Promise<readonly string[]>;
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
  /** Reports a step that stays even if a later one fails. Every later error then says so. */
  readonly onChange: () => void;
  /** Puts a request into this member's own audit trail, because its entry was not committed. */
  readonly onUncommitted: (author: Author, why: string) => void;
}

/** A call, with the cluster at one moment. */
export interface ClusterCall<
  P extends Fields = Fields,
  Q extends Fields = Fields,
  B extends TSchema = TSchema,
> extends Call<P, Q, B> {
  readonly snapshot: ClusterSnapshot;
  readonly state: ClusterState;
}

/** The types of a request and its answer, for clients. */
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

/** A declaration as the router uses it. */
export interface Endpoint<R extends string = string, C extends Contract = Contract> extends Declaration {
  readonly kind: "read" | "command" | "operation" | "specChange" | "onHost" | "action" | "plain";
  readonly route: R;
  readonly answers?: Answers;
  /** Whether a repeated request with the same Idempotency-Key takes effect once. */
  readonly takesKey?: boolean;
  /** The answer contains a secret, so the audit trail records the read. */
  readonly isSecret?: boolean;
  handle(call: Call): unknown;
  /** Only a type. */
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
   * An Idempotency-Key counts for one caller, method and URL. This text stands for method and URL in the command's
   * id. Endpoints of a release keep theirs, so that its members recognize a repeated request; new ones need none.
   */
  readonly repeatAs?: string | ((call: NoInfer<Call<P, Q, B>>) => string);
}

/** Answers from the cluster state, and changes nothing. A question that has a body is a POST. */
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
   * Checks the request, and makes the change. It does not run for a repeated request. Null: there is nothing to commit.
   *
   * @param id of the command, and of the operation that it begins.
   */
  change(call: NoInfer<ClusterCall<P, Q, B>>, id: string): Awaitable<Change | null>;
  /** The answer has the price of this; null: it has none. If `query` declares `dryRun`, a request with it is checked and answered, and commits nothing. */
  price?(call: NoInfer<ClusterCall<P, Q, B>>): AskedChange | null;
  /** Adds to each refusal, also to that of the state machine. */
  explainRefusal?(problem: ApiProblem, ports: ApiPorts): ApiProblem;
}

/** Commits one change, and answers from the state after it. */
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

/** Commits a change that begins an operation, and answers with it. */
export function operation<
  const R extends WriteRoute,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
>(route: R, declared: Changing<P, Q, B>): Declared<R, P, Q, B, OperationDocument, true> {
  const answers = { 202: OperationSchema };
  return { ...command(route, { ...declared, answers, show: acceptedOperation }), kind: "operation" };
}

/** Answers 202 with the operation that a command has begun. @throws {ApiProblem} 409 `stale-operation` */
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
 * Changes the spec. If `query` declares `dryRun`, a request with it is checked and answered, and commits nothing. The answer names the
 * protections that end.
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
    /** Makes a value that all attempts of one request share. */
    memory?(call: NoInfer<Call<P, Q, B>>): Memory;
    /** Makes the change for this state. It runs again if another change was faster. */
    change(call: NoInfer<ClusterCall<P, Q, B>>, memory: NoInfer<Memory>): Awaitable<Prepared<Result>>;
    /** @param result absent for a repeated request. */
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

/** Puts sentences before an answer's `notices`, or into a header if the answer has no such field. */
export function withNotices<Shown>(answer: Shown, sentences: readonly string[], reply: Reply): Shown {
  if (sentences.length === 0) return answer;
  if (isRecord(answer) && Array.isArray(answer["notices"]))
    return { ...answer, notices: [...sentences, ...answer["notices"]] };
  // A header holds only ASCII, and a role's name may have more.
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  reply.headers["x-notice"] = sentences.join(" ").replace(/[^ -~]/g, escaped);
  return answer;
}

/** Has a member's host do something that is no change of the cluster state. */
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
    /** Checks the request, and changes nothing. */
    plan(call: NoInfer<ClusterCall<P, Q, B>>): Awaitable<HostWork<NoInfer<Answer<A>>>>;
    /** Answers a repeated request. */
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
 * Commits a change of an `action`.
 *
 * @param repeatAs as in `Repeatable`, for each command of an action that takes a key.
 */
type Commit = (change: Change, repeatAs?: string) => Promise<void>;

/**
 * Gives an `action` its audit entry without needing a majority: if it cannot be committed soon, this member keeps it.
 *
 * @param change is committed with the entry.
 * @param instead runs if that fails. If it throws, there is no entry.
 * @returns whether it was committed.
 */
type Recorder = (author: Author, change?: Change, instead?: () => void) => Promise<boolean>;

/**
 * A write that fits no other kind. Above all, one whose answer has a new secret: the secret is not stored, so a
 * repeated request could not get the first answer, and the endpoint takes no Idempotency-Key.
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
      // Without a token a host forms or joins a cluster, which commits by itself.
      if (!hasEntry && declared.scope !== "none" && declared.scope !== "local") await record(caller);
      return answer;
    },
  };
}

/** Typed clients have no use for it. */
type PlainEndpoint = Endpoint & { readonly kind: "plain" };

/** A read that makes its own answer, also on a member without a cluster. */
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

/** @throws {ApiProblem} as `readSnapshot` does. */
function now<C extends Pick<Call, "ports">>(call: C): C & Pick<ClusterCall, "snapshot" | "state"> {
  return at(readSnapshot(call.ports), call);
}
