/**
 * Pure checks of a change to PostgreSQL's parameters. Some need only the change itself, and the others use
 * what the affected servers report about their parameters.
 */
import type { MemberId } from "../../base/ids.ts";
import { ownProperty } from "../../base/records.ts";
import {
  FIXED_PARAMETERS,
  FORMERLY_SETTABLE,
  isStandbyLimit,
  RESTORE_COMMAND_PARAMETER,
  WAL_SENDERS_MIN,
  whyManagedByGuacamole,
} from "./parameter-rules.ts";
import { normalizeValue, whyValueTextInvalid } from "./parameter-value.ts";
import {
  type DesiredParameter,
  desiredParameters,
  namesOf,
  type ParameterChanges,
  type ParameterLayers,
  type ParameterLayersChange,
  type ParameterRole,
} from "./parameters.ts";
import type { LibraryAnswer, ServerSetting, ServerSettings, SettingDefinition } from "./server-settings.ts";
import { namesInSetting } from "./setting-list.ts";
import { isSameValue } from "./shown-value.ts";

export interface ParameterIssue {
  readonly name: string;
  readonly code: "parameter-owned" | "parameter-unknown" | "parameter-invalid";
  /** A sentence that does not repeat the value. */
  readonly message: string;
}

/** What one member's PostgreSQL has reported about its parameters. */
export interface ServerAnswer {
  readonly memberId: MemberId;
  readonly memberName: string;
  readonly isPrimary: boolean;
  readonly answer: ServerSettings;
  /**
   * What PostgreSQL reports with the libraries that it will load after the change. Absent if that is unknown.
   */
  readonly libraries?: LibraryAnswer | undefined;
}

export const SHARED_PRELOAD_LIBRARIES = "shared_preload_libraries";

/** One value that a change sets, with its layer, and with its member if the layer is `member`. */
interface ParameterChange {
  readonly name: string;
  readonly value: string;
  readonly layer: "cluster" | ParameterRole | "member";
  readonly memberId: MemberId | null;
}

/** Returns the errors that can be found without asking a server. */
export function checkNames(change: ParameterLayersChange): readonly ParameterIssue[] {
  return changesOf(change).flatMap(({ name, value, layer }): readonly ParameterIssue[] => {
    const ownerHint = whyManagedByGuacamole(name);
    if (ownerHint !== null && !FORMERLY_SETTABLE.has(name))
      return [{ name, code: "parameter-owned", message: `${name} is managed by guacamole: ${ownerHint}.` }];
    const flaw = whyValueTextInvalid(value);
    if (flaw !== null) return [invalidIssue(name, flaw)];
    if (name === RESTORE_COMMAND_PARAMETER && layer !== "cluster")
      return [
        invalidIssue(
          name,
          "must be the same on every member: each may become primary. Set it for the cluster",
        ),
      ];
    if (isStandbyLimit(name) && layer !== "cluster") {
      return [
        invalidIssue(
          name,
          "must be the same on every member, because any member can become a standby of any other: set it for the cluster",
        ),
      ];
    }
    return [];
  });
}

/**
 * Checks whether a library or an application defines the parameter. The names of PostgreSQL's own parameters
 * have no dot.
 */
export function isCustomParameter(name: string): boolean {
  return name.includes(".");
}

/**
 * Returns the errors that the servers' answers reveal.
 *
 * @param isDeclaredCustom returns whether a name that no library defines is declared as a custom setting,
 * which accepts every value.
 * @param isSelected returns whether a name is to be checked.
 */
export function checkAgainstServers(
  change: ParameterLayersChange,
  layersAfter: ParameterLayers,
  servers: readonly ServerAnswer[],
  isDeclaredCustom: (name: string) => boolean = () => false,
  isSelected: (name: string) => boolean = () => true,
): readonly ParameterIssue[] {
  const issues = changesOf(change).flatMap((change) => {
    const affectedServers = servers.filter(
      ({ memberId }) => isSelected(change.name) && (change.memberId === null || change.memberId === memberId),
    );
    return affectedServers.flatMap(
      (server) => checkChange(change, layersAfter, server, isDeclaredCustom) ?? [],
    );
  });
  // Servers with the same configuration report the same error.
  return issues.filter(
    (issue, index) => issues.findIndex(({ message }) => message === issue.message) === index,
  );
}

function checkChange(
  change: ParameterChange,
  layersAfter: ParameterLayers,
  server: ServerAnswer,
  isDeclaredCustom: (name: string) => boolean,
): ParameterIssue | null {
  const { name, value, layer } = change;
  const setting = definitionOf(name, server);
  if (setting === null) return checkUnknownParameter(name, layersAfter, server, isDeclaredCustom(name));
  if (setting.context === "internal")
    return invalidIssue(name, "cannot be set: it was fixed when PostgreSQL was built or initialized");
  if (setting.context === "postmaster" && (layer === "primary" || layer === "standby")) {
    return invalidIssue(
      name,
      "cannot differ by role: it takes effect when PostgreSQL starts, and every server starts as a standby. Set it for the cluster or a member",
    );
  }
  const normalized = normalizeValue(value, setting);
  if (!normalized.ok) return invalidIssue(name, normalized.error);
  if (server.libraries?.rejected.includes(name))
    return invalidIssue(name, "has a value that its library rejects");
  if (name === "wal_level" && normalized.value === "minimal")
    return invalidIssue(name, "must be replica or logical: standbys need the WAL");
  if (name === "max_wal_senders" && Number(normalized.value) < WAL_SENDERS_MIN)
    return invalidIssue(
      name,
      `must be ${WAL_SENDERS_MIN} or more: standbys and base backups need WAL senders`,
    );
  return null;
}

