import { t } from "elysia";
import { statusOf } from "../../decision/cluster-snapshot.ts";
import { PRODUCTION_GAP_CODES, productionGaps } from "../../decision/monitoring/production-gaps.ts";
import { read } from "../http/endpoint.ts";
import { orNull } from "../http/schema.ts";
import { readOpenDatabaseGaps } from "./open-database-gaps.ts";
import { readSuperuserGaps } from "./superuser-gaps.ts";

const ProductionSchema = t.Object({
  lacks: t.Array(
    t.Object({
      code: t.String({ description: `One of ${PRODUCTION_GAP_CODES.join(", ")}` }),
      text: t.String(),
      command: t.String({ description: "The shell command that fixes it. Replace the words in capitals" }),
      note: orNull(t.String({ description: "What must be done besides running the command" })),
    }),
  ),
});

/** The route from which `guacamole doctor` learns what a running cluster still lacks for production. */
export const productionRoutes = [
  read("GET /v1/production", {
    scope: "viewer",
    group: "cluster",
    summary: "Show what the cluster still lacks for production, with the command for each",
    answers: { 200: ProductionSchema },
    async show({ ports, snapshot }) {
      const statuses = snapshot.state.members.flatMap(({ id }) => statusOf(snapshot, id) ?? []);
      return {
        lacks: [
          ...productionGaps(snapshot.state, statuses),
          ...(await readSuperuserGaps(ports, snapshot)),
          ...(await readOpenDatabaseGaps(ports, snapshot)),
        ],
      };
    },
  }),
];
