/**
 * The commit point of a major upgrade or of its rollback, at which the data of the other major version
 * becomes the cluster's data.
 *
 * That data starts with an epoch (one primary's term of office) that is already fenced, and in which every
 * member that has the data is at the same WAL position. So the usual failover rules choose the first primary,
 * from whichever of those members are still available.
 */

import { FIRST_TIMELINE, type Generation, type MemberId } from "../../base/ids.ts";
import type { Command } from "../command.ts";
import { type StoppedMember, withoutRecordedData } from "../member.ts";
import { withDataState } from "../members/apply-members.ts";
import { withStoppedFlagCleared } from "../members/apply-stop.ts";
import { ARCHIVE_COMMANDS } from "../parameters/parameter-rules.ts";
import {
  changedLayers,
  isSameParameters,
  type ParameterChanges,
  type ParameterLayersChange,
} from "../parameters/parameters.ts";
import { createRestorePause } from "../replication/paused-subscriptions.ts";
import { declaredLogicalSlots } from "../roles/declared.ts";
import type { EpochState } from "../safety/epoch-state.ts";
import { nextUnusedEpoch } from "../safety/epoch-transitions.ts";
import { withTimeline } from "../safety/timelines.ts";
import type { SiteData } from "../site/link.ts";
import { withReplacedData } from "../site/site-major.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import { isAsyncDurability, synchronousStandbysOf } from "../spec/spec.ts";
import { type ClusterState, memberById } from "../state.ts";
import { updatedFormerArchiveHashes } from "./former-archives.ts";
import { KEEPS_REPLICATION_FROM_MAJOR, type MajorUpgrade, type RollbackWindow } from "./major-upgrade.ts";

const FORMER_SYSTEM_IDS_MAX = 8;

/**
 * Returns the cluster state after the upgrade's commit point. Returns null if the state lacks something that
 * the commit needs, such as the result of `pg_upgrade`.
 */
export function commitUpgrade(
  state: ClusterState,
  command: Command,
  upgrade: MajorUpgrade,
): ClusterState | null {
  const { reign, systemIdentifier, replacedHistories } = state;
  const { made, endLsn, keeps, from, to, archive = {} } = upgrade;
  if (reign?.lineage == null || made === undefined || endLsn === undefined || systemIdentifier === null)
    return null;
  const epoch = nextUnusedEpoch(state, reign.epoch);
  const standbyIds = upgrade.standbyIds.filter((id) => id !== keeps?.memberId).toSorted();
  const clusterParameters = state.spec.postgres?.parameters?.cluster ?? {};
  const wayBack: RollbackWindow | null = keeps && {
    memberId: keeps.memberId,
    from,
    to,
    sinceMs: command.atMs,
    untilMs: command.atMs + keeps.forMs,
    systemIdentifier,
    endLsn,
    lineage: reign.lineage,
    timelines: withTimeline({ timelines: reign.timelines, walEpoch: reign.epoch }, reign.lineage.timeline),
    ...(replacedHistories && { replacedHistories }),
    archive: Object.fromEntries(ARCHIVE_COMMANDS.map((name) => [name, clusterParameters[name] ?? null])),
  };
  const next = withIncomingData(state, command, upgrade, {
    systemIdentifier: made.systemIdentifier,
    holderIds: [upgrade.primaryId, ...upgrade.standbyIds],
    archive,
    // No commit was acknowledged under this rule. `k` is the number of standbys, so that the pledge of any
    // one standby is enough to choose a primary.
    cohort: { standbyIds, k: standbyIds.length },
    lineage: { timeline: FIRST_TIMELINE, ancestors: [] },
    timelines: [{ timeline: FIRST_TIMELINE, epoch }],
    pauses: from < KEEPS_REPLICATION_FROM_MAJOR,
  });
  const members = next.members.map((member) =>
    member.id === wayBack?.memberId
      ? { ...member, stopped: rollbackStandbyStopOf(state, upgrade, wayBack) }
      : member,
  );
  const { siteKeepsForMs = 0 } = upgrade;
  const { timeline, ancestors } = reign.lineage;
  const mark = state.link?.marks?.find((each) => each.timeline === timeline)?.mark ?? null;
  const history = { timeline, ancestors, mark };
  const linkUpdate = siteLinkUpdateOf(state, from, {
    systemIdentifier: made.systemIdentifier,
    major: to,
    upgradedFrom: { systemIdentifier, major: from, history, endLsn, atMs: command.atMs },
    ...(siteKeepsForMs === 0 ? {} : { wayBackUntilMs: command.atMs + siteKeepsForMs }),
  });
  return { ...next, ...linkUpdate, members, wayBack };
}

/**
 * Returns the link with the identity of the new data. The linked site learns from this site's report that the
 * data has changed.
 */
function siteLinkUpdateOf(
  { link, systemIdentifier }: ClusterState,
  from: number,
  data: Omit<SiteData, "step">,
): Pick<ClusterState, "link"> {
  if (link == null || systemIdentifier === null) return {};
  const { marks: _marks, ...linkWithoutTimelineMarks } = link;
  return {
    link:
      link.other === null
        ? linkWithoutTimelineMarks
        : withReplacedData(link, data, { systemIdentifier, major: from }),
  };
}

/**
 * Returns the stop record of the standby that keeps the old data. All other code then treats that member as
 * one that an operator has stopped.
 */
function rollbackStandbyStopOf(
  { operations }: ClusterState,
  { operationId }: MajorUpgrade,
  wayBack: RollbackWindow,
): StoppedMember {
  return {
    by: operations.find(({ id }) => id === operationId)?.by ?? "leader",
    atMs: wayBack.sinceMs,
    reason: `it keeps the way back to PostgreSQL ${wayBack.from}`,
  };
}

