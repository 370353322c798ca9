/**
 * The route that lists the names of the objects on the primary, so that a client can notice a mistyped name.
 */
import { t } from "elysia";
import { OBJECT_NAMES } from "../../cluster/roles/calls.ts";
import { askPrimary } from "../http/ask-primary.ts";
import { read } from "../http/endpoint.ts";
import { orNull } from "../http/schema.ts";

export const nameRoutes = [
  read("GET /v1/access/names", {
    scope: "viewer",
    group: "roles",
    summary: "List the names of the primary's roles and databases, managed or not",
    description:
      "`names` has the keys `role`, `superuser`, `database`, `slot` and `available extension`. If `database` names an existing database, it also has `schema`, `extension`, `publication` and `subscription`. It is null if the primary does not answer.",
    query: { database: t.Optional(t.String({ maxLength: 200, description: "A database to include" })) },
    answers: { 200: t.Object({ names: orNull(t.Record(t.String(), t.Array(t.String()))) }) },
    async show({ ports, snapshot, query: { database = null } }) {
      const answer = await askPrimary(ports, snapshot, OBJECT_NAMES, { database });
      return { names: answer.ok ? answer.value : null };
    },
  }),
];
