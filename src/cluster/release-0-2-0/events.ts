/**
 * Defines how release 0.2.0 writes each event: the sentence, and the fields in that release's order. The
 * output must never change (see `answers.ts`).
 */
import type { ClusterEvent } from "../command.ts";
import type { EventFields, EventName } from "../history/event-fields.ts";
import { LINES } from "./lines.ts";
import { authorityText, cohortText, listText, restartText, targetText } from "./words.ts";

type Fields = ClusterEvent["fields"];

interface Telling<Told> {
  readonly message: (fields: Told) => string;
  readonly tells: (fields: Told) => Fields;
}

/** Creates a function that picks the named fields in the given order, and skips the absent ones. */
function only<Told extends Fields>(...names: readonly (keyof Told & string)[]): (fields: Told) => Fields {
  return (fields) =>
    Object.fromEntries(names.flatMap((name) => (name in fields ? [[name, fields[name] ?? null]] : [])));
}

/** Returns the message function for an event whose sentence is the same as a line in its operation's log. */
function asInLog(code: string): (fields: Fields) => string {
  return (fields) => LINES.get(code)?.(fields) ?? "";
}

const OPERATION = only<EventFields["restart.paused"]>("operation");
const TOKEN = only<EventFields["token.created"]>("token", "scope", "name");
const GRANT = only<EventFields["break-glass.approved"]>("grant", "role", "address", "durationMs");
const SCHEDULE = ({ from, to, dueAtMs, operation }: EventFields["switchover.scheduled"]): Fields => ({
  from,
  to: targetText(to),
  dueAtMs,
  operation,
});
const LOCAL_ACCESS = only<EventFields["break-glass.local-opened"]>(
  "member",
  "who",
  "systemUser",
  "reason",
  "session",
  "happenedAtMs",
  "exitCode",
);
const HOOK = only<EventFields["hook.ran"]>("member", "hook", "attempts", "detail");
const DRIFT = only<EventFields["config.drift"]>("member", "place", "names");

