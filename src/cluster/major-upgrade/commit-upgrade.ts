/**
 * The commit point: other data becomes the cluster's. It begins with an epoch that is fenced already, and whose members all have the same
 * data. So the usual rules appoint its first primary, whichever of them are left.
 */

import { FIRST_TIMELINE, type Generation, type MemberId } from "../../base/ids.ts";
import type { Command } from "../command.ts";
import { followingEpoch } from "../failover/following-epoch.ts";
import { withTimeline } from "../failover/timelines.ts";
import { type StoppedMember, withoutNote } from "../member.ts";
import { withData } from "../members/apply-members.ts";
import { withoutStop } from "../members/apply-stop.ts";
import { ARCHIVE_COMMANDS } from "../parameters/parameter-rules.ts";
import {
  changedLayers,
  isSameParameters,
  type ParameterChanges,
  type ParameterLayersChange,
} from "../parameters/parameters.ts";
import { beginPause } from "../replication/paused-subscriptions.ts";
import { declaredLogicalSlots } from "../roles/declared.ts";
import type { SiteData } from "../site/link.ts";
import { withOwnData } from "../site/site-major.ts";
import type { ClusterSpec } from "../spec/spec.ts";
import { isLeased, synchronousStandbysOf } from "../spec/spec.ts";
import { type ClusterState, memberById, type Reign } from "../state.ts";
import { formerArchivesAfter } from "./former-archives.ts";
import { KEEPS_REPLICATION_FROM, type MajorUpgrade, type WayBack } from "./major-upgrade.ts";

const FORMER_SYSTEMS_MAX = 8;

/** Null: the state lacks what it needs. */
export function commitUpgrade(
  state: ClusterState,
  command: Command,
  upgrade: MajorUpgrade,
): ClusterState | null {
  const { reign, systemIdentifier, replacedHistories } = state;
  const { made, endLsn, keeps, from, to, archive = {} } = upgrade;
  if (reign?.lineage == null || made === undefined || endLsn === undefined || systemIdentifier === null)
    return null;
  const epoch = followingEpoch(state, reign.epoch);
  const standbyIds = upgrade.standbyIds.filter((id) => id !== keeps?.memberId).toSorted();
  const present = state.spec.postgres?.parameters?.cluster ?? {};
  const wayBack: WayBack | null = keeps && {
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
    archive: Object.fromEntries(ARCHIVE_COMMANDS.map((name) => [name, present[name] ?? null])),
  };
  const next = withSystem(state, command, upgrade, {
    systemIdentifier: made.systemIdentifier,
    holderIds: [upgrade.primaryId, ...upgrade.standbyIds],
    archive,
    // No commit rests on this rule, and one of its standbys is enough to go on.
    cohort: { standbyIds, k: standbyIds.length },
    lineage: { timeline: FIRST_TIMELINE, ancestors: [] },
    timelines: [{ timeline: FIRST_TIMELINE, epoch }],
    pauses: from < KEEPS_REPLICATION_FROM,
  });
  const members = next.members.map((member) =>
    member.id === wayBack?.memberId ? { ...member, stopped: keptStop(state, upgrade, wayBack) } : member,
  );
  const { siteKeepsForMs = 0 } = upgrade;
  const { timeline, ancestors } = reign.lineage;
  const mark = state.link?.marks?.find((each) => each.timeline === timeline)?.mark ?? null;
  const history = { timeline, ancestors, mark };
  const told = toldToSite(state, from, {
    systemIdentifier: made.systemIdentifier,
    major: to,
    upgradedFrom: { systemIdentifier, major: from, history, endLsn, atMs: command.atMs },
    ...(siteKeepsForMs === 0 ? {} : { wayBackUntilMs: command.atMs + siteKeepsForMs }),
  });
  return { ...next, ...told, members, wayBack };
}

/** The linked site learns from this site's report that the data has changed. */
function toldToSite(
  { link, systemIdentifier }: ClusterState,
  from: number,
  data: Omit<SiteData, "step">,
): Pick<ClusterState, "link"> {
  if (link == null || systemIdentifier === null) return {};
  const { marks: _marks, ...unmarked } = link;
  return {
    link: link.other === null ? unmarked : withOwnData(link, data, { systemIdentifier, major: from }),
  };
}

