/**
 * The routes of declared roles and databases (`roadmap/0007-declared-roles.md`). Both have the same seven; a
 * `DeclaredKind` describes the differences.
 */
import type { TSchema } from "@sinclair/typebox";
import { Elysia, t } from "elysia";
import type { DeclaredChanges, DeclaredSpec } from "../../cluster/roles/declared.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { Caller } from "../http/access.ts";
import type { RequestedChange } from "../http/change-spec.ts";
import { type ClusterSnapshot, readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import { declare } from "./declare.ts";
import { askReport, type ItemState, statesIn } from "./declared-state.ts";

type Key = "roles" | "databases";
type SpecOf<K extends Key> = NonNullable<DeclaredSpec[K]>[string];
type ChangesOf<K extends Key> = NonNullable<DeclaredChanges[K]>;
type Requests<Request> = Readonly<Record<string, Request | null>>;
type Text = readonly [summary: string, description?: string];

export interface DeclaredKind<K extends Key, Request, Document> {
  readonly noun: "role" | "database";
  /** The name in the spec, in paths, and in documents with several. */
  readonly key: K;
  /** A name for the examples. */
  readonly example: string;
  readonly schemas: Readonly<Record<"request" | "manyRequest" | "one" | "many", TSchema>>;
  readonly texts: Readonly<
    Record<"list" | "patchMany" | "putMany" | "show" | "put" | "patch" | "delete", Text>
  >;
  /** The description of `?drop=true`. */
  readonly dropText: string;
  /**
   * @throws {ApiProblem} 422 for something that PostgreSQL cannot have, 403 if the caller's scopes are not enough.
   */
  readonly specsOf: (
    ports: ApiPorts,
    caller: Caller,
    state: ClusterState,
    requests: Requests<Request>,
    isReplaced: boolean,
  ) => Promise<ChangesOf<K>>;
  readonly describe: (name: string, spec: SpecOf<K>, state: ItemState, now: string) => Document;
}

interface Declaration<Request> {
  readonly requests: Requests<Request>;
  /** Those that the request does not name are no longer declared. */
  readonly isWhole?: boolean;
  /** Replaces each declaration as a whole, instead of the fields that are sent. */
  readonly isReplaced?: boolean;
  readonly drift?: "correct" | "report";
}

/** The parts of a request that changes something. */
interface Changing {
  readonly request: Request;
  readonly headers: RequestedChange["headers"];
  readonly set: { readonly headers: Record<string, string | number | undefined> };
}

export function declaredRoutes<K extends Key, R, D>(ports: ApiPorts, kind: DeclaredKind<K, R, D>) {
  const { noun, key, schemas, texts } = kind;
  const path = `/v1/access/${key}`;
  const params = t.Object({ name: t.String({ minLength: 1, maxLength: 200, examples: [kind.example] }) });
  const change = async (route: string, { request, headers, set }: Changing, declaration: Declaration<R>) => {
    const requested = { caller: callerOf(request), headers, route };
    await declareAll(ports, kind, requested, declaration);
    const snapshot = readSnapshot(ports);
    set.headers["etag"] = etagOf(snapshot.state);
    return snapshot;
  };
  const changeMany = async (
    route: string,
    isWhole: boolean,
    changing: Changing & { readonly body: unknown },
  ) => {
    const body = changing.body as { readonly drift?: "correct" | "report" } & {
      readonly [name in Key]?: Requests<R>;
    };
    const drift = body.drift === undefined ? {} : { drift: body.drift };
    const requests = body[key] ?? {};
    return describeAll(
      ports,
      kind,
      await change(route, changing, { requests, isWhole, isReplaced: isWhole, ...drift }),
    );
  };
  const of = (text: Text, need: "viewer" | "access" = "access") => describeRoute(need, key, ...text);
  const changed = { headers: specChangeHeaders };

  return new Elysia({ normalize: false })
    .get(
      path,
      async ({ query, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeAll(ports, kind, snapshot);
      },
      { query: consistencyQuery, response: { 200: schemas.many }, detail: of(texts.list, "viewer") },
    )
    .patch(path, (context) => changeMany(key, false, context), {
      ...changed,
      body: schemas.manyRequest,
      response: { 200: schemas.many },
      detail: of(texts.patchMany),
    })
    .put(path, (context) => changeMany(`${key}-all`, true, context), {
      ...changed,
      body: schemas.manyRequest,
      response: { 200: schemas.many },
      detail: of(texts.putMany),
    })
    .get(
      `${path}/:name`,
      async ({ params: { name }, query, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeOne(ports, kind, snapshot, name);
      },
      { params, query: consistencyQuery, response: { 200: schemas.one }, detail: of(texts.show, "viewer") },
    )
    .put(
      `${path}/:name`,
      async (context) => {
        const { name } = context.params;
        const requests = { [name]: context.body as R };
        const snapshot = await change(`${noun}-put ${name}`, context, { requests, isReplaced: true });
        return describeOne(ports, kind, snapshot, name);
      },
      { ...changed, params, body: schemas.request, response: { 200: schemas.one }, detail: of(texts.put) },
    )
    .patch(
      `${path}/:name`,
      async (context) => {
        const { name } = context.params;
        const snapshot = await change(`${noun} ${name}`, context, {
          requests: { [name]: context.body as R },
        });
        return describeOne(ports, kind, snapshot, name);
      },
      { ...changed, params, body: schemas.request, response: { 200: schemas.one }, detail: of(texts.patch) },
    )
    .delete(
      `${path}/:name`,
      async (context) => {
        const { name } = context.params;
        const isDrop = context.query.drop === "true";
        if (!isDrop) requireDeclared(kind, readSnapshot(ports).state, name);
        const requests = { [name]: isDrop ? ({ state: "absent" } as R) : null };
        return describeAll(
          ports,
          kind,
          await change(`${noun}-delete ${name} ${isDrop}`, context, { requests }),
        );
      },
      {
        ...changed,
        params,
        query: t.Object({
          drop: t.Optional(t.Union([t.Literal("true"), t.Literal("false")], { description: kind.dropText })),
        }),
        response: { 200: schemas.many },
        detail: of(texts.delete),
      },
    );
}

function declareAll<K extends Key, R, D>(
  ports: ApiPorts,
  kind: DeclaredKind<K, R, D>,
  requested: RequestedChange,
  { requests, isWhole = false, isReplaced = false, drift }: Declaration<R>,
): Promise<void> {
  return declare(ports, requested, async ({ state }): Promise<DeclaredChanges> => {
    const named = await kind.specsOf(ports, requested.caller, state, requests, isReplaced);
    const others = Object.keys(state.spec.declared?.[kind.key] ?? {}).filter(
      (name) => !Object.hasOwn(requests, name),
    );
    const gone = isWhole ? Object.fromEntries(others.map((name) => [name, null])) : {};
    return { [kind.key]: { ...gone, ...named }, ...(drift === undefined ? {} : { drift }) };
  });
}

async function describeAll<K extends Key, R, D>(
  ports: ApiPorts,
  kind: DeclaredKind<K, R, D>,
  snapshot: ClusterSnapshot,
) {
  const { generation, spec } = snapshot.state;
  const report = await askReport(ports, snapshot);
  const stateOf = statesIn(report);
  const now = toInstant(ports.clock.wallMs());
  const specs = Object.entries(spec.declared?.[kind.key] ?? {}) as [string, SpecOf<K>][];
  const corrected = report.ok ? report.value.corrected.filter((each) => each.kind === kind.noun) : [];
  return {
    generation,
    drift: spec.declared?.drift ?? "correct",
    detail: report.ok ? null : report.error,
    [kind.key]: specs.map(([name, each]) =>
      kind.describe(name, each, stateOf({ kind: kind.noun, name }, each.since), now),
    ),
    corrected: corrected.map(({ name, what, atMs }) => ({ name, what, at: toInstant(atMs) })),
  };
}

/** @throws {ApiProblem} 404 if it is not declared. */
export async function describeOne<K extends Key, R, D>(
  ports: ApiPorts,
  kind: DeclaredKind<K, R, D>,
  snapshot: ClusterSnapshot,
  name: string,
): Promise<D> {
  const spec = requireDeclared(kind, snapshot.state, name);
  const state = statesIn(await askReport(ports, snapshot))({ kind: kind.noun, name }, spec.since);
  return kind.describe(name, spec, state, toInstant(ports.clock.wallMs()));
}

function requireDeclared<K extends Key, R, D>(
  { key, noun }: DeclaredKind<K, R, D>,
  { spec }: ClusterState,
  name: string,
): SpecOf<K> {
  const specs = (spec.declared?.[key] ?? {}) as Readonly<Record<string, SpecOf<K>>>;
  const found = Object.hasOwn(specs, name) ? specs[name] : undefined;
  if (found === undefined) throw notDeclared(noun, name);
  return found;
}

export function notDeclared(noun: "role" | "database", name: string): ApiProblem {
  return new ApiProblem({
    status: 404,
    code: `${noun}-unknown`,
    detail: `No ${noun} '${name.slice(0, 80)}' is declared.`,
    hint: `'guacamole ${noun} list' shows the declared ones; others are left alone.`,
  });
}
