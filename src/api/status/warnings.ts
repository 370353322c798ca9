/** Collects the warnings that `guacamole status` shows. Each has a code, a text and a hint. */

import { SEVERITIES, WARNINGS } from "../../cluster/monitoring/warning-codes.ts";
import type { DeclaredObjectsStatus } from "../../cluster/observation.ts";
import { LOWERED_LIMIT_ADVICE } from "../../cluster/parameters/parameter-rules.ts";
import { copyRemedyOf } from "../../cluster/replication/copy-status.ts";
import { isMemberSlot } from "../../cluster/replication/logical-slots.ts";
import { dropSlotsSql, type NamedSlot, slotAddCommand } from "../../cluster/replication/slot-advice.ts";
import { expiresAtMs } from "../../cluster/roles/break-glass.ts";
import { declaredLogicalSlots } from "../../cluster/roles/declared.ts";
import { loginName, previousLoginState } from "../../cluster/roles/login-pair.ts";
import { type ClusterState, memberName, standbyNameOf } from "../../cluster/state.ts";
import { EXITS_AT_START_PREFIX, OLD_PARAMETERS_SUFFIX } from "../../cluster/status/start-failure.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { describeArchiveBacklog, describeForeignTimeline } from "../backup/describe-archive.ts";
import { describeDamagedPages } from "../backup/describe-damaged-pages.ts";
import { describeJobProblems, describeOutdatedBackups } from "../backup/describe-jobs.ts";
import { adviceOnBackups, describeMissingArchive } from "../backup/describe-protections.ts";
import { describeUnreadableWal } from "../backup/describe-restorable.ts";
import { describeRetentionProblems } from "../backup/describe-retention.ts";
import { describeStanzaProblems } from "../backup/describe-stanza.ts";
import { describeMissingKey } from "../backup/describe-state-keys.ts";
import { describeUnheldCancels } from "../failover/describe-cancel-hold.ts";
import { describePlacement } from "../failover/describe-placement.ts";
import { describeVanishedWal } from "../failover/describe-vanished-wal.ts";
import { describeRulesNotInForce } from "../hba/describe-hba.ts";
import { toInstant } from "../http/instant.ts";
import { describeAuthorityChange } from "../identity/describe-authority.ts";
import { describeDifferentTls } from "../identity/describe-own-tls.ts";
import { describeKubernetesProblems } from "../kubernetes/describe-kubernetes.ts";
import { describeFormerMembers } from "../members/describe-former-members.ts";
import { describeStop } from "../members/describe-member.ts";
import { describeReleases } from "../members/describe-releases.ts";
import { describeRetainedData } from "../members/describe-retained-data.ts";
import { describeMissedWindow } from "../members/describe-window.ts";
import { describeFailingReceivers } from "../monitoring/describe-receivers.ts";
import { describeUnconfirmed } from "../monitoring/describe-unconfirmed.ts";
import { adviceOnAlterSystem } from "../parameters/describe-alter-system.ts";
import { describeBudgetWaits } from "../pooler/describe-budget.ts";
import { adviceOnUndetectableFailures, describeLostCommits } from "../pooler/describe-deallocate.ts";
import { describeUnchosenMode } from "../pooler/describe-modes.ts";
import { describePoolerProblems } from "../pooler/describe-pooler.ts";
import { describeRefusedRoles, describeUnverifiedServers } from "../pooler/describe-pooler-access.ts";
import { describePoolerRules } from "../pooler/describe-pooler-rules.ts";
import { describeConsumers, INVALIDATED_SLOT_PROBLEM } from "../replication/describe-consumers.ts";
import { describeLeftoverSlots } from "../replication/describe-leftover-slots.ts";
import { describeLostSlots } from "../replication/describe-lost-slots.ts";
import { describePausedSubscriptions } from "../replication/describe-paused.ts";
import { describeReplayProblems } from "../replication/describe-replay.ts";
import { describeRetainedWal } from "../replication/describe-retained-wal.ts";
import { describeSlots } from "../replication/describe-slots.ts";
import { describeReplicaIdentityProblems } from "../replication/describe-stopped-writes.ts";
import { describeSubscriptionProblems } from "../replication/describe-subscriptions.ts";
import { describeRotationLockouts } from "../roles/describe-lockouts.ts";
import { describeRestoredRoles } from "../roles/describe-restored-roles.ts";
import { describeUnreadySite } from "../site/describe-readiness.ts";
import { describeSiteWarnings } from "../site/describe-site.ts";
import { describeUnsynchronizedSlots } from "../site/handover-slots.ts";
import type { ClusterDocument } from "./cluster-documents.ts";
import { describeMixedChecksums } from "./describe-checksums.ts";
import { quoteConnectionFailures } from "./describe-connection-failures.ts";
import { describeResourceContention } from "./describe-contention.ts";
import { describeDisks, lacksSpaceToStart, unreachableMembersWithFullDisk } from "./describe-disks.ts";
import { type SlotWarning, withHorizonWarning } from "./describe-horizon.ts";
import { describeUntestedMajors } from "./describe-majors.ts";
import { describeUpdatedPackages } from "./describe-minor-versions.ts";
import { describeObstacles, dnsHintForLostMajority } from "./describe-obstacles.ts";
import { adviceOnReadOnly, describeReadOnly } from "./describe-read-only.ts";
import {
  describeDamage,
  describeDatabaseProblems,
  describeRefusedSessions,
} from "./describe-server-problems.ts";
import { describeAvailabilityProblems, describeUnreachableMembers } from "./describe-service.ts";
import { logPathOf } from "./log-path.ts";
import type { Warning } from "./warning.ts";

