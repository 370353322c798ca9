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
 * types in the command line's client. Every write first catches up with the leader (`consistency.ts`), and
 * honours or refuses the request's conditions (`conditions.ts`).
 */

import type { Static, TObject, TProperties, TSchema } from "@sinclair/typebox";
import { isRecord } from "../../base/records.ts";
import type { Change } from "../../cluster/command.ts";
import type { HostOperationKind } from "../../cluster/history/operation-kind.ts";
import { operationById } from "../../cluster/history/operations.ts";
import type { ClusterState, Operation } from "../../cluster/state.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { RequestedChange } from "../../decision/members/requested-change.ts";
import type { AccessRequirement, Caller } from "./access.ts";
import type { BodyLimits } from "./body-limits.ts";
import { changeSpec, type PreparedChange } from "./change-spec.ts";
import { type HonouredConditions, type Item, requireItemConditions } from "./conditions.ts";
import { CONSISTENCY, readSnapshotWithConsistency } from "./consistency.ts";
import { describeOperation } from "./describe-operation.ts";
import type { EndpointGroup } from "./groups.ts";
import { HOLD_HEADERS, holdWhilePending } from "./held-read.ts";
import { findEarlierOperation, type HostWork, runOnHost } from "./host-operation.ts";
import type { ImpactDocument } from "./impact-document.ts";
import { type OperationDocument, OperationSchema } from "./operation-document.ts";
import type { ApiPorts } from "./ports.ts";
import { ApiProblem, conflict } from "./problem.ts";
import { readSnapshot } from "./read-snapshot.ts";
import { etagOf, requireSpecVersionMatch } from "./spec-version.ts";
import {
  type Author,
  auditRequest,
  type ChangeRequest,
  changeRequestOf,
  dryRunChange,
  type RequestCaller,
  submit,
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
  readonly scope: AccessRequirement;
  /** The endpoint's group in the OpenAPI document. If null, the document omits the endpoint. */
  readonly group: EndpointGroup | null;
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
 * The functions that describe the impact of a planned change: its downtime, and the sessions, unlogged rows
 * and slots that are lost. The router supplies them, because they belong to areas such as failover and
 * backup, which this folder must not import.
 */
export interface ImpactPorts {
  /** Queries the members, and returns the impact that the change would have. */
  lookUpImpact(
    ports: ApiPorts,
    snapshot: ClusterSnapshot,
    requestedChange: RequestedChange,
  ): Promise<ImpactDocument>;
  /**
   * Starts `lookUpImpact` without holding up the requested change. The returned function gives the impact for
   * the answer.
   */
  startImpactLookup(
    ports: ApiPorts,
    snapshot: ClusterSnapshot,
    requestedChange: RequestedChange,
  ): () => Promise<ImpactDocument>;
  /**
   * Returns notices on the harmful effects of a change of the spec. It runs before the commit, and may refuse
   * the change by throwing.
   * @param request is null for a dry run.
   */
  noticesOnHarmfulEffects(
    ports: ApiPorts,
    snapshot: ClusterSnapshot,
    change: Change | null,
    request: Request | null,
  ): Promise<readonly string[]>;
  /**
   * Returns a notice, with its impact, for each change that the cluster will make automatically because of
   * the new spec.
   */
  noticesOnAutomaticChanges(
    ports: ApiPorts,
    before: ClusterState,
    after: ClusterSnapshot,
  ): Promise<readonly string[]>;
  /** Finds the access that a change takes away. It runs before the commit, and its result afterwards. */
  prepareWithdrawalNotices(
    ports: ApiPorts,
    snapshot: ClusterSnapshot,
    change: Change | null,
  ): Promise<WithdrawalNotices>;
}

/** Returns a notice for each member or site at which withdrawn access may still work. */
type WithdrawalNotices = (isCommitted: boolean) => Promise<readonly string[]>;

/** A request that is authorized, and matches its schemas. */
export interface Call<P extends Fields = Fields, Q extends Fields = Fields, B extends TSchema = TSchema> {
  readonly ports: ApiPorts;
  readonly impact: ImpactPorts;
  readonly caller: RequestCaller;
  /**
   * Checks the request's credential again. An endless answer needs this, because the credential may be
   * revoked, expire or lose its scope while the answer is open.
   */
  readonly isStillAuthorized: () => Promise<boolean>;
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
  /** Set if the path names a single item of the spec. See `specChange`. */
  readonly item?: unknown;
  handle(call: Call): unknown;
  /** This field only carries the contract's type, and is never set. */
  readonly contract?: C;
}

/** Checks whether an endpoint is a write on behalf of a caller with a scope. */
export function isScopedWrite({ kind, scope }: Endpoint): boolean {
  return kind !== "read" && kind !== "plain" && scope !== "none" && scope !== "local";
}

/** Returns the conditions that a write honours. It refuses all others. */
export function conditionsOf(endpoint: Endpoint): HonouredConditions {
  return {
    ifMatch: isScopedWrite(endpoint),
    createOnly: endpoint.item !== undefined && !endpoint.route.startsWith("DELETE"),
  };
}

type DeclaredEndpoint<
  R extends string,
  P extends Fields,
  Q extends Fields,
  B extends TSchema,
  Result,
  Key extends boolean,
> = Endpoint<R, Contract<Static<TObject<P>>, Static<TObject<Q>>, Static<B>, Result, Key>>;

interface IdempotentDeclaration<P extends Fields, Q extends Fields, B extends TSchema>
  extends Declaration<P, Q, B> {
  /**
   * The id of the Raft command is derived from the Idempotency-Key, the caller, and the method and URL. This
   * text replaces the method and URL in that id. A released endpoint keeps its text, so that a request which
   * is repeated after an upgrade is recognized. A new endpoint needs none.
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
  declaration: Declaration<P, Q, B> & {
    readonly answers: A;
    /** Checks whether the answer would show a change that is under way. If so, `X-Wait-Ms` holds the request. */
    isPending?(call: NoInfer<ClusterCall<P, Q & typeof CONSISTENCY, B>>): boolean;
    show(call: NoInfer<ClusterCall<P, Q & typeof CONSISTENCY, B>>): Awaitable<NoInfer<Answer<A>> | Response>;
  },
): DeclaredEndpoint<R, P, Q & typeof CONSISTENCY, B, Answer<A>, false> {
  const { isPending } = declaration;
  return {
    ...declaration,
    kind: "read",
    route,
    ...(isPending && { headers: { ...HOLD_HEADERS, ...declaration.headers } }),
    query: { ...CONSISTENCY, ...declaration.query },
    async handle(call: Call<P, Q & typeof CONSISTENCY, B>) {
      const { ports, query, request } = call;
      const first = await readSnapshotWithConsistency(ports, query);
      const snapshot = isPending
        ? await holdWhilePending(ports, request, first, (each) => isPending(withSnapshot(each, call)))
        : first;
      call.reply.etag = etagOf(snapshot.state);
      return declaration.show(withSnapshot(snapshot, call));
    },
  };
}

