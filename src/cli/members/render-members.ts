import type { ConsensusDocument } from "../../api/members/consensus-documents.ts";
import type { DivergedWalDocument, MemberDocument } from "../../api/members/member-documents.ts";
import type { UsageDocument } from "../../api/status/host-documents.ts";
import { renderBytes } from "../../base/byte-size.ts";
import { renderLines, renderTable, withoutControls } from "../client/render-table.ts";

/**
 * Renders one row per member, with its role in the Raft group. Below the table it lists each supervisor that
 * runs another release than its member.
 */
export function renderMemberList(members: readonly MemberDocument[]): string {
  const tagsOf = ({ tags }: MemberDocument) =>
    [...renderTags(tags), ...(tags.failoverPriority === 0 ? [] : [`priority ${tags.failoverPriority}`])].join(
      ", ",
    );
  const hasTags = members.some((member) => tagsOf(member) !== "");
  const table = renderTable(
    [
      "member",
      "role",
      "state",
      "vote",
      "caught up",
      "leader",
      "version",
      "certificates until",
      "ca",
      "api",
      hasTags ? "tags" : "",
    ],
    members.map((member) => [
      member.name,
      member.role,
      member.state,
      renderVote(member),
      renderCaughtUp(member),
      member.isLeader ? "*" : "",
      member.version ?? "-",
      renderCertificateExpiry(member),
      renderIssuer(member),
      member.apiAddress,
      tagsOf(member),
    ]),
  );
  const notes = members.flatMap(renderSupervisorReleaseMismatch);
  return notes.length === 0 ? table : `${table}\n${renderLines(notes)}`;
}

/** Renders one row per PostgreSQL server. */
export function renderServers(
  members: readonly (MemberDocument & { usage: UsageDocument | null })[],
): string {
  const rows = members
    .filter(({ kind }) => kind === "data")
    .map(({ name, role, postgresVersion, installedPostgresVersion: installed, replayLagMs, usage }) => [
      name,
      postgresVersion != null && installed != null && installed !== postgresVersion
        ? `${postgresVersion} (${installed} after 'guacamole restart')`
        : (postgresVersion ?? "unknown"),
      role !== "standby" ? "-" : replayLagMs == null ? "unknown" : `${Math.floor(replayLagMs / 1_000)} s`,
      usage === null ? "unknown" : `${usage.connections} of ${usage.maxConnections}`,
      usage?.sizeBytes == null ? "unknown" : renderBytes(usage.sizeBytes),
    ]);
  return renderTable(["member", "postgresql", "replay lag", "connections", "size"], rows);
}

/** Renders the tags that are set, except the failover priority. */
export function renderTags(tags: Omit<MemberDocument["tags"], "failoverPriority">): readonly string[] {
  return [
    tags.isNoFailover ? "no-failover" : "",
    tags.isNoSync ? "no-sync" : "",
    tags.isCloneSource ? "clone-source" : "",
    tags.zone === null ? "" : `zone ${tags.zone}`,
    tags.isNoLoadBalance === true ? "no-load-balance" : "",
    ...Object.entries(tags.custom ?? {}).map(([name, value]) => `${name}=${value}`),
  ].filter((tag) => tag !== "");
}

/** Renders a line if the member's supervisor runs another release than the member. */
function renderSupervisorReleaseMismatch({ name, release, supervisor }: MemberDocument): readonly string[] {
  if (supervisor == null || supervisor.whyKept === null || supervisor.release === release) return [];
  const { release: supervisorRelease, whyKept } = supervisor;
  return [`${name}: its supervisor runs release ${supervisorRelease}, the member ${release}: ${whyKept}`];
}

/** Renders `voter` or `learner`, followed by the configured vote if that differs. */
function renderVote({ vote, voting, isLeaving }: MemberDocument): string {
  if (isLeaving) return "leaving";
  const currentVote = vote === "none" ? "-" : vote;
  return voting === "auto" || voting === vote ? currentVote : `${currentVote} (configured: ${voting})`;
}

