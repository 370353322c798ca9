import { Elysia } from "elysia";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import type { ApiPorts } from "../http/ports.ts";
import { callerOf, describeRoute, TAKES_TEXT_KEY } from "../http/route-context.ts";
import { etagOf, specChangeHeaders } from "../http/spec-version.ts";
import {
  HbaExplainRequestSchema,
  HbaExplanationSchema,
  HbaRequestSchema,
  HbaSchema,
} from "./access-documents.ts";
import { changeAccess, dryRunQuery } from "./change-access.ts";
import { describeHba } from "./describe-hba.ts";
import { explainHba } from "./explain-hba.ts";
import { hbaRuleRoutes } from "./hba-rule-routes.ts";
import { identMapRoutes } from "./ident-map-routes.ts";
import { requestedAccess, requestedRules } from "./requested-rules.ts";

/** Routes for pg_hba.conf and pg_ident.conf as a whole. */
export function accessRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .use(allRules(ports))
    .use(hbaRuleRoutes(ports))
    .use(identMapRoutes(ports));
}

function allRules(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get(
      "/v1/access/hba",
      async ({ query, request, set }) => {
        const snapshot = await readSnapshotWith(ports, query);
        set.headers["etag"] = etagOf(snapshot.state);
        return describeHba(snapshot, callerOf(request));
      },
      {
        query: consistencyQuery,
        response: { 200: HbaSchema },
        detail: describeRoute(
          "viewer",
          "connections",
          "Show the rules of pg_hba.conf, and which members have applied them",
          "Secret values are shown as *** without the scope to change them.",
        ),
      },
    )
    .put(
      "/v1/access/hba",
      async ({ body, query, request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: "hba" };
        const changed = await changeAccess(ports, asked, query.dryRun === "true", (state) =>
          requestedAccess(state, body),
        );
        set.headers["etag"] = changed.etag;
        return changed.hba;
      },
      {
        body: HbaRequestSchema,
        query: dryRunQuery,
        headers: specChangeHeaders,
        response: { 200: HbaSchema },
        detail: {
          ...describeRoute(
            "access",
            "connections",
            "Replace all rules of pg_hba.conf",
            "Guacamole's own rules stay before them. The PostgreSQL of each reachable member checks the rules first: if one rejects them, nothing changes anywhere. The body may also be a pg_hba.conf as text/plain.",
          ),
          [TAKES_TEXT_KEY]: true,
        },
      },
    )
    .delete(
      "/v1/access/hba",
      async ({ request, headers, set }) => {
        const asked = { caller: callerOf(request), headers, route: "hba-default" };
        const changed = await changeAccess(ports, asked, false, () => null);
        set.headers["etag"] = changed.etag;
        return changed.hba;
      },
      {
        headers: specChangeHeaders,
        response: { 200: HbaSchema },
        detail: describeRoute(
          "access",
          "connections",
          "Restore the default rules",
          "Applications connect with a password, only members replicate, and all maps are removed.",
        ),
      },
    )
    .post(
      "/v1/access/hba/explain",
      ({ body }) => {
        const snapshot = readSnapshot(ports);
        const requested = body.rules === undefined && body.text === undefined ? null : requestedRules(body);
        return explainHba(snapshot, body, requested);
      },
      {
        body: HbaExplainRequestSchema,
        response: { 200: HbaExplanationSchema },
        detail: describeRoute(
          "viewer",
          "connections",
          "Show which rule a connection would match",
          "The first matching rule decides; without one, PostgreSQL refuses the connection. Also for rules that are not applied yet.",
        ),
      },
    );
}
