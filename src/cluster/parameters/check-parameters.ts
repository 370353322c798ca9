/** Checks of parameters: by their names, and with the answers of the servers that they are for. Pure. */
import type { MemberId } from "../../base/ids.ts";
import {
  isStandbyLimit,
  ONCE_SETTABLE,
  ownerOf,
  USED_BY_GUACAMOLE,
  WAL_SENDERS_MIN,
} from "./parameter-rules.ts";
import { normalizeValue, validateText } from "./parameter-value.ts";
import {
  type DesiredParameter,
  desiredParameters,
  namesOf,
  type ParameterChanges,
  type ParameterLayers,
  type ParameterLayersChange,
  type ParameterRole,
} from "./parameters.ts";
import type { ServerSetting, ServerSettings } from "./server-settings.ts";
import { isSameValue } from "./shown-value.ts";

export interface ParameterIssue {
  readonly name: string;
  readonly code: "parameter-owned" | "parameter-unknown" | "parameter-invalid";
  /** A sentence that does not repeat the value. */
  readonly message: string;
}

/** The answer of a server. */
export interface ServerAnswer {
  readonly memberId: MemberId;
  readonly memberName: string;
  readonly isPrimary: boolean;
  readonly answer: ServerSettings;
}

/** One changed value, with its layer and member. */
interface ParameterChange {
  readonly name: string;
  readonly value: string;
  readonly layer: "cluster" | ParameterRole | "member";
  readonly memberId: MemberId | null;
}

/** Errors that need no answer of a server. */
export function checkNames(change: ParameterLayersChange): readonly ParameterIssue[] {
  return changesOf(change).flatMap(({ name, value, layer }): readonly ParameterIssue[] => {
    const owner = ownerOf(name);
    if (owner !== null && !ONCE_SETTABLE.has(name))
      return [{ name, code: "parameter-owned", message: `${name} is guacamole's: ${owner}.` }];
    const flaw = validateText(value);
    if (flaw !== null) return [invalid(name, flaw)];
    if (name === USED_BY_GUACAMOLE && layer !== "cluster")
      return [
        invalid(name, "must be the same on every member: each may become primary. Set it for the cluster"),
      ];
    if (isStandbyLimit(name) && layer !== "cluster") {
      return [
        invalid(
          name,
          "must be the same on every member, because any member can follow any other: set it for the cluster",
        ),
      ];
    }
    return [];
  });
}

/**
 * Errors that the servers' answers show.
 *
 * @param isOwn whether a name without a library is declared as a custom setting, which accepts every value.
 */
export function checkAgainstServers(
  change: ParameterLayersChange,
  after: ParameterLayers,
  servers: readonly ServerAnswer[],
  isOwn: (name: string) => boolean = () => false,
): readonly ParameterIssue[] {
  const issues = changesOf(change).flatMap((change) => {
    const concerned = servers.filter(
      ({ memberId }) => change.memberId === null || change.memberId === memberId,
    );
    return concerned.flatMap((server) => checkChange(change, after, server, isOwn) ?? []);
  });
  // Servers with the same configuration report the same error.
  return issues.filter(
    (issue, index) => issues.findIndex(({ message }) => message === issue.message) === index,
  );
}

function checkChange(
  change: ParameterChange,
  after: ParameterLayers,
  server: ServerAnswer,
  isOwn: (name: string) => boolean,
): ParameterIssue | null {
  const { name, value, layer } = change;
  const setting = settingNamed(server.answer, name);
  if (isToBeLoaded(name, after, server)) return null;
  if (setting === null) return isNobodys(name, server) && isOwn(name) ? null : unknown(name, server);
  if (setting.context === "internal")
    return invalid(name, "cannot be set: it was fixed when PostgreSQL was built or initialized");
  if (setting.context === "postmaster" && (layer === "primary" || layer === "standby")) {
    return invalid(
      name,
      "cannot differ by role: it takes effect when PostgreSQL starts, and every server starts as a standby. Set it for the cluster or a member",
    );
  }
  const normalized = normalizeValue(value, setting);
  if (!normalized.ok) return invalid(name, normalized.error);
  if (name === "wal_level" && normalized.value === "minimal")
    return invalid(name, "must be replica or logical: standbys need the WAL");
  if (name === "max_wal_senders" && Number(normalized.value) < WAL_SENDERS_MIN)
    return invalid(name, `must be ${WAL_SENDERS_MIN} or more: standbys and clones need them`);
  return null;
}

/** A parameter of an extension whose library is configured but not loaded yet. It cannot be checked. */
function isToBeLoaded(name: string, after: ParameterLayers, { memberId, answer }: ServerAnswer): boolean {
  const prefix = prefixOf(name);
  if (prefix === null) return false;
  const loaded = settingNamed(answer, "shared_preload_libraries")?.setting ?? "";
  return librariesWanted(after, memberId).includes(prefix) && !librariesIn(loaded).includes(prefix);
}

function librariesWanted(after: ParameterLayers, memberId: MemberId): readonly string[] {
  const wanted = desiredParameters(after, memberId, "standby").get("shared_preload_libraries");
  return librariesIn(wanted?.value ?? "");
}

function librariesIn(list: string): readonly string[] {
  return list
    .split(",")
    .map((each) => (/[^/]*$/.exec(each)?.[0] ?? "").replaceAll('"', "").trim().toLowerCase());
}

/** No loaded library has parameters with this prefix. */
function isNobodys(name: string, { answer }: ServerAnswer): boolean {
  const prefix = prefixOf(name);
  return prefix !== null && !answer.prefixes.includes(prefix);
}

