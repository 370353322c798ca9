/** Gives the endpoints to Elysia, which checks parameters and answers against their schemas. */
import type { TSchema } from "@sinclair/typebox";
import { TransformDecode, TransformDecodeError } from "@sinclair/typebox/value";
import { Elysia, t, ValidationError } from "elysia";
import type { Call, Endpoint, Reply } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ApiProblem, inSteps, toProblem } from "../http/problem.ts";
import type { RequestCaller } from "../http/submit.ts";
import { IMPACT } from "./impact.ts";
import { explainInvalid, invalidRequest } from "./invalid-request.ts";
import { splitRoute } from "./route-table.ts";

/** The only kind of request that reaches an endpoint. */
export class AuthorizedRequest extends Request {
  readonly caller: RequestCaller;

  constructor(caller: RequestCaller, url: string, init: RequestInit) {
    super(url, init);
    this.caller = caller;
  }
}

/** Has an endpoint answer a request for its route. */
export type Router = (endpoint: Endpoint, request: AuthorizedRequest) => Promise<Response>;

/** Each endpoint gets an application of its own, at its first request: a member is asked on few routes, and all together take 3 MB. */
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
  // Endpoints return what their schemas describe, and the router checks that. Encoding each answer by its schema as
  // well took half of the time.
  const app = new Elysia({ normalize: false, encodeSchema: false });
  const { method, path } = splitRoute(endpoint.route);
  const usualStatus = Number(Object.keys(endpoint.answers ?? {})[0] ?? 200);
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
        impact: IMPACT,
        caller: request.caller,
        request,
        params,
        query,
        body,
        reply,
        onUncommitted,
      };
      const answer = await inSteps(async (onChange) => endpoint.handle({ ...call, onChange }));
      if (answer instanceof Response) return answer;
      set.status = reply.status ?? usualStatus;
      Object.assign(set.headers, reply.headers, sendsEtag ? { etag: reply.etag } : {});
      return answer;
    },
    {
      ...schemas,
      ...(endpoint.answers && { response: copiesOf(endpoint.answers) }),
      error({ error, params, query, body }: Pick<Call, "params" | "query" | "body"> & { error: unknown }) {
        if (!(error instanceof ValidationError)) return toProblem(ports.log, error).toResponse();
        const named = error.type === "property" ? outOfRange(schemas, { params, query, body }) : null;
        return (named ?? explainInvalid(error, ports.log)).toResponse();
      },
    },
  );
  // For a request that does not reach the endpoint.
  return app.onError(({ error }) => toProblem(ports.log, error).toResponse());
}

/** A change of the spec has an ETag, and so has the read of the same thing, or of the list that it is in. */
export function hasEtag({ kind, route }: Endpoint, all: readonly Endpoint[]): boolean {
  if (kind !== "read") return kind === "specChange";
  const { path } = splitRoute(route);
  const changed = all.flatMap((each) => (each.kind === "specChange" ? [splitRoute(each.route).path] : []));
  return changed.some((each) => each === path || each.startsWith(`${path}/:`));
}

function schemasOf({ params, query, headers, body }: Endpoint) {
  return {
    ...(params && { params: t.Object(params) }),
    ...(query && { query: t.Object(query) }),
    ...(headers && { headers: t.Object(headers) }),
    ...(body && { body }),
  };
}

/** Elysia checks the range of an integer that arrives as text while it converts it, and that error names no field. */
function outOfRange(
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

/** The router closes an answer's schema at its first use, and other routes and the OpenAPI document share that schema. */
function copiesOf<Answers extends object>(answers: Answers): Answers {
  const copies = Object.entries(answers).map(([status, schema]) => [status, schema && { ...schema }]);
  return Object.fromEntries(copies);
}