/**
 * Returns the definition of a parameter, from the libraries' answer or else from the running server. Returns
 * null if neither knows the name.
 */
function definitionOf(name: string, { answer, libraries }: ServerAnswer): SettingDefinition | null {
  return libraries?.settings.find((each) => each.name.toLowerCase() === name) ?? settingNamed(answer, name);
}

/** Checks a parameter that neither the server nor its libraries define. */
function checkUnknownParameter(
  name: string,
  layersAfter: ParameterLayers,
  server: ServerAnswer,
  isDeclaredCustom: boolean,
): ParameterIssue | null {
  const unknownIssue = (why: string) => ({
    name,
    code: "parameter-unknown" as const,
    message: `${name} ${why}.`,
  });
  if (!isCustomParameter(name)) return unknownIssue("is not a parameter of this PostgreSQL");
  const { answer, libraries } = server;
  const prefix = name.slice(0, name.indexOf("."));
  if ([...answer.prefixes, ...(libraries?.prefixes ?? [])].includes(prefix))
    return unknownIssue(`is not a parameter of the extension '${prefix}'`);
  if (isDeclaredCustom || (libraries === undefined && hasPendingPreloadLibrary(layersAfter, server)))
    return null;
  const library = ownProperty(libraries?.unloaded, name);
  return unknownIssue(
    library === undefined
      ? `is defined by no library: check its spelling, and that its library is installed and in ${SHARED_PRELOAD_LIBRARIES}. For a setting of your own application use --declare`
      : `needs the library ${library}: add it to ${SHARED_PRELOAD_LIBRARIES}`,
  );
}

/**
 * Returns the changed extension parameters that the running server cannot validate, so that they must be
 * looked up on a temporary server that loads the libraries. That lookup costs an `initdb`, for which changes
 * of other parameters should not have to wait.
 */
export function namesOnlyLibrariesCanCheck(
  change: ParameterLayersChange,
  layersAfter: ParameterLayers,
  server: ServerAnswer,
  isDeclaredCustom: (name: string) => boolean,
): readonly string[] {
  const needsLibraryCheck = (name: string) => {
    const setting = settingNamed(server.answer, name);
    // Only the library that defines a string parameter knows which values it accepts.
    return setting === null
      ? !isDeclaredCustom(name) || hasPendingPreloadLibrary(layersAfter, server)
      : setting.type === "string";
  };
  return changesOf(change).flatMap(({ name }) =>
    isCustomParameter(name) && needsLibraryCheck(name) ? [name] : [],
  );
}

/** Checks whether the changed spec preloads a library that the server has not loaded yet. */
function hasPendingPreloadLibrary(layersAfter: ParameterLayers, { memberId, answer }: ServerAnswer): boolean {
  const desiredLibraries =
    desiredParameters(layersAfter, memberId, "standby").get(SHARED_PRELOAD_LIBRARIES)?.value ?? "";
  const loadedLibraries =
    namesInSetting(SHARED_PRELOAD_LIBRARIES, settingNamed(answer, SHARED_PRELOAD_LIBRARIES)?.setting ?? "") ??
    [];
  return (namesInSetting(SHARED_PRELOAD_LIBRARIES, desiredLibraries) ?? []).some(
    (each) => !loadedLibraries.includes(each),
  );
}

/**
 * Returns one sentence for each part of an accepted change that does not take effect at once.
 *
 * @param keepsAlterSystemValues true if values from `ALTER SYSTEM` are retained, so that a restart does not
 * replace them with the spec's.
 * @param isBeforeStart true if no server has run yet, so that nothing waits for a restart or a new
 * connection.
 */
