import { type Static, t } from "elysia";
import { formerMemberNames } from "../../cluster/members/apply-former.ts";
import { command } from "../http/endpoint.ts";
import { conflict, invalidInput, outcomeProblem } from "../http/problem.ts";
import { NO_EXTRA_PROPERTIES } from "../http/schema.ts";

const ConfirmationRequestSchema = t.Object(
  { cluster: t.String({ maxLength: 200, description: "This cluster's name" }) },
  { ...NO_EXTRA_PROPERTIES, title: "ConfirmationRequest", examples: [{ cluster: "orders" }] },
);

const ConfirmationSchema = t.Object(
  { formerMembers: t.Array(t.String(), { description: "The former members, which stop once reached" }) },
  { title: "Confirmation" },
);
export type ConfirmationDocument = Static<typeof ConfirmationSchema>;

/** The endpoint that confirms that this cluster replaces the clusters from which it was recovered. */
export const formerClusterRoutes = [
  command("POST /v1/recover/confirm", {
    scope: "admin",
    group: "members",
    summary: "Confirm that this cluster replaces the one that it was recovered from",
    description:
      "Each member of that cluster stops its PostgreSQL when it is reached, also if that cluster is healthy. Its data is kept. A cluster that was recovered as a drill (`isDrill`) refuses this request. Never send it to any other test copy.",
    body: ConfirmationRequestSchema,
    answers: { 200: ConfirmationSchema },
    change({ snapshot: { state }, body }) {
      if (body.cluster !== state.name)
        throw invalidInput(`This cluster's name is '${state.name}'. Nothing was changed.`);
      if (state.isDrill === true && state.formerClusters === undefined)
        throw outcomeProblem({ ok: false, code: "drill" });
      if (state.formerClusters === undefined)
        throw conflict(
          "not-recovered",
          "This cluster has no record of a cluster that it was recovered from. Nothing was changed.",
          "Send this to the recovered cluster. If it is this one, stop the former members on their hosts.",
        );
      return { kind: "confirm-recovery" };
    },
    show: ({ snapshot }) => ({ formerMembers: [...formerMemberNames(snapshot.state)] }),
  }),
];