/** All else treats the member as one that an operator has stopped. */
function keptStop(
  { operations }: ClusterState,
  { operationId }: MajorUpgrade,
  wayBack: WayBack,
): StoppedMember {
  return {
    by: operations.find(({ id }) => id === operationId)?.by ?? "leader",
    atMs: wayBack.sinceMs,
    reason: `it keeps the way back to PostgreSQL ${wayBack.from}`,
  };
}

/** Null: the way back has ended. */
export function commitRollback(
  state: ClusterState,
  command: Command,
  upgrade: MajorUpgrade,
): ClusterState | null {
  const { wayBack, spec, members } = state;
  if (wayBack == null || memberById(state, wayBack.memberId) === undefined) return null;
  const others = members.filter(({ id, kind }) => kind === "data" && id !== wayBack.memberId);
  const next = withSystem(withoutStop(state, wayBack.memberId), command, upgrade, {
    ...wayBack,
    holderIds: [wayBack.memberId],
    // As after a restore, commits wait for the first clone.
    cohort: { standbyIds: [], k: isLeased(spec) ? 0 : Math.min(synchronousStandbysOf(spec), others.length) },
    pauses: true,
  });
  const { replacedHistories } = wayBack;
  const told = toldToSite(state, wayBack.to, {
    systemIdentifier: wayBack.systemIdentifier,
    major: wayBack.from,
  });
  return { ...next, ...told, ...(replacedHistories && { replacedHistories }), wayBack: null };
}

interface System extends Pick<Reign, "cohort" | "lineage" | "timelines"> {
  readonly systemIdentifier: string;
  /** They have that data. */
  readonly holderIds: readonly MemberId[];
  readonly archive: ParameterChanges;
  /** Its subscriptions cannot go on where they were. */
  readonly pauses: boolean;
}

function withSystem(
  state: ClusterState,
  command: Command,
  upgrade: MajorUpgrade,
  system: System,
): ClusterState {
  const { systemIdentifier, holderIds, cohort, lineage, timelines } = system;
  const { primaryId } = upgrade;
  const epoch = followingEpoch(state, upgrade.epoch);
  const reason = upgrade.goal === "rollback" ? "major-rollback" : "major-upgrade";
  const {
    restorePause: _pause,
    replacedHistories: _histories,
    ...rest
  } = withArchive(state, { cluster: system.archive });
  const { declared } = state.spec;
  return {
    ...rest,
    systemIdentifier,
    formerSystems: formerSystemsAfter(state, state.systemIdentifier, systemIdentifier),
    members: state.members.map((member) => {
      const isReplaced = member.data !== "none" && !holderIds.includes(member.id);
      return withoutNote(isReplaced ? withData(member, "replace", member.noted?.dataId) : member);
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
    // The record of the change of primary goes on in the new epoch, with the time so far.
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
    // The marks of declared slots are not in the new data, so a missing slot would be made again without a word.
    slotsBeforeLoss: declaredLogicalSlots(declared).map(({ name }) => name),
    ...(system.pauses
      ? { restorePause: { ...beginPause(declared, followingEpoch(state, epoch), command.atMs), reason } }
      : {}),
  };
}

/** With the system that is left, and without the present one. */
export function formerSystemsAfter(
  { formerSystems = [] }: ClusterState,
  left: string | null,
  present: string | null,
): readonly string[] {
  const all = [...formerSystems.filter((each) => each !== left), left ?? ""];
  return all.filter((each) => each !== present).slice(-FORMER_SYSTEMS_MAX);
}

/** The new data's WAL files have names that the old archive has already. */
export function withArchive(state: ClusterState, change: ParameterLayersChange): ClusterState {
  const { spec, generation, members } = state;
  const present = spec.postgres?.parameters ?? {};
  const ids = members.map(({ id }) => id);
  const parameters = changedLayers(present, change, ids);
  if (isSameParameters(changedLayers(present, {}, ids), parameters)) return state;
  return {
    ...state,
    formerArchives: formerArchivesAfter(state, change.cluster ?? {}),
    generation: (generation + 1) as Generation,
    spec: { ...spec, postgres: { ...spec.postgres, parameters } },
  };
}

/** The spec with the commands of another major's archive. */
export function specWithArchive({ spec, members }: ClusterState, cluster: ParameterChanges): ClusterSpec {
  const ids = members.map(({ id }) => id);
  const parameters = changedLayers(spec.postgres?.parameters ?? {}, { cluster }, ids);
  return { ...spec, postgres: { ...spec.postgres, parameters } };
}