/** Returns all warnings as the API shows them, the most severe first. */
export function describeWarnings(snapshot: ClusterSnapshot, now: string): ClusterDocument["warnings"] {
  return findWarnings(snapshot, now)
    .map(({ code, text, hint }) => ({ code, severity: WARNINGS[code].severity, text, hint }))
    .sort((one, other) => SEVERITIES.indexOf(one.severity) - SEVERITIES.indexOf(other.severity));
}

/**
 * Returns all warnings unsorted, with the fields that identify their subject (`member`, `about`,
 * `reporters`).
 */
export function findWarnings(snapshot: ClusterSnapshot, now = toInstant(snapshot.nowWallMs)): Warning[] {
  const lostMajority = describeLostMajority(snapshot);
  return [
    ...describeAvailabilityProblems(snapshot, lostMajority.length > 0),
    ...lostMajority,
    ...describeUnreachableMembers(snapshot),
    ...describeFormerMembers(snapshot),
    ...describeDisks(snapshot),
    ...describeSiteWarnings(snapshot, Date.parse(now)),
    ...describeUnreadySite(snapshot),
    ...describeKubernetesProblems(snapshot),
    ...describeLostCommits(snapshot),
    ...describeAsyncCommitOverrides(snapshot),
    ...describeUnheldCancels(snapshot),
    ...describeReadOnly(snapshot),
    ...describeObstacles(snapshot),
    ...describeSharedStandbyNames(snapshot),
    ...describeDeclaredDrift(snapshot),
    ...describeRestoredRoles(snapshot),
    ...describePausedSubscriptions(snapshot),
    ...describeReplicaIdentityProblems(snapshot),
    ...describeLeftoverSlots(snapshot),
    ...describeSubscriptionProblems(snapshot),
    ...describePasswordOverlaps(snapshot.state, now),
    ...describeRotationLockouts(snapshot.state, Date.parse(now)),
    ...describeBreakGlass(snapshot.state),
    ...describeStartProblems(snapshot),
    ...describeConfigProblems(snapshot),
    ...describeRulesNotInForce(snapshot),
    ...describeDebianPurgeRisk(snapshot),
    ...describeFailingClones(snapshot),
    ...describeMissedWindow(snapshot, now),
    ...describePlacement(snapshot),
    ...describeSuperuserLoginProblems(snapshot),
    ...describeRefusedSessions(snapshot),
    ...describeResourceContention(snapshot),
    ...describeDamage(snapshot),
    ...describeDatabaseProblems(snapshot),
    ...describeMixedChecksums(snapshot),
    ...describePoolerProblems(snapshot),
    ...describeUnchosenMode(snapshot.state),
    ...describeBudgetWaits(snapshot),
    ...describePoolerRules(snapshot.state),
    ...describeRefusedRoles(snapshot),
    ...describeUnverifiedServers(snapshot),
    ...describeStoppedMembers(snapshot),
    ...describeVanishedWal(snapshot),
    ...describeReplayProblems(snapshot),
    ...withHorizonWarning(snapshot, [...describeIdleSlots(snapshot), ...describeDeclaredSlots(snapshot)]),
    ...describeRetainedWal(snapshot),
    ...describeLostSlots(snapshot),
    ...describeUnsynchronizedSlots(snapshot),
    ...describeUnconfirmed(snapshot.state),
    ...describeMissingArchive(snapshot),
    ...describeStanzaProblems(snapshot),
    ...describeArchiveFailure(snapshot),
    ...describeArchiveBacklog(snapshot),
    ...describeArchiveConflicts(snapshot),
    ...describeForeignTimeline(snapshot),
    ...describeUnreadableWal(snapshot),
    ...describeJobProblems(snapshot.state, Date.parse(now)),
    ...describeOutdatedBackups(snapshot),
    ...describeRetentionProblems(snapshot),
    ...describeMissingKey(snapshot),
    ...describeDamagedPages(snapshot),
    ...describeRetainedData(snapshot),
    ...describeCertificateProblems(snapshot),
    ...describeDifferentTls(snapshot),
    ...describeSyslogProblems(snapshot),
    ...describeFailingLoops(snapshot),
    ...describeFailingReceivers(snapshot),
    ...describeUntestedMajors(snapshot),
    ...describeUpdatedPackages(snapshot),
    ...describeReleases(snapshot),
    ...describeAuthorityChange(snapshot),
  ];
}