interface ChangeDeclaration<P extends Fields, Q extends Fields, B extends TSchema>
  extends IdempotentDeclaration<P, Q, B> {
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
  price?(call: NoInfer<ClusterCall<P, Q, B>>): RequestedChange | null;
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
  declaration: ChangeDeclaration<P, Q, B> & {
    readonly answers: A;
    show(call: NoInfer<ClusterCall<P, Q, B>>, id: string): Awaitable<NoInfer<Answer<A>>>;
  },
): DeclaredEndpoint<R, P, Q, B, Answer<A>, true> {
  return {
    ...declaration,
    kind: "command",
    route,
    takesKey: true,
    async handle(call: Call<P, Q, B>) {
      const { ports, impact } = call;
      const request = changeRequestFor(call, declaration.repeatAs);
      const isDryRun = asksDryRun(declaration, call);
      let getImpact: (() => Promise<ImpactDocument>) | null = null;
      let dryRunSnapshot: ClusterSnapshot | null = null;
      let withdrawalNotices: WithdrawalNotices = async () => [];
      try {
        if (isDryRun || !(await wasCommitted(ports, request))) {
          requireIfMatch(call);
          const change = await declaration.change(withCurrentSnapshot(call), request.commandId);
          withdrawalNotices = await impact.prepareWithdrawalNotices(ports, readSnapshot(ports), change);
          const callBeforeChange = withCurrentSnapshot(call);
          const requestedChange = declaration.price?.(callBeforeChange) ?? null;
          if (isDryRun) {
            const state = change === null ? callBeforeChange.state : dryRunChange(ports, request, change);
            dryRunSnapshot = { ...callBeforeChange.snapshot, state };
            getImpact =
              requestedChange &&
              (() => impact.lookUpImpact(ports, callBeforeChange.snapshot, requestedChange));
          } else {
            getImpact =
              requestedChange && impact.startImpactLookup(ports, callBeforeChange.snapshot, requestedChange);
            if (change !== null) await submit(ports, request, change);
          }
        }
      } catch (error) {
        throw error instanceof ApiProblem ? (declaration.explainRefusal?.(error, ports) ?? error) : error;
      }
      const shown = await declaration.show(
        dryRunSnapshot === null ? withCurrentSnapshot(call) : withSnapshot(dryRunSnapshot, call),
        request.commandId,
      );
      const answer = withNotices(shown, await withdrawalNotices(!isDryRun), call.reply);
      return getImpact !== null && isRecord(answer) ? { ...answer, price: await getImpact() } : answer;
    },
  };
}

