/** Completes an adoption that release 0.3.0 performed. */

import { DISABLE_FORMER_STARTS } from "../../cluster/adopt/calls.ts";
import { type CompletionPlan, planCompletion } from "../../cluster/adopt/completion.ts";
import { namesOf } from "../../cluster/parameters/parameters.ts";
import { postgresWithoutDefaults } from "../../cluster/spec/spec.ts";
import { memberById } from "../../cluster/state.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import { changeSpec, changeToSpec } from "../http/change-spec.ts";
import { action, read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type ApiProblem, conflict } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { EmptyRequestSchema } from "../http/schema.ts";
import { changeRequestOf, type RequestCaller } from "../http/submit.ts";
import { validateParameters } from "../parameters/validate-parameters.ts";
import { collectHostFacts } from "./existing-server.ts";
import { type AdoptionCompletionDocument, AdoptionCompletionSchema } from "./existing-server-documents.ts";

/** The endpoints that show the plan of the completion, and carry it out. */
export const adoptionCompletionRoutes = [
  read("GET /v1/cluster/takeover", {
    scope: "admin",
    group: "cluster",
    summary: "Show what the takeover of this cluster's PostgreSQL has left undone",
    description:
      "Changes nothing. A takeover by release 0.3.0 left some settings out of the spec, and did not disable the former ways to start the servers.",
    answers: { 200: AdoptionCompletionSchema },
    show: async ({ ports }) => documentOf(await readCompletionPlan(ports)),
  }),
  action("POST /v1/cluster/takeover", {
    scope: "admin",
    group: "cluster",
    summary: "Complete the takeover of this cluster's PostgreSQL",
    description:
      "Restarts nothing, and can be repeated. `changes` lists what was done and verified, and `obstacles` what is still undone.",
    body: EmptyRequestSchema,
    answers: { 200: AdoptionCompletionSchema },
    takesKey: false,
    run: ({ ports, caller }) => applyCompletionPlan(ports, caller),
  }),
];

async function readCompletionPlan(ports: ApiPorts): Promise<CompletionPlan> {
  const { state } = readSnapshot(ports);
  const primary = state.reign === null ? undefined : memberById(state, state.reign.primaryId);
  if (state.initialization?.options.isExisting !== true || primary === undefined)
    throw completionRefusal("this cluster was not created with 'guacamole adopt'.");
  const { adoption, unansweredObstacles } = await collectHostFacts(
    ports,
    primary,
    {},
    { skipsDatabases: true },
  );
  const plan = planCompletion(adoption);
  return { ...plan, obstacles: [...unansweredObstacles, ...plan.obstacles] };
}

async function applyCompletionPlan(
  ports: ApiPorts,
  caller: RequestCaller,
): Promise<AdoptionCompletionDocument> {
  const { result: appliedPlan } = await changeSpec(
    ports,
    changeRequestOf(ports, caller),
    async (snapshot) => {
      const plan = await readCompletionPlan(ports);
      if (plan.obstacles.length > 0) throw completionRefusal(plan.obstacles.join(" "));
      if (namesOf(plan.parameters).length === 0) return { change: null, result: plan };
      const { after } = await validateParameters(ports, snapshot, caller, plan.parameters, true);
      const { spec } = snapshot.state;
      const postgres = postgresWithoutDefaults(after, spec.postgres?.drift) ?? {};
      return { ...changeToSpec(snapshot.state, { ...spec, postgres }), result: plan };
    },
  );
  const disableFailures = await Promise.all(
    stayingDataMembers(readSnapshot(ports).state).map(async ({ id, name }) => {
      const answer = await ports.ask(id, DISABLE_FORMER_STARTS, null);
      return answer.ok ? [] : [`On ${name}: ${answer.error}`];
    }),
  );
  const remainingPlan = await readCompletionPlan(ports);
  const isStillPending = ({ member, subject }: CompletionPlan["changes"][number]) =>
    remainingPlan.changes.some((each) => each.member === member && each.subject === subject);
  return documentOf({
    changes: (appliedPlan?.changes ?? []).filter((change) => !isStillPending(change)),
    warnings: appliedPlan?.warnings ?? remainingPlan.warnings,
    obstacles: [
      ...disableFailures.flat(),
      ...remainingPlan.obstacles,
      ...remainingPlan.changes.map(
        ({ member, subject }) => `Not done${member === null ? "" : ` on ${member}`}: ${subject}.`,
      ),
    ],
  });
}

function documentOf({
  changes,
  warnings,
  obstacles,
}: Omit<CompletionPlan, "parameters">): AdoptionCompletionDocument {
  return { changes: [...changes], warnings: [...warnings], obstacles: [...obstacles] };
}

function completionRefusal(why: string): ApiProblem {
  return conflict(
    "existing-server-unsuitable",
    `The takeover cannot be completed: ${why}`,
    "Nothing was changed.",
  );
}
