/**
 * Warnings and remedies for problems outside guacamole that members have found: host names that do not
 * resolve, a primary that standbys cannot connect to, and an approaching wraparound
 * (`cluster/status/obstacles.ts`).
 */
import type { MemberId } from "../../base/ids.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { memberName } from "../../cluster/state.ts";
import type { Obstacles, UnresolvedName } from "../../cluster/status/obstacles.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  seenPrimary,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { lacksRoomToStart } from "./describe-disks.ts";
import { describeWraparound } from "./describe-horizon.ts";
import type { Warning } from "./warning.ts";

export function describeObstacles(snapshot: ClusterSnapshot): Warning[] {
  return [...describeNames(snapshot), ...describeUpstreams(snapshot), ...describeWraparound(snapshot)];
}

/** Returns the obstacles that each reachable member reports. */
function foundBy(snapshot: ClusterSnapshot): readonly (Obstacles & { readonly member: string })[] {
  return snapshot.state.members
    .filter(({ id }) => !isUnreachable(snapshot, id))
    .map(({ id, name }) => ({ member: name, ...statusOf(snapshot, id)?.obstacles }));
}

const NAMES_HINT =
  "Fix DNS on these hosts, or add the names to /etc/hosts; guacamole then reconnects automatically. The name of a stopped container resolves again when the container starts.";

function describeNames(snapshot: ClusterSnapshot): Warning[] {
  const told = foundBy(snapshot).flatMap(({ member, names = [] }) =>
    names.length === 0
      ? []
      : [`${member} cannot resolve ${names.map(({ host }) => host).join(", ")} (${names[0]?.why})`],
  );
  if (told.length === 0) return [];
  const effect = foundBy(snapshot).every(({ names = [] }) => names.every(({ isRemembered }) => isRemembered))
    ? "guacamole uses the last known addresses, so it cannot find a member whose address changes."
    : "Open connections still work, but a failover or a restart needs new ones.";
  const text = `${told.join("; ")}. ${effect}`;
  const reporters = foundBy(snapshot).flatMap(({ member, names = [] }) => (names.length === 0 ? [] : member));
  return [{ code: "name-unresolved", reporters, text, hint: NAMES_HINT }];
}

/** Checks whether the host in `address` (`host:port`) does not resolve, and has no cached address either. */
function lacksAddress(names: readonly UnresolvedName[], address: string): boolean {
  return names.some(({ host, isRemembered }) => isRemembered !== true && address.startsWith(`${host}:`));
}

/**
 * Returns the member from which the standbys stream: the primary, or the standby leader in a standby cluster.
 * Null if its PostgreSQL is not seen running.
 */
function runningFeederId(snapshot: ClusterSnapshot): MemberId | null {
  const { reign, following } = snapshot.state;
  if (following == null) return reign === null || seenPrimary(snapshot) === null ? null : reign.primaryId;
  const { headId } = following;
  return !isUnreachable(snapshot, headId) && statusOf(snapshot, headId)?.postgres.kind === "standby"
    ? headId
    : null;
}

/**
 * Warns of standbys that cannot connect to the primary or standby leader. There is no warning while that
 * server is down, because then it refuses everybody, which is reported elsewhere.
 */
function describeUpstreams(snapshot: ClusterSnapshot): Warning[] {
  const feederId = runningFeederId(snapshot);
  if (feederId === null) return [];
  const primary = memberName(snapshot.state, feederId);
  const { following } = snapshot.state;
  const ofPassword =
    following?.source == null
      ? "The members' password is set by the primary site: both sites need release 0.5.0 or later, and 'guacamole upgrade finish'."
      : `Members use the password of the source's login. Set the current one with 'guacamole site set', and let the source store it for ${REPLICATION_ROLE} with password_encryption = 'scram-sha-256'.`;
  return foundBy(snapshot).flatMap(({ member, upstream, names = [] }) => {
    if (upstream === undefined || lacksAddress(names, upstream.address)) return [];
    return [
      {
        code: "primary-unreachable",
        member,
        text: `${member} gets no WAL, because it cannot connect to PostgreSQL on ${primary}: ${upstream.why}`,
        hint: `${following != null && upstream.why.includes("password") ? ofPassword : "Fix that error: check the firewall, the address and the certificates."} ${member} keeps trying, and resumes streaming automatically.`,
      },
    ];
  });
}

