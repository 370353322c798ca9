/**
 * Warnings and remedies for problems outside guacamole that members have found: host names that do not
 * resolve, standbys that cannot stream, and an approaching wraparound
 * (`cluster/status/obstacles.ts`).
 */

import type { MemberId } from "../../base/ids.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { memberName } from "../../cluster/state.ts";
import { isAllDataMissing, NO_DATA_REMEDY } from "../../cluster/status/missing-data.ts";
import {
  isMissingSegmentError,
  type Obstacles,
  type UnresolvedName,
} from "../../cluster/status/obstacles.ts";
import { EXITS_AT_START_PREFIX, OLD_PARAMETERS_SUFFIX } from "../../cluster/status/start-failure.ts";
import {
  type ClusterSnapshot,
  isUnreachable,
  reachablePrimaryOf,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { lacksSpaceToStart } from "./describe-disks.ts";
import { describeWraparound } from "./describe-horizon.ts";
import type { Warning } from "./warning.ts";

export function describeObstacles(snapshot: ClusterSnapshot): Warning[] {
  return [
    ...describeUnresolvedNames(snapshot),
    ...describeUnreachableUpstream(snapshot),
    ...describeFailingReceivers(snapshot),
    ...describeWraparound(snapshot),
  ];
}

/** Returns the obstacles that each reachable member reports. */
function reportedObstacles(snapshot: ClusterSnapshot): readonly (Obstacles & { readonly member: string })[] {
  return snapshot.state.members
    .filter(({ id }) => !isUnreachable(snapshot, id))
    .map(({ id, name }) => ({ member: name, ...statusOf(snapshot, id)?.obstacles }));
}

const UNRESOLVED_NAMES_HINT =
  "Fix DNS on these hosts, or add the names to /etc/hosts; guacamole then reconnects automatically. The name of a stopped container resolves again when the container starts.";

function describeUnresolvedNames(snapshot: ClusterSnapshot): Warning[] {
  const clauses = reportedObstacles(snapshot).flatMap(({ member, names = [] }) =>
    names.length === 0
      ? []
      : [`${member} cannot resolve ${names.map(({ host }) => host).join(", ")} (${names[0]?.why})`],
  );
  if (clauses.length === 0) return [];
  const effect = reportedObstacles(snapshot).every(({ names = [] }) =>
    names.every(({ isRemembered }) => isRemembered),
  )
    ? "guacamole uses the last known addresses, so it cannot find a member whose address changes."
    : "Open connections still work, but a failover or a restart needs new ones.";
  const text = `${clauses.join("; ")}. ${effect}`;
  const reporters = reportedObstacles(snapshot).flatMap(({ member, names = [] }) =>
    names.length === 0 ? [] : member,
  );
  return [{ code: "name-unresolved", reporters, text, hint: UNRESOLVED_NAMES_HINT }];
}

/** Checks whether the host in `address` (`host:port`) does not resolve, and has no cached address either. */
function lacksAddress(names: readonly UnresolvedName[], address: string): boolean {
  return names.some(({ host, isRemembered }) => isRemembered !== true && address.startsWith(`${host}:`));
}

/**
 * Returns the member from which the standbys stream: the primary, or the standby leader in a standby cluster.
 * Null if its PostgreSQL is not seen running.
 */
function runningUpstreamId(snapshot: ClusterSnapshot): MemberId | null {
  const { reign, following } = snapshot.state;
  if (following == null)
    return reign === null || reachablePrimaryOf(snapshot) === null ? null : reign.primaryId;
  const { headId } = following;
  return !isUnreachable(snapshot, headId) && statusOf(snapshot, headId)?.postgres.kind === "standby"
    ? headId
    : null;
}

/**
 * Warns of standbys that cannot connect to the primary or standby leader. There is no warning while that
 * server is down, because then it refuses everybody, which is reported elsewhere.
 */
function describeUnreachableUpstream(snapshot: ClusterSnapshot): Warning[] {
  const upstreamId = runningUpstreamId(snapshot);
  if (upstreamId === null) return [];
  const primary = memberName(snapshot.state, upstreamId);
  const { following } = snapshot.state;
  const passwordHint =
    following?.source == null
      ? "The members' password is set by the primary site: check the link with 'guacamole site show'."
      : `Members use the password of the source's login. Set the current one with 'guacamole site set', and let the source store it for ${REPLICATION_ROLE} with password_encryption = 'scram-sha-256'.`;
  return reportedObstacles(snapshot).flatMap(({ member, upstream, names = [] }) => {
    if (upstream === undefined || lacksAddress(names, upstream.address)) return [];
    return [
      {
        code: "primary-unreachable",
        member,
        text: `${member} gets no WAL, because it cannot connect to PostgreSQL on ${primary}: ${upstream.why}`,
        hint: `${following != null && upstream.why.includes("password") ? passwordHint : "Fix that error: check the firewall, the address and the certificates."} ${member} keeps trying, and resumes streaming automatically.`,
      },
    ];
  });
}

/** Warns of standbys that do not stream although their hosts can connect to the upstream. */
function describeFailingReceivers(snapshot: ClusterSnapshot): Warning[] {
  return reportedObstacles(snapshot).flatMap(({ member, receiver }) => {
    if (receiver === undefined) return [];
    const cause = receiver.error === null ? "." : `. Its last error was ${receiver.error}`;
    return {
      code: "primary-unreachable",
      member,
      text: `${member} gets no WAL: its upstream accepts connections, but its WAL receiver does not stream${cause}`,
      hint: receiver.needsRestart
        ? `PostgreSQL was updated under the running server, so guacamole restarts it on ${member}.`
        : isMissingSegmentError(receiver.error)
          ? `The upstream lacks that WAL file, so a restart does not help. guacamole supplies the WAL from another file or from the archive if it can. Otherwise ${member} needs a clone.`
          : `Read PostgreSQL's log on ${member}, and check its installation. 'guacamole member restart ${member}' restarts it.`,
    };
  });
}

const STANDBY_WAIT_REASONS: readonly string[] = ["quorum-lost", "commits-stalled", "cohort-settling"];

/**
 * Returns a more specific remedy for a hold in which the leader waits for members, if it is known what delays
 * them.
 *
 * @param generalRemedy is the general remedy for `reason`, which is returned otherwise.
 */
export function remedyForObstacles(
  snapshot: ClusterSnapshot,
  reason: string,
  generalRemedy: string | null,
): string | null {
  if (isAllDataMissing(snapshot)) return NO_DATA_REMEDY;
  const isWaitingForStandbys = STANDBY_WAIT_REASONS.includes(reason);
  if (!isWaitingForStandbys && reason !== "waiting-for-pledges") return generalRemedy;
  const connectionRemedy = isWaitingForStandbys ? remedyForUnreachablePrimary(snapshot) : null;
  return (
    connectionRemedy ??
    remedyForFullDisk(snapshot, generalRemedy) ??
    remedyForFailingStarts(snapshot, generalRemedy) ??
    remedyDuringRecovery(snapshot, generalRemedy)
  );
}

/**
 * Returns the remedy for members whose PostgreSQL exits before it has read its data, or null if there are
 * none. If that is so on every member, none is missing and no data is in doubt, so the general remedy, which
 * may suggest a loss or a restore, is left out.
 */
function remedyForFailingStarts(snapshot: ClusterSnapshot, generalRemedy: string | null): string | null {
  const members = snapshot.state.members.filter(({ kind }) => kind === "data");
  const failing = members.filter(({ id }) => {
    const why = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.startProblem;
    return (
      why !== undefined && !why.startsWith(EXITS_AT_START_PREFIX) && !why.endsWith(OLD_PARAMETERS_SUFFIX)
    );
  });
  if (failing.length === 0) return null;
  const otherwise =
    generalRemedy === null || failing.length === members.length ? "" : ` Otherwise: ${generalRemedy}`;
  return `PostgreSQL does not start on ${failing.map(({ name }) => name).join(", ")}: fix the error that 'guacamole status' shows. 'guacamole config set NAME=VALUE' changes a parameter without a running server.${otherwise}`;
}

/**
 * Returns the remedy for members with a full disk, or null if there are none. The general remedy is appended,
 * in case space cannot be freed soon.
 */
function remedyForFullDisk(snapshot: ClusterSnapshot, generalRemedy: string | null): string | null {
  const names = snapshot.state.members
    .filter(({ id, kind }) => {
      const status = statusOf(snapshot, id);
      return kind === "data" && !isUnreachable(snapshot, id) && status != null && lacksSpaceToStart(status);
    })
    .map(({ name }) => name);
  if (names.length === 0) return null;
  return `Enlarge the full disk of ${names.join(", ")}, or free space on it.${generalRemedy === null ? "" : ` Otherwise: ${generalRemedy}`}`;
}

function remedyForUnreachablePrimary(snapshot: ClusterSnapshot): string | null {
  const primary = snapshot.state.members.find(({ id }) => id === snapshot.state.reign?.primaryId);
  if (primary === undefined) return null;
  const isUnresolved = reportedObstacles(snapshot).some(
    ({ member, names = [] }) => member !== primary.name && lacksAddress(names, primary.postgresAddress),
  );
  if (isUnresolved) return `Make the host name of ${primary.name} resolve on its standbys: see the warning.`;
  return describeUnreachableUpstream(snapshot).length === 0
    ? null
    : `Let the standbys connect to ${primary.name}: the warning says why they cannot.`;
}

/**
 * Advises waiting if members are replaying WAL after a start. The general remedy is appended, for an operator
 * who cannot wait.
 */
function remedyDuringRecovery(snapshot: ClusterSnapshot, generalRemedy: string | null): string | null {
  const names = snapshot.state.members
    .filter(({ id }) => !isUnreachable(snapshot, id) && isRecovering(statusOf(snapshot, id)))
    .map(({ name }) => name);
  if (names.length === 0 || generalRemedy === null) return generalRemedy;
  return `Wait: PostgreSQL on ${names.join(", ")} is starting and replays its WAL. After a crash that can take long, and a restart only delays it. Otherwise: ${generalRemedy}`;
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
export function dnsHintForLostMajority({ selfStatus }: ClusterSnapshot): string {
  return selfStatus?.obstacles?.names === undefined
    ? ""
    : "First make the names of the other members resolve on this host. If that is not enough: ";
}