/**
 * Warns if this member has no Raft leader and cannot reach a majority of the voters. Only the answering
 * member can report that. If a majority is connected, an election is running, which needs no warning.
 */
export function describeLostMajority(snapshot: ClusterSnapshot): Warning[] {
  const { state, raft, selfId, observations } = snapshot;
  const others = state.members.filter(({ id }) => id !== selfId);
  const connectedVoterIds = raft.voterIds.filter(
    (id) => id === selfId || observations.get(id)?.isConnected === true,
  );
  if (raft.leaderId !== null || 2 * connectedVoterIds.length > raft.voterIds.length) return [];
  const peerAddresses = others.map(({ name, peerAddress }) => `${name} at ${peerAddress}`).join(", ");
  const addressArguments = state.members.map(({ name }) => `${name}=ADDRESS`).join(" ");
  const fullDiskNames = unreachableMembersWithFullDisk(snapshot).join(", ");
  const cause =
    fullDiskNames === ""
      ? ""
      : ` The likely cause: guacamole's own disk had no room left on ${fullDiskNames}.`;
  const { quote, clockHint } = quoteConnectionFailures(snapshot, selfId, others);
  const firstRemedy =
    fullDiskNames === ""
      ? "Start the other members. If they run, check the network between the hosts."
      : `Free space on ${fullDiskNames}, and start guacamole there.`;
  return [
    {
      code: "majority-lost",
      text: `There is no majority (quorum): this member cannot reach enough of the others, so failover and configuration changes are impossible. It tries the Raft ports of ${peerAddresses}.${quote}${cause}`,
      hint: `${clockHint}${dnsHintForLostMajority(snapshot)}${firstRemedy} If the addresses are wrong, stop guacamole on all hosts, run 'guacamole recover set-address ${addressArguments}' on each, and start it again. If most members are lost for good, see 'guacamole recover --help'.`,
    },
  ];
}

/**
 * Returns suggestions for a safer setup. They are separate from the warnings, because scripts may wait until
 * there are no warnings.
 */
export function describeAdvice(snapshot: ClusterSnapshot): ClusterDocument["advice"] {
  return [
    ...adviceOnConsumers(snapshot),
    ...adviceOnReadOnly(snapshot),
    ...adviceOnAlterSystem(snapshot),
    ...adviceOnBackups(snapshot),
    ...adviceOnUndetectableFailures(snapshot),
  ];
}

function adviceOnConsumers(snapshot: ClusterSnapshot): ClusterDocument["advice"] {
  if (snapshot.state.following != null) return [];
  const lostSlots = describeLostSlots(snapshot).map(({ about }) => about);
  return describeConsumers(snapshot).flatMap(({ slot, problem }) =>
    // A lost slot is reported as a warning instead.
    problem === null || problem === INVALIDATED_SLOT_PROBLEM || lostSlots.includes(slot)
      ? []
      : [
          {
            text: `The logical replication slot ${slot}: ${problem}.`,
            hint: "'guacamole slot list' shows all consumers; docs/guide/logical-replication.md explains how they continue after a failover.",
          },
        ],
  );
}

