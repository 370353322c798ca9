/** Registers the endpoints with Elysia, which validates parameters and responses against their schemas. */
import { CloneType, type TSchema } from "@sinclair/typebox";
import { TransformDecode, TransformDecodeError } from "@sinclair/typebox/value";
import { Elysia, t, ValidationError } from "elysia";
import type { Call, Endpoint, Reply } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ApiProblem, toProblem, withPartlyDoneFlag } from "../http/problem.ts";
import type { RequestCaller } from "../http/submit.ts";
import { IMPACT_PORTS } from "./impact.ts";
import { explainInvalid, invalidRequest } from "./invalid-request.ts";
import { splitRoute } from "./route-table.ts";

/** A request whose caller has been authorized. No other kind of request reaches an endpoint. */
export class AuthorizedRequest extends Request {
  readonly caller: RequestCaller;
  readonly isStillAuthorized: Call["isStillAuthorized"];

  constructor(
    caller: RequestCaller,
    isStillAuthorized: Call["isStillAuthorized"],
    url: string,
    init: RequestInit,
  ) {
    super(url, init);
    this.caller = caller;
    this.isStillAuthorized = isStillAuthorized;
  }
}

/** Passes a request to the endpoint of its route, and returns the response. */
export type Router = (endpoint: Endpoint, request: AuthorizedRequest) => Promise<Response>;

/**
 * Creates the router. Each endpoint gets its own Elysia application at its first request, because a member
 * receives requests on only a few routes, and all applications together would take 3 MB.
 */
export function createRouter(
  ports: ApiPorts,
  endpoints: readonly Endpoint[],
  onUncommitted: Call["onUncommitted"],
): Router {
  const apps = new Map<Endpoint, ReturnType<typeof appOf>>();
  return (endpoint, request) => {
    let app = apps.get(endpoint);
    if (app === undefined) {
      app = appOf(ports, endpoint, hasEtag(endpoint, endpoints), onUncommitted);
      apps.set(endpoint, app);
    }
    return app.handle(request);
  };
}

function appOf(
  ports: ApiPorts,
  endpoint: Endpoint,
  sendsEtag: boolean,
  onUncommitted: Call["onUncommitted"],
) {
  // Endpoints already return what their schemas describe, and Elysia validates that. `encodeSchema` is off,
  // because also encoding each response by its schema would take half of a request's time.
  const app = new Elysia({ normalize: false, encodeSchema: false });
  const { method, path } = splitRoute(endpoint.route);
  const defaultStatus = Number(Object.keys(endpoint.answers ?? {})[0] ?? 200);
  const schemas = schemasOf(endpoint);
  app.route(
    method,
    path,
    async ({ request, params, query, body, set }) => {
      if (!(request instanceof AuthorizedRequest))
        throw new Error("a request reached its endpoint unchecked");
      const reply: Reply = { headers: {} };
      const call: Omit<Call, "onChange"> = {
        ports,
        impact: IMPACT_PORTS,
        caller: request.caller,
        isStillAuthorized: request.isStillAuthorized,
        request,
        params,
        query,
        body,
        reply,
        onUncommitted,
      };
      const answer = await withPartlyDoneFlag(async (onChange) => endpoint.handle({ ...call, onChange }));
      if (answer instanceof Response) return answer;
      set.status = reply.status ?? defaultStatus;
      Object.assign(set.headers, reply.headers, sendsEtag ? { etag: reply.etag } : {});
      return answer;
    },
    {
      ...schemas,
      ...(path.includes(":") && {
        transform: ({ params, request }: { params: Record<string, unknown>; request: Request }) =>
          decodeSlashes(params, path, request.url),
      }),
      ...(endpoint.answers && { response: copyResponseSchemas(endpoint.answers) }),
      error({ error, params, query, body }: Pick<Call, "params" | "query" | "body"> & { error: unknown }) {
        if (!(error instanceof ValidationError)) return toProblem(ports.log, error).toResponse();
        const rangeProblem =
          error.type === "property" ? explainOutOfRange(schemas, { params, query, body }) : null;
        return (rangeProblem ?? explainInvalid(error, ports.log)).toResponse();
      },
    },
  );
  // This handler covers errors of a request that does not reach the endpoint.
  return app.onError(({ error }) => toProblem(ports.log, error).toResponse());
}

/**
 * Decodes the path's parameters that contain a slash, as the name of a role or a database may. Elysia leaves
 * `%2F` as it is, which would confuse the names `a/b` and `a%2Fb`. A malformed parameter is null, and stays so.
 */
function decodeSlashes(params: Record<string, unknown>, path: string, url: string): void {
  if (!/%2f/i.test(url)) return;
  const sent = new URL(url).pathname.split("/");
  for (const [index, segment] of path.split("/").entries()) {
    const name = segment.slice(1);
    if (segment.startsWith(":") && typeof params[name] === "string")
      params[name] = decodeURIComponent(sent[index] ?? "");
  }
}

/**
 * Checks whether an endpoint sends an ETag. Every change of the spec does. So does the read of the same path,
 * and the read of the list that contains the changed item.
 */
export function hasEtag({ kind, route }: Endpoint, all: readonly Endpoint[]): boolean {
  if (kind !== "read") return kind === "specChange";
  const { path } = splitRoute(route);
  const specChangePaths = all.flatMap((each) =>
    each.kind === "specChange" ? [splitRoute(each.route).path] : [],
  );
  return specChangePaths.some((each) => each === path || each.startsWith(`${path}/:`));
}

function schemasOf({ params, query, headers, body }: Endpoint) {
  return {
    ...(params && { params: t.Object(params) }),
    ...(query && { query: t.Object(query) }),
    ...(headers && { headers: t.Object(headers) }),
    ...(body && { body: withoutPlaceholderDefaults(body) }),
  };
}

/**
 * Copies a schema without the default 0 that Elysia gives the text form of each integer. That default is no text, so
 * it never applies. But any default makes Elysia walk and copy the whole body, which is most of the work on a large spec.
 */
export function withoutPlaceholderDefaults(schema: TSchema): TSchema {
  const removeFrom = (part: unknown): void => {
    if (typeof part !== "object" || part === null) return;
    if (Reflect.get(part, "format") === "integer" && Reflect.get(part, "default") === 0)
      Reflect.deleteProperty(part, "default");
    for (const each of Object.values(part)) removeFrom(each);
  };
  const copy = CloneType(schema);
  removeFrom(copy);
  return copy;
}

/**
 * Returns a problem that names the field whose integer is out of range, or null. Elysia checks the range of
 * an integer that arrives as text while it converts the text, and its own error names no field.
 */
function explainOutOfRange(
  schemas: Readonly<Record<string, TSchema>>,
  sent: Readonly<Record<string, unknown>>,
): ApiProblem | null {
  for (const [part, schema] of Object.entries(schemas)) {
    try {
      TransformDecode(schema, [], sent[part]);
    } catch (error) {
      if (!(error instanceof TransformDecodeError && error.error instanceof ValidationError)) throw error;
      return invalidRequest(part, [{ ...error.error.valueError, path: error.path }]);
    }
  }
  return null;
}

/**
 * Copies the response schemas. Elysia sets `additionalProperties` to false in a schema at its first use, and
 * other routes and the OpenAPI document share the same schema object.
 */
function copyResponseSchemas<Answers extends object>(answers: Answers): Answers {
  const copies = Object.entries(answers).map(([status, schema]) => [status, schema && { ...schema }]);
  return Object.fromEntries(copies);
}
