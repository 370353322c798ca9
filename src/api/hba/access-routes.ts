import { isSameJson } from "../../base/json-hash.ts";
import { accessInForce } from "../../cluster/hba/hba-own.ts";
import { read, specChange } from "../http/endpoint.ts";
import {
  HbaExplainRequestSchema,
  HbaExplanationSchema,
  HbaRequestSchema,
  HbaSchema,
} from "./access-documents.ts";
import { ACCESS_ENDPOINT_DEFAULTS, changeAccess } from "./change-access.ts";
import { areRulesPending, describeHba } from "./describe-hba.ts";
import { explainHba } from "./explain-hba.ts";
import { requestedAccess, requestedRules } from "./requested-rules.ts";

/** The routes that show, replace, reset and explain `pg_hba.conf` and `pg_ident.conf` as a whole. */
export const accessRoutes = [
  read("GET /v1/access/hba", {
    scope: "viewer",
    group: "connections",
    summary: "Show the pg_hba.conf rules, and which members have applied them",
    description: "Secret values are shown as *** without the scope to change them.",
    answers: { 200: HbaSchema },
    isPending: ({ snapshot }) => areRulesPending(snapshot),
    show: ({ snapshot, caller }) => describeHba(snapshot, caller),
  }),
  specChange("PUT /v1/access/hba", {
    scope: "access",
    group: "connections",
    summary: "Replace all pg_hba.conf rules",
    description:
      "Guacamole's own rules stay before them. The PostgreSQL of each reachable member checks the rules first: if one rejects them, nothing changes anywhere. The body may also be a pg_hba.conf as text/plain.",
    ...ACCESS_ENDPOINT_DEFAULTS,
    body: HbaRequestSchema,
    takes: "text",
    repeatAs: "hba",
    change(call, testRules) {
      const wanted = requestedAccess(call.state, call.body);
      // Default rules that are written back stay the defaults, and do not become rules of the spec.
      const staysDefault =
        call.state.spec.access === undefined &&
        isSameJson({ ...wanted, revision: 0 }, accessInForce(call.state));
      return changeAccess(call, testRules, staysDefault ? null : wanted);
    },
  }),
  specChange("DELETE /v1/access/hba", {
    scope: "access",
    group: "connections",
    summary: "Restore the default rules",
    description: "Applications connect with a password, only members replicate, and all maps are removed.",
    ...ACCESS_ENDPOINT_DEFAULTS,
    repeatAs: "hba-default",
    change: (call, testRules) => changeAccess(call, testRules, null),
  }),
  read("POST /v1/access/hba/explain", {
    scope: "viewer",
    group: "connections",
    summary: "Show which rule a connection would match",
    description:
      "The first matching rule decides; without one, PostgreSQL refuses the connection. It can also test rules that are not applied yet.",
    body: HbaExplainRequestSchema,
    answers: { 200: HbaExplanationSchema },
    show({ snapshot, body }) {
      const requested = body.rules === undefined && body.text === undefined ? null : requestedRules(body);
      return explainHba(snapshot, body, requested);
    },
  }),
];
