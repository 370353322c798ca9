import { Elysia, t } from "elysia";
import type { MemberId } from "../../base/ids.ts";
import { BEFORE_SWITCHOVER } from "../../cluster/failover/calls.ts";
import { whyNeverPrimary } from "../../cluster/replication/delays.ts";
import { memberName, type Reign } from "../../cluster/state.ts";
import { OperationSchema } from "../history/event-documents.ts";
import { type ClusterSnapshot, readSnapshot, requireReign, statusOf } from "../http/cluster-snapshot.ts";
import { consistencyQuery, readSnapshotWith } from "../http/consistency.ts";
import { parseInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { callerOf, describeRoute, describeShared } from "../http/route-context.ts";
import { type ChangeRequest, changeRequestOf, submit, wasAgreedBefore } from "../http/submit.ts";
import { describeAllHooks } from "../members/describe-member.ts";
import { HooksSchema } from "../members/member-documents.ts";
import {
  type ScheduledSwitchoverDocument,
  ScheduledSwitchoverSchema,
  SwitchoverRequestSchema,
} from "../status/cluster-documents.ts";
import {
  acceptedOperation,
  begunBy,
  idempotent,
  namedMember,
  type Settable,
} from "../status/cluster-routes.ts";
import { describeScheduled } from "../status/describe-cluster.ts";
import { awaitTarget, neverTarget, unsuitable } from "./switchover-target.ts";

/** Switchovers, now or scheduled. */
export function switchoverRoutes(ports: ApiPorts) {
  return new Elysia({ normalize: false })
    .post(
      "/v1/switchover",
      async ({ body, request, headers, set }) => {
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          "switchover",
          headers["idempotency-key"] ?? null,
        );
        // A repeated request gets the first answer, even if the situation has changed.
        const isScheduled = readSnapshot(ports).state.scheduledSwitchover?.id === changeRequest.commandId;
        const isRepeat =
          begunBy(readSnapshot(ports).state, changeRequest) !== null ||
          (!isScheduled && (await wasAgreedBefore(ports, changeRequest)));
        if (isRepeat) return acceptedOperation(ports, changeRequest, set);
        if (body.at !== undefined)
          return scheduleSwitchover(
            ports,
            readSnapshot(ports),
            { changeRequest: changeRequest, to: body.to, at: body.at },
            set,
          );
        const { snapshot, reign, targetId } = await awaitTarget(ports, body.to);
        if (snapshot.state.switchover === null) await askHook(ports, snapshot, reign, targetId);
        await submit(ports, changeRequest, {
          kind: "begin-switchover",
          targetId,
          operationId: changeRequest.commandId,
          epoch: reign.epoch,
        });
        return acceptedOperation(ports, changeRequest, set);
      },
      {
        body: SwitchoverRequestSchema,
        headers: idempotent,
        response: { 201: ScheduledSwitchoverSchema, 202: OperationSchema },
        detail: describeRoute(
          "operator",
          "failover",
          "Make another member primary, now or at a given time",
          "No acknowledged commit is lost. If the primary's guacamole.toml names a hook `before-switchover`, it runs first and can refuse. With `at` the switchover is scheduled (201): at that time it is checked again and run once, or cancelled as a failed operation with the reason.",
        ),
      },
    )
    .get("/v1/hooks", async ({ query }) => describeAllHooks(await readSnapshotWith(ports, query)), {
      query: consistencyQuery,
      response: { 200: HooksSchema },
      detail: describeShared(
        "viewer",
        "failover",
        "List the hook programs of all hosts, with their latest results",
        "Each host names them in its guacamole.toml, under [hooks]. The API cannot: it would run any program.",
      ),
    })
    .get("/v1/switchover", async ({ query }) => listScheduled(await readSnapshotWith(ports, query)), {
      query: consistencyQuery,
      response: { 200: t.Array(ScheduledSwitchoverSchema) },
      detail: describeShared("viewer", "failover", "Show the scheduled switchover, if there is one"),
    })
    .delete(
      "/v1/switchover",
      async ({ request, headers }) => {
        const changeRequest = changeRequestOf(
          ports,
          callerOf(request),
          "unschedule",
          headers["idempotency-key"] ?? null,
        );
        // Without a schedule the cluster's own refusal is returned, and a repeated request gets the first answer.
        const scheduleId = readSnapshot(ports).state.scheduledSwitchover?.id ?? "";
        await submit(ports, changeRequest, { kind: "cancel-switchover", scheduleId, reason: null });
        return listScheduled(readSnapshot(ports));
      },
      {
        headers: idempotent,
        response: { 200: t.Array(ScheduledSwitchoverSchema) },
        detail: describeRoute(
          "operator",
          "failover",
          "Cancel the scheduled switchover",
          "A switchover that has started continues.",
        ),
      },
    );
}

