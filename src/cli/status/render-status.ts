import type { ArchiveDocument } from "../../api/backup/archive-documents.ts";
import { renderProgress } from "../../api/history/operation-words.ts";
import { toSecond } from "../../api/http/instant.ts";
import type { MemberDocument } from "../../api/members/member-documents.ts";
import type { ClusterDocument, ScheduledSwitchoverDocument } from "../../api/status/cluster-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { renderJob } from "../backup/render-jobs.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";

/** `guacamole status`: a line about the cluster, a row for each member, then everything that needs attention. */
export function renderStatus(cluster: ClusterDocument): string {
  return `${headline(cluster)}\n\n${renderMembers(cluster.members)}${footnotes(cluster)}`;
}

function headline(cluster: ClusterDocument): string {
  const { reign, site } = cluster;
  const parts = [
    `cluster ${cluster.name}`,
    ...(cluster.isDrill === true ? ["DRILL: no archive, no backups"] : []),
    ...(site?.role === "standby"
      ? [`follows ${site.other ?? site.source ?? "a primary elsewhere"}`, "read-only"]
      : [
          reign === null ? "no primary yet" : `primary ${reign.primary}`,
          renderWritable(cluster),
          renderDurability(cluster),
        ]),
    ...cluster.pauses.map((reason) => `automatic failover PAUSED: ${reason}`),
    ...(cluster.raft.leader === null ? ["NO failover: too few members reach each other"] : []),
  ];
  return withoutControls(parts.join(" · "));
}

/** PostgreSQL may work where guacamole does not answer. */
function renderWritable({ isWritable, isCutOff, freshness, reign, members }: ClusterDocument): string {
  if (!isWritable)
    return isCutOff === true ? `NOT writable as far as ${freshness.answeredBy} can tell` : "NOT writable";
  const primary = members.find(({ name }) => name === reign?.primary);
  if (primary?.state !== "unreachable") return "writable";
  const forMs = primary.seenAgoMs === null ? "" : ` for ${Math.round(primary.seenAgoMs / 1000)} s`;
  return `writable, but guacamole on ${primary.name} has not answered${forMs}`;
}

/** How many standbys a commit waits for. */
function renderDurability({ reign, durability }: ClusterDocument): string {
  if (durability.mode === "async") return "asynchronous";
  if (reign === null) return `synchronous: ${durability.synchronousStandbys}`;
  if (reign.cohort.k === 0) return "commits wait for no standby";
  return `synchronous: any ${reign.cohort.k} of ${reign.cohort.standbys.join(", ")}`;
}

/** One row per member. */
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
      renderReason(member, members.find(({ role }) => role === "primary")?.name),
    ]),
  );
}

function renderReason(member: MemberDocument, primary: string | undefined): string {
  const { work, follows } = member;
  // Its last report is outdated.
  if (member.state === "unreachable") return "no answer";
  const reason = [member.reason, member.detail].filter((each) => each !== null && each !== "").join(": ");
  const isCascaded = member.reason === "streaming" && follows != null && follows !== primary;
  const base = isCascaded ? `${reason} from ${follows}` : reason;
  if (work === null) return base;
  const done = renderProgress(work);
  return [base, `${work.kind} ${work.phase}`, done].filter((each) => each !== "").join(" · ");
}