function asksDryRun(declaration: Pick<Declaration, "query">, { query }: { readonly query: object }): boolean {
  return declaration.query?.["dryRun"] !== undefined && Reflect.get(query, "dryRun") === "true";
}

/**
 * Declares an endpoint that commits a change which starts an operation, and answers 202 with that operation.
 */
export function operation<
  const R extends WriteRoute,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
>(route: R, declaration: ChangeDeclaration<P, Q, B>): DeclaredEndpoint<R, P, Q, B, OperationDocument, true> {
  const answers = { 202: OperationSchema };
  return { ...command(route, { ...declaration, answers, show: acceptedOperation }), kind: "operation" };
}

/**
 * Answers 202 with the operation that a command has started.
 * @throws {ApiProblem} 409 `stale-operation` if the operation is not stored any more.
 */
export function acceptedOperation(
  { snapshot, reply }: Pick<ClusterCall, "snapshot" | "reply">,
  id: string,
): OperationDocument {
  const startedOperation = operationById(snapshot.state, id);
  if (startedOperation === undefined)
    throw conflict(
      "stale-operation",
      "This request was made before, and its operation is no longer stored.",
      "To run it again, use another Idempotency-Key.",
    );
  reply.status = 202;
  reply.headers["location"] = `/v1/operations/${id}`;
  return describeOperation(snapshot, startedOperation);
}

/**
 * Declares an endpoint that changes the spec. If `query` declares `dryRun`, a request with that parameter is
 * validated and answered, and commits nothing. The answer's notices name the protections that the change
 * turns off, and the places at which access that it takes away may still work.
 */
export function specChange<
  const R extends WriteRoute,
  A extends Answers,
  P extends Fields = None,
  Q extends Fields = None,
  B extends TSchema = TSchema,
  Result = undefined,
  SharedState = undefined,
>(
  route: R,
  declaration: IdempotentDeclaration<P, Q, B> & {
    readonly answers: A;
    /** Returns the item that the path names, if the endpoint would create a missing one or declare its drop. */
    item?(call: NoInfer<ClusterCall<P, Q, B>>): Item;
    /** Creates a value that all attempts of one request share. */
    memory?(call: NoInfer<Call<P, Q, B>>): SharedState;
    /**
     * Prepares the change for the call's cluster state. It runs again if another change was committed first.
     */
    change(
      call: NoInfer<ClusterCall<P, Q, B>>,
      sharedState: NoInfer<SharedState>,
    ): Awaitable<PreparedChange<Result>>;
    /** Builds the answer. @param result the result of `change`, which is undefined for a repeated request. */
    show(
      call: NoInfer<ClusterCall<P, Q, B>>,
      result: NoInfer<Result> | undefined,
    ): Awaitable<NoInfer<Answer<A>>>;
  },
): DeclaredEndpoint<R, P, Q, B, Answer<A>, true> {
  return {
    ...declaration,
    kind: "specChange",
    route,
    takesKey: true,
    async handle(call: Call<P, Q, B>) {
      const { ports, impact, request, reply } = call;
      const isDryRun = asksDryRun(declaration, call);
      const sharedState = declaration.memory?.(call) as SharedState;
      let changeNotices: readonly string[] = [];
      let withdrawalNotices: WithdrawalNotices = async () => [];
      let stateBefore: ClusterState | undefined;
      const prepare = async (snapshot: ClusterSnapshot) => {
        const item = declaration.item?.(withSnapshot(snapshot, call));
        if (item !== undefined) await requireItemConditions(request, snapshot, item);
        const prepared = await declaration.change(withSnapshot(snapshot, call), sharedState);
        stateBefore = snapshot.state;
        changeNotices = await impact.noticesOnHarmfulEffects(
          ports,
          snapshot,
          prepared.change,
          isDryRun ? null : request,
        );
        withdrawalNotices = await impact.prepareWithdrawalNotices(ports, snapshot, prepared.change);
        return prepared;
      };
      const outcome = await changeSpec(ports, changeRequestFor(call, declaration.repeatAs), prepare, {
        isDryRun,
        ifMatch: request.headers.get("if-match"),
      });
      reply.etag = etagOf(outcome.snapshot.state);
      const { snapshot, tried: dryRunState = snapshot.state, result } = outcome;
      const unattendedNotices = await impact.noticesOnAutomaticChanges(ports, stateBefore ?? dryRunState, {
        ...snapshot,
        state: dryRunState,
      });
      return withNotices(
        await declaration.show(withSnapshot(snapshot, call), result),
        [...changeNotices, ...unattendedNotices, ...(await withdrawalNotices(!isDryRun))],
        reply,
      );
    },
  };
}

/**
 * Prepends the sentences to an answer's `notices`, or puts them into the header `x-notice` if the answer has
 * no such field.
 */