// ---- scheduled ------------------------------------------------------------------------------------------------

function listScheduled({ state }: ClusterSnapshot): ScheduledSwitchoverDocument[] {
  const scheduled = describeScheduled(state);
  return scheduled === null ? [] : [scheduled];
}

interface WantedSchedule {
  readonly changeRequest: ChangeRequest;
  readonly to: string | undefined;
  readonly at: string;
}

/** Answers 201 with the schedule. The target's state is checked at the scheduled time. */
async function scheduleSwitchover(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  { changeRequest, to, at }: WantedSchedule,
  set: Settable,
) {
  const reign = requireReign(snapshot, "to change");
  const dueAtMs = requireInstant(at);
  const isRepeated = snapshot.state.scheduledSwitchover?.id === changeRequest.commandId;
  if (!isRepeated && dueAtMs <= ports.clock.wallMs()) throw timePassed();
  const target = to === undefined ? null : namedMember(snapshot.state, to);
  const never = target === null ? null : neverTarget(target, reign);
  if (never !== null) throw never;
  const whyNever = target === null ? null : whyNeverPrimary(snapshot.state.spec, target);
  if (target !== null && whyNever !== null) throw unsuitable(target, whyNever);
  await submit(ports, changeRequest, {
    kind: "schedule-switchover",
    scheduleId: changeRequest.commandId,
    primaryId: reign.primaryId,
    targetId: target?.id ?? null,
    dueAtMs,
  });
  const scheduled = describeScheduled(readSnapshot(ports).state);
  // A repeated request whose switchover has started meanwhile.
  if (scheduled?.id !== changeRequest.commandId) return acceptedOperation(ports, changeRequest, set);
  set.status = 201;
  set.headers["location"] = "/v1/switchover";
  return scheduled;
}

/** @throws {ApiProblem} 422 */
function requireInstant(text: string): number {
  const parsed = parseInstant(text);
  if (parsed.ok) return parsed.value;
  throw new ApiProblem({
    status: 422,
    code: "invalid-request",
    detail: `\`at\` ${parsed.error}. Nothing was scheduled.`,
    errors: [{ field: "at", message: parsed.error }],
  });
}

function timePassed(): ApiProblem {
  return new ApiProblem({
    status: 422,
    code: "time-passed",
    detail: "`at` is in the past, by the clock of the member that answered. Nothing was scheduled.",
    hint: "Choose a later time, or leave it out to switch over now.",
    errors: [{ field: "at", message: "is in the past" }],
  });
}

// ---- now ------------------------------------------------------------------------------------------------------

/** The hook on the primary's host can refuse before anything starts. @throws {ApiProblem} 409 `hook-refused`. */
async function askHook(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  { primaryId }: Reign,
  targetId: MemberId,
): Promise<void> {
  const guards = statusOf(snapshot, primaryId)?.hooks?.guardsSwitchover ?? false;
  if (!guards || targetId === primaryId) return;
  const asked = await ports.ask(primaryId, BEFORE_SWITCHOVER, { to: memberName(snapshot.state, targetId) });
  const why = asked.ok ? asked.value : asked.error;
  if (why === null) return;
  throw new ApiProblem({
    status: 409,
    code: "hook-refused",
    detail: `The hook before-switchover of ${memberName(snapshot.state, primaryId)} refuses the switchover: ${why}. Nothing was changed.`,
    hint: "Its program is named in guacamole.toml of that host, under [hooks].",
  });
}