function footnotes(cluster: ClusterDocument): string {
  const { decision } = cluster;
  const notes = [
    cluster.pauses.length === 0 ? null : "'guacamole resume' turns automatic failover on again",
    cluster.site === undefined || cluster.warnings.some(({ text }) => text === cluster.site?.text)
      ? null
      : cluster.site.text,
    cluster.site?.readiness?.text ?? null,
    cluster.isWritable || cluster.site?.role === "standby"
      ? null
      : `not writable${renderSince(cluster)}: ${cluster.writableReason}`,
    cluster.isCutOff === true
      ? `${cluster.freshness.answeredBy} is cut off from a majority. If those members run, they may have another primary: run 'guacamole status' on their hosts`
      : null,
    decision === null || decision.reason === "steady" ? null : `now: ${decision.text}`,
    decision?.wayOut == null ? null : `what helps: ${decision.wayOut}`,
    cluster.reign?.fence == null
      ? null
      : `reason for the failover: ${cluster.reign.fence.reason} ('guacamole history list' has the details)`,
    cluster.switchover === null
      ? null
      : `switchover to ${cluster.switchover.to}: ${cluster.switchover.phase}`,
    ...cluster.warnings.map(({ text, hint }) => `warning: ${text}${hint === null ? "" : `\n  ${hint}`}`),
    // Absent in the answer of a member of release 0.2.0.
    ...(cluster.advice ?? []).map(({ text, hint }) => `advice: ${text}\n  ${hint}`),
    cluster.scheduledSwitchover == null ? null : renderScheduled(cluster.scheduledSwitchover),
    renderPoolers(cluster.members),
    cluster.archive == null ? null : renderArchive(cluster.archive),
    cluster.backup == null ? null : renderJob("backup", cluster.backup),
    cluster.rehearsal == null ? null : renderJob("restore test", cluster.rehearsal),
    // Members of release 0.2.0 do not send this field.
    cluster.upgradeFinishesAt == null
      ? null
      : `every member is upgraded; a downgrade is possible until ${cluster.upgradeFinishesAt} ('guacamole upgrade')`,
    ...cluster.runningOperations.map((id) => `operation ${id} is running: 'guacamole operation show ${id}'`),
    ...cluster.members
      .filter(({ pendingRestart }) => pendingRestart.length > 0)
      .map(
        ({ name, pendingRestart }) =>
          `${name}: pending restart for ${pendingRestart.join(", ")} ('guacamole restart --pending-only')`,
      ),
    cluster.members.some(({ pendingRestart }) => pendingRestart.length > 0)
      ? (cluster.restartWindow?.text ?? null)
      : null,
    ...cluster.members
      .filter(({ seenAgoMs }) => seenAgoMs !== null && seenAgoMs > 3000)
      .map(
        ({ name, seenAgoMs }) =>
          `${name} has not answered for ${Math.round((seenAgoMs ?? 0) / 1000)} s: is its host up, and does guacamole run there ('systemctl status guacamole')?`,
      ),
  ].filter((note) => note !== null);
  return notes.length === 0
    ? ""
    : `\n${notes.map((note) => `${note.split("\n").map(withoutControls).join("\n")}\n`).join("")}`;
}

/** Members of earlier releases do not say. */
function renderSince({ unwritableSince: since }: ClusterDocument): string {
  return since == null ? "" : ` ${since.isExact ? "since" : "at least since"} ${since.at}`;
}

function renderPoolers(members: readonly MemberDocument[]): string | null {
  const poolers = members.flatMap(({ name, pooler }) => {
    if (pooler === undefined) return [];
    const { state, clients, waiting } = pooler;
    const waits = waiting ? `, ${waiting} waiting` : "";
    return `${name} ${state}${clients ? ` (${clients} client${clients === 1 ? "" : "s"}${waits})` : ""}`;
  });
  return poolers.length === 0 ? null : `poolers: ${poolers.join(", ")}`;
}

/** A scheduled switchover in one line. */
export function renderScheduled({ from, to, at, by }: ScheduledSwitchoverDocument): string {
  return `a switchover from ${from} to ${to ?? "the best standby"} is scheduled for ${at}, by ${by}`;
}

function renderArchive(archive: ArchiveDocument): string {
  const { lastWal, archivedAt, waitingFiles } = archive;
  const when = archivedAt === null ? "" : `, last at ${toSecond(archivedAt)}`;
  // The archiver's time may be that of a history file, or of a file that follows a gap.
  const last = lastWal === null ? "no file is known to be archived yet" : `archived up to ${lastWal}${when}`;
  return `WAL: ${last}${waitingFiles === 0 ? "" : `; ${waitingFiles} waiting to be archived`}\n${renderRestorable(archive)}`;
}

/** The range that was verified (later moments may be restorable too), and what is not known. A member of 0.3.0 sends no note, and has checked nothing. */
export function renderRestorable({
  restorable,
  restorableNote = "This member's release does not verify the WAL archive.",
}: Partial<Pick<ArchiveDocument, "restorable" | "restorableNote">>): string {
  if (restorable == null) return restorableNote;
  // The start is rounded up, so that the printed time is a possible target.
  const from = toSecond(Date.parse(restorable.from) + 999);
  return `Restorable from ${from}, verified up to ${toSecond(restorable.until)}. ${restorableNote}`;
}
