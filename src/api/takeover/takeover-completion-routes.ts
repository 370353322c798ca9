/** Completes a takeover that release 0.3.0 made. */
import { Elysia } from "elysia";
import { namesOf } from "../../cluster/parameters/parameters.ts";
import { postgresWithoutDefaults } from "../../cluster/spec/spec.ts";
import { memberById } from "../../cluster/state.ts";
import { CLOSE_FORMER_WAYS } from "../../cluster/takeover/calls.ts";
import { type Completion, planCompletion } from "../../cluster/takeover/completion.ts";
import { changeSpec } from "../http/change-spec.ts";
import { readSnapshot } from "../http/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute, type RequestCaller } from "../http/route-context.ts";
import { dataMembers } from "../parameters/describe-parameters.ts";
import { proveParameters } from "../parameters/validate-parameters.ts";
import { EmptyRequestSchema } from "../status/cluster-documents.ts";
import { lookAtHosts } from "./existing-server.ts";
import { type TakeoverCompletionDocument, TakeoverCompletionSchema } from "./existing-server-documents.ts";

const PATH = "/v1/cluster/takeover";

/** The plan, and its execution. */
export function takeoverCompletionRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .get(PATH, async () => documentOf(await look(ports)), {
      response: { 200: TakeoverCompletionSchema },
      detail: describeRoute(
        "admin",
        "cluster",
        "Show what the takeover of this cluster's PostgreSQL has left undone",
        "Only reads. Release 0.3.0 left settings out of the spec, and the former ways to start the servers open.",
      ),
    })
    .post(PATH, ({ request }) => complete(ports, callerOf(request)), {
      body: EmptyRequestSchema,
      response: { 200: TakeoverCompletionSchema },
      detail: describeRoute(
        "admin",
        "cluster",
        "Complete the takeover of this cluster's PostgreSQL",
        "Restarts nothing, and can be repeated. `changes` are those that a second look confirms; `obstacles` is what stays undone.",
      ),
    });
}

async function look(ports: ApiPorts): Promise<Completion> {
  const { state } = readSnapshot(ports);
  const primary = state.reign === null ? undefined : memberById(state, state.reign.primaryId);
  if (state.initialization?.options.isExisting !== true || primary === undefined)
    throw refused("this cluster has taken no PostgreSQL over.");
  const { takeover, silent } = await lookAtHosts(ports, primary, {});
  const plan = planCompletion(takeover);
  return { ...plan, obstacles: [...silent, ...plan.obstacles] };
}

async function complete(ports: ApiPorts, caller: RequestCaller): Promise<TakeoverCompletionDocument> {
  const asked = { caller, route: "complete takeover", headers: {} };
  const made = await changeSpec(ports, asked, async (snapshot, generation) => {
    const plan = await look(ports);
    if (plan.obstacles.length > 0) throw refused(plan.obstacles.join(" "));
    if (namesOf(plan.parameters).length === 0) return { change: null, told: plan };
    const { after } = await proveParameters(ports, snapshot, caller, plan.parameters, true);
    const { spec } = snapshot.state;
    const postgres = postgresWithoutDefaults(after, spec.postgres?.drift) ?? {};
    return { change: { kind: "change-spec", generation, spec: { ...spec, postgres } }, told: plan };
  });
  const closed = await Promise.all(
    dataMembers(readSnapshot(ports).state).map(async ({ id, name }) => {
      const answer = await ports.ask(id, CLOSE_FORMER_WAYS, null);
      return answer.ok ? [] : [`On ${name}: ${answer.error}`];
    }),
  );
  const left = await look(ports);
  const isLeft = ({ member, subject }: Completion["changes"][number]) =>
    left.changes.some((each) => each.member === member && each.subject === subject);
  return documentOf({
    changes: (made?.changes ?? []).filter((change) => !isLeft(change)),
    warnings: made?.warnings ?? left.warnings,
    obstacles: [
      ...closed.flat(),
      ...left.obstacles,
      ...left.changes.map(
        ({ member, subject }) => `Not done${member === null ? "" : ` on ${member}`}: ${subject}.`,
      ),
    ],
  });
}

function documentOf({
  changes,
  warnings,
  obstacles,
}: Omit<Completion, "parameters">): TakeoverCompletionDocument {
  return { changes: [...changes], warnings: [...warnings], obstacles: [...obstacles] };
}

function refused(why: string): ApiProblem {
  return new ApiProblem({
    status: 409,
    code: "existing-server-unsuitable",
    detail: `The takeover cannot be completed: ${why}`,
    hint: "Nothing was changed.",
  });
}
