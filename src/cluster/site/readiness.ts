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
import { isSameHistory, type SourceHistory } from "./following.ts";
import { mirrorHashOf } from "./mirror.ts";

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
}

/** The following site's answer. */
export interface Readiness {
  readonly objections: readonly string[];
  readonly notices: readonly string[];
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
  if (following.halt !== undefined) return [`it has stopped following (${following.halt})`];
  if (following.address === null || !isSameHistory(following.history, needs.history))
    return [`it does not follow the primary's timeline ${needs.history.timeline} yet`];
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
      `${needed} of its members must stream, and ${fed.length} ${fed.length === 1 ? "does" : "do"}`,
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
    ...(mirrorHashOf(state) === needs.mirrorHash ? [] : ["it does not have the latest roles and rules yet"]),
    // A copy inherits the level, but only with it in the spec do slots outlast a failover.
    ...(needs.isLogical === true && !isLogical(spec)
      ? [
          "wal_level = logical is not set there ('guacamole config set wal_level=logical --restart' on that site)",
        ]
      : []),
  ];
}

/** What would work less well on this site than on the writing one, a sentence each, to be read there. */
export function noticesOfHandover(
  { spec }: ClusterState,
  hosts: ReadonlyMap<MemberId, Host>,
  needs: HandoverNeeds,
): readonly string[] {
  const statuses = [...hosts.values()].map(({ status }) => status);
  const troubles = statuses
    .flatMap(({ databases }) => databases?.troubles ?? [])
    .filter((each) => !needs.troubles.includes(troubleKey(each)));
  const sorted = troubles.filter(({ kind }) => kind === "version");
  const unusable = troubles.find(({ kind }) => kind !== "version");
  const databases = [...new Set(sorted.map(({ database }) => database))].sort();
  return [
    ...(unusable === undefined
      ? []
      : [
          `A member of the other site cannot use the database ${unusable.database} (${unusable.why}), and takes over if no other one can.`,
        ]),
    ...(needs.hasArchive === true && statuses.every(({ archive }) => archive === undefined)
      ? [
          "No member of the other site reports an archive for WAL, and this site archives nothing while it follows. Set archive_mode and archive_command there.",
        ]
      : []),
    ...(needs.hasSchedule === true && spec.backups?.schedule === undefined
      ? ["The other site has no schedule of backups, and this site's rests while it follows."]
      : []),
    ...(databases.length === 0
      ? []
      : [
          `The other site has another version of a collation than the indexes were made with, so indexes on text may give wrong results there until they are rebuilt. The databases: ${databases.join(", ")}.`,
        ]),
  ];
}

function whyBehind(
  { postgres, promises, postgresMajor }: MemberStatus,
  epoch: number,
  needs: HandoverNeeds,
): string | null {
  if (postgresMajor !== undefined && needs.major !== null && postgresMajor !== needs.major)
    return `has PostgreSQL ${postgresMajor}, not ${needs.major}`;
  if (postgres.kind !== "standby") return "does not run as a standby";
  const { walReceiver, timeline, receivedLsn } = postgres;
  const isOfHistory = promises.walEpoch === epoch && timeline === needs.history.timeline;
  if (!isOfHistory || walReceiver?.status !== "streaming" || walReceiver.silentMs !== undefined)
    return "does not stream";
  const lagBytes = needs.lsn - receivedLsn;
  return lagBytes > LAG_BYTES_MAX ? `lacks ${Math.round(lagBytes / 2 ** 20)} MB of WAL` : null;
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

function lacking({ status: { limits }, libraries }: Host, needs: HandoverNeeds): readonly string[] {
  const low = STANDBY_LIMITS.flatMap((name) => {
    const [own, theirs] = [limits?.[name].running, needs.limits[name]];
    return own !== undefined && theirs !== undefined && own < theirs
      ? [`has ${name} = ${own}, and the primary ${theirs}`]
      : [];
  });
  if (libraries === null)
    return needs.libraries.length === 0 ? low : [...low, "does not say which libraries it preloads"];
  const missing = needs.libraries.filter((name) => !libraries.includes(name));
  return missing.length === 0 ? low : [...low, `lacks ${missing.join(", ")} in shared_preload_libraries`];
}