export function withNotices<AnswerBody>(
  answer: AnswerBody,
  sentences: readonly string[],
  reply: Reply,
): AnswerBody {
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
  declaration: Declaration<P, Q, B> & {
    readonly answers: A;
    readonly operationKind: HostOperationKind;
    /** Validates the request and returns the work to run, without changing anything. */
    plan(call: NoInfer<ClusterCall<P, Q, B>>): Awaitable<HostWork<NoInfer<Answer<A>>>>;
    /** Builds the answer to a repeated request, from the operation that the first request started. */
    showRepeated(
      call: NoInfer<ClusterCall<P, Q, B>>,
      earlierOperation: Operation,
    ): Awaitable<NoInfer<Answer<A>>>;
  },
): DeclaredEndpoint<R, P, Q, B, Answer<A>, true> {
  return {
    ...declaration,
    kind: "onHost",
    route,
    takesKey: true,
    async handle(call: Call<P, Q, B>) {
      const request = changeRequestFor(call);
      const earlierOperation = await findEarlierOperation(call.ports, request);
      if (earlierOperation !== null)
        return declaration.showRepeated(withCurrentSnapshot(call), earlierOperation);
      requireIfMatch(call);
      return runOnHost(
        call.ports,
        request,
        declaration.operationKind,
        await declaration.plan(withCurrentSnapshot(call)),
      );
    },
  };
}

/**
 * Commits a change for an `action`.
 *
 * @param repeatAs as in `IdempotentDeclaration`, for each command of an action that takes an Idempotency-Key.
 */
type Commit = (change: Change, repeatAs?: string) => Promise<void>;

/**
 * Records the audit entry of an `action` without depending on a Raft majority: if the entry cannot be
 * committed soon, this member stores it locally.
 *
 * @param change a change that is committed with the entry.
 * @param fallback a fallback that runs if the commit fails. If the fallback throws, no entry is recorded.
 * @returns whether the entry was committed.
 */
type AuditRecorder = (author: Author, change?: Change, fallback?: () => void) => Promise<boolean>;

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
  declaration: Declaration<P, Q, B> & {
    readonly answers: A;
    readonly takesKey: Key;
    run(call: NoInfer<Call<P, Q, B>>, commit: Commit, record: AuditRecorder): Promise<NoInfer<Answer<A>>>;
  },
): DeclaredEndpoint<R, P, Q, B, Answer<A>, Key> {
  return {
    ...declaration,
    kind: "action",
    route,
    async handle(call: Call<P, Q, B>) {
      const { ports, caller } = call;
      let hasAuditEntry = false;
      // With a key, only the first commit shows whether the request is a repetition, which needs no check.
      if (!declaration.takesKey) requireIfMatch(call);
      const commit: Commit = async (change, repeatAs) => {
        const request = declaration.takesKey
          ? changeRequestFor(call, repeatAs)
          : changeRequestOf(ports, caller);
        if (declaration.takesKey && !hasAuditEntry && !(await wasCommitted(ports, request)))
          requireIfMatch(call);
        hasAuditEntry = true;
        return submit(ports, request, change);
      };
      const record: AuditRecorder = async (author, change, fallback) => {
        hasAuditEntry = true;
        const whyNotCommitted = await auditRequest(ports, author, change);
        if (whyNotCommitted === null) return true;
        fallback?.();
        call.onUncommitted(author, whyNotCommitted);
        return false;
      };
      const answer = await declaration.run(call, commit, record);
      // An action that has committed nothing still gets an audit entry. Actions that need no token are
      // exempt, because they form or join a cluster, which makes its own commits.
      if (!hasAuditEntry && declaration.scope !== "none" && declaration.scope !== "local")
        await record(caller);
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
  declaration: Declaration<None, Q> &
    Pick<Endpoint, "answers" | "isSecret"> & { handle(call: NoInfer<Call<None, Q>>): unknown },
): PlainEndpoint {
  return { ...declaration, kind: "plain", route };
}

/**
 * Checks `If-Match` before a write that is not based on a generation of the spec.
 * @throws {ApiProblem} 412
 */
function requireIfMatch({ ports, request }: Pick<Call, "ports" | "request">): void {
  const ifMatch = request.headers.get("if-match");
  if (ifMatch !== null) requireSpecVersionMatch(readSnapshot(ports).state, ifMatch);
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

function withSnapshot<C>(snapshot: ClusterSnapshot, call: C): C & Pick<ClusterCall, "snapshot" | "state"> {
  return { ...call, snapshot, state: snapshot.state };
}

/** Adds the current snapshot of the cluster to a call. @throws {ApiProblem} the errors of `readSnapshot`. */
function withCurrentSnapshot<C extends Pick<Call, "ports">>(
  call: C,
): C & Pick<ClusterCall, "snapshot" | "state"> {
  return withSnapshot(readSnapshot(call.ports), call);
}
