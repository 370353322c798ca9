/** A sentence for each event. */
import type { CohortFields, EventFields, EventName } from "../../cluster/history/event-fields.ts";
import { LINE_SENTENCES } from "../http/line-sentences.ts";
import { authorityText, cohortText, listText, targetText } from "../http/words.ts";

type Sentences = { readonly [Name in EventName]: (fields: EventFields[Name] & { by: string }) => string };

export const EVENT_SENTENCES: Sentences = {
  "cluster.formed": ({ member, cluster }) => `${member} formed the cluster '${cluster}'`,
  "cluster.recovered": ({ member }) => `the cluster was recovered from ${member} alone`,
  "cluster.recovery-confirmed": ({ members }) =>
    `the recovery is confirmed: former members are told to stop${members === "" ? "" : ` (${members})`}`,
  "cluster.feature-level": ({ level }) => `the upgrade is finished: every member uses feature level ${level}`,
  "postgres.initialize": ({ member }) => `PostgreSQL is being initialised on ${member}`,
  "postgres.initialized": ({ member }) => `initdb is done on ${member}`,
  "postgres.upgrade-begun": ({ goal, from, to }) =>
    `The change from PostgreSQL ${from} to ${to} ${goal === "check" ? "is checked" : goal === "rehearse" ? "is rehearsed" : "begins"}.`,
  "postgres.major-changed": ({ from, to }) =>
    `The cluster's data is that of PostgreSQL ${to}, instead of ${from}.`,
  "postgres.way-back-ended": ({ member, from, why }) =>
    `The way back to PostgreSQL ${from} on ${member} has ended: ${why}.`,
  "site.following": ({ member, source }) => `This cluster follows ${source}; ${member} copies it first.`,
  "site.source-set": ({ hosts, isAnew }) =>
    `The source is ${hosts === "" ? "the other site" : hosts}${isAnew ? ", and every member copies it anew" : ""}.`,
  "site.major-changed": ({ member, to }) =>
    `${member} has a whole copy of the other site's PostgreSQL ${to}, which is this site's data from now on. The other members copy it.`,
  "site.source-moved": ({ source, timeline }) =>
    `The source's primary is ${source}, on timeline ${timeline}.`,
  "site.halted": ({ why }) => `The source is not followed any further: ${why}.`,
  "site.head-moved": ({ member }) => `${member} streams from the source, and the others from ${member}.`,
  "site.promoting": ({ loss }) =>
    `This site stops following, and gets a primary.${loss === null ? "" : ` Accepted loss: ${loss}.`}`,
  "site.link-added": () => "A second site may follow this cluster.",
  "site.linked": ({ site }) => `The site ${site} is linked.`,
  "site.unlinked": ({ site }) => `The link${site === "" ? "" : ` to ${site}`} is removed.`,
  "site.handing-over": ({ from, site }) => `${from} stops, for the site ${site} to take over.`,
  "site.ceded": ({ site }) =>
    `The primary has stopped, and none is appointed until the site ${site} has answered.`,
  "site.refusing": ({ site, why }) => `This site does not take over from ${site}: ${why}.`,
  "site.offer-refused": ({ site }) => `The site ${site} does not take over, so this site goes on.`,
  "site.reclaimed": ({ site }) =>
    `This site goes on without an answer from ${site}, which may accept writes too.`,
  "site.gave-way": ({ site, isPlanned }) =>
    isPlanned
      ? `The site ${site} has taken over, and this site follows it.`
      : `The site ${site} was promoted, and this site follows it. Commits that it lacks are kept as forks.`,
  "primary.fenced": ({ epoch, member, reason }) =>
    `${member} is being replaced as primary (epoch ${epoch}): ${reason}`,
  "primary.appointed": ({ member, epoch, position }) =>
    `${member} is appointed primary of epoch ${epoch} at ${position ?? "the beginning"}`,
  "primary.promoted": ({ member, timeline }) => `${member} is promoted, on timeline ${timeline}`,
  "primary.resumed": ({ member, epoch }) =>
    `${member} runs again as primary of epoch ${epoch} after a clean stop, and has kept its unlogged tables`,
  "cohort.changing": (cohort) => `commits will ${waitText(cohort)}`,
  "cohort.changed": (cohort) => `commits ${waitText(cohort)}`,
  "member.data-ready": ({ member }) => `${member} has all data of the cluster`,
  "member.reinitialize": ({ member, by }) => `${by} rebuilds ${member}`,
  "member.joined": ({ member, replaces }) =>
    `${member} joined the cluster${replaces === undefined ? "" : " in place of the member before it"}`,
  "member.voting": ({ member, voting, by }) => `${by} set the vote of ${member}: ${VOTING[voting]}`,
  "member.moved": ({ member, apiAddress, postgresAddress }) =>
    `${member} has new addresses: API ${apiAddress}, PostgreSQL ${postgresAddress}`,
  "member.tags": ({ member, by }) => `${by} changed the tags of ${member}`,
  "member.removing": ({ member, by }) => `${member} is being removed, by ${by}`,
  "member.removed": LINE_SENTENCES["member.removed"],
  "member.erased": ({ member }) => `${member} has erased the cluster's secrets from its disk`,
  "member.stopping": ({ member, by, reason, isHostAway }) =>
    `${by} ${isHostAway ? `takes the host of ${member} out of service` : `stops PostgreSQL on ${member}`}${reason === null ? "" : `: ${reason}`}`,
  "member.starting": ({ member, by }) => `${by} starts PostgreSQL on ${member}`,
  "host-operation.begun": (fields) => `${LINE_SENTENCES["host-operation.begun"](fields)}, by ${fields.by}`,
  "host-operation.cancelled": ({ member, kind, by }) => `${by} cancelled the ${kind} on ${member}`,
  "join-token.created": ({ by }) => `${by} created a join token`,
  "token.created": ({ scope, by }) => `${by} created a token with scope ${scope}`,
  "token.revoked": ({ scope, by }) => `${by} revoked a token with scope ${scope}`,
  "switchover.begun": ({ from, to, isScheduled, by }) =>
    `switchover from ${from} to ${to}, ${isScheduled ? "as scheduled by" : "by"} ${by}`,
  "switchover.aborted": ({ reason }) => `the switchover was cancelled: ${reason}`,
  "switchover.scheduled": ({ from, to, by }) =>
    `${by} scheduled a switchover from ${from} to ${targetText(to)}`,
  "switchover.unscheduled": ({ from, to, by }) =>
    `${by} cancelled the scheduled switchover from ${from} to ${targetText(to)}`,
  "switchover.not-done": ({ from, to, reason }) =>
    `the scheduled switchover from ${from} to ${targetText(to)} was not done: ${reason}`,
  "operation.succeeded": ({ kind, detail }) => `${kind}: ${detail}`,
  "operation.failed": ({ kind, detail }) => `${kind}: ${detail}`,
  "restart.planned": ({ members, by }) => `PostgreSQL is to be restarted on ${members}, by ${by}`,
  "restart.member": LINE_SENTENCES["restart.member"],
  "restart.member-back": ({ detail }) => detail,
  "restart.paused": LINE_SENTENCES["restart.paused"],
  "restart.resumed": LINE_SENTENCES["restart.resumed"],
  "restart.cancelled": LINE_SENTENCES["restart.cancelled"],
  "authority.replacing": ({ fingerprint }) =>
    `the cluster's CA is being replaced by ${authorityText(fingerprint)}`,
  "authority.signing": LINE_SENTENCES["authority.signing"],
  "authority.replaced": LINE_SENTENCES["authority.replaced"],
  "authority.held": LINE_SENTENCES["authority.held"],
  "authority.resumed": LINE_SENTENCES["authority.resumed"],
  "authority.cancelled": LINE_SENTENCES["authority.cancelled"],
  "spec.changed": ({ by, generation }) => `${by} changed the settings (generation ${generation})`,
  "spec.declared": ({ by, names, unnamed, generation }) =>
    `${by} declared: ${listText(names, unnamed)} (generation ${generation})`,
  "failover.paused": ({ by, reason }) => `${by} paused automatic failover: ${reason}`,
  "failover.resumed": ({ by, left }) =>
    left === 0
      ? `${by} resumed automatic failover`
      : `automatic failover stays paused for ${left} other reasons`,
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
  "break-glass.local-closed": ({ who, member }) => `${who} left the host of ${member}`,
  "break-glass.left-behind": ({ role, names }) =>
    `while ${role} existed, these roles got the rights of a superuser, and still have them: ${names}`,
  "role.dropped": ({ names, unnamed }) =>
    `roles that the spec declares absent were dropped: ${listText(names, unnamed)}`,
  "role.certificate": ({ role, by }) => `${by} issued a certificate for the role ${role}`,
  "role.certificate-revoked": ({ role, unnamed, count, by }) =>
    `${by} revoked ${count === 1 ? "a certificate" : `${count} certificates`} of ${listText(role, unnamed)}`,
  "replay.freed": (fields) => `commits waited for the replay on ${fields.member}, so ${freedText(fields)}`,
  "pooler.deallocate-failed": ({ member, role, statement, isMoved }) =>
    `DEALLOCATE ${statement} of ${role === null ? "an unknown role" : `the pooled role ${role}`} has failed on ${member}, so commits may be lost${isMoved ? ": the role is moved to session pooling" : ""}`,
  "backup.expired": ({ backups, count, walBefore }) => {
    const named = count === 0 ? [] : [`the ${count === 1 ? "backup" : "backups"} ${backups}`];
    const wal = walBefore === null ? [] : [`the WAL before ${walBefore}`];
    return `the retention has removed ${[...named, ...wal].join(", and ")}`;
  },
  "warning.begun": ({ text }) => text,
  "warning.ended": ({ text }) => `no longer so: ${text}`,
  "hook.ran": (fields) => hookText(fields, "ran"),
  "hook.failed": (fields) => hookText(fields, "failed"),
  "config.drift": (fields) => `${driftText(fields)}: it stays, and overrides the settings of the cluster`,
  "config.drift-undone": (fields) => `${driftText(fields)}: it was undone`,
};

/** `wait for any 1 of m2, m3`. */
function waitText(cohort: CohortFields): string {
  const { standbys, k, isLeased } = cohort;
  if (isLeased) return "wait for no standby: replication is asynchronous";
  if (k === 0) return `wait for ${standbys === "" ? "no standby" : `none of ${standbys}`}`;
  return standbys === "" ? "wait until a standby streams" : `wait for ${cohortText(cohort)}`;
}

const VOTING = {
  auto: "it votes if that makes the group safer",
  voter: "it votes",
  learner: "it does not vote",
} as const;

function freedText({ how, sessions, count }: EventFields["replay.freed"]): string {
  if (how === "resume") return "guacamole ended its pause";
  if (how === "restart") return "guacamole stopped PostgreSQL there to start it again: nothing less freed it";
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
