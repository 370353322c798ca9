import { parseJson } from "../../base/nesting.ts";
import { type Endpoint, plain } from "../http/endpoint.ts";
import { GROUPS } from "../http/groups.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type Json, normalizeOpenApi } from "./openapi.ts";
import { createRouter } from "./router.ts";

const RAW_DOCUMENT_PATH = "/internal/openapi";
const INTRODUCTION = `Manages a highly available PostgreSQL cluster. Every member answers.

**Requests from this page change this cluster.** To send one: **Authorize** with a token, open an operation, **Try it out**, **Execute**. An error has a hint for people and a \`code\` for programs. Longer work answers 202 with an operation, whose progress \`/v1/operations/{id}\` shows.`;
const WHERE_TOKENS_ARE =
  "`guacamole form` printed the first token. `guacamole token create NAME --scope viewer` on a member's host creates another. This page forgets the token when you leave it.";

/** Serves the OpenAPI document of these endpoints. */
export function openApiRoute(endpoints: readonly Endpoint[]): Endpoint {
  let document: Promise<Json> | null = null;
  return plain("GET /openapi.json", {
    scope: "none",
    group: null,
    summary: "This API as an OpenAPI document",
    async handle({ ports }) {
      document ??= describe(ports, endpoints).catch((error: unknown) => {
        document = null;
        throw error;
      });
      return Response.json(await document);
    },
  });
}

/** Few members are ever asked for this document, so the first request loads the library that writes it. */
async function describe(ports: ApiPorts, endpoints: readonly Endpoint[]): Promise<Json> {
  const { swagger } = await import("@elysiajs/swagger");
  const described = createRouter(ports, endpoints).use(
    swagger({
      path: "/internal/ui",
      specPath: RAW_DOCUMENT_PATH,
      exclude: [/^\/internal\//],
      excludeStaticFile: false,
      documentation: {
        info: { title: "guacamole", version: ports.version, description: INTRODUCTION },
        tags: Object.entries(GROUPS).map(([name, description]) => ({ name, description })),
        components: {
          securitySchemes: { token: { type: "http", scheme: "bearer", description: WHERE_TOKENS_ARE } },
        },
        security: [{ token: [] }],
      },
    }),
  );
  const raw = await described.handle(new Request(`http://localhost${RAW_DOCUMENT_PATH}`));
  return normalizeOpenApi(parseJson(await raw.text()) as Json);
}
