import { t } from "elysia";
import type { Change } from "../../cluster/command.ts";
import { whyMemberDataUnknown } from "../../cluster/failover/known-data.ts";
import { OPERATION_RULES } from "../../cluster/history/operation-table.ts";
import { type Member, shouldRun } from "../../cluster/member.ts";
import { RELOAD } from "../../cluster/members/calls.ts";
import { RESTART_TIMEOUT_MS, type RestartStrategy } from "../../cluster/members/restart.ts";
import { whyCommitsWouldStall } from "../../cluster/members/restart-stall.ts";
import { whyRestartIsUseless } from "../../cluster/parameters/prepared-limit.ts";
import type { EpochState } from "../../cluster/safety/epoch-state.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  reachablePrimaryOf,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { reliableStandbyIds } from "../../decision/failover/prediction.ts";
import { cancelReinit } from "../../decision/replication/failed-copies.ts";
import { isOnlyWaitingForStream } from "../../decision/replication/stuck-standby.ts";
import { type Caller, includesScope } from "../http/access.ts";
import { showOperation } from "../http/describe-operation.ts";
import { action, command, operation } from "../http/endpoint.ts";
import { DRY_RUN_QUERY } from "../http/impact-document.ts";
import { OperationSchema } from "../http/operation-document.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict, lacksScope } from "../http/problem.ts";
import { readSnapshot, requireFollowedEpochState, requireMemberNamed } from "../http/read-snapshot.ts";
import { EmptyRequestSchema, MEMBER_PARAM } from "../http/schema.ts";
import { awaitPendingRestartReports } from "./await-pending-restarts.ts";
import { awaitReplacementStandbys } from "./await-standbys.ts";
import { describeMember } from "./describe-member.ts";
import { MemberSchema } from "./member-documents.ts";
import { MemberRestartRequestSchema, RestartRequestSchema } from "./restart-documents.ts";

const DEFAULT_TIMEOUT_SECONDS = RESTART_TIMEOUT_MS / 1000;

/**
 * The endpoints for planned restarts of PostgreSQL, on one member or rolling
 * (`roadmap/0011-planned-restarts.md`), for reloads, and for pausing, resuming and cancelling operations.
 */
export const restartRoutes = [
  operation("POST /v1/restart", {
    scope: "operator",
    group: "postgres",
    summary: "Rolling restart of PostgreSQL",
    description:
      "The standbys restart first, one at a time, and each must stream again before the next. The primary comes last, after a switchover if another member can take over and that loses nothing. If a limit such as `max_connections` is lowered, the primary comes first. An unhealthy member comes first. Otherwise the restart waits while the cluster is unhealthy, for at most `timeoutSeconds`, and stops at the first member that does not come back. It fails if a value is not in effect afterwards. Refused if commits would have to wait.",
    query: DRY_RUN_QUERY,
    body: RestartRequestSchema,
    price: ({ state, body }) => ({
      ...body,
      change: "restart",
      memberIds: body.members?.map((name) => requireMemberNamed(state, name).id),
    }),
    repeatAs: "restart",
    change({ ports, state, body }, operationId) {
      const members =
        body.members === undefined
          ? state.members.filter((member) => member.kind === "data" && shouldRun(member))
          : body.members.map((name) => requireMemberNamed(state, name));
      return planRestart(ports, operationId, { strategy: "auto", ...body, members });
    },
  }),
  operation("POST /v1/members/:name/restart", {
    scope: "operator",
    group: "members",
    summary: "Restart a member's PostgreSQL",
    description:
      "The primary shuts down cleanly and comes back as primary. If that makes no progress for 30 seconds, a failover may follow. With the strategy `switchover` another member becomes primary first.",
    params: MEMBER_PARAM,
    query: DRY_RUN_QUERY,
    body: MemberRestartRequestSchema,
    price: ({ state, params, body: { strategy = "in-place" } }) => ({
      change: "restart",
      strategy,
      memberIds: [requireMemberNamed(state, params.name).id],
    }),
    repeatAs: ({ params }) => `restart ${params.name}`,
    change({ ports, snapshot, state, params, body }, operationId) {
      const member = requireMemberNamed(state, params.name);
      requireRole(snapshot, member, body.ifRole);
      return planRestart(ports, operationId, { strategy: "in-place", ...body, members: [member] });
    },
  }),
  action("POST /v1/members/:name/reload", {
    scope: "operator",
    group: "members",
    summary: "Reload a member's PostgreSQL",
    description:
      "Use it after editing a file that postgresql.conf includes. Changes made with guacamole are reloaded automatically.",
    params: MEMBER_PARAM,
    body: EmptyRequestSchema,
    answers: { 200: MemberSchema },
    takesKey: false,
    async run({ ports, params }) {
      const member = requireMemberNamed(readSnapshot(ports).state, params.name);
      if (member.kind === "witness")
        throw unsuitableMemberProblem(`${member.name} has no PostgreSQL`, "reloaded");
      const reloaded = await ports.ask(member.id, RELOAD, null);
      if (reloaded.ok) return describeMember(readSnapshot(ports), member);
      throw new ApiProblem({
        status: 503,
        code: "member-unreachable",
        detail: `PostgreSQL on ${member.name} was not reloaded: ${reloaded.error}.`,
        hint: "'guacamole status' shows its state.",
      });
    },
  }),
  operationControlRoute(
    "pause",
    "Pause a rolling restart: no further member is restarted",
    "The member that is restarting finishes its restart.",
  ),
  operationControlRoute("resume", "Resume a paused rolling restart"),
  operationControlRoute(
    "cancel",
    "Cancel a rolling restart, a switchover, a major upgrade, a new clone, a backup, a restore or a restore test",
    "A rolling restart ends once the member that is restarting is back. A switchover can be cancelled until its primary begins to shut down, and a major upgrade until the cluster switches to the new data. After a new clone is cancelled, its member goes on with the data that it has. A running backup, restore test or restore is stopped on its host, and then the operation ends. Cancelling a temporary copy needs the scope admin.",
  ),
];

