/**
 * Determines whether a member is idle: nothing is in doubt, and no event has happened for some seconds. Only
 * an idle member probes at the long idle interval, uses quick probes in place of full ones, and skips test
 * logins and test writes. Writing and replaying WAL is not an event.
 */
import { isDeepStrictEqual } from "node:util";
import type { MemberId } from "../../base/ids.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { idleCheckIntervalMsOf } from "../../cluster/failover/timeouts.ts";
import type { MemberStatus, Observation, PostgresStatus } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { Plan } from "../../decision/plan.ts";
import type { LocalStatus } from "../local-status.ts";

/**
 * How long after an event the member becomes idle. An event is usually followed by others that notify nobody:
 * PostgreSQL reads its reloaded configuration, or a standby connects.
 */
const IDLE_AFTER_EVENT_MS = 5_000;
/**
 * The primary's status arrives through the leader, and each of the two sends at the idle interval. This
 * margin is added to those two intervals.
 */
const RELAY_MARGIN_MS = 500;
/** A disk sync that has been pending for this long ends the idle state. */
const SLOW_DISK_MS = 100;

type Cluster = Pick<Consensus, "state" | "raft" | "observations">;

export class IdleWatch {
  readonly #selfId: MemberId;
  #lastEventAtMs = Number.POSITIVE_INFINITY;
  #ownSummary = "";
  #othersSummary = "";

  constructor(selfId: MemberId) {
    this.#selfId = selfId;
  }

  isAtRest(nowMs: number): boolean {
    return nowMs - this.#lastEventAtMs >= IDLE_AFTER_EVENT_MS;
  }

  /** Records an event, which ends the idle state. */
  recordEvent(nowMs: number): void {
    this.#lastEventAtMs = nowMs;
  }

  /**
   * Checks whether a change of the cluster state is an event. Each minute the leader records how much Raft
   * log and WAL each member has. On an idle member, that change can wait for the next probe.
   */
  isEvent(before: ClusterState, after: ClusterState, nowMs: number): boolean {
    if (before === after) return false;
    return (
      !this.isAtRest(nowMs) ||
      !isDeepStrictEqual(withoutRecordedPositions(before), withoutRecordedPositions(after))
    );
  }

  /**
   * Treats a change in another member's status as an event, because its effects soon show on this member: a
   * stream starts or stops.
   * @returns whether the change has ended the idle state.
   */
  recordOtherMembers({ observations }: Cluster, nowMs: number): boolean {
    let othersSummary = "";
    for (const [id, { status }] of observations)
      if (id !== this.#selfId)
        othersSummary += `${status.reason} ${summaryOf(status.postgres)} ${hasHealthProblem(status)};`;
    if (othersSummary === this.#othersSummary) return false;
    const wasIdle = this.isAtRest(nowMs);
    this.#othersSummary = othersSummary;
    this.recordEvent(nowMs);
    return wasIdle;
  }

  /**
   * Records a probe and the plan that was decided from it.
   * @param isInDoubt true if the member must stay alert for a reason that the other arguments do not show.
   */
  recordProbe(status: LocalStatus, plan: Plan, cluster: Cluster, isInDoubt: boolean, nowMs: number): void {
    const { postgres, instance, settingsHash } = status;
    const ownSummary = `${plan.reason} ${instance} ${settingsHash} ${summaryOf(postgres)}`;
    const hasNothingToDo = plan.pace === "calm" && plan.actions.length === 0 && status.work === null;
    const isHealthy = isSteady(postgres) && status.refusal === undefined && !hasHealthProblem(status);
    if (
      isInDoubt ||
      ownSummary !== this.#ownSummary ||
      !hasNothingToDo ||
      !isHealthy ||
      !this.#isClusterSettled(cluster, nowMs)
    )
      this.recordEvent(nowMs);
    this.#ownSummary = ownSummary;
  }

  #isClusterSettled({ state, raft, observations }: Cluster, nowMs: number): boolean {
    const { reign, switchover, following, spec } = state;
    if (raft.leaderId === null || switchover !== null) return false;
    if (reign === null || following != null) return true;
    if (reign.fence !== null || reign.pendingCohort !== null) return false;
    const contactAgeMsMax = 2 * idleCheckIntervalMsOf(spec.timing) + RELAY_MARGIN_MS;
    return (
      reign.primaryId === this.#selfId ||
      isHealthyPrimary(observations.get(reign.primaryId), nowMs - contactAgeMsMax)
    );
  }
}

/** Returns the cluster state without the members' positions that the leader records each minute. */
function withoutRecordedPositions(state: ClusterState): object {
  const members = state.members.map((each) => ({ ...each, logIndex: 0, logNotedAtMs: 0, noted: null }));
  return { ...state, members };
}

function isHealthyPrimary(primary: Observation | undefined, contactSinceMs: number): boolean {
  if (primary?.isConnected !== true || primary.heardAtMs < contactSinceMs) return false;
  return primary.status.postgres.kind === "primary" && !hasHealthProblem(primary.status);
}

function hasHealthProblem({
  checks,
  disks = [],
  postmasterState,
}: Pick<MemberStatus, "checks" | "disks" | "postmasterState">): boolean {
  const failure =
    checks?.connectionFailingMs ?? checks?.writeFailingMs ?? checks?.refusal ?? checks?.lockWait;
  const hasDiskProblem = disks.some(({ isFull, pendingMs }) => isFull || (pendingMs ?? 0) >= SLOW_DISK_MS);
  return failure != null || hasDiskProblem || (postmasterState ?? "running") !== "running";
}

/**
 * Checks that PostgreSQL is in no state whose duration a decision may be waiting on, such as a waiting commit
 * or a stalled stream.
 */
function isSteady(postgres: PostgresStatus): boolean {
  if (postgres.kind === "primary")
    return (
      (postgres.commitWaitMs ?? 0) === 0 &&
      postgres.standbys.every(({ stuckMs, rivals }) => (stuckMs ?? rivals) === undefined)
    );
  if (postgres.kind !== "standby") return postgres.kind === "witness";
  const { walReceiver, late, whyShut, isHeldUp } = postgres;
  const isStreaming = walReceiver?.status === "streaming" && walReceiver.silentMs === undefined;
  return (isStreaming || late !== undefined) && (whyShut ?? isHeldUp) === undefined;
}

/** Summarizes a status without its LSNs and times. */
function summaryOf(postgres: PostgresStatus): string {
  if (postgres.kind === "standby") {
    const { timeline, walReceiver, isPaused } = postgres;
    return `standby ${timeline} ${walReceiver?.upstream} ${walReceiver?.status} ${isPaused}`;
  }
  if (postgres.kind !== "primary") return postgres.kind;
  const standbys = postgres.standbys.map(({ pid, state, syncState }) => `${pid} ${state} ${syncState}`);
  return `primary ${postgres.checkpointTimeline} ${postgres.synchronous.names} ${standbys}`;
}