function describeBreakGlass({ breakGlass = [], tokens }: ClusterState): Warning[] {
  return breakGlass
    .filter(({ ended }) => ended === null)
    .map((grant) => {
      const who = tokens.find(({ id }) => id === grant.by)?.name ?? grant.by;
      const grantee = `for ${who} from ${grant.address}`;
      const until = expiresAtMs(grant);
      return until === null
        ? {
            code: "break-glass-waiting",
            about: grant.id,
            reporters: [],
            text: `Break-glass access ${grantee} waits for an approval: ${grant.reason}`,
            hint: `Somebody else can approve it: 'guacamole break-glass approve ${grant.id}'.`,
          }
        : {
            code: "break-glass-open",
            about: grant.id,
            reporters: [],
            text: `Break-glass access is open ${grantee} until ${toInstant(until)}: ${grant.reason}`,
            hint: `'guacamole break-glass revoke ${grant.id}' ends it.`,
          };
    });
}

function describeAsyncCommitOverrides(snapshot: ClusterSnapshot): Warning[] {
  const { reign, spec } = snapshot.state;
  const postgres = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.postgres;
  const unguarded = postgres?.kind === "primary" ? (postgres.unguarded ?? []) : [];
  if (unguarded.length === 0 || spec.durability.mode === "async") return [];
  return [
    {
      code: "commits-unguarded",
      text: `Commits of ${unguarded.join(", ")} wait for no standby, so a failover may lose them. A role or database setting lowers synchronous_commit.`,
      hint: "Run ALTER ROLE or ALTER DATABASE … RESET synchronous_commit. Open sessions keep the old value until they reconnect.",
    },
  ];
}

function describeSharedStandbyNames(snapshot: ClusterSnapshot): Warning[] {
  const { state } = snapshot;
  const postgres = state.reign === null ? undefined : statusOf(snapshot, state.reign.primaryId)?.postgres;
  if (postgres?.kind !== "primary") return [];
  return state.members.flatMap(({ id, name }) => {
    const standbyName = standbyNameOf(state, id).toLowerCase();
    const rivals = postgres.standbys.find(
      (each) => each.name.toLowerCase() === standbyName && each.rivals,
    )?.rivals;
    if (rivals === undefined) return [];
    return [
      {
        code: "standby-name-shared",
        member: name,
        text: `More than one server streams WAL with the application_name of ${name} (${rivals.join("; ")}). Commits do not wait for ${name} until only one does.`,
        hint: `If the host of ${name} was copied, stop guacamole and PostgreSQL on the copy. If it is another program, give it another application_name.`,
      },
    ];
  });
}

function describeDeclaredDrift(snapshot: ClusterSnapshot): Warning[] {
  const { reign } = snapshot.state;
  const declared = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.declared;
  const { impossible = 0, drift = 0, differing } = declared ?? {};
  if (impossible + drift === 0) return [];
  return [
    {
      code: "declared-otherwise",
      text: `${describeDifferingObjects(differing)} Of the declarations, ${impossible} could not be applied, and ${drift} were changed manually.`,
      hint: "'guacamole role list', 'guacamole database list', 'guacamole publication list', 'guacamole subscription list' and 'guacamole slot list' show which, and why.",
    },
  ];
}

/** Names the objects in a short sentence. */
function describeDifferingObjects(differing: DeclaredObjectsStatus["differing"]): string {
  if (differing === undefined) return "Some roles or databases differ from the spec.";
  const { first, unnamed } = differing;
  const names = [
    ...first.map(({ kind, name }) => `${kind} ${name}`),
    ...(unnamed === 0 ? [] : [`${unnamed} more`]),
  ];
  return `The ${new Intl.ListFormat("en-GB").format(names)} ${names.length === 1 ? "differs" : "differ"} from the spec.`;
}

const OVERLAPS_LISTED_MAX = 5;

function describePasswordOverlaps({ spec }: ClusterState, now: string): Warning[] {
  const overlaps = Object.entries(spec.declared?.roles ?? {}).flatMap(([role, { logins, isAbsent }]) => {
    if (logins === undefined || isAbsent === true || previousLoginState(logins, now) === "ended") return [];
    const { newest, previous } = logins;
    return [
      `${role} until ${previous.until} (login ${loginName(role, previous.login)}; the new one is ${loginName(role, newest)})`,
    ];
  });
  if (overlaps.length === 0) return [];
  const more =
    overlaps.length > OVERLAPS_LISTED_MAX ? `; and ${overlaps.length - OVERLAPS_LISTED_MAX} more` : "";
  return [
    {
      code: "passwords-overlap",
      reporters: [],
      text: `The previous password still works for ${overlaps.slice(0, OVERLAPS_LISTED_MAX).join("; ")}${more}.`,
      hint: "'guacamole role overlap ROLE' ends or extends that overlap.",
    },
  ];
}