/** Renders the day on which the first of the member's certificates expires. */
function renderCertificateExpiry({ certificates }: MemberDocument): string {
  if (certificates == null) return "-";
  const { memberEndsAt, apiEndsAt, postgresEndsAt = memberEndsAt, authorityEndsAt } = certificates;
  const [first = "-"] = [memberEndsAt, apiEndsAt, postgresEndsAt, authorityEndsAt].toSorted();
  return first.slice(0, "2026-01-01".length);
}

/**
 * Renders the start of the fingerprint of the CA that signed the member's certificate. While the CA is being
 * replaced, it also shows whether the member trusts both CAs.
 */
function renderIssuer({ certificates }: MemberDocument): string {
  const issuer = certificates?.issuer;
  if (issuer == null) return "-";
  return `${issuer.slice(0, 8)}${(certificates?.trusted ?? []).length > 1 ? ", trusts both" : ""}`;
}

function renderCaughtUp({ isCaughtUp, matchLag }: MemberDocument): string {
  if (isCaughtUp === null) return "-";
  return isCaughtUp ? "yes" : `${matchLag ?? "?"} entries behind`;
}

/** Renders the output of `guacamole member forks`. */
export function renderDivergedWalList(divergedWal: readonly DivergedWalDocument[]): string {
  if (divergedWal.length === 0) return "This member has no saved diverged WAL: it was never rewound.\n";
  return divergedWal.map(renderDivergedWal).join("\n");
}

function renderDivergedWal(diverged: DivergedWalDocument): string {
  const { timeline, forkedAt, keptAt, bytes, transactionCount, transactions, problem } = diverged;
  const omittedCount = transactionCount - transactions.length;
  const heading = [
    `Diverged WAL of timeline ${timeline} after ${forkedAt} · saved ${keptAt} · ${renderBytes(bytes)} · ${transactionCount} transactions in doubt`,
    ...(problem === null ? [] : [`not read completely: ${problem}`]),
  ];
  const rows = transactions.map(({ transactionId, kind, at, lsn }) => [String(transactionId), kind, at, lsn]);
  const table = rows.length === 0 ? "" : `\n${renderTable(["transaction", "", "at", "lsn"], rows)}`;
  return `${heading.map(withoutControls).join("\n")}\n${table}${omittedCount > 0 ? `and ${omittedCount} more\n` : ""}`;
}

/** Renders the output of `guacamole consensus`. */
export function renderConsensus(consensus: ConsensusDocument): string {
  const { group } = consensus;
  const lines = [
    `leader ${consensus.leader ?? "none"} · term ${consensus.term} · committed ${consensus.commitIndex} · applied ${consensus.appliedIndex} · log ${consensus.floorIndex + 1} to ${consensus.lastIndex} · feature level ${consensus.featureLevel}`,
    `voters   ${namesOrNone(group.voters)}`,
    ...(group.outgoing.length === 0 ? [] : [`outgoing ${namesOrNone(group.outgoing)}`]),
    `learners ${namesOrNone([...group.learners, ...group.learnersNext])}`,
    ...(consensus.stateHash === null
      ? []
      : [`state    ${consensus.stateHash.hash} at ${consensus.stateHash.index}`]),
    ...(consensus.refusal === null ? [] : [`waiting: ${consensus.refusal}`]),
    ...(consensus.reason === null ? [] : [consensus.reason]),
  ];
  const heading = `${lines.map(withoutControls).join("\n")}\n`;
  if (consensus.followers.length === 0) return heading;
  const table = renderTable(
    ["member", "last entry", "entries behind", "responding", "caught up"],
    consensus.followers.map(({ name, matchIndex, lag, isActive, isCaughtUp }) => [
      name,
      String(matchIndex),
      String(lag),
      isActive ? "yes" : "NO",
      isCaughtUp ? "yes" : "no",
    ]),
  );
  return `${heading}\n${table}`;
}

export function namesOrNone(names: readonly string[]): string {
  return names.length === 0 ? "none" : names.join(", ");
}
