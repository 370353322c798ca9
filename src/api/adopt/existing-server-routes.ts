/**
 * The endpoint that shows a PostgreSQL that runs on a member's host without guacamole, and what an adoption
 * would change.
 */

import { t } from "elysia";
import { shownSetting } from "../../cluster/adopt/parameters.ts";
import { fateOfOthers } from "../../cluster/adopt/servers.ts";
import { keptSettings } from "../../cluster/adopt/settings.ts";
import { unloggedOf } from "../../cluster/adopt/unlogged.ts";
import { ownerOf } from "../../cluster/parameters/parameter-rules.ts";
import { viewOf } from "../../decision/cluster-snapshot.ts";
import { priceOf } from "../../decision/failover/price-of.ts";
import { read } from "../http/endpoint.ts";
import { describePrice } from "../http/price-document.ts";
import { namedMember } from "../http/read-snapshot.ts";
import { MEMBER_PARAM } from "../http/schema.ts";
import { DurabilityChoiceSchema, EmptyUnloggedSchema } from "../status/cluster-documents.ts";
import { lookAndPlan, type PlannedTakeover } from "./existing-server.ts";
import { type ExistingServerDocument, ExistingServerSchema } from "./existing-server-documents.ts";

export const existingServerRoutes = [
  read("GET /v1/members/:name/existing-server", {
    scope: "admin",
    group: "members",
    summary:
      "Show the PostgreSQL that runs on a member's host without guacamole, and what a takeover would change",
    description: "Only reads. `POST /v1/cluster/initialize` with `method: existing` takes it over.",
    params: MEMBER_PARAM,
    query: { durability: t.Optional(DurabilityChoiceSchema), emptyUnlogged: t.Optional(EmptyUnloggedSchema) },
    answers: { 200: ExistingServerSchema },
    async show({ ports, snapshot, state, params, query }) {
      const member = namedMember(state, params.name);
      const planned = await lookAndPlan(ports, member, query);
      const facts = { unlogged: unloggedOf(planned.takeover.server), users: {} };
      const price = priceOf(viewOf(snapshot), { kind: "takeover", toId: member.id }, facts);
      return { ...describeExisting(planned), price: describePrice(price) };
    },
  }),
];

function describeExisting({ takeover, plan }: PlannedTakeover): ExistingServerDocument {
  const { version, service, databases, tablespaces, slots, standbys, extensions, refusedWal } =
    takeover.server;
  const { changes, warnings, toDo, obstacles } = plan;
  const settings = takeover.server.settings.map((each) => ({
    ...each,
    value: shownSetting(each.name, each.value),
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
    kept: keptSettings(settings).map(({ name, value }) => ({ name, value })),
    replaced: settings.flatMap(({ name, value }) => {
      const by = ownerOf(name);
      return by === null ? [] : [{ name, value, by }];
    }),
    others: [...fateOfOthers(takeover)],
    changes: [...changes],
    warnings: [...warnings],
    toDo: [...toDo],
    obstacles: [...obstacles],
  };
}
