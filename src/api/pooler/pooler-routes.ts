import { type ClusterCall, read, specChange } from "../http/endpoint.ts";
import { prepareSectionChange } from "../spec/validate-spec.ts";
import { describePoolers } from "./describe-pooler.ts";
import { PoolerChangeSchema, PoolerSchema } from "./pooler-documents.ts";
import { changedPoolerSpec } from "./pooler-section.ts";

/** The endpoints that show the hosts' PgBouncers and change their settings. */
export const poolerRoutes = [
  read("GET /v1/pooler", {
    scope: "viewer",
    group: "pooler",
    summary: "Show the poolers' settings, and each host's pooler with its pools",
    answers: { 200: PoolerSchema },
    show,
  }),
  specChange("PATCH /v1/pooler", {
    scope: "operator",
    group: "pooler",
    summary: "Change the pool modes and sizes of all poolers",
    description:
      "Only the fields that are sent change. The response comes once the change is committed. Each pooler applies it within seconds, without a restart, which `hasSettings` shows. `notices` says which clients a new mode disconnects, and what transaction pooling breaks.",
    body: PoolerChangeSchema,
    answers: { 200: PoolerSchema },
    repeatAs: "pooler",
    change: (call) => prepareSectionChange(call, { pooler: changedPoolerSpec(call.body, call.state) }),
    async show(call, notices = []) {
      const shown = await show(call);
      return { ...shown, notices: [...new Set([...notices, ...shown.notices])] };
    },
  }),
];

function show({ snapshot, ports }: ClusterCall) {
  return describePoolers(snapshot, ports);
}
