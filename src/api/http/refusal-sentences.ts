/** The message and the hint for each code with which `apply()` can refuse a command. */

import type { BlockingOperation, Outcome, RefusalCode } from "../../cluster/command.ts";
import { describeBlockingOperation } from "../../cluster/history/admit.ts";
import { OPERATION_RULES } from "../../cluster/history/operation-table.ts";
import { START_AGAIN_RECIPE } from "../../cluster/status/missing-data.ts";

interface MessageAndHint {
  readonly message: string;
  readonly hint: string | null;
}

export type RefusedOutcome = Extract<Outcome, { ok: false }>;

export const REFUSAL_SENTENCES: Readonly<Record<RefusalCode, MessageAndHint>> = {
  "already-formed": {
    message: "This member belongs to a cluster already.",
    hint: "To start a new cluster, use a member with an empty data-dir.",
  },
  "not-formed": {
    message: "This member belongs to no cluster yet.",
    hint: "Start one with 'guacamole form', or join one with 'guacamole join'.",
  },
  "name-taken": {
    message: "Another member has this name.",
    hint: "If this host replaces that member, run 'guacamole member replace NAME' on a running member, and join with its token. Otherwise choose another `name` in guacamole.toml.",
  },
  "join-token-unknown": {
    message: "This join token is unknown.",
    hint: "Create one with 'guacamole member add' on a member of the cluster.",
  },
  "join-token-used": {
    message: "This join token was used already. Each is valid for one member.",
    hint: "Create a new one with 'guacamole member add'. If this host used it and 'guacamole member list' shows it, use 'guacamole member replace NAME'.",
  },
  "join-token-expired": {
    message: "This join token has expired.",
    hint: "Create a new one with 'guacamole member add'.",
  },
  "already-initialized": {
    message: "PostgreSQL is initialized already; nothing was changed.",
    hint: `See 'guacamole status'. 'guacamole member reinit NAME' rebuilds one standby. If all data was deleted on purpose, follow ${START_AGAIN_RECIPE}.`,
  },
  "not-initialized": {
    message: "PostgreSQL is not initialized yet.",
    hint: "'guacamole status' says what to do first.",
  },
  "member-unknown": {
    message: "No member has this name.",
    hint: "See 'guacamole member list'.",
  },
  "member-unsuitable": {
    message:
      "This member cannot do that: it is the primary, has no PostgreSQL, or is not a synchronous standby.",
    hint: "See 'guacamole status' for the roles.",
  },
  "stale-epoch": {
    message: "The primary is changing, or has just changed; nothing was done.",
    hint: "Check 'guacamole status', and try again.",
  },
  "stale-generation": {
    message: "Somebody else changed the settings; nothing was done.",
    hint: "Read them again, and repeat your change.",
  },
  "too-many-declared": {
    message: "The maximum number of roles and databases that guacamole manages is reached.",
    hint: "Stop managing some of them with 'guacamole role forget ROLE'; they stay on the server.",
  },
  "stale-loss": {
    message: "The loss that you accepted has changed, or was shown too long ago; nothing was done.",
    hint: "Check 'guacamole explain', and decide again.",
  },
  "paused-already": {
    message: "Automatic failover is already paused for this reason.",
    hint: "'guacamole resume' resumes it.",
  },
  "not-paused": {
    message: "Automatic failover is not paused for this reason.",
    hint: "'guacamole status' shows the reasons.",
  },
  paused: {
    message: "Automatic failover is paused: a switchover cannot be scheduled.",
    hint: "'guacamole resume' resumes it. A switchover without --at works during the pause.",
  },
  "scheduled-already": {
    message: "A switchover is scheduled already.",
    hint: "'guacamole switchover --list' shows it, 'guacamole switchover --cancel' cancels it.",
  },
  "not-scheduled": {
    message: "No such switchover is scheduled.",
    hint: "'guacamole switchover --list' shows the scheduled one.",
  },
  "time-passed": {
    message: "The time of the switchover is in the past; nothing was scheduled.",
    hint: "Choose a later time, or leave --at out to switch over now.",
  },
  "stale-operation": {
    message: "This operation has ended.",
    hint: null,
  },
  "not-steerable": {
    message: "This operation cannot be paused or cancelled.",
    hint: "A rolling restart and the replacement of the CA ('guacamole certificates') can be paused or cancelled. A clone, a backup, a restore test and a restore that is still recovering can be cancelled, as can a switchover until its primary shuts down. Other operations time out when they make no progress.",
  },
  "operation-running": {
    message: "Another operation is running that conflicts with this one.",
    hint: "See 'guacamole operation list'.",
  },
  "feature-level-low": {
    message: "A member runs the previous release, which lacks this feature; nothing was done.",
    hint: "Upgrade every member: 'guacamole member list' shows the versions.",
  },
  "feature-level-reached": {
    message: "The cluster has this feature level already.",
    hint: null,
  },
  "last-head": {
    message: "This is the last member that can stream from the source. Nothing was changed.",
    hint: "Add or start another member first. 'guacamole member restart NAME' and 'guacamole member replace NAME' work on this one.",
  },
  "last-member": {
    message: "This is the last member.",
    hint: "Add another member first, with 'guacamole member add'.",
  },
  "last-voter": {
    message: "This is the last member that can vote.",
    hint: "Give another member a vote first, with 'guacamole member promote-voter NAME'.",
  },
  "member-is-primary": {
    message: "This member is the primary.",
    hint: "Make another member primary first, with 'guacamole switchover'.",
  },
  "member-leaving": {
    message: "This member is being removed.",
    hint: "'guacamole member list' shows the progress.",
  },
  "member-needed": {
    message: "The member cannot be removed yet, or its removal was not requested.",
    hint: "'guacamole member remove NAME' removes it safely.",
  },
  "member-stopped": {
    message: "An operator stopped PostgreSQL on this member.",
    hint: "'guacamole member start NAME' starts it.",
  },
  "member-not-stopped": {
    message: "No operator stopped PostgreSQL on this member.",
    hint: "If it does not run, 'guacamole status' says what it waits for.",
  },
  "stop-would-block": {
    message: "Too few members would be left running, so commits would be blocked. Nothing was stopped.",
    hint: "Add or start another member first, or let commits continue with fewer copies: 'guacamole topology set --on-quorum-loss degrade'.",
  },
  "name-bound": {
    message: "This join token is for a member with another name.",
    hint: "It replaces a lost member: set `name` in guacamole.toml to that member's name.",
  },
  "too-many-voters": {
    message: "The maximum number of voters is reached.",
    hint: "Take the vote from another member first, with 'guacamole member demote-voter NAME'.",
  },
  "token-unknown": {
    message: "No token has this id.",
    hint: "See 'guacamole token list'.",
  },
  "token-name-taken": {
    message: "Another token has this name.",
    hint: "Choose another name, or revoke that one with 'guacamole token revoke NAME'.",
  },
  following: {
    message: "This is a standby cluster: it replicates from a remote primary, and has none of its own.",
    hint: "Run the command on the site that accepts writes. 'guacamole status' names it.",
  },
  "not-following": {
    message: "This is not a standby cluster.",
    hint: "'guacamole status' shows its own primary.",
  },
  "site-linked": {
    message:
      "This request conflicts with this cluster's link to another site. A cluster has one link at most.",
    hint: "'guacamole status' shows the link.",
  },
  "link-unknown": {
    message: "This cluster has no such link to another site.",
    hint: "'guacamole status' shows the link, if there is one.",
  },
  "site-mirrored": {
    message:
      "Managed roles, databases and pg_hba.conf rules are copied from the primary site, and this site is a standby cluster or in a site switchover.",
    hint: "Change them there: this site copies them within seconds. 'guacamole site show' names it.",
  },
  drill: {
    message:
      "This cluster was recovered with --drill, so it does not choose another archive, subscribe, link to a site or replace another cluster. Nothing was changed.",
    hint: "A copy has backups only where --own-backups has put them, and cannot replace the original. For either, empty these hosts, and run 'guacamole recover from-backup' again.",
  },
  "password-unshared": {
    message:
      "This standby cluster uses your own certificates for PostgreSQL, and has not agreed with the primary site on the members' password yet. A removal or a new CA would change that password, which the other site does not set. Nothing was changed.",
    hint: "'guacamole site show' says what the link waits for.",
  },
  "site-ceded": {
    message: "This site has stopped for a site switchover, and the other site may have taken over.",
    hint: "'guacamole status' shows what it is waiting for, and what to do.",
  },
  "way-back-open": {
    message:
      "The rollback window of a major upgrade is still open: a stopped standby or the linked site keeps the old data.",
    hint: "'guacamole postgres finish' on the primary site ends the rollback window.",
  },
  "no-way-back": {
    message: "No standby is kept with the data from before a major upgrade.",
    hint: "'guacamole postgres show' shows each member's major version. Backups of the old version are still there.",
  },
  "too-many-sign-outs": {
    message: "No more sign-outs from the console can be stored, so the session stays valid.",
    hint: "Revoke the token behind it, or run 'guacamole console --sign-out-all'.",
  },
  "too-many-tokens": {
    message: "The maximum number of tokens is reached.",
    hint: "Revoke unused ones: 'guacamole token list' shows the last use of each.",
  },
  "too-many-break-glass": {
    message: "The maximum number of break-glass requests is reached.",
    hint: "Revoke one: 'guacamole break-glass list' shows them.",
  },
  "break-glass-unknown": {
    message: "No break-glass access has this id.",
    hint: "See 'guacamole break-glass list'.",
  },
  "break-glass-ended": {
    message: "This break-glass access has expired.",
    hint: "Request it again: 'guacamole break-glass request --reason TEXT --from ADDRESS'.",
  },
  "break-glass-open": {
    message: "This break-glass access is approved already.",
    hint: null,
  },
  "break-glass-not-approved": {
    message: "This break-glass access is not approved yet.",
    hint: "Somebody else must approve it: 'guacamole break-glass approve ID'.",
  },
  "break-glass-same-asker": {
    message:
      "This token cannot approve the request. An approval cannot come from the token that made the request, from one created by that token or after the request, or twice from one token. It cannot come from a single sign-on login if the identity providers were changed after the request.",
    hint: "Somebody else must approve it, with an admin token of their own.",
  },
  "noted-already": {
    message: "This is recorded already.",
    hint: null,
  },
  "role-certificate-unknown": {
    message: "The certificate does not exist, or has expired.",
    hint: "See 'guacamole role certificate list'.",
  },
  "too-many-role-certificates": {
    message: "The maximum number of role certificates is reached.",
    hint: "Wait until some expire ('guacamole role certificate list'), and issue shorter ones with --for.",
  },
  "break-glass-too-long": {
    message: "The break-glass policy does not allow access for this long.",
    hint: "'guacamole break-glass policy' shows the maximum, extensions included.",
  },
  "command-failed": {
    message: "The change failed on every member; nothing was done.",
    hint: "This is a bug in guacamole: each member's log has the details ('consensus.command-failed').",
  },
};

/**
 * Returns the message and the hint for a refused command. A refusal that was stored with its own text
 * keeps it. A refusal with a code of a newer release is shown by that code alone.
 */
export function refusalText({ code, message, hint, holder }: RefusedOutcome): MessageAndHint {
  if (holder !== undefined) return blockedByOperationText(holder);
  if (message !== undefined) return { message, hint: hint ?? null };
  if (Object.hasOwn(REFUSAL_SENTENCES, code)) return REFUSAL_SENTENCES[code];
  return { message: `It was refused: ${code}.`, hint: null };
}

/** Returns the text for a command that was refused because a conflicting operation is running. */
function blockedByOperationText(holder: BlockingOperation): MessageAndHint {
  const { id, kind, member } = holder;
  const remedy = (OPERATION_RULES[kind].wayOut ?? "It ends automatically.")
    .replace("MEMBER", member)
    .replace(/\bID\b/, id);
  return {
    message: `Nothing was changed: ${describeBlockingOperation(holder)}.`,
    hint: `Wait for it: 'guacamole operation show ${id}'. ${remedy}`,
  };
}