type OperationControl = "pause" | "resume" | "cancel";

function operationControlRoute<Control extends OperationControl>(
  control: Control,
  summary: string,
  description?: string,
) {
  return command(`POST /v1/operations/:id/${control}`, {
    scope: "operator",
    group: "operations",
    summary,
    description,
    params: { id: t.String({ description: "The operation's id" }) },
    body: EmptyRequestSchema,
    answers: { 200: OperationSchema },
    repeatAs: ({ params }) => `${control} ${params.id}`,
    change: ({ snapshot, params, caller }) => controlChangeOf(snapshot, params.id, control, caller),
    show: ({ snapshot, params }) => showOperation(snapshot, params.id),
  });
}

/**
 * Returns the command that pauses, resumes or cancels an operation.
 *
 * A switchover can be cancelled until its primary starts to shut down. If the shutdown starts at that very
 * moment, a failover follows. So a switchover is not cancelled where a failover may lose commits.
 */
function controlChangeOf(
  snapshot: ClusterSnapshot,
  operationId: string,
  control: OperationControl,
  caller: Caller,
): Change {
  const { switchover, reign, operations } = snapshot.state;
  const kind = operations.find(({ id }) => id === operationId)?.kind;
  if (control === "cancel" && kind === "restore-open" && !includesScope(caller.scopes, "admin"))
    throw lacksScope("Cancelling this operation closes a temporary copy, which needs the scope admin.");
  if (control === "cancel" && kind !== undefined && OPERATION_RULES[kind].isCancellableWork)
    return { kind: "cancel-host-operation", operationId };
  const by = caller.name ?? snapshot.state.tokens.find(({ id }) => id === caller.by)?.name ?? caller.by;
  const reinit = operations.find(({ id, kind }) => id === operationId && kind === "reinitialize");
  if (control === "cancel" && reinit !== undefined) return cancelReinit(snapshot, reinit, by);
  const isLossless = reign?.cohort.isLeased !== true && reign?.pendingCohort?.isLeased !== true;
  const isBeforeShutdown =
    switchover?.operationId === operationId && reign?.fence === null && reachablePrimaryOf(snapshot) !== null;
  const why = `${by} cancelled it`;
  if (control === "cancel" && isBeforeShutdown && isLossless)
    return { kind: "abort-switchover", operationId, reason: why };
  return control === "cancel" && snapshot.state.upgrade?.operationId === operationId
    ? { kind: "advance-upgrade", operationId, advance: { to: "undoing", why }, notes: [] }
    : { kind: "steer-restart", operationId, wish: control };
}

interface RestartOptions {
  readonly members: readonly Member[];
  readonly strategy: RestartStrategy;
  readonly onlyIfPending?: boolean;
  readonly allowStall?: boolean;
  readonly timeoutSeconds?: number;
}

/** Checks everything that can be known before the restart starts, and returns the command that starts it. */
async function planRestart(ports: ApiPorts, operationId: string, options: RestartOptions): Promise<Change> {
  const {
    strategy,
    onlyIfPending = false,
    allowStall = false,
    timeoutSeconds = DEFAULT_TIMEOUT_SECONDS,
  } = options;
  const { members } = options;
  const lateMembers = onlyIfPending ? await awaitPendingRestartReports(ports, members) : [];
  const snapshot = await awaitReplacementStandbys(
    ports,
    allowStall ? [] : members,
    (current, member) => whyCommitsStallWithout(current, member, onlyIfPending ? [] : members) !== null,
  );
  const reign = requireFollowedEpochState(snapshot, "to restart");
  const membersToRestart = onlyIfPending
    ? members.filter((each) => hasPendingRestart(snapshot, each))
    : members;
  if (membersToRestart.length === 0) throw noPendingRestartProblem(lateMembers);
  if (onlyIfPending) requireRestartHasEffect(snapshot, reign, membersToRestart);
  // The targets include members without a pending restart. Their reports may be late, so each is checked
  // again when it is next in line.
  const targets = members.map((member) => ({
    memberId: member.id,
    instance: requireServerInstanceId(snapshot, member),
  }));
  if (!allowStall)
    for (const member of membersToRestart) requireEnoughStandbys(snapshot, member, membersToRestart);
  return {
    kind: "plan-restart",
    operationId,
    strategy,
    isPendingOnly: onlyIfPending,
    mayStall: allowStall,
    timeoutMs: timeoutSeconds * 1000,
    targets,
  };
}

