/** Shows a PostgreSQL that runs on a member's host without guacamole, and what a takeover would change. */
import { Elysia, t } from "elysia";
import { ownerOf } from "../../cluster/parameters/parameter-rules.ts";
import { shownSetting } from "../../cluster/takeover/parameters.ts";
import { fateOfOthers } from "../../cluster/takeover/servers.ts";
import { keptSettings } from "../../cluster/takeover/settings.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { describeRoute } from "../http/route-context.ts";
import { DurabilityChoiceSchema, EmptyUnloggedSchema } from "../status/cluster-documents.ts";
import { namedMember } from "../status/cluster-routes.ts";
import { lookAndPlan, type PlannedTakeover } from "./existing-server.ts";
import { type ExistingServerDocument, ExistingServerSchema } from "./existing-server-documents.ts";

export function existingServerRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false }).get(
    "/v1/members/:name/existing-server",
    async ({ params, query }) => {
      const member = namedMember(readSnapshot(ports).state, params.name);
      return describeExisting(await lookAndPlan(ports, member, query));
    },
    {
      params: t.Object({ name: t.String({ description: "Name of a member", examples: ["m1"] }) }),
      query: t.Object({
        durability: t.Optional(DurabilityChoiceSchema),
        emptyUnlogged: t.Optional(EmptyUnloggedSchema),
      }),
      response: { 200: ExistingServerSchema },
      detail: describeRoute(
        "admin",
        "members",
        "Show the PostgreSQL that runs on a member's host without guacamole, and what a takeover would change",
        "Only reads. `POST /v1/cluster/initialize` with `method: existing` takes it over.",
      ),
    },
  );
}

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
