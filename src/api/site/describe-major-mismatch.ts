/** Describes two linked sites around a major upgrade, while no WAL passes between them. */
import { renderBytes } from "../../base/byte-size.ts";
import type { Position } from "../../base/lsn.ts";
import { isPausedForUpgrade, siteWalOf } from "../../cluster/site/exchange.ts";
import type { LinkStatus, SiteData, UpgradedFrom } from "../../cluster/site/link.ts";
import {
  differingSiteDataOf,
  hasSiteData,
  standbySiteRollbackWindowOf,
  upgradedSiteRollbackWindowOf,
} from "../../cluster/site/site-major.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";

/** The description and its hint, both as whole sentences. */
export interface MajorMismatchText {
  readonly text: string;
  readonly hint: string;
}

const NO_ACTION_HINT = "No action is needed.";

/**
 * Describes why no WAL passes between the sites. Null if no major upgrade separates them, if a promotion is
 * in progress, or if replication is halted, whose reason says more.
 */
export function describeMajorMismatch(snapshot: ClusterSnapshot): MajorMismatchText | null {
  const { state, raft } = snapshot;
  const { following, link } = state;
  if (link?.other == null || following?.halt !== undefined || following?.ending != null) return null;
  const { name } = link.other;
  const linkStatus = raft.leaderId === null ? undefined : statusOf(snapshot, raft.leaderId)?.link;
  const other = differingSiteDataOf(state);
  if (other !== null)
    return following == null
      ? describeOnPrimarySite(snapshot, name, other, linkStatus)
      : describeOnStandbyCluster(snapshot, name, other);
  if (following == null ? !isPausedForUpgrade(state) : linkStatus?.isUpgrading !== true) return null;
  const subject = following == null ? "This site" : `The site ${name}`;
  return {
    text: `${subject} has stopped its primary for a major upgrade, and sends no WAL.`,
    hint: NO_ACTION_HINT,
  };
}

function describeOnPrimarySite(
  { state }: ClusterSnapshot,
  name: string,
  other: SiteData,
  linkStatus?: LinkStatus,
): MajorMismatchText {
  const rollbackWindow = upgradedSiteRollbackWindowOf(state);
  const linkProblemText =
    linkStatus?.problem == null ? "" : ` The link has a problem: ${linkStatus.problem}.`;
  const noStandbyText = "There is no up-to-date standby cluster until it has been cloned again.";
  if (rollbackWindow !== null)
    return {
      text: `The site ${name} keeps PostgreSQL ${other.major} for a rollback until ${toInstant(rollbackWindow.untilMs)}, ${describeRetainedWal(linkStatus?.keptUpTo, rollbackWindow.from)}, and receives no WAL. ${noStandbyText}${linkProblemText}`,
      hint: `'guacamole postgres finish' ends the rollback window; ${name} is then cloned again automatically.`,
    };
  return state.link?.own.data?.upgradedFrom?.systemIdentifier === other.systemIdentifier
    ? {
        text: `The site ${name} still has PostgreSQL ${other.major}, and will be cloned again from this site. ${noStandbyText}${linkProblemText}`,
        hint: `'guacamole status' on ${name} shows its progress, or what it waits for.`,
      }
    : {
        text: `The site ${name} keeps its data of PostgreSQL ${other.major}, and cannot replicate from this site with that data. ${noStandbyText}${linkProblemText}`,
        hint: `'guacamole status' on ${name} shows which data exists only there, and how to resume replication.`,
      };
}

function describeOnStandbyCluster(
  snapshot: ClusterSnapshot,
  name: string,
  other: SiteData,
): MajorMismatchText {
  const { state } = snapshot;
  const rollbackWindow = standbySiteRollbackWindowOf(state);
  if (rollbackWindow !== null)
    return {
      text: `The site ${name} was upgraded to PostgreSQL ${rollbackWindow.to} at ${toInstant(rollbackWindow.from.atMs)}. This site keeps its old data for a rollback, ${describeRetainedWal(siteWalOf(snapshot), rollbackWindow.from)}. It serves reads from that data, and receives no WAL.`,
      hint: `This site is cloned again automatically after 'guacamole postgres finish' on ${name}, or at ${toInstant(rollbackWindow.untilMs)}.`,
    };
  const headId = state.following?.headId ?? snapshot.selfId;
  const standbyLeaderName = memberName(state, headId);
  const status = isUnreachable(snapshot, headId) ? null : statusOf(snapshot, headId);
  const cloneProgress =
    status === null
      ? `${standbyLeaderName} does not answer`
      : status.source?.primary === null
        ? `${standbyLeaderName} cannot reach a primary there to clone`
        : status.work?.kind === "clone"
          ? `${standbyLeaderName} is cloning it`
          : `${standbyLeaderName} has yet to clone it (${status.detail ?? status.reason})`;
  const membersWithOldData = state.members.filter(({ id }) => {
    const memberStatus = isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
    return memberStatus !== null && hasSiteData(state, memberStatus);
  });
  const oldDataText =
    membersWithOldData.length === 0
      ? "No reachable member has this site's old data"
      : `Until that clone is complete, this site keeps its old data on ${membersWithOldData.map((each) => each.name).join(", ")}, and receives no WAL`;
  return {
    text: `The site ${name} has PostgreSQL ${other.major}, and ${cloneProgress}. ${oldDataText}.`,
    hint:
      status?.source?.primary === null
        ? `The clone continues when ${name} is back. If that site is lost, 'guacamole site promote --dry-run' shows what a promotion would lose.`
        : `${NO_ACTION_HINT} The other members are then cloned from ${standbyLeaderName}.`,
  };
}

/** Describes how much of the WAL from before the upgrade the standby cluster has. */
function describeRetainedWal(walEnd: Position | null | undefined, { history, endLsn }: UpgradedFrom): string {
  if (walEnd == null) return "with WAL up to an unknown position";
  if (walEnd.timeline !== history.timeline)
    return `with WAL that ends on timeline ${walEnd.timeline}, not ${history.timeline}`;
  return walEnd.lsn > endLsn
    ? "with every commit from before the upgrade"
    : `without the last ${renderBytes(Math.max(1, endLsn - walEnd.lsn))} of WAL from before the upgrade`;
}