function unknown(name: string, { answer }: ServerAnswer): ParameterIssue {
  const prefix = prefixOf(name);
  const why =
    prefix === null
      ? "is not a parameter of this PostgreSQL"
      : answer.prefixes.includes(prefix)
        ? `is not a parameter of the extension '${prefix}'`
        : `belongs to no loaded library: add '${prefix}' to shared_preload_libraries. For a setting of your own application use --declare`;
  return { name, code: "parameter-unknown", message: `${name} ${why}.` };
}

/**
 * What an accepted change does not do at once, one sentence each.
 *
 * @param keepsAltered values of ALTER SYSTEM stay, so no restart brings in another.
 */
export function noticesOf(
  change: ParameterLayersChange,
  servers: readonly ServerAnswer[],
  keepsAltered = false,
): readonly string[] {
  const named = namesOf(change).flatMap((name) => {
    for (const { answer } of servers) {
      const setting = settingNamed(answer, name);
      if (setting !== null) return [setting];
    }
    return [];
  });
  const of = (isMeant: (setting: ServerSetting) => boolean) =>
    named
      .filter(isMeant)
      .map(({ name }) => name)
      .join(", ");
  const runsAlready = (name: string) => {
    const wanted = changesOf(change).filter((each) => each.name === name.toLowerCase());
    const hasAll = ({ answer }: ServerAnswer) => {
      const setting = settingNamed(answer, name.toLowerCase());
      return (
        setting !== null &&
        wanted.every(({ value }) => isInEffect({ value, from: "cluster" }, setting) === true)
      );
    };
    return wanted.length > 0 && servers.every(hasAll);
  };
  const isOverridden = (name: string) =>
    keepsAltered &&
    servers.every(({ answer }) => answer.altered?.some((each) => each.name === name.toLowerCase()));
  const waits = (name: string) => !runsAlready(name) && !isOverridden(name);
  const atRestart = of(({ name, context }) => context === "postmaster" && waits(name));
  const atConnect = of(({ context }) => context === "backend" || context === "superuser-backend");
  const limits = of(({ name }) => isStandbyLimit(name) && waits(name));
  const loaded = namesOf(change).filter((name) =>
    servers.every(({ answer }) => settingNamed(answer, name) === null),
  );
  return [
    ...(atRestart === "" ? [] : [`${atRestart}: pending until PostgreSQL restarts.`]),
    ...(limits === ""
      ? []
      : [
          `${limits}: a standby's value must not be lower than its primary's. 'guacamole restart --pending-only' restarts the members in the right order.`,
        ]),
    ...(atConnect === "" ? [] : [`${atConnect}: open connections keep the old value.`]),
    ...(makesReadOnly(change)
      ? [
          "default_transaction_read_only: the primary accepts writes only from sessions that run 'SET default_transaction_read_only = off'. Health checks still report it as writable.",
        ]
      : []),
    ...[...new Set(changesOf(change).map(({ name }) => name))]
      .filter((name) => ONCE_SETTABLE.has(name))
      .map((name) => `${name} has no effect, because guacamole sets it: ${ownerOf(name)}.`),
    ...(loaded.length === 0
      ? []
      : [`${loaded.join(", ")}: could not be checked, because no loaded library defines it.`]),
  ];
}

function makesReadOnly(change: ParameterLayersChange): boolean {
  return changesOf(change).some(
    ({ name, value, layer }) =>
      name === "default_transaction_read_only" && layer !== "standby" && isOn(value),
  );
}

/** This needs no server. PostgreSQL accepts every prefix of these words. */
export function isOn(value: string): boolean {
  return /^(?:on|t|y|1)/i.test(value);
}

/** Whether the desired value is in effect. Null: unknown. */
export function isInEffect(desired: DesiredParameter, setting: ServerSetting): boolean | null {
  // A session's own value says nothing about the files.
  if (["database", "user", "database user", "client"].includes(setting.source)) return null;
  // PostgreSQL shows this while it archives nothing, whatever the files say.
  if (setting.name === "archive_command" && setting.setting === "(disabled)") return null;
  if (setting.name === USED_BY_GUACAMOLE) return null;
  // PostgreSQL shows the size that it has computed for these values.
  if (setting.source === "override" && /^(?:-1|0)$/.test(desired.value.trim())) return true;
  const normalized = normalizeValue(desired.value, setting);
  return normalized.ok ? isSameValue(normalized.value, setting) : null;
}

/** Names can differ in case (`DateStyle`). */
export function settingNamed({ settings }: ServerSettings, name: string): ServerSetting | null {
  return settings.find((setting) => setting.name.toLowerCase() === name) ?? null;
}

function prefixOf(name: string): string | null {
  const dot = name.indexOf(".");
  return dot > 0 ? name.slice(0, dot) : null;
}

function changesOf({
  cluster,
  primary,
  standby,
  members,
}: ParameterLayersChange): readonly ParameterChange[] {
  const changesIn = (
    layer: ParameterChange["layer"],
    memberId: MemberId | null,
    changes: ParameterChanges = {},
  ) =>
    Object.entries(changes).flatMap(([name, value]) =>
      value === null ? [] : [{ name, value, layer, memberId }],
    );
  return [
    ...changesIn("cluster", null, cluster),
    ...changesIn("primary", null, primary),
    ...changesIn("standby", null, standby),
    ...Object.entries(members ?? {}).flatMap(([id, changes]) => changesIn("member", id as MemberId, changes)),
  ];
}

function invalid(name: string, flaw: string): ParameterIssue {
  return { name, code: "parameter-invalid", message: `${name} ${flaw}.` };
}
