/**
 * A majority is gone for good: one member continues alone, as a new cluster of one, because an operator decided so.
 *
 * The survivor's state may be old: the others may have committed entries, an appointment among them, that never reached it. So nothing
 * here may make a primary automatically:
 *
 * - If the survivor is the primary and its epoch is not fenced, it stays primary. The others are no members any more, so the leader removes
 *   them from the cohort in the usual order, and commits are acknowledged again.
 * - If another member was the primary, or the epoch was fenced, a successor may have been appointed, and may run. The epoch is *abandoned*:
 *   nobody fences it, nobody is appointed, and the survivor's PostgreSQL stays a standby. It does not matter that the survivor alone could
 *   satisfy the rules that it knows, because those may be old too.
 * - If the operator makes the survivor primary (`makePrimary`), he accepts the loss of commits that the others acknowledged. Then the epoch
 *   ends under one rule that names only the survivor: it pledges, has everything that the rule can ask for, and is appointed. These are
 *   the usual steps, and no second way to make a primary.
 *
 * The next epoch is far above the one that the survivor knows, so that a lost member that comes back never looks like the new history.
 * Supervisors remember epochs that an old state does not know, and refuse older ones. So with `makePrimary` the epoch that ends is
 * already the one just below.
 */

import { type Epoch, type MemberId, nextEpoch } from "../base/ids.ts";
import { type Applied, accept, type ChangeOf, event, refuse } from "./applied.ts";
import { withoutMembers } from "./apply-removal.ts";
import type { Command } from "./command.ts";
import type { Member } from "./member.ts";
import { line } from "./operation-lines.ts";
import { beginOperation, closeOperation, logOperation } from "./operations.ts";
import { type ClusterState, memberById, type Reign } from "./state.ts";
import { withoutOther } from "./trusted-authorities.ts";

/** More epochs than a lost majority can have used since the survivor last heard of one. */
const EPOCHS_SKIPPED = 1_000;
/** Below it the epoch that ends keeps its number, as members of 0.3.0 apply the command. */
const RENEWING_LEVEL = 6;

/** The next epoch: never one that a lost part of the cluster can have used. */
export function followingEpoch(state: ClusterState, previous: Epoch): Epoch {
  const next = nextEpoch(previous);
  return state.epochFloor !== undefined && state.epochFloor > next ? state.epochFloor : next;
}

export function recoverGroup(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"recover-group">,
): Applied {
  const survivor = memberById(state, change.memberId);
  if (survivor === undefined) return refuse(state, "member-unknown");
  const canReign = state.systemIdentifier !== null && survivor.kind === "data";
  if (change.makePrimary && !canReign) return refuse(state, "member-unsuitable");
  const lost = state.members.filter(({ id }) => id !== survivor.id);
  // Members that still had to trust the other CA are left behind.
  const alone = withoutMembers(withoutOther(endOperations(state, command)), command, lost);
  const { isLeaving: _isLeaving, voting: _voting, stopped: _stopped, ...staying } = survivor;
  const epochFloor = ((state.epochFloor ?? state.reign?.epoch ?? 0) + EPOCHS_SKIPPED) as Epoch;
  const recovered: ClusterState = {
    ...alone,
    clusterId: change.clusterId,
    members: [staying],
    joinTokens: [],
    switchover: null,
    ...(alone.restart == null ? {} : { restart: null }),
    initialization: keepInitialization(state, survivor.id),
    reign: recoverReign(state, command, change, epochFloor),
    epochFloor,
  };
  return accept(
    tell(recovered, command, survivor, lost, state.clusterId),
    event(command, "cluster.recovered", {
      member: survivor.name,
      lost: lost.map(({ name }) => name).join(", "),
      was: state.clusterId,
      clusterId: change.clusterId,
      makePrimary: change.makePrimary,
    }),
  );
}

function recoverReign(
  { reign, featureLevel }: ClusterState,
  command: Command,
  { memberId: survivorId, makePrimary }: ChangeOf<"recover-group">,
  epochFloor: Epoch,
): Reign | null {
  if (reign === null) return null;
  const { isAbandoned: wasAbandoned, ...known } = reign;
  const goesOn = reign.primaryId === survivorId && reign.fence === null && wasAbandoned !== true;
  // Also with `makePrimary`: a new epoch would restart it as a standby, which empties its unlogged tables.
  if (goesOn) return reign;
  if (!makePrimary) return { ...known, isAbandoned: true };
  return {
    ...known,
    epoch: featureLevel >= RENEWING_LEVEL ? ((epochFloor - 1) as Epoch) : reign.epoch,
    cohort: { standbyIds: [survivorId], k: 1 },
    pendingCohort: null,
    inheritedRules: [],
    fence: { reason: "recovered", preferredId: survivorId, fencedAtWallMs: command.atMs },
  };
}

/** An initdb that a lost member had started can be done again elsewhere. If it had created a PostgreSQL, it cannot (F7). */
function keepInitialization(state: ClusterState, survivorId: MemberId): ClusterState["initialization"] {
  const { initialization, systemIdentifier } = state;
  const isLost = initialization?.memberId !== survivorId && systemIdentifier === null;
  return isLost ? null : initialization;
}

function endOperations(state: ClusterState, command: Command): ClusterState {
  const running = state.operations.filter(({ status }) => status === "running");
  return running.reduce(
    (ended, { id }) => closeOperation(ended, command, id, "failed", line("operation.left-behind", {})),
    state,
  );
}

function tell(
  state: ClusterState,
  command: Command,
  survivor: Member,
  lost: readonly Member[],
  was: string,
): ClusterState {
  const begun = beginOperation(state, command, {
    id: command.id,
    kind: "recover",
    memberId: survivor.id,
    phase: "recovered",
    line: line("cluster.recovering", { member: survivor.name, clusterId: state.clusterId, was }),
  });
  const told = lost.reduce(
    (so, { name }) =>
      logOperation(so, command, command.id, "recovered", line("cluster.member-lost", { member: name })),
    begun,
  );
  const isAbandoned = state.reign?.isAbandoned === true;
  const last = line("cluster.recovered", { member: survivor.name, isAbandoned });
  return closeOperation(told, command, command.id, "succeeded", last);
}
