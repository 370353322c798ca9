/**
 * The endpoint that shows a PostgreSQL that runs on a member's host without guacamole, and what an adoption
 * would change.
 */

import { t } from "elysia";
import { displayedSetting } from "../../cluster/adopt/parameters.ts";
import { describeOtherMembers } from "../../cluster/adopt/servers.ts";
import { adoptedSettings } from "../../cluster/adopt/settings.ts";
import { filledUnloggedTablesOf } from "../../cluster/adopt/unlogged.ts";
import { whyManagedByGuacamole } from "../../cluster/parameters/parameter-rules.ts";
import { leaderViewOf } from "../../decision/cluster-snapshot.ts";
import { impactOf } from "../../decision/failover/impact.ts";
import { read } from "../http/endpoint.ts";
import { impactDocumentOf } from "../http/impact-document.ts";
import { requireMemberNamed } from "../http/read-snapshot.ts";
import { MEMBER_PARAM } from "../http/schema.ts";
import { DurabilityChoiceSchema, EmptyUnloggedSchema } from "../status/cluster-documents.ts";
import { collectFactsAndPlan, type PlannedAdoption } from "./existing-server.ts";
import { type ExistingServerDocument, ExistingServerSchema } from "./existing-server-documents.ts";

export const existingServerRoutes = [
  read("GET /v1/members/:name/existing-server", {
    scope: "admin",
    group: "members",
    summary:
      "Show the PostgreSQL that runs on a member's host without guacamole, and what a takeover would change",
    description: "Changes nothing. `POST /v1/cluster/initialize` with `method: existing` takes it over.",
    params: MEMBER_PARAM,
    query: { durability: t.Optional(DurabilityChoiceSchema), emptyUnlogged: t.Optional(EmptyUnloggedSchema) },
    answers: { 200: ExistingServerSchema },
    async show({ ports, snapshot, state, params, query }) {
      const member = requireMemberNamed(state, params.name);
      const plannedAdoption = await collectFactsAndPlan(ports, member, query);
      const facts = { unlogged: filledUnloggedTablesOf(plannedAdoption.adoption.server), users: {} };
      const impact = impactOf(leaderViewOf(snapshot), { kind: "takeover", toId: member.id }, facts);
      return { ...describeExistingServer(plannedAdoption), price: impactDocumentOf(impact) };
    },
  }),
];

function describeExistingServer({ adoption, plan }: PlannedAdoption): ExistingServerDocument {
  const { version, service, databases, tablespaces, slots, standbys, extensions, refusedWal } =
    adoption.server;
  const { changes, warnings, toDo, obstacles } = plan;
  const settings = adoption.server.settings.map((each) => ({
    ...each,
    value: displayedSetting(each.name, each.value),
  }));
  return {
    version,
    service,
    databases: databases.map((each) => ({ ...each })),
    tablespaces: [...tablespaces],
    slots: slots.map(({ name, isLogical, usedBy }) => ({ name, isLogical, usedBy })),
    standbys: standbys.map(({ name, address, state }) => ({ name, address, state })),
    extensions: [...extensions],
    refusedWal,
    kept: adoptedSettings(settings).map(({ name, value }) => ({ name, value })),
    replaced: settings.flatMap(({ name, value }) => {
      const managedBy = whyManagedByGuacamole(name);
      return managedBy === null ? [] : [{ name, value, by: managedBy }];
    }),
    others: [...describeOtherMembers(adoption)],
    changes: [...changes],
    warnings: [...warnings],
    toDo: [...toDo],
    obstacles: [...obstacles],
  };
}