function describeFailingClones(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const why = statusOf(snapshot, id)?.copyTrouble?.why;
    if (why === undefined) return [];
    return [{ code: "clone-failing", member: name, text: `${name}: ${why}.`, hint: copyRemedyOf(why, name) }];
  });
}

function describeStartProblems(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const status = statusOf(snapshot, id);
    const why = status?.startProblem;
    if (status == null || why === undefined) return [];
    // PostgreSQL's message may be in any language, so the hint depends only on what guacamole has determined
    // itself, and on file names.
    const repair = `Fix that error on ${name}: PostgreSQL then starts automatically.`;
    let hint = `${repair} If a parameter is the cause, change it with 'guacamole config set NAME=VALUE', which needs no running server; add '--member ${name}' for this member only. The port and the socket are postgres.listen and postgres.socket-dir in its file.`;
    if (lacksSpaceToStart(status))
      hint = `Enlarge the full disk of ${name}, or free space on it: PostgreSQL then starts automatically.`;
    else if (why.startsWith(EXITS_AT_START_PREFIX))
      hint = `${repair} Only if its data is at fault, run 'guacamole member reinit ${name}'.`;
    // A clone gets `postgresql.auto.conf` from its source, whose PostgreSQL may be a later minor version with
    // more parameters.
    else if (why.includes("postgresql.auto.conf"))
      hint = `Remove that line from the file on ${name}: PostgreSQL then starts automatically. If the primary has it too, run ALTER SYSTEM RESET there, or install its version of PostgreSQL on ${name}.`;
    else if (why.endsWith(OLD_PARAMETERS_SUFFIX))
      hint =
        "Correct the parameter with 'guacamole config set NAME=VALUE', then run 'guacamole restart --pending-only'.";
    // This message, if it is in English, suggests a lower `max_connections`, which does not help here.
    else if (why.includes("anonymous shared memory")) hint = `${hint} ${LOWERED_LIMIT_ADVICE}`;
    return [{ code: "start-refused", member: name, text: `${name}: ${why}.`, hint }];
  });
}

function describeConfigProblems(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const why = statusOf(snapshot, id)?.configProblem;
    const hint = `Correct the file on ${name}: PostgreSQL then reloads it automatically.`;
    return why === undefined
      ? []
      : [{ code: "config-rejected", member: name, text: `${name}: ${why}.`, hint }];
  });
}

function describeDebianPurgeRisk(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const risk = statusOf(snapshot, id)?.debiansReach;
    if (risk === undefined) return [];
    return [
      { code: "purge-deletes-data", member: name, text: `On ${name}, ${risk.what}.`, hint: risk.remedy },
    ];
  });
}

/**
 * Warns if guacamole cannot log in as superuser. Roles and databases are replicated, so most members report
 * the same problem, which is shown once.
 */
function describeSuperuserLoginProblems(snapshot: ClusterSnapshot): Warning[] {
  const problems = snapshot.state.members.flatMap(({ id, name }) => {
    const entry = statusOf(snapshot, id)?.entry;
    return entry === undefined ? [] : [{ name, ...entry }];
  });
  return [...Map.groupBy(problems, ({ why }) => why).values()].map((group) => {
    const [{ why, remedy } = { why: "", remedy: "" }] = group;
    return {
      code: "superuser-locked-out",
      reporters: group.map(({ name }) => name),
      text: `guacamole cannot log in to PostgreSQL as superuser on ${group.map(({ name }) => name).join(", ")}: ${why}. Failover works, but changes to managed roles and break-glass access do not.`,
      hint: `As another superuser, on the primary: ${remedy}. If there is none, use single-user mode: see 'Repair the superuser' in docs/guide/troubleshooting.md.`,
    };
  });
}

/**
 * Warns of members that an operator has stopped. They are easily forgotten, and meanwhile the cluster
 * survives one failure fewer.
 */
