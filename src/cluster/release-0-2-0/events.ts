/**
 * Defines how release 0.2.0 writes each event: the sentence, and the fields in that release's order. The
 * output must never change (see `answers.ts`).
 */
import type { ClusterEvent } from "../command.ts";
import type { EventFields, EventName } from "../history/event-fields.ts";
import { LINES } from "./lines.ts";
import { authorityText, cohortText, listText, restartText, targetText } from "./words.ts";

type Fields = ClusterEvent["fields"];

interface EventFormat<EventData> {
  readonly message: (fields: EventData) => string;
  readonly storedFields: (fields: EventData) => Fields;
}

/** Creates a function that picks the named fields in the given order, and skips the absent ones. */
function pickFields<EventData extends Fields>(
  ...names: readonly (keyof EventData & string)[]
): (fields: EventData) => Fields {
  return (fields) =>
    Object.fromEntries(names.flatMap((name) => (name in fields ? [[name, fields[name] ?? null]] : [])));
}

/** Returns the message function for an event whose sentence is the same as a line in its operation's log. */
function sameAsLogLine(code: string): (fields: Fields) => string {
  return (fields) => LINES.get(code)?.(fields) ?? "";
}

const OPERATION_FIELDS = pickFields<EventFields["restart.paused"]>("operation");
const TOKEN_FIELDS = pickFields<EventFields["token.created"]>("token", "scope", "name");
const GRANT_FIELDS = pickFields<EventFields["break-glass.approved"]>(
  "grant",
  "role",
  "address",
  "durationMs",
);
const SCHEDULE_FIELDS = ({ from, to, dueAtMs, operation }: EventFields["switchover.scheduled"]): Fields => ({
  from,
  to: targetText(to),
  dueAtMs,
  operation,
});
const LOCAL_ACCESS_FIELDS = pickFields<EventFields["break-glass.local-opened"]>(
  "member",
  "who",
  "systemUser",
  "reason",
  "session",
  "happenedAtMs",
  "exitCode",
);
const HOOK_FIELDS = pickFields<EventFields["hook.ran"]>("member", "hook", "attempts", "detail");
const DRIFT_FIELDS = pickFields<EventFields["config.drift"]>("member", "place", "names");

