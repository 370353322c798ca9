/** Describes two linked sites around a major upgrade, while no WAL passes between them. */
import { renderBytes } from "../../base/byte-size.ts";
import type { Position } from "../../base/lsn.ts";
import { isPausedForUpgrade, walOf } from "../../cluster/site/exchange.ts";
import type { LinkStatus, SiteData, UpgradedFrom } from "../../cluster/site/link.ts";
import { hasOwnData, otherData, wayBackHere, wayBackThere } from "../../cluster/site/site-major.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { toInstant } from "../http/instant.ts";

/** The description and its hint, both as whole sentences. */
export interface Apart {
  readonly text: string;
  readonly hint: string;
}

const BY_ITSELF = "No action is needed.";

/**
 * Describes why no WAL passes between the sites. Null if no major upgrade separates them, if a promotion is
 * in progress, or if replication is halted, whose reason says more.
 */
export function describeMajorsApart(snapshot: ClusterSnapshot): Apart | null {
  const { state, raft } = snapshot;
  const { following, link } = state;
  if (link?.other == null || following?.halt !== undefined || following?.ending != null) return null;
  const { name } = link.other;
  const seen = raft.leaderId === null ? undefined : statusOf(snapshot, raft.leaderId)?.link;
  const other = otherData(state);
  if (other !== null)
    return following == null ? ofWriter(snapshot, name, other, seen) : ofFollower(snapshot, name, other);
  if (following == null ? !isPausedForUpgrade(state) : seen?.isUpgrading !== true) return null;
  const who = following == null ? "This site" : `The site ${name}`;
  return { text: `${who} has stopped its primary for a major upgrade, and sends no WAL.`, hint: BY_ITSELF };
}

function ofWriter({ state }: ClusterSnapshot, name: string, other: SiteData, seen?: LinkStatus): Apart {
  const wayBack = wayBackThere(state);
  const unheard = seen?.problem == null ? "" : ` The link has a problem: ${seen.problem}.`;
  const noSite = "There is no up-to-date standby cluster until it has been cloned again.";
  if (wayBack !== null)
    return {
      text: `The site ${name} keeps PostgreSQL ${other.major} for a rollback until ${toInstant(wayBack.untilMs)}, ${howWhole(seen?.keptUpTo, wayBack.from)}, and receives no WAL. ${noSite}${unheard}`,
      hint: `'guacamole postgres finish' ends the rollback window; ${name} is then cloned again automatically.`,
    };
  return state.link?.own.data?.upgradedFrom?.systemIdentifier === other.systemIdentifier
    ? {
        text: `The site ${name} still has PostgreSQL ${other.major}, and will be cloned again from this site. ${noSite}${unheard}`,
        hint: `'guacamole status' on ${name} shows its progress, or what it waits for.`,
      }
    : {
        text: `The site ${name} keeps its data of PostgreSQL ${other.major}, and cannot replicate from this site with that data. ${noSite}${unheard}`,
        hint: `'guacamole status' on ${name} shows which data exists only there, and how to resume replication.`,
      };
}

function ofFollower(snapshot: ClusterSnapshot, name: string, other: SiteData): Apart {
  const { state } = snapshot;
  const wayBack = wayBackHere(state);
  if (wayBack !== null)
    return {
      text: `The site ${name} was upgraded to PostgreSQL ${wayBack.to} at ${toInstant(wayBack.from.atMs)}. This site keeps its old data for a rollback, ${howWhole(walOf(snapshot), wayBack.from)}. It serves reads from that data, and receives no WAL.`,
      hint: `This site is cloned again automatically after 'guacamole postgres finish' on ${name}, or at ${toInstant(wayBack.untilMs)}.`,
    };
  const headId = state.following?.headId ?? snapshot.selfId;
  const head = memberName(state, headId);
  const status = isUnreachable(snapshot, headId) ? null : statusOf(snapshot, headId);
  const how =
    status === null
      ? `${head} does not answer`
      : status.source?.primary === null
        ? `${head} cannot reach a primary there to clone`
        : status.work?.kind === "clone"
          ? `${head} is cloning it`
          : `${head} has yet to clone it (${status.detail ?? status.reason})`;
  const keepers = state.members.filter(({ id }) => {
    const seen = isUnreachable(snapshot, id) ? null : statusOf(snapshot, id);
    return seen !== null && hasOwnData(state, seen);
  });
  const kept =
    keepers.length === 0
      ? "No reachable member has this site's old data"
      : `Until that clone is complete, this site keeps its old data on ${keepers.map((each) => each.name).join(", ")}, and receives no WAL`;
  return {
    text: `The site ${name} has PostgreSQL ${other.major}, and ${how}. ${kept}.`,
    hint:
      status?.source?.primary === null
        ? `The clone continues when ${name} is back. If that site is lost, 'guacamole site promote --dry-run' shows what a promotion would lose.`
        : `${BY_ITSELF} The other members are then cloned from ${head}.`,
  };
}

/** Describes how much of the WAL from before the upgrade the standby cluster has. */
function howWhole(kept: Position | null | undefined, { history, endLsn }: UpgradedFrom): string {
  if (kept == null) return "with WAL up to an unknown position";
  if (kept.timeline !== history.timeline)
    return `with WAL that ends on timeline ${kept.timeline}, not ${history.timeline}`;
  return kept.lsn > endLsn
    ? "with every commit from before the upgrade"
    : `without the last ${renderBytes(Math.max(1, endLsn - kept.lsn))} of WAL from before the upgrade`;
}
