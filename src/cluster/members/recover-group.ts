/**
 * A majority is gone for good: one member continues alone, as a new cluster of one, because an operator decided so.
 *
 * The survivor's state may be old: the others may have committed entries, appointments among them, that never reached it, and a backup of
 * the state may be from any time. Supervisors remember those epochs, and refuse older ones. So **every recovery ends the epoch, and the next
 * one is above all that any host can know**. The epoch that ends gets the number just below, and one rule that names only the survivor.
 *
 * - If the operator makes the survivor primary (`makePrimary`), he accepts the loss of commits that the others acknowledged. It pledges, has
 *   everything that the rule can ask for, and is appointed. These are the usual steps, and no second way to make a primary. A server that
 *   runs as primary is appointed as it is (`decision/members/going-on.ts`).
 * - The same happens unasked if the state names the survivor as primary, unless its supervisor shows that it has followed another since.
 * - Otherwise a successor may have been appointed, and may run. The epoch is *abandoned*: nobody is appointed, and the survivor's PostgreSQL
 *   stays a standby. It does not matter that the survivor alone could satisfy the rules that it knows, because those may be old too.
 */

import type { ClusterId, Epoch, MemberId } from "../../base/ids.ts";
import { type Applied, accept, type ChangeOf, event, refuse } from "../applied.ts";
import { asDrill } from "../backup/drill.ts";
import { takenWithoutPosition } from "../backup/histories.ts";
import type { Change, Command } from "../command.ts";
import { line } from "../history/operation-lines.ts";
import { beginOperation, closeOperation, closeOperations, logOperation } from "../history/operations.ts";
import { withoutOther } from "../identity/trusted-authorities.ts";
import { type Member, withoutNote } from "../member.ts";
import { withUnconfirmed } from "../monitoring/apply-unconfirmed.ts";
import { recoverFollowing } from "../site/apply-following.ts";
import type { Link } from "../site/link.ts";
import { type ApiToken, type ClusterState, memberById, type Reign } from "../state.ts";
import { formerClustersAfter } from "./apply-former.ts";
import { withStandbyName } from "./apply-members.ts";
import { withoutMembers } from "./apply-removal.ts";

/** More epochs than a lost majority can have used since the survivor last heard of one. */
const EPOCHS_SKIPPED = 1_000;
/** From here on members know a recovery that names its epoch, and remembers the cluster that it leaves. */
const RECOVERY_LEVEL = 7;
const RECOVERED = "recovered";

export interface RecoveryRequest {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly makePrimary: boolean;
  readonly wallMs: number;
  /** The newest epoch that the survivor's supervisor knows. 0: nobody has looked. */
  readonly promisedEpoch: number;
  readonly newcomer?: NonNullable<ChangeOf<"recover-group">["newcomer"]>;
  readonly former?: NonNullable<ChangeOf<"recover-group">["former"]>;
  readonly isDrill?: true;
}

/**
 * What a recovery writes to the log. Its epoch is the time: nothing else tells two recoveries from the same state apart, on one host or on
 * two, and no cluster uses up an epoch each millisecond. A clock that is behind only adds to what is known.
 */
export function recoveryChanges(
  state: ClusterState,
  { wallMs, promisedEpoch, former = {}, ...request }: RecoveryRequest,
): readonly Change[] {
  const known = Math.max(state.epochFloor ?? 0, (state.reign ?? state.following)?.epoch ?? 0, promisedEpoch);
  const nowMs = Math.floor(wallMs);
  const epoch = (nowMs > known ? nowMs : known + EPOCHS_SKIPPED + (nowMs % EPOCHS_SKIPPED)) as Epoch;
  const recovery: Change = { kind: "recover-group", ...request, epoch, former };
  return state.featureLevel < RECOVERY_LEVEL
    ? [{ kind: "raise-feature-level", level: RECOVERY_LEVEL }, recovery]
    : [recovery];
}

/** Whether a recovery ends this epoch, so that this member is the next primary. */
export function endsFor({ fence, isAbandoned }: Reign, memberId: MemberId): boolean {
  return fence?.reason === RECOVERED && fence.preferredId === memberId && isAbandoned !== true;
}