const EVENT_FORMATS: { readonly [Name in EventName]?: EventFormat<EventFields[Name] & { by: string }> } = {
  "cluster.formed": {
    message: ({ member, cluster }) => `${member} formed the cluster '${cluster}'`,
    storedFields: pickFields("clusterId", "member"),
  },
  "cluster.recovered": {
    message: ({ member }) => `the group was recovered from ${member} alone`,
    storedFields: pickFields("member", "lost", "was", "clusterId", "makePrimary"),
  },
  "cluster.feature-level": {
    message: ({ level }) => `every member understands feature level ${level}`,
    storedFields: pickFields("level"),
  },
  "postgres.initialize": {
    message: ({ member }) => `PostgreSQL is being initialised on ${member}`,
    storedFields: pickFields("member", "operation"),
  },
  "postgres.initialized": {
    message: ({ member }) => `initdb is done on ${member}`,
    storedFields: pickFields("systemIdentifier"),
  },
  "primary.fenced": {
    message: ({ epoch, member, reason }) => `epoch ${epoch} of ${member} is being ended: ${reason}`,
    storedFields: pickFields("epoch", "member", "reason"),
  },
  "primary.appointed": {
    message: ({ member, epoch, position }) =>
      `${member} is appointed primary of epoch ${epoch} at ${position ?? "the beginning"}`,
    storedFields: ({ epoch, member, reason, passedOver, ...syncStandbys }) => ({
      epoch,
      member,
      reason,
      passedOver,
      cohort: cohortText(syncStandbys),
    }),
  },
  "primary.promoted": {
    message: ({ member, timeline }) => `${member} is out of recovery on timeline ${timeline}`,
    storedFields: pickFields("epoch", "member", "timeline"),
  },
  "cohort.changing": {
    message: (syncStandbys) => `synchronous standbys are becoming ${cohortText(syncStandbys)}`,
    storedFields: ({ epoch, ...syncStandbys }) => ({ epoch, cohort: cohortText(syncStandbys) }),
  },
  "cohort.changed": {
    message: (syncStandbys) => `synchronous standbys are ${cohortText(syncStandbys)}`,
    storedFields: ({ epoch, ...syncStandbys }) => ({ epoch, cohort: cohortText(syncStandbys) }),
  },
  "member.data-ready": {
    message: ({ member }) => `${member} holds the cluster's data`,
    storedFields: pickFields("member"),
  },
  "member.reinitialize": {
    message: ({ member, by }) => `${member} is being built anew, by ${by}`,
    storedFields: pickFields("member", "operation"),
  },
  "member.joined": {
    message: ({ member, replaces }) =>
      `${member} joined the cluster${replaces === undefined ? "" : " in place of the member before it"}`,
    storedFields: pickFields("member", "memberId", "kind", "replaces", "operation"),
  },
  "member.voting": {
    message: ({ member, voting, by }) => `${member} shall ${VOTING_TEXTS[voting]}, by ${by}`,
    storedFields: pickFields("member", "voting"),
  },
  "member.tags": {
    message: ({ member, by }) => `the tags of ${member} were changed by ${by}`,
    storedFields: pickFields("member", "failoverPriority", "isNoFailover"),
  },
  "member.removing": {
    message: ({ member, by }) => `${member} is being removed, by ${by}`,
    storedFields: pickFields("member", "memberId", "operation"),
  },
  "member.removed": {
    message: sameAsLogLine("member.removed"),
    storedFields: pickFields("member", "memberId"),
  },
  "join-token.created": {
    message: ({ by }) => `a join token was made by ${by}`,
    storedFields: pickFields("token"),
  },
  "token.created": {
    message: ({ scope, by }) => `a token with scope ${scope} was made by ${by}`,
    storedFields: TOKEN_FIELDS,
  },
  "token.revoked": {
    message: ({ scope, by }) => `a token with scope ${scope} was revoked by ${by}`,
    storedFields: TOKEN_FIELDS,
  },
  "switchover.begun": {
    message: ({ from, to, isScheduled, by }) =>
      `switchover from ${from} to ${to}, ${isScheduled ? "as scheduled by" : "by"} ${by}`,
    storedFields: pickFields("from", "to", "operation"),
  },
  "switchover.aborted": {
    message: ({ reason }) => `the switchover was given up: ${reason}`,
    storedFields: pickFields("operation", "reason"),
  },
  "switchover.scheduled": {
    message: ({ from, to, by }) => `a switchover from ${from} to ${targetText(to)} is scheduled by ${by}`,
    storedFields: SCHEDULE_FIELDS,
  },
  "switchover.unscheduled": {
    message: ({ from, to, by }) =>
      `the scheduled switchover from ${from} to ${targetText(to)} was taken back by ${by}`,
    storedFields: SCHEDULE_FIELDS,
  },
  "switchover.not-done": {
    message: ({ from, to, reason }) =>
      `the scheduled switchover from ${from} to ${targetText(to)} was not done: ${reason}`,
    storedFields: ({ reason, ...schedule }) => ({ ...SCHEDULE_FIELDS(schedule), reason }),
  },
  "operation.succeeded": { message: operationEndText, storedFields: pickFields("operation", "kind") },
  "operation.failed": { message: operationEndText, storedFields: pickFields("operation", "kind") },
  "restart.planned": {
    message: ({ members, by }) => `PostgreSQL is to be started again on ${members}, by ${by}`,
    storedFields: pickFields("members", "operation"),
  },
  "restart.member": {
    message: ({ member, method }) => `PostgreSQL of ${member} ${restartText(method)}`,
    storedFields: pickFields("member", "operation"),
  },
  "restart.member-back": { message: ({ detail }) => detail, storedFields: pickFields("member", "operation") },
  "restart.paused": { message: sameAsLogLine("restart.paused"), storedFields: OPERATION_FIELDS },
  "restart.resumed": { message: sameAsLogLine("restart.resumed"), storedFields: OPERATION_FIELDS },
  "restart.cancelled": { message: sameAsLogLine("restart.cancelled"), storedFields: OPERATION_FIELDS },
  "authority.replacing": {
    message: ({ fingerprint }) =>
      `the cluster's authority is being replaced by ${authorityText(fingerprint)}`,
    storedFields: pickFields("fingerprint", "operation"),
  },
  "authority.signing": { message: sameAsLogLine("authority.signing"), storedFields: OPERATION_FIELDS },
  "authority.replaced": { message: sameAsLogLine("authority.replaced"), storedFields: OPERATION_FIELDS },
  "authority.held": { message: sameAsLogLine("authority.held"), storedFields: OPERATION_FIELDS },
  "authority.resumed": { message: sameAsLogLine("authority.resumed"), storedFields: OPERATION_FIELDS },
  "authority.cancelled": { message: sameAsLogLine("authority.cancelled"), storedFields: OPERATION_FIELDS },
  "spec.changed": {
    message: ({ by, generation }) => `the settings were changed by ${by} (generation ${generation})`,
    storedFields: ({ generation, durability, changed, unnamed = 0 }) => ({
      generation,
      durability,
      ...(changed === undefined ? {} : { changed: listText(changed, unnamed) }),
    }),
  },
  "spec.declared": {
    message: ({ by, names, unnamed, generation }) =>
      `${by} declared: ${listText(names, unnamed)} (generation ${generation})`,
    storedFields: pickFields("generation", "count"),
  },
  "failover.paused": {
    message: ({ by, reason }) => `automatic failover is paused by ${by}: ${reason}`,
    storedFields: pickFields("reason"),
  },
  "failover.resumed": {
    message: ({ by, left }) =>
      left === 0
        ? `automatic failover is on again, by ${by}`
        : `automatic failover stays paused for ${left} other reasons`,
    storedFields: pickFields("reason", "left"),
  },
  "failover.loss-accepted": {
    message: ({ by, member, position }) => `${by} takes the loss of what ${member} lacks at ${position}`,
    storedFields: pickFields("epoch", "member", "position"),
  },
  "break-glass.requested": {
    message: ({ by, reason }) => `break-glass access is asked for by ${by}: ${reason}`,
    storedFields: pickFields("grant", "role", "address", "durationMs", "reason"),
  },
  "break-glass.approved": {
    message: ({ grant, by }) => `break-glass access ${grant} is approved by ${by}`,
    storedFields: GRANT_FIELDS,
  },
  "break-glass.opened": {
    message: ({ grant, asker, address }) =>
      `break-glass access ${grant} is open, for ${asker} from ${address}`,
    storedFields: GRANT_FIELDS,
  },
  "break-glass.extended": {
    message: ({ grant, by }) => `break-glass access ${grant} is extended by ${by}`,
    storedFields: GRANT_FIELDS,
  },
  "break-glass.ended": {
    message: ({ grant, why }) => `break-glass access ${grant} has ended: ${why}`,
    storedFields: pickFields("grant", "role", "address", "durationMs", "why"),
  },
  "break-glass.local-opened": {
    message: ({ who, member, reason }) => `${who} took superuser access on the host of ${member}: ${reason}`,
    storedFields: LOCAL_ACCESS_FIELDS,
  },
  "break-glass.local-closed": {
    message: ({ who, member }) => `${who} left the host of ${member}`,
    storedFields: LOCAL_ACCESS_FIELDS,
  },
  "break-glass.left-behind": {
    message: ({ role, names }) =>
      `while ${role} stood, these became as powerful as a superuser, and stay so: ${names}`,
    storedFields: pickFields("role", "names"),
  },
  "role.certificate": {
    message: ({ role, by }) => `a certificate for the role ${role} was issued by ${by}`,
    storedFields: pickFields("role", "serial", "expiresAtMs"),
  },
  "role.certificate-revoked": {
    message: ({ role, unnamed, count, by }) =>
      `${count === 1 ? "a certificate" : `${count} certificates`} of ${listText(role, unnamed)} ${count === 1 ? "was" : "were"} revoked by ${by}`,
    storedFields: ({ role, unnamed, count, serial }) => ({ role: listText(role, unnamed), count, serial }),
  },
  "hook.ran": { message: (fields) => hookText(fields, "ran"), storedFields: HOOK_FIELDS },
  "hook.failed": { message: (fields) => hookText(fields, "failed"), storedFields: HOOK_FIELDS },
  "config.drift": {
    message: (fields) => `${driftText(fields)}: it stays, and counts more than what is wanted`,
    storedFields: DRIFT_FIELDS,
  },
  "config.drift-undone": {
    message: (fields) => `${driftText(fields)}: it was undone`,
    storedFields: DRIFT_FIELDS,
  },
};

const VOTING_TEXTS = {
  auto: "vote where that makes the group safer",
  voter: "vote",
  learner: "learn without a vote",
} as const;

function operationEndText({ kind, detail }: EventFields["operation.failed"]): string {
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
export const EVENTS = new Map(Object.entries(EVENT_FORMATS)) as unknown as ReadonlyMap<
  string,
  EventFormat<Fields>
>;