function describeStoppedMembers(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap((member) => {
    const { name } = member;
    const stopped = describeStop(snapshot.state, member);
    if (stopped === null) return [];
    const { by, at, reason, isHostAway } = stopped;
    const subject = isHostAway ? `The host of ${name} is out of service` : `PostgreSQL on ${name} is stopped`;
    const isKeptForRollback = snapshot.state.wayBack?.memberId === member.id;
    const command = isKeptForRollback
      ? "postgres finish"
      : `${isHostAway ? "maintenance off" : "member start"} ${name}`;
    return [
      {
        code: "member-stopped",
        member: name,
        reporters: [],
        text: `${subject}, by ${by} since ${at}${reason === null ? "" : `: ${reason}`}.`,
        hint: `'guacamole ${command}' brings it back.`,
      },
    ];
  });
}

/**
 * The retained WAL from which a slot on the primary gets a warning. With less, its consumer may just be about
 * to reconnect.
 */
const RETAINED_WAL_WARNING_BYTES = 2 ** 30;

/**
 * Warns of inactive replication slots that guacamole does not manage. PostgreSQL does not copy them to other
 * members, so after a change of primary they stay on the old primary, and retain WAL until its disk is full.
 */
function describeIdleSlots(snapshot: ClusterSnapshot): SlotWarning[] {
  const { members, reign } = snapshot.state;
  const managedNames = describeSlots(snapshot).map(({ name }) => name);
  const isManaged = (name: string) => managedNames.includes(name) || isMemberSlot(name);
  return members.flatMap(({ id, name }) => {
    const isPrimary = reign?.primaryId === id;
    const reportedSlots = (statusOf(snapshot, id)?.idleSlots ?? []).filter(
      (slot) => !isManaged(slot.name) && (!isPrimary || slot.keptBytes >= RETAINED_WAL_WARNING_BYTES),
    );
    const [first] = reportedSlots;
    if (first === undefined) return [];
    const slots = reportedSlots.map(
      ({ name, keptBytes }) => `${name} (${Math.round(keptBytes / 2 ** 20)} MB)`,
    );
    const where = isPrimary ? `${name}, the primary,` : `${name}, a standby,`;
    return [
      {
        code: "slot-unused",
        member: name,
        keeping: { member: name, slots: reportedSlots.map((slot) => slot.name) },
        text: `${where} keeps WAL for replication slots that nothing uses: ${slots.join(", ")}. A slot does not move to the new primary in a failover or switchover.`,
        hint: idleSlotHint(snapshot.state, first, name, isPrimary),
      },
    ];
  });
}

function idleSlotHint({ spec }: ClusterState, slot: NamedSlot, member: string, isPrimary: boolean): string {
  const dropHint = `If it is not needed there: ${dropSlotsSql([slot.name])} on ${member}.`;
  if (!declaredLogicalSlots(spec.declared).some(({ name }) => name === slot.name))
    return `${dropHint} If its consumer must survive a failover, let guacamole manage the slot: '${slotAddCommand(slot)}'.`;
  // Dropping a declared slot by SQL does not help on the primary, because guacamole creates it again.
  return isPrimary
    ? `Start its consumer. If nothing needs it: 'guacamole slot remove ${slot.name}'.`
    : `${dropHint} It is a managed slot, so guacamole creates it on each new primary.`;
}

/**
 * Warns of a managed slot that retains much WAL on the primary, and of a declared slot that is missing on a
 * member.
 */
function describeDeclaredSlots(snapshot: ClusterSnapshot): SlotWarning[] {
  const { reign } = snapshot.state;
  const primary = reign === null ? null : memberName(snapshot.state, reign.primaryId);
  return describeSlots(snapshot).flatMap(({ name, owner, isDeclared, members }) => {
    const problem = members.find((each) => isDeclared && each.problem !== null);
    const retainedBytes = members.find((each) => each.member === primary)?.keptBytes ?? 0;
    const slot = owner === null ? name : `for ${owner}`;
    const removeCommand =
      owner === null ? `'guacamole slot remove ${name}'` : "'guacamole topology set --member-slots auto'";
    const warnings = [
      ...(problem === undefined
        ? []
        : [
            {
              member: problem.member,
              text: `The replication slot ${slot} is missing on ${problem.member}: ${problem.problem}.`,
              hint: `guacamole keeps trying to create it. If it is not needed: ${removeCommand}.`,
            },
          ]),
      ...(retainedBytes < RETAINED_WAL_WARNING_BYTES
        ? []
        : [
            {
              keeping: { member: primary ?? "", slots: [name] },
              text: `The replication slot ${slot} keeps ${Math.round(retainedBytes / 2 ** 20)} MB of WAL on the primary ${primary}: ${owner ?? "its consumer"} is lagging or disconnected.`,
              hint: `If nothing needs it: ${removeCommand}. PostgreSQL keeps at most max_slot_wal_keep_size ('guacamole config show').`,
            },
          ]),
    ];
    return warnings.map((warning) => ({ code: "slot-behind" as const, about: name, ...warning }));
  });
}

