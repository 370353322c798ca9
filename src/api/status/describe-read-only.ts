/**
 * Warnings and advice about `default_transaction_read_only`. That setting makes a server refuse its clients'
 * writes, although every health check reports the server as writable.
 */

import type { Member } from "../../cluster/member.ts";
import { isOn } from "../../cluster/parameters/check-parameters.ts";
import { desiredParameters } from "../../cluster/parameters/parameters.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { READ_ONLY_PARAMETER, type ReadOnlyDefaults } from "../../cluster/status/read-only.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { sourceOfFile } from "../parameters/describe-parameters.ts";
import type { ClusterDocument } from "./cluster-documents.ts";
import type { Warning } from "./warning.ts";

type Messages = ClusterDocument["advice"];
/** A setting of a role, a database or both that turns `default_transaction_read_only` on. */
type Override = ReadOnlyDefaults["overrides"][number];

const SESSION_OVERRIDE_CLAUSE = "unless a session turns that off";
const OPEN_SESSIONS_HINT = "Open sessions keep the old value until they reconnect.";
const NAMES_LISTED_MAX = 5;

export function describeReadOnly(snapshot: ClusterSnapshot): Warning[] {
  return [
    ...snapshot.state.members.flatMap((member) =>
      describeReadOnlyServer(snapshot, member).map((message) => ({ ...message, member: member.name })),
    ),
    ...describeOverrides(overridesOf(snapshot).filter((each) => !mayBeIntended(snapshot, each))),
  ].map((warning) => ({ code: "read-only-by-default", ...warning }));
}

/** Returns advice, instead of a warning, for roles and databases that are probably read-only on purpose. */
export function adviceOnReadOnly(snapshot: ClusterSnapshot): Messages {
  const intendedOverrides = overridesOf(snapshot).filter((each) => mayBeIntended(snapshot, each));
  if (intendedOverrides.length === 0) return [];
  return [
    {
      text: `${READ_ONLY_PARAMETER} is on for ${formatOverrides(intendedOverrides)}: writes are refused there, ${SESSION_OVERRIDE_CLAUSE}.`,
      hint: `If that is not intended, remove the setting from the spec, or else run ALTER ROLE … RESET ${READ_ONLY_PARAMETER}. ${OPEN_SESSIONS_HINT}`,
    },
  ];
}

function describeReadOnlyServer(snapshot: ClusterSnapshot, { id, name }: Member): Messages {
  const { reign, spec } = snapshot.state;
  const file = statusOf(snapshot, id)?.readOnly?.file ?? null;
  if (file === null || isUnreachable(snapshot, id)) return [];
  const isPrimary = id === reign?.primaryId;
  const effect = isPrimary ? "the primary refuses writes" : "if it becomes primary, it refuses writes";
  const messagesFor = (origin: string, hint: string) => [
    {
      text: `${origin} has turned ${READ_ONLY_PARAMETER} on for ${name}: ${effect}, ${SESSION_OVERRIDE_CLAUSE}.`,
      hint,
    },
  ];
  const reload = `'guacamole member reload ${name}'`;
  const source = sourceOfFile(file);
  if (source === "alter-system")
    return messagesFor(
      "ALTER SYSTEM",
      `On ${name}, run ALTER SYSTEM RESET ${READ_ONLY_PARAMETER}, and then ${reload}.`,
    );
  if (source === "base-file")
    return messagesFor(file || "PostgreSQL's environment", `Remove it there, and then run ${reload}.`);
  const desired = desiredParameters(spec.postgres?.parameters ?? {}, id, "primary").get(READ_ONLY_PARAMETER);
  // If the spec does not turn the setting on for a primary, then it is on for standbys only, or because the
  // primary is cut off, which the member's `reason` already shows.
  if (desired === undefined || !isOn(desired.value)) return [];
  // A setting that is not specific to this member is reported once, for the primary.
  if (!isPrimary && desired.from !== "member") return [];
  const layerOption = { cluster: "", role: " --role primary", member: ` --member ${name}` }[desired.from];
  return messagesFor(
    "The configuration",
    `'guacamole config reset ${READ_ONLY_PARAMETER}${layerOption}' ends that.`,
  );
}

function overridesOf(snapshot: ClusterSnapshot): readonly Override[] {
  const { reign } = snapshot.state;
  return reign === null ? [] : (statusOf(snapshot, reign.primaryId)?.readOnly?.overrides ?? []);
}

/**
 * Checks whether an override is probably intended. A read-only role is common. A read-only database counts as
 * intended only if the spec declares it so.
 */
function mayBeIntended({ state }: ClusterSnapshot, { role, database }: Override): boolean {
  if (role !== null) return true;
  const declared = Object.entries(state.spec.declared?.databases ?? {}).find(([name]) => name === database);
  return isOn(String(declared?.[1].settings?.[READ_ONLY_PARAMETER] ?? "off"));
}

function describeOverrides(overrides: readonly Override[]): Messages {
  const [first] = overrides;
  if (first === undefined) return [];
  const { database } = first;
  const target = database === null ? "ROLE ALL" : `DATABASE "${database.replaceAll('"', '""')}"`;
  const declareHint =
    database === null
      ? ""
      : ` If it is intended, add it to the spec, which clears this warning: 'guacamole database set ${quoteShellArgument(database)} --set ${READ_ONLY_PARAMETER}=on'.`;
  return [
    {
      text: `${READ_ONLY_PARAMETER} is on for ${formatOverrides(overrides)}: the primary refuses writes there, ${SESSION_OVERRIDE_CLAUSE}.`,
      hint: `On the primary, run ALTER ${target} RESET ${READ_ONLY_PARAMETER}, after SET ${READ_ONLY_PARAMETER} = off. ${OPEN_SESSIONS_HINT}${declareHint}`,
    },
  ];
}

function formatOverrides(overrides: readonly Override[]): string {
  const names = overrides.map(
    ({ role, database }) =>
      [role && `role ${role}`, database && `database ${database}`].filter(Boolean).join(" in ") ||
      "all roles",
  );
  return `${names.slice(0, NAMES_LISTED_MAX).join(", ")}${names.length > NAMES_LISTED_MAX ? ", and more" : ""}`;
}
