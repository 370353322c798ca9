import type { ArchiveDocument } from "../../api/backup/archive-documents.ts";
import { explainPendingNames } from "../../api/failover/cancel-hold-texts.ts";
import { renderProgress } from "../../api/history/operation-texts.ts";
import { toWholeSecondInstant } from "../../api/http/instant.ts";
import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { ClusterDocument, ScheduledSwitchoverDocument } from "../../api/status/cluster-documents.ts";
import { type WorstProblem, worstWarning } from "../../api/status/worst-warning.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { STANDBY_LIMITS } from "../../cluster/parameters/parameter-rules.ts";
import { foreignDataRemedyOf } from "../../cluster/status/missing-data.ts";
import { renderJob } from "../backup/render-jobs.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";
import { warningsInOutage } from "./outage-warnings.ts";

/**
 * Renders `guacamole status`: the most severe problem, a recent failover, a line about the cluster, a row for
 * each member, and then everything that needs attention.
 *
 * @param isVerbose adds the lines about poolers and backups even if they only show that all is well,
 * and the advice that is held back in an outage.
 */
export function renderStatus(cluster: ClusterDocument, isVerbose = false): string {
  const worst = worstProblemOf(cluster);
  const failover = cluster.recentFailover;
  const leadingLines = [
    ...(worst === null || isBeingSetUp(cluster) ? [] : [renderVerdict(worst)]),
    ...(failover == null
      ? []
      : [
          `${isLaterOutage(cluster, failover.at) ? "Earlier: " : ""}${failover.text} Details: 'guacamole history show ${failover.number}'`,
        ]),
  ];
  const top = leadingLines.length === 0 ? "" : `${renderLines(leadingLines)}\n`;
  return `${top}${renderHeadline(cluster)}\n\n${renderMembers(cluster.members)}${renderFootnotes(cluster, isVerbose)}`;
}

/** Checks whether writes have stopped, or are in doubt, for another reason than the failover at this time. */
function isLaterOutage({ unwritableSince, isWritableUnknown }: ClusterDocument, failoverAt: string): boolean {
  if (isWritableUnknown) return true;
  return unwritableSince != null && Date.parse(unwritableSince.at) > Date.parse(failoverAt);
}

/**
 * Checks whether the cluster has not been initialized yet. It accepts no writes then, but that is no reason
 * for an alarm.
 */
const isBeingSetUp = ({ reign, site }: ClusterDocument) => reign === null && site === undefined;

/** Returns the cluster's most severe problem, or null if nothing is wrong. */
export function worstProblemOf(cluster: ClusterDocument): WorstProblem | null {
  const worst = worstWarning(cluster);
  // A stopped member beside a sound primary must wake nobody, so doubt alone is only a warning.
  if (cluster.isWritableUnknown && !(cluster.isWritable && worst?.severity === "critical"))
    return {
      severity: cluster.isWritable ? "warning" : "critical",
      text: `unknown whether writes continue: ${cluster.writableReason}`,
    };
  if (cluster.isWritable || cluster.site?.role === "standby") return worst;
  const caveat = cluster.isCutOff ? ` (as far as ${cluster.freshness.answeredBy} can tell)` : "";
  return {
    severity: "critical",
    text: `not writable${renderOutageStart(cluster)}: ${cluster.writableReason}${caveat}`,
  };
}

/** Renders a problem with its severity as a prefix, such as `CRITICAL: …`. */
export function renderVerdict({ severity, text }: Readonly<Record<"severity" | "text", string>>): string {
  return withoutControls(`${severity.toUpperCase()}: ${text}`);
}

/** Summarizes the cluster in one line. */
export function renderHeadline(cluster: ClusterDocument): string {
  const { reign, site } = cluster;
  const parts = [
    `cluster ${cluster.name}`,
    ...(cluster.isDrill === true ? ["DRILL: a copy of another cluster"] : []),
    ...(site?.role === "standby"
      ? [`standby cluster of ${site.other ?? site.source ?? "a remote primary"}`, "read-only"]
      : [
          reign === null ? "no primary yet" : `primary ${reign.primary}`,
          renderWritable(cluster),
          renderDurability(cluster),
        ]),
    ...cluster.pauses.map((reason) => `automatic failover PAUSED: ${reason}`),
    ...(cluster.raft.leader === null ? ["NO failover: no Raft leader"] : []),
  ];
  return withoutControls(parts.join(" · "));
}

function renderWritable({ isWritable, isWritableUnknown, isCutOff, freshness }: ClusterDocument): string {
  if (isWritableUnknown) return "writes UNKNOWN";
  if (isWritable) return "writable";
  return isCutOff === true ? `NOT writable as far as ${freshness.answeredBy} can tell` : "NOT writable";
}

function renderTimeSinceContact({ seenAgoMs }: MemberDocument): string {
  return seenAgoMs === null ? "" : ` for ${Math.round(seenAgoMs / 1000)} s`;
}

