/**
 * Pure checks of a change to PostgreSQL's parameters. Some need only the change itself, and the others use
 * what the affected servers report about their parameters.
 */
import type { MemberId } from "../../base/ids.ts";
import { own } from "../../base/records.ts";
import {
  FIXED,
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
import type { LibraryAnswer, ServerSetting, ServerSettings, SettingKind } from "./server-settings.ts";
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

export const PRELOADED = "shared_preload_libraries";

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
    const owner = ownerOf(name);
    if (owner !== null && !ONCE_SETTABLE.has(name))
      return [{ name, code: "parameter-owned", message: `${name} is managed by guacamole: ${owner}.` }];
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
export function isCustom(name: string): boolean {
  return name.includes(".");
}

/**
 * Returns the errors that the servers' answers reveal.
 *
 * @param isOwn returns whether a name that no library defines is declared as a custom setting, which accepts
 * every value.
 * @param isMeant returns whether a name is to be checked.
 */
export function checkAgainstServers(
  change: ParameterLayersChange,
  after: ParameterLayers,
  servers: readonly ServerAnswer[],
  isOwn: (name: string) => boolean = () => false,
  isMeant: (name: string) => boolean = () => true,
): readonly ParameterIssue[] {
  const issues = changesOf(change).flatMap((change) => {
    const concerned = servers.filter(
      ({ memberId }) => isMeant(change.name) && (change.memberId === null || change.memberId === memberId),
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
  const setting = kindOf(name, server);
  if (setting === null) return checkUndefined(name, after, server, isOwn(name));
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
  if (server.libraries?.rejected.includes(name)) return invalid(name, "has a value that its library rejects");
  if (name === "wal_level" && normalized.value === "minimal")
    return invalid(name, "must be replica or logical: standbys need the WAL");
  if (name === "max_wal_senders" && Number(normalized.value) < WAL_SENDERS_MIN)
    return invalid(name, `must be ${WAL_SENDERS_MIN} or more: standbys and base backups need WAL senders`);
  return null;
}

/**
 * Returns the definition of a parameter, from the libraries' answer or else from the running server. Returns
 * null if neither knows the name.
 */
function kindOf(name: string, { answer, libraries }: ServerAnswer): SettingKind | null {
  return libraries?.settings.find((each) => each.name.toLowerCase() === name) ?? settingNamed(answer, name);
}

/** Checks a parameter that neither the server nor its libraries define. */
function checkUndefined(
  name: string,
  after: ParameterLayers,
  server: ServerAnswer,
  isOwn: boolean,
): ParameterIssue | null {
  const unknown = (why: string) => ({ name, code: "parameter-unknown" as const, message: `${name} ${why}.` });
  if (!isCustom(name)) return unknown("is not a parameter of this PostgreSQL");
  const { answer, libraries } = server;
  const prefix = name.slice(0, name.indexOf("."));
  if ([...answer.prefixes, ...(libraries?.prefixes ?? [])].includes(prefix))
    return unknown(`is not a parameter of the extension '${prefix}'`);
  if (isOwn || (libraries === undefined && awaitsLibrary(after, server))) return null;
  const library = own(libraries?.unloaded, name);
  return unknown(
    library === undefined
      ? `is defined by no library: check its spelling, and that its library is installed and in ${PRELOADED}. For a setting of your own application use --declare`
      : `needs the library ${library}: add it to ${PRELOADED}`,
  );
}

/**
 * Returns the names that the running server cannot check, so that the libraries must be asked. Asking them
 * costs an `initdb`, for which no other change should have to wait.
 */
export function namesForLibraries(
  change: ParameterLayersChange,
  after: ParameterLayers,
  server: ServerAnswer,
  isOwn: (name: string) => boolean,
): readonly string[] {
  const isOpen = (name: string) => {
    const setting = settingNamed(server.answer, name);
    // Only the library that defines a string parameter knows which values it accepts.
    return setting === null ? !isOwn(name) || awaitsLibrary(after, server) : setting.type === "string";
  };
  return changesOf(change).flatMap(({ name }) => (isCustom(name) && isOpen(name) ? [name] : []));
}

/** Checks whether the changed spec preloads a library that the server has not loaded yet. */
function awaitsLibrary(after: ParameterLayers, { memberId, answer }: ServerAnswer): boolean {
  const wanted = desiredParameters(after, memberId, "standby").get(PRELOADED)?.value ?? "";
  const loaded = namesInSetting(PRELOADED, settingNamed(answer, PRELOADED)?.setting ?? "") ?? [];
  return (namesInSetting(PRELOADED, wanted) ?? []).some((each) => !loaded.includes(each));
}

/**
 * Returns one sentence for each part of an accepted change that does not take effect at once.
 *
 * @param keepsAltered true if values from `ALTER SYSTEM` are retained, so that a restart does not replace
 * them with the spec's.
 * @param isBeforeStart true if no server has run yet, so that nothing waits for a restart or a new
 * connection.
 */
export function noticesOf(
  change: ParameterLayersChange,
  servers: readonly ServerAnswer[],
  keepsAltered = false,
  isBeforeStart = false,
): readonly string[] {
  const fixed = namesOf(change).filter((name) => FIXED.some(({ names }) => names.includes(name)));
  const changed = namesOf(change).filter((name) => !fixed.includes(name));
  const named = (isBeforeStart ? [] : changed).flatMap((name) => {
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
  const libraries = Map.groupBy(
    changed.filter(
      (name) =>
        (!isBeforeStart || isCustom(name)) &&
        servers.every(({ answer }) => settingNamed(answer, name) === null),
    ),
    (name) => whenLoaded(name, servers),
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
    ...(fixed.length === 0 ? [] : [`${fixed.join(", ")}: always set by guacamole, so nothing is stored.`]),
    ...[...libraries].map(([when, names]) => `${names.join(", ")}: ${when}.`),
  ];
}

/** Returns a clause on when a parameter takes effect that no running server knows. */
function whenLoaded(name: string, servers: readonly ServerAnswer[]): string {
  const server = servers.find((each) => kindOf(name, each) !== null);
  if (server === undefined) return "could not be checked, because no loaded library defines it";
  const library = own(server.libraries?.unloaded, name);
  return library === undefined
    ? "takes effect when PostgreSQL loads its library"
    : `takes effect in sessions that have loaded ${library}. A session loads an extension's library when it uses the extension; add any other library to ${PRELOADED}`;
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
  if (setting.name === USED_BY_GUACAMOLE) return null;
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

function invalid(name: string, flaw: string): ParameterIssue {
  return { name, code: "parameter-invalid", message: `${name} ${flaw}.` };
}
