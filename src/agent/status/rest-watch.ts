/**
 * Whether a member is at rest: nothing is in doubt, and nothing has happened for some seconds. Only then it looks at the calm pace, takes
 * a glance for a look, and leaves out test logins and test writes. WAL that is written and replayed is no event.
 */
import { isDeepStrictEqual } from "node:util";
import type { MemberId } from "../../base/ids.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { calmMsOf } from "../../cluster/failover/patience.ts";
import type { MemberStatus, Observation, PostgresStatus } from "../../cluster/observation.ts";
import type { ClusterState } from "../../cluster/state.ts";
import type { Plan } from "../../decision/plan.ts";
import type { LocalStatus } from "../local-status.ts";

/** One event is mostly followed by others that announce themselves to nobody: a reload is read, a standby connects. */
const SETTLED_MS = 5_000;
/** The primary's word comes through the leader, and each of the two keeps the calm pace. */
const HEARSAY_MS = 500;
/** A sync that takes so long is watched. */
const SLOW_DISK_MS = 100;

type Cluster = Pick<Consensus, "state" | "raft" | "observations">;

export class RestWatch {
  readonly #selfId: MemberId;
  #stirredAtMs = Number.POSITIVE_INFINITY;
  #own = "";
  #others = "";

  constructor(selfId: MemberId) {
    this.#selfId = selfId;
  }

  isAtRest(nowMs: number): boolean {
    return nowMs - this.#stirredAtMs >= SETTLED_MS;
  }

  /** Something has happened. */
  stir(nowMs: number): void {
    this.#stirredAtMs = nowMs;
  }

  /** The leader notes each minute how much log and WAL each member has. At rest that can wait for the next look. */
  isEvent(before: ClusterState, after: ClusterState, nowMs: number): boolean {
    if (before === after) return false;
    return !this.isAtRest(nowMs) || !isDeepStrictEqual(withoutNotes(before), withoutNotes(after));
  }

  /** What another member does shows here soon: a stream begins or ends. @returns whether that has ended the rest. */
  noteOthers({ observations }: Cluster, nowMs: number): boolean {
    let others = "";
    for (const [id, { status }] of observations)
      if (id !== this.#selfId) others += `${status.reason} ${shapeOf(status.postgres)} ${isAiling(status)};`;
    if (others === this.#others) return false;
    const wasAtRest = this.isAtRest(nowMs);
    this.#others = others;
    this.stir(nowMs);
    return wasAtRest;
  }

  /** Adds a look, and what was decided on it. @param isInDoubt for a reason that these do not show. */
  noteLook(status: LocalStatus, plan: Plan, cluster: Cluster, isInDoubt: boolean, nowMs: number): void {
    const { postgres, instance, settingsHash } = status;
    const own = `${plan.reason} ${instance} ${settingsHash} ${shapeOf(postgres)}`;
    const isWaiting = plan.pace === "calm" && plan.actions.length === 0 && status.work === null;
    const isWell = isSteady(postgres) && status.refusal === undefined && !isAiling(status);
    if (isInDoubt || own !== this.#own || !isWaiting || !isWell || !this.#isSettled(cluster, nowMs))
      this.stir(nowMs);
    this.#own = own;
  }

  #isSettled({ state, raft, observations }: Cluster, nowMs: number): boolean {
    const { reign, switchover, following, spec } = state;
    if (raft.leaderId === null || switchover !== null) return false;
    if (reign === null || following != null) return true;
    if (reign.fence !== null || reign.pendingCohort !== null) return false;
    const unheardMs = 2 * calmMsOf(spec.timing) + HEARSAY_MS;
    return reign.primaryId === this.#selfId || serves(observations.get(reign.primaryId), nowMs - unheardMs);
  }
}

function withoutNotes(state: ClusterState): object {
  const members = state.members.map((each) => ({ ...each, logIndex: 0, logNotedAtMs: 0, noted: null }));
  return { ...state, members };
}

function serves(primary: Observation | undefined, heardSinceMs: number): boolean {
  if (primary?.isConnected !== true || primary.heardAtMs < heardSinceMs) return false;
  return primary.status.postgres.kind === "primary" && !isAiling(primary.status);
}

function isAiling({
  checks,
  disks = [],
  postmasterState,
}: Pick<MemberStatus, "checks" | "disks" | "postmasterState">): boolean {
  const failure =
    checks?.connectionFailingMs ?? checks?.writeFailingMs ?? checks?.refusal ?? checks?.lockWait;
  const isDiskAiling = disks.some(({ isFull, pendingMs }) => isFull || (pendingMs ?? 0) >= SLOW_DISK_MS);
  return failure != null || isDiskAiling || (postmasterState ?? "running") !== "running";
}

/** No time is being counted that a decision may wait for. */
function isSteady(postgres: PostgresStatus): boolean {
  if (postgres.kind === "primary")
    return (
      (postgres.commitWaitMs ?? 0) === 0 &&
      postgres.standbys.every(({ stuckMs, rivals }) => (stuckMs ?? rivals) === undefined)
    );
  if (postgres.kind !== "standby") return postgres.kind === "witness";
  const { walReceiver, late, whyShut, isHeldUp } = postgres;
  const isFed = walReceiver?.status === "streaming" && walReceiver.silentMs === undefined;
  return (isFed || late !== undefined) && (whyShut ?? isHeldUp) === undefined;
}

/** Without positions and times. */
function shapeOf(postgres: PostgresStatus): string {
  if (postgres.kind === "standby") {
    const { timeline, walReceiver, isPaused } = postgres;
    return `standby ${timeline} ${walReceiver?.upstream} ${walReceiver?.status} ${isPaused}`;
  }
  if (postgres.kind !== "primary") return postgres.kind;
  const standbys = postgres.standbys.map(({ pid, state, syncState }) => `${pid} ${state} ${syncState}`);
  return `primary ${postgres.checkpointTimeline} ${postgres.synchronous.names} ${standbys}`;
}
