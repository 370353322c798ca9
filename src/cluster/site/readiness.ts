/**
 * Checks whether the standby cluster could become the primary site now. A site switchover asks this before it
 * stops the primary, so a refusal interrupts no writes.
 */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { replayObjection } from "../failover/replay-objection.ts";
import { type Member, shouldRun } from "../member.ts";
import type { MemberStatus } from "../observation.ts";
import { STANDBY_LIMITS } from "../parameters/parameter-rules.ts";
import { whyNeverPrimary } from "../replication/delays.ts";
import { hasLogicalWalLevel } from "../replication/logical-slots.ts";
import { isAsyncDurability, synchronousStandbysOf } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import type { DatabaseProblem } from "../status/database-problems.ts";
import { refusesAllClients } from "../status/refusal.ts";
import type { CertificateNeeds } from "./certificate-check.ts";
import { mirrorHashOf } from "./mirror.ts";
import type { ReadinessTestResult, StorageTestFiles, StorageTestResult } from "./readiness-results.ts";
import { isSameHistory, type SourceHistory } from "./standby-cluster.ts";

/**
 * The properties of the primary site and its primary that the standby cluster must match before a site
 * switchover.
 */
export interface HandoverRequirements {
  readonly systemIdentifier: string;
  /** The PostgreSQL major version. Null if it is not known. */
  readonly major: number | null;
  readonly history: SourceHistory;
  readonly lsn: Lsn;
  /**
   * The primary's running values of the parameters that must be at least as high on a standby
   * (`STANDBY_LIMITS`), by name.
   */
  readonly limits: Readonly<Record<string, number>>;
  /** The primary's `shared_preload_libraries`. */
  readonly libraries: readonly string[];
  /**
   * The problems of the primary's own databases, each as its `databaseProblemKey`. A member of the standby
   * cluster that has the same problem is still considered ready.
   */
  readonly troubles: readonly string[];
  readonly mirrorHash: string;
  /**
   * True if the primary site's spec has `wal_level = logical`. For this and the next flags, absent means
   * false.
   */
  readonly isLogical?: boolean;
  readonly hasArchive?: boolean;
  readonly hasSchedule?: boolean;
  /** True if a host of the primary site has a backup tool. */
  readonly hasBackups?: boolean;
  /** True if the primary site has a public key with which the cluster state is encrypted in backups. */
  readonly hasStateKey?: boolean;
  /** The values that `limits` will have after a restart. */
  readonly wantedLimits: Readonly<Record<string, number>>;
  readonly certificates: CertificateNeeds;
  /** The generation of the primary site's spec. */
  readonly generation: number;
  /** The LSN before which WAL segments have vanished from the primary, as in its `EpochState`. */
  readonly doubtedLsn?: Lsn;
}

/** The requests that one site sends to the other for a readiness test. */
export interface ReadinessTestRequest {
  /** Sent together with `needs`. It asks the standby cluster to repeat all tests now. */
  readonly wantsTrial?: true;
  /** Asks the primary site for its `HandoverRequirements`. */
  readonly wantsNeeds?: true;
  /** Asks the primary site to search its own WAL archive for these test files. */
  readonly seeks?: StorageTestFiles;
}

/**
 * The primary site's answer to a `ReadinessTestRequest`. Each field is absent if it was not asked for, or
 * cannot be determined.
 */
export interface ReadinessTestAnswer {
  readonly needs?: HandoverRequirements;
  /** The result of the search for the test files. */
  readonly sought?: StorageTestResult;
  /** Why the archive could not be searched, as a clause. */
  readonly whyNotSought?: string;
}

/** How long a site switchover waits for a new readiness test. */
export const FRESH_TEST_MS_MAX = 12_000;

/**
 * A clause about a standby cluster that lacks `wal_level = logical`. A clone inherits the level, but logical
 * slots survive a failover only if the spec sets it.
 */
export const WAL_LEVEL_OBJECTION =
  "wal_level = logical is not set there ('guacamole config set wal_level=logical --restart' on that site)";

/** The standby cluster's answer to the question whether it could become the primary site. */
export interface Readiness {
  readonly objections: readonly string[];
  readonly notices: readonly string[];
  /** The result of the readiness test. Absent if the site has none. */
  readonly trial?: ReadinessTestResult;
}

/** A reachable member of the standby cluster. */
export interface ReachableHost {
  readonly status: MemberStatus;
  /** The member's `shared_preload_libraries`. Null if its server did not report them. */
  readonly libraries: readonly string[] | null;
}

/**
 * The largest lag at which a standby is ready: about a second's transfer on a slow connection. Writes are
 * paused while the remaining WAL is sent.
 */
const LAG_BYTES_MAX = 16 * 2 ** 20;

/** Returns a key that is equal for the same database problem on any host. */
export function databaseProblemKey({ database, kind, name }: DatabaseProblem): string {
  return JSON.stringify([database, kind, name]);
}

/**
 * Returns the reasons, each a clause, why this standby cluster cannot become the primary site now. The list
 * is empty if it is ready.
 */