/** Renders the replication mode, with the number of standbys that a commit waits for. */
function renderDurability({ reign, durability }: ClusterDocument): string {
  if (durability.mode === "async") return "asynchronous";
  if (reign === null) return `synchronous: ${durability.synchronousStandbys}`;
  if (reign.cohort.k === 0) return "commits wait for no standby";
  if (reign.cohort.standbys.length === 0) return "synchronous, but no standby is left";
  return `synchronous: any ${reign.cohort.k} of ${reign.cohort.standbys.join(", ")}`;
}

/** Renders a table with one row for each member. */
export function renderMembers(members: readonly MemberDocument[]): string {
  return renderTable(
    ["member", "role", "state", "address", "timeline", "lag", "reason"],
    members.map((member) => [
      member.name,
      member.role,
      member.state,
      member.postgresAddress ?? "-",
      member.timeline === null ? "-" : String(member.timeline),
      member.lagBytes === null ? "-" : renderBytes(member.lagBytes),
      renderReason(member, members.find(({ role }) => role === "primary")?.name) + renderReplayLag(member),
    ]),
  );
}

/** Checks whether the warning about the missing module says all that the member's pending restart would. */
function isRestartWarnedOf(
  { pendingRestart, pendingCancelHold }: MemberDocument,
  warnings: ClusterDocument["warnings"],
): boolean {
  const isOnlyForModule = pendingCancelHold === "load" && pendingRestart.length === 1;
  return isOnlyForModule && warnings.some(({ code }) => code === "cancels-unheld");
}

/** Advises on a limit that is pending on only some servers, which restarts alone may not settle. */
function renderUnevenLimit(members: readonly MemberDocument[]): string | null {
  const servers = members.filter(({ postgresVersion }) => postgresVersion != null);
  const limit = STANDBY_LIMITS.find(
    (name) => new Set(servers.map(({ pendingRestart }) => pendingRestart.includes(name))).size > 1,
  );
  return limit === undefined
    ? null
    : `if the members' own files differ in ${limit}, choose one value: 'guacamole config set ${limit}=VALUE --restart'`;
}

/** A shorter replay lag is normal on a standby of a busy primary. */
const REPLAY_LAG_SHOWN_MS_MIN = 1_000;

/** Renders the replay lag, which the column `lag` does not show, because it counts the WAL not yet received. */
function renderReplayLag({ lagBytes, replayLagBytes, replayLagMs }: MemberDocument): string {
  if (replayLagBytes == null || replayLagBytes <= (lagBytes ?? 0)) return "";
  if (replayLagMs == null || replayLagMs < REPLAY_LAG_SHOWN_MS_MIN) return "";
  return `; replay lag ${renderBytes(replayLagBytes)}, ${Math.floor(replayLagMs / 1_000)} s`;
}

function renderReason(member: MemberDocument, primary: string | undefined): string {
  const { work, follows } = member;
  // The last status of an unreachable member is outdated, so its reason is not shown.
  if (member.state === "unreachable") {
    const doubt = member.hasOpenStream ? "replication is still connected" : "down or cut off";
    return `no response${renderTimeSinceContact(member)}; ${doubt}`;
  }
  const reason = [member.reason, member.detail].filter((each) => each !== null && each !== "").join(": ");
  const isCascaded = member.reason === "streaming" && follows != null && follows !== primary;
  const base = isCascaded ? `${reason} from ${follows}` : reason;
  if (work === null || member.state === "unknown") return base;
  const progressText = renderProgress(work);
  return [base, `${work.kind} ${work.phase}`, progressText].filter((each) => each !== "").join(" · ");
}

/** Advises a clone only while another member runs as the primary, which has the data to clone. */
function renderMissingData(
  { members }: ClusterDocument,
  { name, state, reason }: MemberDocument,
): string | null {
  const hasPrimary = members.some((each) => each.state === "running");
  if (!hasPrimary || state !== "empty" || reason !== "data-directory-missing") return null;
  return `missing data: If the volume of ${name} is not mounted, mount it. Otherwise run 'guacamole member reinit ${name}'.`;
}

