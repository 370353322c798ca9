/**
 * Describes the warning about commits that a failed `DEALLOCATE` may have lost, and the advice for when
 * guacamole cannot detect such failures.
 */
import { failedDeallocates } from "../../cluster/pooler/apply-deallocate.ts";
import { type FailedDeallocate, roleOfLogin } from "../../cluster/pooler/failed-deallocate.ts";
import { DRIVERS_CURES } from "../../cluster/pooler/mode-notices.ts";
import { byLoginOf, CHOICE_FEATURE_LEVEL, modeOf } from "../../cluster/pooler/pooler-spec.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { hindranceOf, poolsTransactions } from "../../decision/pooler/decide-deallocate.ts";
import { toInstant } from "../http/instant.ts";
import type { ClusterDocument } from "../status/cluster-documents.ts";
import type { Warning } from "../status/warning.ts";

const CONFIRM =
  "Check the application's writes of that period for missing commits, then run 'guacamole confirm lost-commits'.";
const ALL_TO_SESSIONS = "'guacamole pooler set --mode session'";

/**
 * Returns a warning for each recorded failure. Lost commits do not come back, so each warning stays until
 * somebody confirms it.
 */
export function describeLostCommits(snapshot: ClusterSnapshot): Warning[] {
  return failedDeallocates(snapshot.state).map((failure) => {
    const { role, statement, sinceMs, untilMs } = failure;
    const whose = role === null ? "a client" : `a pooled client of the role ${role}`;
    const { now, remedy } = describeNow(snapshot, failure);
    return {
      code: "commits-lost",
      about: role ?? "",
      reporters: [],
      text: `Commits may be lost: DEALLOCATE ${statement} of ${whose} has failed, between ${toInstant(sinceMs)} and ${toInstant(untilMs)}. If that was in a transaction, it was rolled back, and the drivers of PHP and Perl report that as a successful commit. ${now}`,
      hint: `${remedy}${CONFIRM}`,
    };
  });
}

/**
 * Describes whether the failure can happen again, according to the spec and to the modes that the poolers
 * report, and what the remedy is.
 */
function describeNow(snapshot: ClusterSnapshot, { role, excess, isMoved }: FailedDeallocate) {
  const { spec, members } = snapshot.state;
  const orCure = (command: string) =>
    `${command} prevents this, and so does a driver setting: ${DRIVERS_CURES} `;
  if (role === null)
    return {
      now: "The connection could not be identified, so the role is not known, and no role was moved to session pooling.",
      remedy: `Look for that statement in PostgreSQL's log. If the client uses a pooler, ${orCure(ALL_TO_SESSIONS)}`,
    };
  if (modeOf(byLoginOf(spec), role) === "session") {
    const behind = members.filter(({ id }) => {
      const read = statusOf(snapshot, id)?.pooler?.spec;
      return read !== undefined && modeOf(read, role) !== "session";
    });
    const how = isMoved === true ? "guacamole has moved the role to" : "The role now has";
    const rest =
      behind.length === 0
        ? "which ends such failures"
        : `but they can go on through ${behind.map(({ name }) => name).join(", ")}, whose pooler has not confirmed that`;
    const choice = isMoved === true ? "If you apply a spec file, add that pool mode to it. " : "";
    return { now: `${how} session pooling, ${rest}.`, remedy: choice };
  }
  const hindrance = hindranceOf(spec, role);
  const tooMany = `its ${excess?.clients} clients do not fit the ${excess?.room} server connections that the poolers have left`;
  const unmoved =
    isMoved === true ? "its pool mode was removed from the spec" : "the log shows no write to a local table";
  const why = {
    "mode-chosen": "transaction pooling was chosen for it",
    "name-unwritable": "PgBouncer cannot set a pool mode for a role with such a name",
    none: excess === undefined ? unmoved : tooMany,
  }[hindrance ?? "none"];
  const command =
    hindrance === "name-unwritable"
      ? ALL_TO_SESSIONS
      : `'guacamole pooler set --role=${roleOfLogin(spec, role)} --mode session'`;
  const room =
    hindrance === null && excess !== undefined ? "With fewer clients or a higher max_connections, " : "";
  return {
    now: `This can happen again: the role is not moved to session pooling, because ${why}.`,
    remedy: `${room}${orCure(command)}`,
  };
}

/**
 * Returns advice if failures cannot be detected in PostgreSQL's log. This is not a warning, because the log
 * may be configured that way on purpose.
 */
export function adviceOnUnwatched(snapshot: ClusterSnapshot): ClusterDocument["advice"] {
  const { state } = snapshot;
  if (state.reign === null || !poolsTransactions(snapshot)) return [];
  const text =
    "With transaction pooling a failed DEALLOCATE can lose commits of PHP and Perl clients, and guacamole may not notice it";
  if (state.featureLevel < CHOICE_FEATURE_LEVEL)
    return [
      { text: `${text} until the upgrade is finished.`, hint: "'guacamole upgrade' says what is missing." },
    ];
  const why = statusOf(snapshot, state.reign.primaryId)?.unwatched;
  if (why === undefined) return [];
  return [
    {
      text: `${text} in PostgreSQL's log on ${memberName(state, state.reign.primaryId)}: ${why}.`,
      hint: `Have PostgreSQL log errors to a file (docs/pooler-lost-commits.md), or use session pooling: ${ALL_TO_SESSIONS}.`,
    },
  ];
}