const WAITS_FOR_STANDBYS: readonly string[] = ["quorum-lost", "commits-stalled", "cohort-settling"];

/**
 * Returns a more specific remedy for a hold in which the leader waits for members, if it is known what delays
 * them.
 *
 * @param usual is the general remedy for `reason`, which is returned otherwise.
 */
export function wayPastObstacles(
  snapshot: ClusterSnapshot,
  reason: string,
  usual: string | null,
): string | null {
  const isForStandbys = WAITS_FOR_STANDBYS.includes(reason);
  if (!isForStandbys && reason !== "waiting-for-pledges") return usual;
  const way = isForStandbys ? wayToPrimary(snapshot) : null;
  return way ?? wayToRoom(snapshot, usual) ?? wayThroughRecovery(snapshot, usual);
}

/**
 * Returns the remedy for members with a full disk, or null if there are none. The general remedy is appended,
 * in case space cannot be freed soon.
 */
function wayToRoom(snapshot: ClusterSnapshot, usual: string | null): string | null {
  const names = snapshot.state.members
    .filter(({ id, kind }) => {
      const status = statusOf(snapshot, id);
      return kind === "data" && !isUnreachable(snapshot, id) && status != null && lacksRoomToStart(status);
    })
    .map(({ name }) => name);
  if (names.length === 0) return null;
  return `Enlarge the full disk of ${names.join(", ")}, or free space on it.${usual === null ? "" : ` Otherwise: ${usual}`}`;
}

function wayToPrimary(snapshot: ClusterSnapshot): string | null {
  const primary = snapshot.state.members.find(({ id }) => id === snapshot.state.reign?.primaryId);
  if (primary === undefined) return null;
  const isUnresolved = foundBy(snapshot).some(
    ({ member, names = [] }) => member !== primary.name && lacksAddress(names, primary.postgresAddress),
  );
  if (isUnresolved) return `Make the host name of ${primary.name} resolve on its standbys: see the warning.`;
  return describeUpstreams(snapshot).length === 0
    ? null
    : `Let the standbys connect to ${primary.name}: the warning says why they cannot.`;
}

/**
 * Advises waiting if members are replaying WAL after a start. The general remedy is appended, for an operator
 * who cannot wait.
 */
function wayThroughRecovery(snapshot: ClusterSnapshot, usual: string | null): string | null {
  const names = snapshot.state.members
    .filter(({ id }) => !isUnreachable(snapshot, id) && isRecovering(statusOf(snapshot, id)))
    .map(({ name }) => name);
  if (names.length === 0 || usual === null) return usual;
  return `Wait: PostgreSQL on ${names.join(", ")} is starting and replays its WAL. After a crash that can take long, and a restart only delays it. Otherwise: ${usual}`;
}

/**
 * Checks whether the server is in a recovery that will finish by itself. That excludes a server that exits at
 * each start or has run out of WAL, and a replay that is delayed, paused or blocked.
 */
function isRecovering(status: MemberStatus | null): boolean {
  if (status === null || status.work !== null || status.startProblem !== undefined) return false;
  const { postgres } = status;
  if (postgres.kind !== "standby") return postgres.kind === "starting" && postgres.isWaitingForWal !== true;
  const { isReplayingOwnWal, late, isPaused, isHeldUp } = postgres;
  return isReplayingOwnWal === true && late === undefined && isPaused !== true && isHeldUp !== true;
}

/**
 * Returns the advice on DNS with which the hint for a lost majority starts. Empty if this member resolves all
 * host names.
 */
export function namesBeforeMajority({ selfStatus }: ClusterSnapshot): string {
  return selfStatus?.obstacles?.names === undefined
    ? ""
    : "First make the names of the other members resolve on this host. If that is not enough: ";
}
