/** Whether the following site could take over now. It is asked before the primary stops, so a refusal costs no write. */
import type { MemberId } from "../../base/ids.ts";
import type { Lsn } from "../../base/lsn.ts";
import { replayObjection } from "../failover/replay-objection.ts";
import { type Member, shouldRun } from "../member.ts";
import type { MemberStatus } from "../observation.ts";
import { STANDBY_LIMITS } from "../parameters/parameter-rules.ts";
import { whyNeverPrimary } from "../replication/delays.ts";
import { isLogical } from "../replication/logical-slots.ts";
import { isLeased, synchronousStandbysOf } from "../spec/spec.ts";
import type { ClusterState } from "../state.ts";
import type { DatabaseTrouble } from "../status/database-troubles.ts";
import { keepsAllOut } from "../status/refusal.ts";
import type { CertificateNeeds } from "./certificate-check.ts";
import { isSameHistory, type SourceHistory } from "./following.ts";
import { mirrorHashOf } from "./mirror.ts";
import type { SiteTrial, StorageTrial, TrialFiles } from "./trials.ts";

/** What the writing site's primary has. */
export interface HandoverNeeds {
  readonly systemIdentifier: string;
  /** Null: not known. */
  readonly major: number | null;
  readonly history: SourceHistory;
  readonly lsn: Lsn;
  /** Of `STANDBY_LIMITS`, by name. */
  readonly limits: Readonly<Record<string, number>>;
  /** `shared_preload_libraries` */
  readonly libraries: readonly string[];
  /** By `troubleKey`. They say nothing against a member that has them too. */
  readonly troubles: readonly string[];
  readonly mirrorHash: string;
  /** Its spec has `wal_level = logical`. Absent, here and below: it has not. */
  readonly isLogical?: boolean;
  readonly hasArchive?: boolean;
  readonly hasSchedule?: boolean;
  /** A host has a tool for them. */
  readonly hasBackups?: boolean;
  readonly hasStateKey?: boolean;
  /** `limits` after a restart. Absent, here and below: release 0.4.0. */
  readonly wantedLimits?: Readonly<Record<string, number>>;
  readonly certificates?: CertificateNeeds;
  /** Of its spec. */
  readonly generation?: number;
  /** As in its `Reign`. */
  readonly doubtedLsn?: Lsn;
}

/** What one site asks the other for a trial. */
export interface TrialQuestion {
  /** With `needs`: the following site is to try everything anew. */
  readonly wantsTrial?: true;
  /** These two go to the writing site. */
  readonly wantsNeeds?: true;
  readonly seeks?: TrialFiles;
}

/** The writing site's answer. Each is absent if it was not asked for, or cannot be told. */
export interface TrialAnswer {
  readonly needs?: HandoverNeeds;
  readonly sought?: StorageTrial;
  /** A clause. */
  readonly whyNotSought?: string;
}

/** A handover waits so long for a new trial. */
export const FRESH_TRIAL_MS = 12_000;

/** A clause about the following site. A copy inherits the level, but only with it in the spec do slots outlast a failover. */
export const SET_LOGICAL =
  "wal_level = logical is not set there ('guacamole config set wal_level=logical --restart' on that site)";

/** The following site's answer. */
export interface Readiness {
  readonly objections: readonly string[];
  readonly notices: readonly string[];
  /** Absent: it has none, or runs release 0.4.0. */
  readonly trial?: SiteTrial;
}

/** A member that is heard. */
export interface Host {
  readonly status: MemberStatus;
  /** As in `HandoverNeeds`. Null: its server does not say. */
  readonly libraries: readonly string[] | null;
}

/** About a second's work for a slow connection. Writes pause while the rest is sent. */
const LAG_BYTES_MAX = 16 * 2 ** 20;

/** The same for the same trouble on any host. */
export function troubleKey({ database, kind, name }: DatabaseTrouble): string {
  return JSON.stringify([database, kind, name]);
}