/** @param lateMembers the members that may have a pending restart which they have not reported. */
function noPendingRestartProblem(lateMembers: readonly string[]): ApiProblem {
  if (lateMembers.length === 0)
    return conflict("not-pending", "No restart is pending. Nothing was restarted.");
  return new ApiProblem({
    status: 503,
    code: "pending-unknown",
    detail: `It is not known yet whether a restart is pending on ${lateMembers.join(", ")}. Nothing was restarted.`,
    hint: "Try again in a moment. 'guacamole config diff' shows what each member waits for. If a server refuses new sessions, 'guacamole member restart NAME' restarts it without this check.",
    headers: { "retry-after": "1" },
  });
}

function hasPendingRestart(snapshot: ClusterSnapshot, { id }: Member): boolean {
  return (statusOf(snapshot, id)?.pendingRestart ?? []).length > 0;
}

/**
 * Returns the id of the member's running PostgreSQL instance.
 * @throws {ApiProblem} 409 if the member has no server that can be restarted now.
 */
function requireServerInstanceId(snapshot: ClusterSnapshot, member: Member): string {
  if (member.kind === "witness") throw unsuitableMemberProblem(`${member.name} has no PostgreSQL`);
  if (member.isLeaving) throw unsuitableMemberProblem(`${member.name} is being removed`);
  if (member.stopped !== undefined)
    throw unsuitableMemberProblem(`An operator stopped PostgreSQL on ${member.name}`);
  const unknownData = whyMemberDataUnknown(snapshot, member.id);
  if (unknownData !== null)
    throw unsuitableMemberProblem(`${member.name} follows no primary, because ${unknownData.why}`);
  const instance = isUnreachable(snapshot, member.id) ? undefined : statusOf(snapshot, member.id)?.instance;
  if (instance !== undefined) return instance;
  throw unsuitableMemberProblem(`PostgreSQL on ${member.name} does not run, or the member does not answer`);
}

function unsuitableMemberProblem(why: string, action: "restarted" | "reloaded" = "restarted"): ApiProblem {
  return conflict(
    "member-unsuitable",
    `${why}. Nothing was ${action}.`,
    "'guacamole status' shows the state of each member.",
  );
}

/**
 * @throws {ApiProblem} 409 `condition-not-met` if restarting these members would put no pending parameter
 * into effect.
 */
function requireRestartHasEffect(
  snapshot: ClusterSnapshot,
  { primaryId }: EpochState,
  members: readonly Member[],
): void {
  const why = whyRestartIsUseless(
    statusOf(snapshot, primaryId),
    members.map(({ id }) => statusOf(snapshot, id)),
  );
  if (why !== null) throw conflict("condition-not-met", `${why}. Nothing was restarted.`);
}

/**
 * Returns why commits would wait while this member restarts. Returns null if they would not, or if no primary
 * is seen.
 *
 * @param targets all members that the request restarts.
 */
function whyCommitsStallWithout(
  snapshot: ClusterSnapshot,
  member: Member,
  targets: readonly Member[],
): string | null {
  const [reign, primary] = [snapshot.state.reign, reachablePrimaryOf(snapshot)];
  if (reign === null || primary === null) return null;
  return whyCommitsWouldStall(snapshot.state, reign, member, {
    acknowledging: reliableStandbyIds(snapshot, member.id),
    restartedFirst: targets.filter(({ id }) => {
      const postgres = statusOf(snapshot, id)?.postgres;
      return postgres?.kind === "standby" && isOnlyWaitingForStream(postgres);
    }),
    isReached: (id) => !isUnreachable(snapshot, id),
  });
}

/**
 * Requires that enough standbys remain to acknowledge commits while this member restarts.
 * @throws {ApiProblem} 409 `restart-would-stall`.
 */
function requireEnoughStandbys(snapshot: ClusterSnapshot, member: Member, targets: readonly Member[]): void {
  const why = whyCommitsStallWithout(snapshot, member, targets);
  if (why === null) return;
  throw conflict(
    "restart-would-stall",
    `${why}. Nothing was restarted.`,
    "Add a standby first, let commits continue with fewer copies ('guacamole topology set --on-quorum-loss degrade'), or accept the wait ('guacamole restart --allow-stall').",
  );
}

/** @throws {ApiProblem} 409 `condition-not-met` if a role is given and the member has the other role. */
export function requireRole(
  snapshot: ClusterSnapshot,
  { id, name }: Member,
  role: "primary" | "standby" | undefined,
): void {
  const currentRole = snapshot.state.reign?.primaryId === id ? "primary" : "standby";
  if (role === undefined || role === currentRole) return;
  throw conflict("condition-not-met", `${name} is ${currentRole}, not ${role}. Nothing was changed.`);
}
