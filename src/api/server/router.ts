/** Gives the endpoints to Elysia, which checks parameters and answers against their schemas. */
import { Elysia, t } from "elysia";
import type { Need } from "../http/access.ts";
import type { Call, Endpoint, Reply } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { inSteps, toProblem } from "../http/problem.ts";
import type { RequestCaller } from "../http/submit.ts";
import { explainInvalid } from "./invalid-request.ts";
import { splitRoute } from "./route-table.ts";

/** The only kind of request that reaches an endpoint. */
export class AuthorizedRequest extends Request {
  readonly caller: RequestCaller;

  constructor(caller: RequestCaller, url: string, init: RequestInit) {
    super(url, init);
    this.caller = caller;
  }
}

const KEY_HEADER = {
  "idempotency-key": t.Optional(
    t.String({ description: "Repeating a request with the same key takes effect once" }),
  ),
};
const VERSION_HEADER = {
  "if-match": t.Optional(t.String({ description: "The ETag of the version that you want to change" })),
};

/** An application with these endpoints. */
export function createRouter(ports: ApiPorts, endpoints: readonly Endpoint[]) {
  // Endpoints return what their schemas describe, and the router checks that. Encoding each answer by its schema as
  // well took half of the time.
  const app = new Elysia({ normalize: false, encodeSchema: false }).onError(({ error, code }) =>
    (code === "VALIDATION" ? explainInvalid(error, ports.log) : toProblem(ports.log, error)).toResponse(),
  );
  for (const endpoint of endpoints) {
    const { method, path } = splitRoute(endpoint.route);
    const usualStatus = Number(Object.keys(endpoint.answers ?? {})[0] ?? 200);
    const sendsEtag = hasEtag(endpoint, endpoints);
    app.route(
      method,
      path,
      async ({ request, params, query, body, set }) => {
        if (!(request instanceof AuthorizedRequest))
          throw new Error("a request reached its endpoint unchecked");
        const reply: Reply = { headers: {} };
        const call: Omit<Call, "onChange"> = {
          ports,
          caller: request.caller,
          request,
          params,
          query,
          body,
          reply,
        };
        const answer = await inSteps(async (onChange) => endpoint.handle({ ...call, onChange }));
        if (answer instanceof Response) return answer;
        set.status = reply.status ?? usualStatus;
        Object.assign(set.headers, reply.headers, sendsEtag ? { etag: reply.etag } : {});
        return answer;
      },
      { ...schemasOf(endpoint), detail: detailOf(endpoint) },
    );
  }
  return app;
}

/** A change of the spec has an ETag, and so has the read of the same thing, or of the list that it is in. */
export function hasEtag({ kind, route }: Endpoint, all: readonly Endpoint[]): boolean {
  if (kind !== "read") return kind === "specChange";
  const { path } = splitRoute(route);
  const changed = all.flatMap((each) => (each.kind === "specChange" ? [splitRoute(each.route).path] : []));
  return changed.some((each) => each === path || each.startsWith(`${path}/:`));
}

function schemasOf({ kind, params, query, body, answers, takesKey, headers: own }: Endpoint) {
  const headers = {
    ...(takesKey === true ? KEY_HEADER : {}),
    ...(kind === "specChange" ? VERSION_HEADER : {}),
    ...own,
  };
  return {
    ...(params === undefined ? {} : { params: t.Object(params) }),
    ...(query === undefined ? {} : { query: t.Object(query) }),
    ...(Object.keys(headers).length === 0 ? {} : { headers: t.Object(headers) }),
    ...(body === undefined ? {} : { body }),
    ...(answers === undefined ? {} : { response: answers }),
  };
}

/** The texts of the OpenAPI entry. */
function detailOf({ scope, group, summary, description }: Endpoint) {
  return {
    summary,
    ...(group === null ? { hide: true } : { tags: [group] }),
    "x-guacamole-scope": scope,
    ...(scope === "none" || scope === "local" ? { security: [] } : {}),
    description: [...(description === undefined ? [] : [description]), scopeSentence(scope)].join("\n\n"),
  };
}

function scopeSentence(scope: Need): string {
  if (scope === "none") return "*Needs no token.*";
  if (scope === "local")
    return "*Only over the Unix socket on the member's own host, where no token is needed.*";
  return `*Needs a token with the scope* \`${scope}\`.`;
}