/** Each a clause. Empty: the site is ready. */
export function objectionsToHandover(
  state: ClusterState,
  hosts: ReadonlyMap<MemberId, Host>,
  needs: HandoverNeeds,
): readonly string[] {
  const { following, spec } = state;
  if (following == null) return ["it has a primary of its own"];
  if (following.ending !== null) return ["it is being promoted"];
  if (state.systemIdentifier !== needs.systemIdentifier) return ["its data has another system identifier"];
  if (following.halt !== undefined) return [`it has stopped replicating (${following.halt})`];
  if (following.address === null || !isSameHistory(following.history, needs.history))
    return [`it is not on the primary's timeline ${needs.history.timeline} yet`];
  const members = state.members.filter((member) => member.kind === "data" && shouldRun(member));
  const looked = members.map((member) => {
    const host = hosts.get(member.id);
    return {
      member,
      host,
      why: host === undefined ? "cannot be reached" : whyBehind(host.status, following.epoch, needs),
    };
  });
  const behind = looked.flatMap(({ member, why }) => (why === null ? [] : [`${member.name} ${why}`]));
  const fed = looked.flatMap(({ member, host, why }) =>
    why === null && host !== undefined ? [{ member, host }] : [],
  );
  const needed = Math.max(1, Math.min(members.length, isLeased(spec) ? 1 : synchronousStandbysOf(spec) + 1));
  if (fed.length < needed)
    return [
      `${needed} of its members must be streaming, and ${fed.length} ${fed.length === 1 ? "is" : "are"}`,
      ...behind,
    ];
  const reasons = fed.map(({ member, host }) => ({
    member,
    why: whyNoPrimary(state, member, host.status),
  }));
  const able = fed.filter((_, index) => reasons[index]?.why === null);
  return [
    ...(able.length > 0 ? [] : reasons.map(({ member, why }) => `${member.name} ${why}`)),
    // Any of them may be appointed.
    ...able.flatMap(({ member, host }) => lacking(host, needs).map((what) => `${member.name} ${what}`)),
    ...able
      .filter(
        ({ host: { status } }) =>
          status.postgres.kind === "standby" && status.postgres.replayedLsn < (needs.doubtedLsn ?? 0),
      )
      .map(
        ({ member }) =>
          `${member.name} has not yet replayed past the point at which files vanished from the primary's pg_wal`,
      ),
    ...(mirrorHashOf(state) === needs.mirrorHash ? [] : ["it lacks the latest roles or pg_hba.conf rules"]),
    ...(needs.isLogical === true && !isLogical(spec) ? [SET_LOGICAL] : []),
  ];
}

function whyBehind(
  { postgres, promises, postgresMajor }: MemberStatus,
  epoch: number,
  needs: HandoverNeeds,
): string | null {
  if (postgresMajor !== undefined && needs.major !== null && postgresMajor !== needs.major)
    return `has PostgreSQL ${postgresMajor}, not ${needs.major}`;
  if (postgres.kind !== "standby") return "is not running as a standby";
  const { walReceiver, timeline, receivedLsn } = postgres;
  const isOfHistory = promises.walEpoch === epoch && timeline === needs.history.timeline;
  if (!isOfHistory || walReceiver?.status !== "streaming" || walReceiver.silentMs !== undefined)
    return "is not streaming";
  const lagBytes = needs.lsn - receivedLsn;
  return lagBytes > LAG_BYTES_MAX ? `is ${Math.round(lagBytes / 2 ** 20)} MB of WAL behind` : null;
}

function whyNoPrimary(
  { spec }: ClusterState,
  member: Member,
  { postgres, checks }: MemberStatus,
): string | null {
  const refusal = checks?.refusal;
  return (
    whyNeverPrimary(spec, member) ??
    (keepsAllOut(refusal) ? `refuses new sessions (${refusal.why})` : null) ??
    (postgres.kind === "standby" ? replayObjection(postgres) : null)
  );
}

/** Of the limits and libraries of the primary, each as a clause about the host. */
export function lacking({ status: { limits }, libraries }: Host, needs: HandoverNeeds): readonly string[] {
  const low = STANDBY_LIMITS.flatMap((name) => {
    const [own, theirs] = [limits?.[name].running, needs.limits[name]];
    return own !== undefined && theirs !== undefined && own < theirs
      ? [`has ${name} = ${own}, but the primary has ${theirs}`]
      : [];
  });
  if (libraries === null)
    return needs.libraries.length === 0 ? low : [...low, "did not report its shared_preload_libraries"];
  const missing = needs.libraries.filter((name) => !libraries.includes(name));
  return missing.length === 0 ? low : [...low, `lacks ${missing.join(", ")} in shared_preload_libraries`];
}
