/** Builds the sentence that the API and the log show for each event. */
import type { EventFields, EventName, SyncStandbysFields } from "../../cluster/history/event-fields.ts";
import { isReason, REASONS } from "../../decision/reasons.ts";
import { OPERATION_LOG_SENTENCES } from "../http/line-sentences.ts";
import { authorityText, listText, switchoverTargetText } from "../http/phrases.ts";
import { nameOfOperation } from "./operation-texts.ts";

type Sentences = { readonly [Name in EventName]: (fields: EventFields[Name] & { by: string }) => string };

export const EVENT_SENTENCES: Sentences = {
  "cluster.formed": ({ member, cluster }) => `${member} formed the cluster '${cluster}'`,
  "cluster.recovered": ({ member }) => `the cluster was recovered from ${member} alone`,
  "cluster.recovery-confirmed": ({ members }) =>
    `the recovery is confirmed: members from before it are told to stop${members === "" ? "" : ` (${members})`}`,
  "cluster.feature-level": ({ level }) => `the guacamole upgrade is complete (feature level ${level})`,
  "postgres.initialize": ({ member }) => `PostgreSQL is being initialized on ${member}`,
  "postgres.initialized": ({ member }) => `initdb is done on ${member}`,
  "postgres.upgrade-begun": ({ goal, from, to }) =>
    `The ${goal === "check" ? "check of the upgrade" : goal === "rehearse" ? "trial upgrade" : "major version change"} from PostgreSQL ${from} to ${to} has begun.`,
  "postgres.major-changed": ({ from, to }) =>
    `The cluster has changed from PostgreSQL ${from} to PostgreSQL ${to}.`,
  "postgres.way-back-ended": ({ member, from, why }) =>
    `The rollback window for PostgreSQL ${from} on ${member} has ended: ${why}.`,
  "site.following": ({ member, source }) =>
    `This is a standby cluster of ${source}. ${member} clones it first.`,
  "site.source-set": ({ hosts, isAnew }) =>
    `This standby cluster now replicates from ${hosts === "" ? "the other site" : hosts}${isAnew ? ", and every member is cloned again" : ""}.`,
  "site.major-changed": ({ member, to }) =>
    `${member} has cloned the other site's PostgreSQL ${to}, which is this site's data from now on. The other members are cloned from ${member}.`,
  "site.source-moved": ({ source, timeline }) =>
    `The primary that this standby cluster replicates from is now ${source}, on timeline ${timeline}.`,
  "site.halted": ({ why }) => `This standby cluster has stopped replicating: ${why}.`,
  "site.head-moved": ({ member }) => `${member} is the standby leader: the other members stream from it.`,
  "site.promoting": ({ loss }) =>
    `This standby cluster is being promoted.${loss === null ? "" : ` Accepted data loss: ${loss}.`}`,
  "site.link-added": () => "A standby cluster may now be linked to this cluster.",
  "site.linked": ({ site }) => `The site ${site} is linked.`,
  "site.unlinked": ({ site }) => `The link${site === "" ? "" : ` to ${site}`} is removed.`,
  "site.handing-over": ({ from, site }) => `Site switchover to ${site}: the primary ${from} is stopping.`,
  "site.ceded": ({ site }) =>
    `The primary has stopped for a site switchover. No member is promoted until the site ${site} has answered.`,
  "site.refusing": ({ site, why }) => `This site has refused the site switchover from ${site}: ${why}.`,
  "site.offer-refused": ({ site }) =>
    `The site ${site} has refused the site switchover: this site stays primary.`,
  "site.reclaimed": ({ site }) =>
    `An operator has made this site primary again, although ${site} did not answer. That site may accept writes too (split brain).`,
  "site.gave-way": ({ site, isPlanned }) =>
    isPlanned
      ? `The site ${site} is the primary site now, and this site is its standby cluster.`
      : `The site ${site} was promoted, so this site is demoted to its standby cluster. Commits that ${site} lacks are kept as diverged WAL: see 'guacamole member forks NAME'.`,
  "primary.fenced": ({ member, reason }) =>
    `${member} is being replaced as primary (${reason})${isReason(reason) && reason !== "switchover" ? `: ${REASONS[reason]}` : ""}`,
  "primary.appointed": ({ member, position }) =>
    `${member} is chosen for promotion${position === null ? "" : `, at timeline ${position.replace(":", ", LSN ")}`}`,
  "primary.promoted": ({ member, timeline }) => `${member} was promoted to primary, on timeline ${timeline}`,
  "primary.resumed": ({ member }) =>
    `${member} runs again as primary after a clean stop, and has kept its unlogged tables`,
  "cohort.changing": (syncStandbys) => `commits will ${commitWaitText(syncStandbys)}`,
  "cohort.changed": (syncStandbys) => `commits ${commitWaitText(syncStandbys)}`,
  "member.data-ready": ({ member }) => `${member} has a complete copy of the data`,
  "member.reinitialize": ({ member, by }) => `${by} asked to reinitialize ${member}`,
  "member.joined": ({ member, replaces }) =>
    `${member} joined the cluster${replaces === undefined ? "" : ", and replaces a former member"}`,
  "member.voting": ({ member, voting, by }) =>
    `${by} set the Raft vote of ${member}: ${VOTING_TEXTS[voting]}`,
  "member.moved": ({ member, apiAddress, postgresAddress }) =>
    `${member} has new addresses: API ${apiAddress}, PostgreSQL ${postgresAddress}`,
  "member.tags": ({ member, by }) => `${by} changed the tags of ${member}`,
  "member.removing": ({ member, by }) => `${member} is being removed, at the request of ${by}`,
  "member.removed": OPERATION_LOG_SENTENCES["member.removed"],
  "member.erased": ({ member }) => `${member} has erased the cluster's secrets from its disk`,
  "member.stopping": ({ member, by, reason, isHostAway }) =>
    `${by} ${isHostAway ? `takes the host of ${member} out of service` : `stops PostgreSQL on ${member}`}${reason === null ? "" : `: ${reason}`}`,
  "member.starting": ({ member, by }) => `${by} starts PostgreSQL on ${member}`,
  "host-operation.begun": (fields) =>
    `${OPERATION_LOG_SENTENCES["host-operation.begun"](fields)}, started by ${fields.by}`,
  "host-operation.cancelled": ({ member, kind, by }) =>
    `${by} cancelled the ${nameOfOperation({ kind })} on ${member}`,
  "join-token.created": ({ by }) => `${by} created a join token`,
  "token.created": ({ scope, by }) => `${by} created a token with scope ${scope}`,
  "token.revoked": ({ scope, by }) => `${by} revoked a token with scope ${scope}`,
  "switchover.begun": ({ from, to, isScheduled, by }) =>
    `switchover from ${from} to ${to}, ${isScheduled ? "as scheduled by" : "started by"} ${by}`,
  "switchover.aborted": ({ reason }) => `the switchover was cancelled: ${reason}`,
  "switchover.scheduled": ({ from, to, by }) =>
    `${by} scheduled a switchover from ${from} to ${switchoverTargetText(to)}`,
  "switchover.unscheduled": ({ from, to, by }) =>
    `${by} cancelled the scheduled switchover from ${from} to ${switchoverTargetText(to)}`,
  "switchover.not-done": ({ from, to, reason }) =>
    `the scheduled switchover from ${from} to ${switchoverTargetText(to)} was not done: ${reason}`,
  "operation.succeeded": ({ kind, detail }) => `the ${nameOfOperation({ kind })} succeeded: ${detail}`,
  "operation.failed": ({ kind, detail }) => `the ${nameOfOperation({ kind })} failed: ${detail}`,
  "restart.planned": ({ members, by }) => `${by} started a rolling restart of PostgreSQL on ${members}`,
  "restart.member": OPERATION_LOG_SENTENCES["restart.member"],
  "restart.member-back": ({ detail }) => detail,
  "restart.paused": OPERATION_LOG_SENTENCES["restart.paused"],
  "restart.resumed": OPERATION_LOG_SENTENCES["restart.resumed"],
  "restart.cancelled": OPERATION_LOG_SENTENCES["restart.cancelled"],
  "authority.replacing": ({ fingerprint }) =>
    `the cluster's CA is being replaced by ${authorityText(fingerprint)}`,
  "authority.signing": OPERATION_LOG_SENTENCES["authority.signing"],
  "authority.replaced": OPERATION_LOG_SENTENCES["authority.replaced"],
  "authority.held": OPERATION_LOG_SENTENCES["authority.held"],
  "authority.resumed": OPERATION_LOG_SENTENCES["authority.resumed"],
  "authority.cancelled": OPERATION_LOG_SENTENCES["authority.cancelled"],
  "spec.changed": ({ by, generation }) => `${by} changed the settings (spec version ${generation})`,
  "spec.declared": ({ by, names, unnamed, generation }) =>
    `${by} changed or dropped managed roles or databases: ${listText(names, unnamed)} (spec version ${generation})`,
  "failover.paused": ({ by, reason }) => `${by} paused automatic failover: ${reason}`,
  "failover.resumed": ({ by, left }) =>
    left === 0
      ? `${by} resumed automatic failover`
      : `automatic failover stays paused: ${left === 1 ? "another pause is" : `${left} other pauses are`} still in effect`,
  "failover.loss-accepted": ({ by, member, position }) =>
    `${by} accepted the loss of commits after ${position}, which ${member} does not have`,
  "break-glass.requested": ({ by, reason }) => `${by} asks for break-glass access: ${reason}`,
  "break-glass.approved": ({ grant, by }) => `${by} approved break-glass access ${grant}`,
  "break-glass.opened": ({ grant, asker, address }) =>
    `break-glass access ${grant} is open, for ${asker} from ${address}`,
  "break-glass.extended": ({ grant, by }) => `${by} extended break-glass access ${grant}`,
  "break-glass.ended": ({ grant, why }) => `break-glass access ${grant} has ended: ${why}`,
  "break-glass.local-opened": ({ who, member, reason }) =>
    `${who} took superuser access on the host of ${member}: ${reason}`,
  "break-glass.local-closed": ({ who, member }) =>
    `${who} ended the superuser access on the host of ${member}`,
  "break-glass.left-behind": ({ role, names }) =>
    `while ${role} existed, these roles got the rights of a superuser, and still have them: ${names}`,
  "declared.corrected": ({ names, unnamed }) =>
    `the primary differed from what the spec requires, and guacamole has corrected that: ${listText(names, unnamed)}`,
  "role.dropped": ({ names, unnamed }) =>
    `managed roles were dropped, as the spec asks: ${listText(names, unnamed)}`,
  "role.certificate": ({ role, by }) => `${by} issued a certificate for the role ${role}`,
  "role.certificate-revoked": ({ role, unnamed, count, by }) =>
    `${by} revoked ${count === 1 ? "a certificate" : `${count} certificates`} of ${listText(role, unnamed)}`,
  "replay.freed": (fields) =>
    `commits waited for the replay on ${fields.member}, so ${unblockedReplayText(fields)}`,
  "pooler.deallocate-failed": ({ member, role, statement, isMoved }) =>
    `DEALLOCATE ${statement} of ${role === null ? "an unknown role" : `the pooled role ${role}`} has failed on ${member}, so commits may be lost${isMoved ? ": the role is moved to session pooling" : ""}`,
  "backup.expired": ({ backups, count, walBefore }) => {
    const backupTexts = count === 0 ? [] : [`the ${count === 1 ? "backup" : "backups"} ${backups}`];
    const walTexts = walBefore === null ? [] : [`the WAL before ${walBefore}`];
    return `the retention has removed ${[...backupTexts, ...walTexts].join(", and ")}`;
  },
  "warning.begun": ({ text }) => text,
  "warning.ended": ({ text }) => `Resolved: ${text}`,
  "hook.ran": (fields) => hookText(fields, "ran"),
  "hook.failed": (fields) => hookText(fields, "failed"),
  "config.drift": (fields) => `${driftText(fields)}: it stays, and overrides the settings of the cluster`,
  "config.drift-undone": (fields) => `${driftText(fields)}: it was undone`,
};