export function objectionsToHandover(
  state: ClusterState,
  hosts: ReadonlyMap<MemberId, ReachableHost>,
  needs: HandoverRequirements,
): readonly string[] {
  const { following, spec } = state;
  if (following == null) return ["it has a primary of its own"];
  if (following.ending !== null) return ["it is being promoted"];
  if (state.systemIdentifier !== needs.systemIdentifier) return ["its data has another system identifier"];
  if (following.halt !== undefined) return [`it has stopped replicating (${following.halt})`];
  if (following.address === null || !isSameHistory(following.history, needs.history))
    return [`it is not on the primary's timeline ${needs.history.timeline} yet`];
  const members = state.members.filter((member) => member.kind === "data" && shouldRun(member));
  const checkedMembers = members.map((member) => {
    const host = hosts.get(member.id);
    return {
      member,
      host,
      why: host === undefined ? "cannot be reached" : whyBehind(host.status, following.epoch, needs),
    };
  });
  const behindClauses = checkedMembers.flatMap(({ member, why }) =>
    why === null ? [] : [`${member.name} ${why}`],
  );
  const streamingMembers = checkedMembers.flatMap(({ member, host, why }) =>
    why === null && host !== undefined ? [{ member, host }] : [],
  );
  const requiredCount = Math.max(
    1,
    Math.min(members.length, isAsyncDurability(spec) ? 1 : synchronousStandbysOf(spec) + 1),
  );
  if (streamingMembers.length < requiredCount)
    return [
      `${requiredCount} of its members must be streaming, and ${streamingMembers.length} ${streamingMembers.length === 1 ? "is" : "are"}`,
      ...behindClauses,
    ];
  const reasons = streamingMembers.map(({ member, host }) => ({
    member,
    why: whyNotPromotable(state, member, host.status),
  }));
  const eligibleMembers = streamingMembers.filter((_, index) => reasons[index]?.why === null);
  return [
    ...(eligibleMembers.length > 0 ? [] : reasons.map(({ member, why }) => `${member.name} ${why}`)),
    // Any eligible member may become the primary, so each one must meet the requirements.
    ...eligibleMembers.flatMap(({ member, host }) =>
      missingLimitsAndLibraries(host, needs).map((what) => `${member.name} ${what}`),
    ),
    ...eligibleMembers
      .filter(
        ({ host: { status } }) =>
          status.postgres.kind === "standby" && status.postgres.replayedLsn < (needs.doubtedLsn ?? 0),
      )
      .map(
        ({ member }) =>
          `${member.name} has not yet replayed past the point at which files vanished from the primary's pg_wal`,
      ),
    ...(mirrorHashOf(state) === needs.mirrorHash ? [] : ["it lacks the latest roles or pg_hba.conf rules"]),
    ...(needs.isLogical === true && !hasLogicalWalLevel(spec) ? [WAL_LEVEL_OBJECTION] : []),
  ];
}

function whyBehind(
  { postgres, promises, postgresMajor }: MemberStatus,
  epoch: number,
  needs: HandoverRequirements,
): string | null {
  if (postgresMajor !== undefined && needs.major !== null && postgresMajor !== needs.major)
    return `has PostgreSQL ${postgresMajor}, not ${needs.major}`;
  if (postgres.kind !== "standby") return "is not running as a standby";
  const { walReceiver, timeline, receivedLsn } = postgres;
  const isOnPrimaryTimeline = promises.walEpoch === epoch && timeline === needs.history.timeline;
  if (!isOnPrimaryTimeline || walReceiver?.status !== "streaming" || walReceiver.silentMs !== undefined)
    return "is not streaming";
  const lagBytes = needs.lsn - receivedLsn;
  return lagBytes > LAG_BYTES_MAX ? `is ${Math.round(lagBytes / 2 ** 20)} MB of WAL behind` : null;
}

function whyNotPromotable(
  { spec }: ClusterState,
  member: Member,
  { postgres, checks }: MemberStatus,
): string | null {
  const refusal = checks?.refusal;
  return (
    whyNeverPrimary(spec, member) ??
    (refusesAllClients(refusal) ? `refuses new sessions (${refusal.why})` : null) ??
    (postgres.kind === "standby" ? replayObjection(postgres) : null)
  );
}

/**
 * Lists the primary's preloaded libraries that the host lacks, and the parameters such as `max_connections`
 * (`STANDBY_LIMITS`) that are too low on the host. Each is a clause about the host.
 */
export function missingLimitsAndLibraries(
  { status: { limits }, libraries }: ReachableHost,
  needs: HandoverRequirements,
): readonly string[] {
  const lowLimits = STANDBY_LIMITS.flatMap((name) => {
    const [hostValue, primaryValue] = [limits?.[name].running, needs.limits[name]];
    return hostValue !== undefined && primaryValue !== undefined && hostValue < primaryValue
      ? [`has ${name} = ${hostValue}, but the primary has ${primaryValue}`]
      : [];
  });
  if (libraries === null)
    return needs.libraries.length === 0
      ? lowLimits
      : [...lowLimits, "did not report its shared_preload_libraries"];
  const missing = needs.libraries.filter((name) => !libraries.includes(name));
  return missing.length === 0
    ? lowLimits
    : [...lowLimits, `lacks ${missing.join(", ")} in shared_preload_libraries`];
}