function renderFootnotes(cluster: ClusterDocument, isVerbose: boolean): string {
  const { decision, archive, backup, rehearsal } = cluster;
  const isOutage = !cluster.isWritable && cluster.reign !== null && cluster.site?.role !== "standby";
  const warnings = isOutage ? warningsInOutage(cluster.warnings) : cluster.warnings;
  const advice = isOutage && !isVerbose ? [] : cluster.advice;
  const notes = [
    cluster.pauses.length === 0 ? null : "'guacamole resume' turns automatic failover on again",
    cluster.site === undefined || cluster.warnings.some(({ text }) => text === cluster.site?.text)
      ? null
      : cluster.site.text,
    cluster.site?.readiness?.text ?? null,
    isBeingSetUp(cluster) ? `not writable: ${cluster.writableReason}` : null,
    cluster.isCutOff === true
      ? `${cluster.freshness.answeredBy} cannot reach a majority of the members. If those are running, they may have another primary: run 'guacamole status' on their hosts`
      : null,
    renderDecision(cluster, isOutage),
    decision?.wayOut == null ? null : `what to do: ${decision.wayOut}`,
    isOutage && decision?.wayOut == null ? "'guacamole explain' shows what the cluster is waiting for" : null,
    ...cluster.members
      .filter(({ state, reason }) => state === "foreign-data" && reason === "data-directory-foreign")
      .map(({ name }) => (cluster.reign === null ? null : `foreign data: ${foreignDataRemedyOf(name)}`)),
    ...cluster.members.map((member) => renderMissingData(cluster, member)),
    cluster.switchover === null
      ? null
      : `switchover to ${cluster.switchover.to}: ${cluster.switchover.phase === "stop" ? "stopping the primary" : "promoting"}`,
    ...warnings.map(({ text, hint }) => `warning: ${text}${hint === null ? "" : `\n  ${hint}`}`),
    ...advice.map(({ text, hint }) => `advice: ${text}\n  ${hint}`),
    cluster.scheduledSwitchover == null ? null : renderScheduledSwitchover(cluster.scheduledSwitchover),
    isVerbose ||
    cluster.members.some(({ pooler }) => pooler && (pooler.state !== "serving" || pooler.waiting))
      ? renderPoolers(cluster.members)
      : null,
    isVerbose && archive != null ? renderArchive(archive) : null,
    archive != null && (isVerbose || archive.restorable == null) ? renderRecoveryWindow(archive) : null,
    backup != null && (isVerbose || backup.succeeded === null) ? renderJob("backup", backup) : null,
    isVerbose && rehearsal != null ? renderJob("restore test", rehearsal) : null,
    cluster.upgradeFinishesAt === null
      ? null
      : `every member is upgraded; a downgrade is possible until ${cluster.upgradeFinishesAt} ('guacamole upgrade')`,
    ...cluster.runningOperations.map((id) => `operation ${id} is running: 'guacamole operation show ${id}'`),
    ...cluster.members
      .filter((member) => member.pendingRestart.length > 0 && !isRestartWarnedOf(member, warnings))
      .map(
        ({ name, pendingRestart, pendingCancelHold }) =>
          `${name}: pending restart for ${explainPendingNames(pendingRestart, pendingCancelHold).join(", ")} ('guacamole restart --pending-only')`,
      ),
    renderUnevenLimit(cluster.members),
    cluster.members.some(({ pendingRestart }) => pendingRestart.length > 0)
      ? (cluster.restartWindow?.text ?? null)
      : null,
  ].filter((note) => note !== null);
  return notes.length === 0
    ? ""
    : `\n${notes.map((note) => `${note.split("\n").map(withoutControls).join("\n")}\n`).join("")}`;
}

/** Renders what the Raft leader is doing, unless the first line of the status has already said why. */
function renderDecision({ decision, members }: ClusterDocument, isOutage: boolean): string | null {
  if (decision === null || decision.reason === "steady") return null;
  const hasNoData = members.every(({ role, state }) => role === "witness" || state === "empty");
  if (isOutage && (hasNoData || decision.reason === "quorum-lost")) return null;
  return `Raft leader ${decision.by}: ${decision.text}`;
}

/** Renders since when the cluster has accepted no writes. */
function renderOutageStart({ unwritableSince: since }: ClusterDocument): string {
  return since === null ? "" : ` ${since.isExact ? "since" : "at least since"} ${since.at}`;
}

function renderPoolers(members: readonly MemberDocument[]): string | null {
  const poolers = members.flatMap(({ name, pooler }) => {
    if (pooler === undefined) return [];
    const { state, clients, waiting } = pooler;
    const waitingText = waiting ? `, ${waiting} waiting` : "";
    return `${name} ${state}${clients ? ` (${clients} client${clients === 1 ? "" : "s"}${waitingText})` : ""}`;
  });
  return poolers.length === 0 ? null : `poolers: ${poolers.join(", ")}`;
}

/** Describes a scheduled switchover in one line. */
export function renderScheduledSwitchover({ from, to, at, by }: ScheduledSwitchoverDocument): string {
  return `a switchover from ${from} to ${to ?? "the best standby"} is scheduled for ${at}, by ${by}`;
}

function renderArchive(archive: ArchiveDocument): string {
  const { lastWal, archivedAt, waitingFiles } = archive;
  const when = archivedAt === null ? "" : `, last at ${toWholeSecondInstant(archivedAt)}`;
  // The time is shown only together with `lastWal`, because the archiver's last success may have been a
  // history file, or a file after a gap.
  const last = lastWal === null ? "no file is known to be archived yet" : `archived up to ${lastWal}${when}`;
  return `WAL: ${last}${waitingFiles === 0 ? "" : `; ${waitingFiles} waiting to be archived`}`;
}

/**
 * Renders the verified recovery window, and a note on what is unknown. Later moments may be restorable too.
 */
export function renderRecoveryWindow({
  restorable,
  restorableNote,
}: Pick<ArchiveDocument, "restorable" | "restorableNote">): string {
  if (restorable == null) return restorableNote;
  // The start is rounded up to a full second, so that the printed time is a valid recovery target.
  const from = toWholeSecondInstant(Date.parse(restorable.from) + 999);
  return `Restorable from ${from}, verified up to ${toWholeSecondInstant(restorable.until)}. ${restorableNote}`;
}