const TELLINGS: { readonly [Name in EventName]?: Telling<EventFields[Name] & { by: string }> } = {
  "cluster.formed": {
    message: ({ member, cluster }) => `${member} formed the cluster '${cluster}'`,
    tells: only("clusterId", "member"),
  },
  "cluster.recovered": {
    message: ({ member }) => `the group was recovered from ${member} alone`,
    tells: only("member", "lost", "was", "clusterId", "makePrimary"),
  },
  "cluster.feature-level": {
    message: ({ level }) => `every member understands feature level ${level}`,
    tells: only("level"),
  },
  "postgres.initialize": {
    message: ({ member }) => `PostgreSQL is being initialised on ${member}`,
    tells: only("member", "operation"),
  },
  "postgres.initialized": {
    message: ({ member }) => `initdb is done on ${member}`,
    tells: only("systemIdentifier"),
  },
  "primary.fenced": {
    message: ({ epoch, member, reason }) => `epoch ${epoch} of ${member} is being ended: ${reason}`,
    tells: only("epoch", "member", "reason"),
  },
  "primary.appointed": {
    message: ({ member, epoch, position }) =>
      `${member} is appointed primary of epoch ${epoch} at ${position ?? "the beginning"}`,
    tells: ({ epoch, member, reason, passedOver, ...cohort }) => ({
      epoch,
      member,
      reason,
      passedOver,
      cohort: cohortText(cohort),
    }),
  },
  "primary.promoted": {
    message: ({ member, timeline }) => `${member} is out of recovery on timeline ${timeline}`,
    tells: only("epoch", "member", "timeline"),
  },
  "cohort.changing": {
    message: (cohort) => `synchronous standbys are becoming ${cohortText(cohort)}`,
    tells: ({ epoch, ...cohort }) => ({ epoch, cohort: cohortText(cohort) }),
  },
  "cohort.changed": {
    message: (cohort) => `synchronous standbys are ${cohortText(cohort)}`,
    tells: ({ epoch, ...cohort }) => ({ epoch, cohort: cohortText(cohort) }),
  },
  "member.data-ready": {
    message: ({ member }) => `${member} holds the cluster's data`,
    tells: only("member"),
  },
  "member.reinitialize": {
    message: ({ member, by }) => `${member} is being built anew, by ${by}`,
    tells: only("member", "operation"),
  },
  "member.joined": {
    message: ({ member, replaces }) =>
      `${member} joined the cluster${replaces === undefined ? "" : " in place of the member before it"}`,
    tells: only("member", "memberId", "kind", "replaces", "operation"),
  },
  "member.voting": {
    message: ({ member, voting, by }) => `${member} shall ${WISHES[voting]}, by ${by}`,
    tells: only("member", "voting"),
  },
  "member.tags": {
    message: ({ member, by }) => `the tags of ${member} were changed by ${by}`,
    tells: only("member", "failoverPriority", "isNoFailover"),
  },
  "member.removing": {
    message: ({ member, by }) => `${member} is being removed, by ${by}`,
    tells: only("member", "memberId", "operation"),
  },
  "member.removed": { message: asInLog("member.removed"), tells: only("member", "memberId") },
  "join-token.created": { message: ({ by }) => `a join token was made by ${by}`, tells: only("token") },
  "token.created": {
    message: ({ scope, by }) => `a token with scope ${scope} was made by ${by}`,
    tells: TOKEN,
  },
  "token.revoked": {
    message: ({ scope, by }) => `a token with scope ${scope} was revoked by ${by}`,
    tells: TOKEN,
  },
  "switchover.begun": {
    message: ({ from, to, isScheduled, by }) =>
      `switchover from ${from} to ${to}, ${isScheduled ? "as scheduled by" : "by"} ${by}`,
    tells: only("from", "to", "operation"),
  },
  "switchover.aborted": {
    message: ({ reason }) => `the switchover was given up: ${reason}`,
    tells: only("operation", "reason"),
  },
  "switchover.scheduled": {
    message: ({ from, to, by }) => `a switchover from ${from} to ${targetText(to)} is scheduled by ${by}`,
    tells: SCHEDULE,
  },
  "switchover.unscheduled": {
    message: ({ from, to, by }) =>
      `the scheduled switchover from ${from} to ${targetText(to)} was taken back by ${by}`,
    tells: SCHEDULE,
  },
  "switchover.not-done": {
    message: ({ from, to, reason }) =>
      `the scheduled switchover from ${from} to ${targetText(to)} was not done: ${reason}`,
    tells: ({ reason, ...schedule }) => ({ ...SCHEDULE(schedule), reason }),
  },
  "operation.succeeded": { message: endText, tells: only("operation", "kind") },
  "operation.failed": { message: endText, tells: only("operation", "kind") },
  "restart.planned": {
    message: ({ members, by }) => `PostgreSQL is to be started again on ${members}, by ${by}`,
    tells: only("members", "operation"),
  },
  "restart.member": {
    message: ({ member, method }) => `PostgreSQL of ${member} ${restartText(method)}`,
    tells: only("member", "operation"),
  },
  "restart.member-back": { message: ({ detail }) => detail, tells: only("member", "operation") },
  "restart.paused": { message: asInLog("restart.paused"), tells: OPERATION },
  "restart.resumed": { message: asInLog("restart.resumed"), tells: OPERATION },
  "restart.cancelled": { message: asInLog("restart.cancelled"), tells: OPERATION },
  "authority.replacing": {
    message: ({ fingerprint }) =>
      `the cluster's authority is being replaced by ${authorityText(fingerprint)}`,
    tells: only("fingerprint", "operation"),
  },
  "authority.signing": { message: asInLog("authority.signing"), tells: OPERATION },
  "authority.replaced": { message: asInLog("authority.replaced"), tells: OPERATION },
  "authority.held": { message: asInLog("authority.held"), tells: OPERATION },
  "authority.resumed": { message: asInLog("authority.resumed"), tells: OPERATION },
  "authority.cancelled": { message: asInLog("authority.cancelled"), tells: OPERATION },
  "spec.changed": {
    message: ({ by, generation }) => `the settings were changed by ${by} (generation ${generation})`,
    tells: ({ generation, durability, changed, unnamed = 0 }) => ({
      generation,
      durability,
      ...(changed === undefined ? {} : { changed: listText(changed, unnamed) }),
    }),
  },
  "spec.declared": {
    message: ({ by, names, unnamed, generation }) =>
      `${by} declared: ${listText(names, unnamed)} (generation ${generation})`,
    tells: only("generation", "count"),
  },
  "failover.paused": {
    message: ({ by, reason }) => `automatic failover is paused by ${by}: ${reason}`,
    tells: only("reason"),
  },
  "failover.resumed": {
    message: ({ by, left }) =>
      left === 0
        ? `automatic failover is on again, by ${by}`
        : `automatic failover stays paused for ${left} other reasons`,
    tells: only("reason", "left"),
  },
  "failover.loss-accepted": {
    message: ({ by, member, position }) => `${by} takes the loss of what ${member} lacks at ${position}`,
    tells: only("epoch", "member", "position"),
  },
  "break-glass.requested": {
    message: ({ by, reason }) => `break-glass access is asked for by ${by}: ${reason}`,
    tells: only("grant", "role", "address", "durationMs", "reason"),
  },
  "break-glass.approved": {
    message: ({ grant, by }) => `break-glass access ${grant} is approved by ${by}`,
    tells: GRANT,
  },
  "break-glass.opened": {
    message: ({ grant, asker, address }) =>
      `break-glass access ${grant} is open, for ${asker} from ${address}`,
    tells: GRANT,
  },
  "break-glass.extended": {
    message: ({ grant, by }) => `break-glass access ${grant} is extended by ${by}`,
    tells: GRANT,
  },
  "break-glass.ended": {
    message: ({ grant, why }) => `break-glass access ${grant} has ended: ${why}`,
    tells: only("grant", "role", "address", "durationMs", "why"),
  },
  "break-glass.local-opened": {
    message: ({ who, member, reason }) => `${who} took superuser access on the host of ${member}: ${reason}`,
    tells: LOCAL_ACCESS,
  },
  "break-glass.local-closed": {
    message: ({ who, member }) => `${who} left the host of ${member}`,
    tells: LOCAL_ACCESS,
  },
  "break-glass.left-behind": {
    message: ({ role, names }) =>
      `while ${role} stood, these became as powerful as a superuser, and stay so: ${names}`,
    tells: only("role", "names"),
  },
  "role.certificate": {
    message: ({ role, by }) => `a certificate for the role ${role} was issued by ${by}`,
    tells: only("role", "serial", "expiresAtMs"),
  },
  "role.certificate-revoked": {
    message: ({ role, unnamed, count, by }) =>
      `${count === 1 ? "a certificate" : `${count} certificates`} of ${listText(role, unnamed)} ${count === 1 ? "was" : "were"} revoked by ${by}`,
    tells: ({ role, unnamed, count, serial }) => ({ role: listText(role, unnamed), count, serial }),
  },
  "hook.ran": { message: (fields) => hookText(fields, "ran"), tells: HOOK },
  "hook.failed": { message: (fields) => hookText(fields, "failed"), tells: HOOK },
  "config.drift": {
    message: (fields) => `${driftText(fields)}: it stays, and counts more than what is wanted`,
    tells: DRIFT,
  },
  "config.drift-undone": { message: (fields) => `${driftText(fields)}: it was undone`, tells: DRIFT },
};

const WISHES = {
  auto: "vote where that makes the group safer",
  voter: "vote",
  learner: "learn without a vote",
} as const;

function endText({ kind, detail }: EventFields["operation.failed"]): string {
  return `${kind}: ${detail}`;
}

function hookText({ hook, member, detail }: EventFields["hook.ran"], what: "ran" | "failed"): string {
  return `the hook ${hook} of ${member} ${what}${detail && `: ${detail}`}`;
}

function driftText({ place, names, member }: EventFields["config.drift"]): string {
  return place === "file"
    ? `somebody had changed ${names} on ${member}`
    : `ALTER SYSTEM sets ${names} on ${member}`;
}

/** The formats, keyed by event name. Each format must be given the fields of the event with that name. */
export const EVENTS = new Map(Object.entries(TELLINGS)) as unknown as ReadonlyMap<string, Telling<Fields>>;