export function recoverGroup(
  state: ClusterState,
  command: Command,
  change: ChangeOf<"recover-group">,
): Applied {
  const { newcomer } = change;
  const survivor =
    newcomer === undefined ? memberById(state, change.memberId) : withStandbyName(state, newcomer.member);
  if (survivor === undefined) return refuse(state, "member-unknown");
  const canReign = state.systemIdentifier !== null && survivor.kind === "data";
  if (change.makePrimary && !canReign) return refuse(state, "member-unsuitable");
  // A site that follows is promoted by a command that says what the source has more.
  if (change.makePrimary && state.following != null) return refuse(state, "following");
  if (change.makePrimary && state.link?.own.offer != null) return refuse(state, "site-ceded");
  const lost = state.members.filter(({ id }) => id !== survivor.id);
  // Members that still had to trust the other CA are left behind.
  const alone = withoutMembers(withoutOther(endOperations(state, command)), command, lost);
  const { isLeaving: _isLeaving, voting: _voting, stopped: _stopped, ...staying } = survivor;
  const epochFloor =
    change.epoch ??
    (((state.epochFloor ?? (state.reign ?? state.following)?.epoch ?? 0) + EPOCHS_SKIPPED) as Epoch);
  // The operator's word counts for more than a tag or a note: nobody else is left to be primary.
  const isChosen = change.makePrimary && change.epoch !== undefined;
  const recovered: ClusterState = {
    ...alone,
    clusterId: change.clusterId,
    members: [
      isChosen ? { ...withoutNote(staying), tags: { ...staying.tags, isNoFailover: false } } : staying,
    ],
    ...formerClustersAfter(state, command, change),
    joinTokens: [],
    switchover: null,
    ...(alone.restart == null ? {} : { restart: null }),
    ...(alone.upgrade == null && alone.wayBack == null ? {} : { upgrade: null, wayBack: null }),
    initialization: keepInitialization(state, survivor.id),
    reign: state.reign === null ? null : recoverReign(state, endangered(state, state.reign), command, change),
    epochFloor,
    ...(state.link == null ? {} : { link: recoverLink(state, state.link, change) }),
  };
  const begun = newcomer === undefined ? recovered : fromBackup(recovered, command, change);
  return accept(
    tell(recoverFollowing(begun, command), command, survivor, lost, state.clusterId),
    event(command, "cluster.recovered", {
      member: survivor.name,
      lost: lost.map(({ name }) => name).join(", "),
      was: state.clusterId,
      clusterId: change.clusterId,
      makePrimary: change.makePrimary,
    }),
  );
}

/** Nobody knows which tokens were revoked after the backup. And unless it is a drill, it may be one whose operator has not said so. */
function fromBackup(
  state: ClusterState,
  command: Command,
  { isDrill }: ChangeOf<"recover-group">,
): ClusterState {
  const begun = isDrill === true ? asDrill(state) : state;
  return withUnconfirmed(begun, command, [
    ...(recoveredTokens(begun, command.atMs).length === 0 ? [] : (["recovered-tokens"] as const)),
    ...(begun.spec.backups?.retention === undefined ? [] : (["recovered-retention"] as const)),
  ]);
}

/** The tokens that a backup has brought back at that time, unless they had expired or are revoked. */
export function recoveredTokens({ tokens }: ClusterState, atMs: number): readonly ApiToken[] {
  return tokens.filter(
    ({ createdAtMs, expiresAtMs = Infinity }) => createdAtMs <= atMs && atMs < expiresAtMs,
  );
}

/** A cluster from a backup may run beside the one that made it, so the other site does not take its word. */
function recoverLink(
  { clusterId }: ClusterState,
  { knownAs = clusterId, ...link }: Link,
  { newcomer }: ChangeOf<"recover-group">,
): Link {
  return newcomer === undefined ? { ...link, knownAs } : link;
}

/** The lost members may have made the offer of a handover, and the other site may have taken it. */
function endangered({ switchover, link }: ClusterState, reign: Reign): Reign {
  return switchover?.toSite === undefined || link?.own.offer != null
    ? reign
    : { ...reign, isAbandoned: true };
}

function recoverReign(
  state: ClusterState,
  reign: Reign,
  command: Command,
  change: ChangeOf<"recover-group">,
): Reign {
  const { memberId: survivorId, makePrimary, epoch } = change;
  const { isAbandoned, knownEpoch: _knownEpoch, ...known } = reign;
  const isPrimary = reign.primaryId === survivorId && reign.fence === null && isAbandoned !== true;
  // Whoever makes the survivor the primary accepts the loss of what it cannot replay.
  const { doubtedLsn: _doubtedLsn, ...undoubted } = known;
  const ending: Reign = {
    ...undoubted,
    ...(change.newcomer === undefined ? {} : { lineage: change.newcomer.history }),
    cohort: { standbyIds: [survivorId], k: 1 },
    pendingCohort: null,
    inheritedRules: [],
    fence: { reason: RECOVERED, preferredId: survivorId, fencedAtWallMs: command.atMs },
  };
  if (epoch === undefined) {
    if (isPrimary) return reign;
    return makePrimary ? ending : { ...known, isAbandoned: true };
  }
  const below = { epoch: (epoch - 1) as Epoch };
  // Its data may be of any time, so where the state saw an epoch begin says nothing about it.
  if (makePrimary) return { ...ending, ...below, ...takenWithoutPosition(state, ending), appointedAt: null };
  if (isPrimary) return { ...ending, ...below, knownEpoch: reign.epoch };
  // A recovery that is repeated takes nothing back.
  return endsFor(reign, survivorId) ? { ...reign, ...below } : { ...known, ...below, isAbandoned: true };
}

/** An initdb that a lost member had started can be done again elsewhere. If it had created a PostgreSQL, it cannot (F7). */
function keepInitialization(state: ClusterState, survivorId: MemberId): ClusterState["initialization"] {
  const { initialization, systemIdentifier } = state;
  const isLost = initialization?.memberId !== survivorId && systemIdentifier === null;
  return isLost ? null : initialization;
}

function endOperations(state: ClusterState, command: Command): ClusterState {
  const running = state.operations.filter(({ status }) => status === "running");
  return closeOperations(state, command, running, line("operation.left-behind", {}));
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