/** Describes what commits wait for, such as `wait for any 1 of the synchronous standbys m2, m3`. */
function commitWaitText({ standbys, k, isLeased }: SyncStandbysFields): string {
  if (isLeased) return "wait for no standby: replication is asynchronous";
  if (k === 0)
    return `wait for no standby${standbys && ` (candidates for synchronous standby: ${standbys})`}`;
  if (standbys === "") return "wait until a standby streams";
  return `wait for ${k === 1 && !standbys.includes(",") ? `the synchronous standby ${standbys}` : `any ${k} of the synchronous standbys ${standbys}`}`;
}

const VOTING_TEXTS = {
  auto: "it votes if that makes the quorum safer",
  voter: "it votes",
  learner: "it does not vote",
} as const;

function unblockedReplayText({ how, sessions, count }: EventFields["replay.freed"]): string {
  if (how === "resume") return "guacamole ended its pause";
  if (how === "restart")
    return "guacamole stopped PostgreSQL there to start it again: nothing else unblocked the replay";
  return `guacamole ended ${count === 1 ? "a session" : `${count} sessions`} there: ${sessions}`;
}

function hookText({ hook, member, detail }: EventFields["hook.ran"], what: "ran" | "failed"): string {
  return `the hook ${hook} of ${member} ${what}${detail && `: ${detail}`}`;
}

function driftText({ place, names, member }: EventFields["config.drift"]): string {
  return place === "file"
    ? `${names} was changed manually on ${member}`
    : `ALTER SYSTEM sets ${names} on ${member}`;
}