/**
 * Returns the cluster state after a rollback's commit point. Returns null if the rollback window has closed,
 * or if its standby was removed.
 */
export function commitRollback(
  state: ClusterState,
  command: Command,
  upgrade: MajorUpgrade,
): ClusterState | null {
  const { wayBack, spec, members } = state;
  if (wayBack == null || memberById(state, wayBack.memberId) === undefined) return null;
  const others = members.filter(({ id, kind }) => kind === "data" && id !== wayBack.memberId);
  const next = withIncomingData(withStoppedFlagCleared(state, wayBack.memberId), command, upgrade, {
    ...wayBack,
    holderIds: [wayBack.memberId],
    // As after a restore, commits wait until the first standby has been cloned.
    cohort: {
      standbyIds: [],
      k: isAsyncDurability(spec) ? 0 : Math.min(synchronousStandbysOf(spec), others.length),
    },
    pauses: true,
  });
  const { replacedHistories } = wayBack;
  const linkUpdate = siteLinkUpdateOf(state, wayBack.to, {
    systemIdentifier: wayBack.systemIdentifier,
    major: wayBack.from,
  });
  return { ...next, ...linkUpdate, ...(replacedHistories && { replacedHistories }), wayBack: null };
}

/** The data that becomes the cluster's at a commit point, with the values for its first epoch. */
interface IncomingData extends Pick<EpochState, "cohort" | "lineage" | "timelines"> {
  readonly systemIdentifier: string;
  /** The members that have this data. All other members with data are cloned again. */
  readonly holderIds: readonly MemberId[];
  readonly archive: ParameterChanges;
  /**
   * True if the subscriptions in this data cannot continue from their former positions, and must be paused.
   */
  readonly pauses: boolean;
}

function withIncomingData(
  state: ClusterState,
  command: Command,
  upgrade: MajorUpgrade,
  incomingData: IncomingData,
): ClusterState {
  const { systemIdentifier, holderIds, cohort, lineage, timelines } = incomingData;
  const { primaryId } = upgrade;
  const epoch = nextUnusedEpoch(state, upgrade.epoch);
  const reason = upgrade.goal === "rollback" ? "major-rollback" : "major-upgrade";
  const {
    restorePause: _pause,
    replacedHistories: _histories,
    ...rest
  } = withArchiveSettings(state, { cluster: incomingData.archive });
  const { declared } = state.spec;
  return {
    ...rest,
    systemIdentifier,
    formerSystems: updatedFormerSystemIds(state, state.systemIdentifier, systemIdentifier),
    members: state.members.map((member) => {
      const isReplaced = member.data !== "none" && !holderIds.includes(member.id);
      return withoutRecordedData(
        isReplaced ? withDataState(member, "replace", member.noted?.dataId) : member,
      );
    }),
    reign: {
      epoch,
      primaryId,
      appointedAt: null,
      appointedAtWallMs: command.atMs,
      reason,
      cohort,
      pendingCohort: null,
      inheritedRules: [],
      timelines,
      lineage,
      fence: { reason, preferredId: primaryId, fencedAtWallMs: command.atMs },
    },
    acceptedLoss: null,
    // The failover record of the change of primary continues in the new epoch. The time that has passed so
    // far is added to `detectionMs`.
    failovers: (state.failovers ?? []).map((record) =>
      record.epoch !== upgrade.epoch
        ? record
        : {
            ...record,
            epoch,
            reason,
            atMs: command.atMs,
            detectionMs: (record.detectionMs ?? 0) + Math.max(0, command.atMs - record.atMs),
            ...(upgrade.goal === "rollback" ? { loss: `all commits on PostgreSQL ${upgrade.from}` } : {}),
          },
    ),
    // The replication origins that record the creation of each declared slot are not in the new data. Without
    // this list, a missing slot would silently be created again.
    slotsBeforeLoss: declaredLogicalSlots(declared).map(({ name }) => name),
    ...(incomingData.pauses
      ? {
          restorePause: {
            ...createRestorePause(declared, nextUnusedEpoch(state, epoch), command.atMs),
            reason,
          },
        }
      : {}),
  };
}

/**
 * Returns the list of former system identifiers, with the outgoing identifier added and the incoming
 * identifier removed.
 */
export function updatedFormerSystemIds(
  { formerSystems = [] }: ClusterState,
  outgoing: string | null,
  incoming: string | null,
): readonly string[] {
  const all = [...formerSystems.filter((each) => each !== outgoing), outgoing ?? ""];
  return all.filter((each) => each !== incoming).slice(-FORMER_SYSTEM_IDS_MAX);
}

/**
 * Changes the spec's archive settings, and records the replaced commands in `formerArchives`. The new data
 * needs another archive, because its WAL files have names that the old archive already contains.
 */
export function withArchiveSettings(state: ClusterState, change: ParameterLayersChange): ClusterState {
  const { spec, generation, members } = state;
  const currentLayers = spec.postgres?.parameters ?? {};
  const ids = members.map(({ id }) => id);
  const parameters = changedLayers(currentLayers, change, ids);
  if (isSameParameters(changedLayers(currentLayers, {}, ids), parameters)) return state;
  return {
    ...state,
    formerArchives: updatedFormerArchiveHashes(state, change.cluster ?? {}),
    generation: (generation + 1) as Generation,
    spec: { ...spec, postgres: { ...spec.postgres, parameters } },
  };
}

/** Returns the spec with the archive commands of another major version. */
export function specWithArchive({ spec, members }: ClusterState, cluster: ParameterChanges): ClusterSpec {
  const ids = members.map(({ id }) => id);
  const parameters = changedLayers(spec.postgres?.parameters ?? {}, { cluster }, ids);
  return { ...spec, postgres: { ...spec.postgres, parameters } };
}
