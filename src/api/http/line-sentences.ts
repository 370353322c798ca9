/** The sentence for each code that can appear in an operation's log. */
import type { LineCode, LineFields, OperationLine } from "../../cluster/history/operation-lines.ts";
import { authorityText, formatByCode, switchoverTargetText, unknownCodeText } from "./phrases.ts";

const HOST_WORK_PHRASES = {
  backup: "makes a backup",
  restore: "restores a backup",
  "restore-adopt": "is to become primary with restored data",
  "restore-forget": "removes the data that a restore has kept",
  rehearsal: "runs a restore test",
  "restore-find": "searches the WAL",
  "restore-open": "opens a temporary copy",
} as const;

export const OPERATION_LOG_SENTENCES: { readonly [Code in LineCode]: (fields: LineFields[Code]) => string } =
  {
    "initialize.begun": ({ member }) => `building a new PostgreSQL cluster, first on ${member}`,
    "take-over.begun": ({ member }) => `taking over the PostgreSQL on ${member}`,
    "reinitialize.begun": ({ member }) => `rebuilding ${member}`,
    "reinitialize.superseded": ({ by }) =>
      `${by} has requested a clone of the primary instead, in a new operation`,
    "switchover.begun": ({ from, to }) => `switching over from ${from} to ${to}`,
    "switchover.due": ({ from, to }) =>
      `the scheduled switchover from ${from} to ${switchoverTargetText(to)} is due`,
    "switchover.not-done": ({ reason }) => `the switchover was not done: ${reason}`,
    "switchover.appointed": ({ member }) => `${member} is chosen for promotion`,
    "switchover.other-appointed": ({ member }) =>
      `${member} is chosen for promotion instead: the target was behind, or did not confirm in time that it had stopped replicating`,
    "follow.begun": ({ member, source }) =>
      `${member} clones ${source}, and any other members clone ${member}`,
    "promotion.begun": ({ loss }) =>
      `this site is being promoted${loss === null ? "" : `. Accepted loss: ${loss}`}`,
    "upgrade.checking": ({ from, to }) => `every host checks the upgrade from PostgreSQL ${from} to ${to}`,
    "upgrade.rehearsing": () => "the checks have passed; a copy is made and upgraded",
    "upgrade.stopping": ({ member }) => `the checks have passed; ${member} stops`,
    "upgrade.upgrading": ({ member }) => `pg_upgrade runs on ${member}`,
    "upgrade.relinking": ({ tookMs }) =>
      `pg_upgrade took ${(tookMs / 1_000).toFixed(1)} s; the standbys hard-link their files`,
    "upgrade.committed": ({ to }) => `the cluster uses the upgraded data of PostgreSQL ${to} from now on`,
    "upgrade.serving": ({ to, member, pauseMs }) =>
      `PostgreSQL ${to} accepts writes on ${member}${pauseMs === null ? "" : `, after a downtime of ${(pauseMs / 1_000).toFixed(1)} s`}`,
    "upgrade.undoing": ({ from, why }) => `returning to PostgreSQL ${from}: ${why}`,
    "rollback.begun": ({ from, member }) =>
      `PostgreSQL ${from} stops, so that ${member} can take over with the data from before the upgrade`,
    "handover.begun": ({ from, site }) => `${from} stops for the site switchover to ${site}`,
    "handover.ceded": ({ site }) =>
      `the primary has stopped; no member is promoted until ${site} has answered`,
    "handover.taken": ({ site }) =>
      `${site} has received all WAL, and takes over; this site becomes its standby cluster`,
    "handover.refused": ({ site }) =>
      `${site} did not receive all WAL in time, and has refused to take over; this site stays the primary site`,
    "handover.not-offered": ({ member }) =>
      `the primary did not stop cleanly, so this site stays the primary site, with ${member} as primary`,
    "site.gave-way": ({ site }) => `${site} was promoted, so this site is demoted to its standby cluster`,
    "member.removing": ({ member }) =>
      `${member} is being removed: commits stop waiting for it first, then it leaves the Raft group`,
    "member.removed": ({ member }) => `${member} is removed`,
    "member.needed-as-primary": ({ member }) =>
      `${member} stays: it had to become primary, because no other member had every acknowledged commit`,
    "member.stopping": ({ member }) =>
      `PostgreSQL on ${member} is to be stopped, once no commit relies on it`,
    "member.starting": ({ member }) => `PostgreSQL on ${member} is being started`,
    "member.otherwise": ({ by }) => `${by} has reversed this stop or start with a later request`,
    "host-operation.begun": ({ member, kind, detail }) =>
      `${member} ${HOST_WORK_PHRASES[kind]}${detail === "" ? "" : `: ${detail}`}`,
    "host-operation.cancelled": ({ member, by }) => `${by} cancelled it; ${member} is to stop the work`,
    "restart.planned": ({ members }) => `PostgreSQL is to be restarted on ${members}`,
    "restart.member": ({ member, method }) =>
      `PostgreSQL on ${member} is being restarted${method === "in-place" ? " in place" : ""}`,
    "restart.paused": ({ by }) => `${by} paused the restart: no further member is restarted`,
    "restart.resumed": ({ by }) => `${by} resumed the restart`,
    "restart.cancelled": ({ by, waitsFor }) =>
      `${by} cancelled the restart${waitsFor === null ? "" : `; ${waitsFor}, which is being restarted, comes back first`}`,
    "authority.replacing": ({ fingerprint, isHeld }) =>
      `CA ${authorityText(fingerprint)} was created: every member will trust it beside the old one${isHeld ? ", and members do not use it before 'guacamole certificates resume'" : ""}`,
    "authority.signing": ({ fingerprint, endedJoinTokens }) =>
      `every member trusts both CAs: ${authorityText(fingerprint)} signs certificates from now on${describeExpiredJoinTokens(endedJoinTokens)}`,
    "authority.replaced": ({ fingerprint, cancelledBy }) =>
      `${cancelledBy === null ? "" : `${cancelledBy} cancelled the replacement; `}no certificate of CA ${authorityText(fingerprint)} is in use: it is not trusted from now on`,
    "authority.held": ({ by }) => `${by} paused the replacement of the CA: no further step begins`,
    "authority.resumed": ({ by }) => `${by} resumed the replacement of the CA`,
    "authority.cancelled": ({ by, wasSigning, endedJoinTokens }) =>
      wasSigning
        ? `${by} cancelled the replacement of the CA: the old one signs certificates again${describeExpiredJoinTokens(endedJoinTokens)}`
        : `${by} cancelled the replacement of the CA: the new one has signed nothing`,
    "cluster.recovering": ({ member, clusterId, was }) =>
      `${member} continues alone as cluster ${clusterId}, formerly ${was}`,
    "cluster.member-lost": ({ member }) => `${member} is no longer a member`,
    "cluster.recovered": ({ member, isAbandoned }) =>
      isAbandoned
        ? "the primary was another member, or was being replaced: nothing is promoted until an operator chooses"
        : `${member} is the only member`,
    "operation.left-behind": () =>
      "this operation was abandoned when the cluster was recovered from one member",
    "operation.listed-again": () => "this operation is still running; the beginning of its log was not kept",
  };

function describeExpiredJoinTokens(count: number): string {
  if (count === 0) return "";
  const expired = count === 1 ? "a join token has" : `${count} join tokens have`;
  return `; ${expired} expired with the old CA: 'guacamole member add' creates another`;
}

/**
 * Returns the text of a line in an operation's log. A line that was stored with its own message keeps it.
 */
export function operationLineText(line: OperationLine): string {
  if (line.message !== undefined) return line.message;
  return (
    formatByCode<string>(OPERATION_LOG_SENTENCES, line.code, line.fields) ??
    unknownCodeText(line.code, line.fields)
  );
}