export function delayedEffectNoticesOf(
  change: ParameterLayersChange,
  servers: readonly ServerAnswer[],
  keepsAlterSystemValues = false,
  isBeforeStart = false,
): readonly string[] {
  const fixedNames = namesOf(change).filter((name) =>
    FIXED_PARAMETERS.some(({ names }) => names.includes(name)),
  );
  const changedNames = namesOf(change).filter((name) => !fixedNames.includes(name));
  const changedSettings = (isBeforeStart ? [] : changedNames).flatMap((name) => {
    for (const { answer } of servers) {
      const setting = settingNamed(answer, name);
      if (setting !== null) return [setting];
    }
    return [];
  });
  const listNamesWhere = (isSelected: (setting: ServerSetting) => boolean) =>
    changedSettings
      .filter(isSelected)
      .map(({ name }) => name)
      .join(", ");
  const isAlreadyInEffect = (name: string) => {
    const changesOfName = changesOf(change).filter((each) => each.name === name.toLowerCase());
    const hasAllValues = ({ answer }: ServerAnswer) => {
      const setting = settingNamed(answer, name.toLowerCase());
      return (
        setting !== null &&
        changesOfName.every(({ value }) => isInEffect({ value, from: "cluster" }, setting) === true)
      );
    };
    return changesOfName.length > 0 && servers.every(hasAllValues);
  };
  const isOverridden = (name: string) =>
    keepsAlterSystemValues &&
    servers.every(({ answer }) => answer.altered.some((each) => each.name === name.toLowerCase()));
  const awaitsRestart = (name: string) => !isAlreadyInEffect(name) && !isOverridden(name);
  const restartNames = listNamesWhere(({ name, context }) => context === "postmaster" && awaitsRestart(name));
  const reconnectNames = listNamesWhere(
    ({ context }) => context === "backend" || context === "superuser-backend",
  );
  const standbyLimitNames = listNamesWhere(({ name }) => isStandbyLimit(name) && awaitsRestart(name));
  const namesByLoadNotice = Map.groupBy(
    changedNames.filter(
      (name) =>
        (!isBeforeStart || isCustomParameter(name)) &&
        servers.every(({ answer }) => settingNamed(answer, name) === null),
    ),
    (name) => describeWhenLoaded(name, servers),
  );
  return [
    ...(restartNames === "" ? [] : [`${restartNames}: pending until PostgreSQL restarts.`]),
    ...(standbyLimitNames === ""
      ? []
      : [
          `${standbyLimitNames}: a standby's value must not be lower than its primary's. 'guacamole restart --pending-only' restarts the members in the right order.`,
        ]),
    ...(reconnectNames === "" ? [] : [`${reconnectNames}: open connections keep the old value.`]),
    ...(makesReadOnly(change)
      ? [
          "default_transaction_read_only: the primary accepts writes only from sessions that run 'SET default_transaction_read_only = off'. Health checks still report it as writable.",
        ]
      : []),
    ...[...new Set(changesOf(change).map(({ name }) => name))]
      .filter((name) => FORMERLY_SETTABLE.has(name))
      .map((name) => `${name} has no effect, because guacamole sets it: ${whyManagedByGuacamole(name)}.`),
    ...(fixedNames.length === 0
      ? []
      : [`${fixedNames.join(", ")}: always set by guacamole, so nothing is stored.`]),
    ...[...namesByLoadNotice].map(([when, names]) => `${names.join(", ")}: ${when}.`),
  ];
}

/**
 * For a parameter that no running server knows, returns a clause that says when it takes effect, or that it
 * could not be checked.
 */
function describeWhenLoaded(name: string, servers: readonly ServerAnswer[]): string {
  const server = servers.find((each) => definitionOf(name, each) !== null);
  if (server === undefined) return "could not be checked, because no loaded library defines it";
  const library = ownProperty(server.libraries?.unloaded, name);
  return library === undefined
    ? "takes effect when PostgreSQL loads its library"
    : `takes effect in sessions that have loaded ${library}. A session loads an extension's library when it uses the extension; add any other library to ${SHARED_PRELOAD_LIBRARIES}`;
}

function makesReadOnly(change: ParameterLayersChange): boolean {
  return changesOf(change).some(
    ({ name, value, layer }) =>
      name === "default_transaction_read_only" && layer !== "standby" && isOn(value),
  );
}

/**
 * Checks whether a boolean parameter's value means on, without asking a server. PostgreSQL accepts every
 * prefix of `true` and `yes`.
 */
export function isOn(value: string): boolean {
  return /^(?:on|t|y|1)/i.test(value);
}

/** Checks whether the desired value is in effect on a server. Returns null if that cannot be known. */
export function isInEffect(desired: DesiredParameter, setting: ServerSetting): boolean | null {
  // A value that was set for this session, its role or its database reveals nothing about the configuration
  // files.
  if (["database", "user", "database user", "client"].includes(setting.source)) return null;
  // PostgreSQL shows "(disabled)" while archiving is off, whatever the configuration files contain.
  if (setting.name === "archive_command" && setting.setting === "(disabled)") return null;
  if (setting.name === RESTORE_COMMAND_PARAMETER) return null;
  // For -1 or 0, PostgreSQL computes a size itself, and shows that size instead of the value.
  if (setting.source === "override" && /^(?:-1|0)$/.test(desired.value.trim())) return true;
  const normalized = normalizeValue(desired.value, setting);
  return normalized.ok ? isSameValue(normalized.value, setting) : null;
}

/**
 * Finds a server's setting by its name in lower case. PostgreSQL reports some names in mixed case, such as
 * `DateStyle`.
 */
export function settingNamed({ settings }: ServerSettings, name: string): ServerSetting | null {
  return settings.find((setting) => setting.name.toLowerCase() === name) ?? null;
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

function invalidIssue(name: string, flaw: string): ParameterIssue {
  return { name, code: "parameter-invalid", message: `${name} ${flaw}.` };
}