/**
 * Warns if the primary cannot archive WAL. Only the primary archives, and it retains WAL on its disk until
 * the archive accepts it.
 */
function describeArchiveFailure(snapshot: ClusterSnapshot): Warning[] {
  const { state } = snapshot;
  const { reign } = state;
  const failure = reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.archiveFailure;
  if (reign === null || failure === undefined) return [];
  const { wal, lastTakenAt, isStalled } = failure;
  const failureText =
    isStalled === true
      ? "has waited for minutes (the command hangs, is empty or is not found)"
      : "was rejected by archive_command or archive_library";
  const lastSuccessText =
    lastTakenAt === null
      ? "nothing was archived yet"
      : `the last success was at ${toInstant(lastTakenAt * 1_000)}`;
  return [
    {
      code: "archive-failing",
      text: `${memberName(state, reign.primaryId)} cannot archive WAL: ${wal} ${failureText}; ${lastSuccessText}. Until that is repaired, WAL fills its disk.`,
      hint: `The error is in ${logPathOf(snapshot, reign.primaryId)} on that host. 'guacamole config show archive_command' shows the command.`,
    },
  ];
}

/**
 * Warns of files in the archive that differ from this cluster's files of the same name. Either two histories
 * share the archive, or a copy was cut short when the old primary died.
 */
function describeArchiveConflicts(snapshot: ClusterSnapshot): Warning[] {
  const { reign } = snapshot.state;
  const conflicts =
    (reign === null ? undefined : statusOf(snapshot, reign.primaryId)?.archive?.conflicts) ?? [];
  if (conflicts.length === 0) return [];
  return [
    {
      code: "archive-differs",
      text: `The WAL archive has files with different contents than this cluster's files of the same names: ${conflicts.join(", ")}. Nothing was overwritten, and a restore would fail at those files.`,
      hint: "If the archive belongs to this cluster alone, move these files out of it. The right ones are then archived.",
    },
  ];
}

function describeCertificateProblems(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) =>
    (statusOf(snapshot, id)?.certificates?.problems ?? []).map((problem) => ({
      code: "certificate",
      member: name,
      text: `${name}: ${problem}`,
      hint: `'guacamole member list' shows when certificates expire; the log of ${name} has the details.`,
    })),
  );
}

function describeFailingLoops(snapshot: ClusterSnapshot): Warning[] {
  const reachableMembers = snapshot.state.members.filter(({ id }) => !isUnreachable(snapshot, id));
  return reachableMembers.flatMap(({ id, name: member }) =>
    (statusOf(snapshot, id)?.failingLoops ?? []).map(({ name, problem }) => ({
      code: "loop-failing",
      member,
      about: name,
      text: `The background task ${name} keeps failing on ${member}: ${problem}`,
      hint: `guacamole keeps retrying it. Search the log of ${member} for loop.failed.`,
    })),
  );
}

/**
 * Warns if the audit trail does not reach syslog. The audit trail itself is complete, and only the copy in
 * syslog lacks entries.
 */
function describeSyslogProblems(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }) => {
    const syslog = statusOf(snapshot, id)?.syslog;
    if (syslog === undefined) return [];
    const { target, problem, lost } = syslog;
    return [
      ...(problem === null
        ? []
        : [{ text: `${name}: the audit trail is not sent to ${target}: ${problem}`, hint: SYSLOG_HINT }]),
      ...(lost === 0
        ? []
        : [
            {
              about: "lost",
              text: `${name}: up to ${lost} entries of the audit trail did not reach ${target}`,
              hint: LOST_AUDIT_ENTRIES_HINT,
            },
          ]),
    ].map((warning) => ({ code: "audit-syslog", member: name, ...warning }));
  });
}

const SYSLOG_HINT = "Sending resumes automatically when the syslog daemon responds. Nothing else is blocked.";

const LOST_AUDIT_ENTRIES_HINT =
  "'guacamole audit' still lists all changes, and each member's log has the refused requests (audit.refused).";
