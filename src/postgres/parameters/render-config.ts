import { createHash } from "node:crypto";
import { REWIND_DATABASES } from "../../cluster/hba/hba-own.ts";
import type {
  AccessLines,
  DelayedReplay,
  ManagedSettings,
  Upstream,
} from "../../cluster/managed-settings.ts";
import { renderSynchronousStandbyNames } from "../../cluster/safety/synchronous-standby-names.ts";
import { type CredentialFiles, renderStreamConninfo, STREAM_TIMEOUT_S } from "../conninfo.ts";
import { decoyLibraryPath, LIBRARY_PATH } from "../replication/hold-workers.ts";

/**
 * Renders PostgreSQL's configuration file and command line from a member's `ManagedSettings`. The functions
 * only produce text, and write no files.
 *
 * guacamole's `postgresql.conf` lies outside the data directory. It sets defaults, includes the base file
 * (the data directory's own `postgresql.conf`, which has the guard against `pg_ctl start`), sets the
 * parameters of the spec, and finally sets the parameters that guacamole manages.
 *
 * ALTER SYSTEM must never override a parameter that guacamole manages. Managed parameters that need a restart
 * anyway go on the command line. Managed parameters that a reload must be able to change go into the file,
 * and are removed from `postgresql.auto.conf`.
 */

/** The paths that the configuration refers to, and the facts about this host that it depends on. */
export interface ConfigPaths {
  readonly dataDirectory: string;
  readonly configFile: string;
  readonly hbaFile: string;
  readonly identFile: string;
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
  /**
   * The file with the certificate revocation lists, or null if there are none. PostgreSQL does not start if
   * it cannot read this file.
   */
  readonly revocationsFile: string | null;
  /**
   * The TLS files of the WAL receiver. Its key has a separate file name, so that a standby that pledges to
   * accept no more WAL can remove that name and keep the receiver from connecting.
   */
  readonly upstreamFiles: CredentialFiles;
  readonly major: number;
  /**
   * True while old WAL files are retained as hard links, so that PostgreSQL must not recycle them. Absent
   * means false.
   */
  readonly keepsOldWal?: boolean;
  /**
   * True if `shouldUseSyncfs` has found that crash recovery should use `syncfs`. Otherwise PostgreSQL syncs
   * each file.
   */
  readonly prefersSyncfs?: boolean;
  /** True if the host's OpenSSL is in FIPS mode. Absent means false. */
  readonly isFipsMode?: boolean;
  /**
   * The included file that raises `wal_keep_size` for other members, and is empty otherwise. Absent for a
   * server that does not belong to a member.
   */
  readonly keptWalFile?: string;
  /**
   * The included file with the default of `wal_buffers` for the current start. The file may be empty. Absent
   * for a server that does not belong to a member.
   */
  readonly walBuffersFile?: string;
  /**
   * The included file with the default of `reserved_connections` for the current start. The file may be empty.
   * Absent for a server that does not belong to a member.
   */
  readonly reservedConnectionsFile?: string;
  /** The file to include instead of the base file while PostgreSQL rejects the base file. */
  readonly baseFallbackFile?: string | null;
  /**
   * The `dynamic_library_path` that the base file sets. It is needed only while subscription workers are kept
   * from starting (`holdsWorkers`).
   */
  readonly baseLibraryPath?: string | null;
  /** The system users that may log in as PostgreSQL's superuser over the Unix socket. */
  readonly superuserSystemUsers: readonly string[];
}

/** A part of the settings hash. It must change whenever the same settings render to different files. */
const RENDER_VERSION = 2;

/** Returns a hash that identifies the settings from which a configuration was rendered. */
export function hashSettings(settings: ManagedSettings): string {
  const { memberName, clusterId, listenAddresses, port, socketDirectory, upstream, synchronousStandbyNames } =
    settings;
  const { access } = settings;
  const jsonWithoutAccess = JSON.stringify([
    RENDER_VERSION,
    memberName,
    clusterId,
    listenAddresses,
    port,
    socketDirectory,
    upstream === null ? null : [upstream.host, upstream.port],
    synchronousStandbyNames === null ? null : [synchronousStandbyNames.k, synchronousStandbyNames.names],
    // Optional settings are hashed only if they are present. The hash is stored, and a supervisor of the
    // previous release computes it too, so the same settings must keep the same hash.
    ...(settings.parameters === undefined ? [] : [["parameters", sortedParameters(settings)]]),
    ...(settings.toleratesAlterSystem === true ? ["alter-system"] : []),
    ...(settings.memberIds === undefined ? [] : [["members", settings.memberIds]]),
    ...(settings.asksPassword === true ? ["asks-password"] : []),
    ...(settings.admitsPoolers === true ? ["admits-poolers"] : []),
    ...(settings.admitsLink === true ? ["admits-link"] : []),
    ...(settings.holdsWorkers === true ? ["holds-workers"] : []),
    ...(settings.holdsCancels === true ? ["holds-cancels"] : []),
    ...(settings.isClosed === true ? ["closed"] : []),
    ...(upstream?.outside === undefined ? [] : [["outside", serializeExternalUpstream(upstream.outside)]]),
    ...(upstream?.addresses === undefined ? [] : [["addresses", upstream.addresses]]),
    ...(upstream?.asksPassword === true ? ["upstream-asks-password"] : []),
    ...(settings.late === undefined ? [] : [["late", serializeDelayedReplay(settings.late)]]),
    ...(settings.logical === undefined
      ? []
      : [["logical", settings.logical.slotName, settings.logical.awaitedSlots]]),
  ]);
  // For the same reason, `access` is appended only if it is present.
  const canonical =
    access === undefined
      ? jsonWithoutAccess
      : `${jsonWithoutAccess.slice(0, -1)},${serializeAccess(access)}]`;
  return createHash("sha256").update(canonical).digest("hex").slice(0, 16);
}

function serializeExternalUpstream({
  name,
  user,
  password,
  tls,
  caPem,
  slot,
}: NonNullable<Upstream["outside"]>): string {
  return JSON.stringify([name, user, password, tls, caPem ?? null, slot ?? null]);
}

function serializeDelayedReplay({ ms, restoreCommand, untilMs }: DelayedReplay): string {
  return JSON.stringify([ms, restoreCommand ?? null, untilMs ?? null]);
}

const serializedAccessCache = new WeakMap<AccessLines, string>();

/**
 * Serializes the access rules for the hash. The text is cached, because there can be thousands of lines and
 * the hash is computed at each of the member's checks.
 */
function serializeAccess(access: AccessLines): string {
  const cached = serializedAccessCache.get(access);
  if (cached !== undefined) return cached;
  const text = JSON.stringify(["access", access.revision, access.hba, access.identMaps]);
  serializedAccessCache.set(access, text);
  return text;
}

/** Returns the parameters that operators have configured, sorted by name. */
export function sortedParameters({
  parameters = {},
}: ManagedSettings): readonly (readonly [string, string])[] {
  return Object.entries(parameters).sort(([a], [b]) => (a < b ? -1 : 1));
}

/**
 * Returns the parameters that guacamole manages and that a reload can change. They are removed from
 * `postgresql.auto.conf`.
 */
function reloadableSettings(
  settings: ManagedSettings,
  paths: ConfigPaths,
): readonly (readonly [string, string])[] {
  const slotName = settings.logical?.slotName ?? "";
  const outside = settings.upstream?.outside;
  const upstreamDistance = settings.upstream === null ? "alone" : outside === undefined ? "near" : "far";
  const conninfo =
    settings.upstream === null
      ? ""
      : renderStreamConninfo({
          ...settings.upstream,
          applicationName: settings.memberName,
          ...paths.upstreamFiles,
          // Slot synchronization needs a database, in which PostgreSQL queries the logical slots of the
          // upstream.
          database: slotName === "" ? null : REWIND_DATABASES[0],
        });
  return [
    ["primary_conninfo", conninfo],
    ["primary_slot_name", outside?.slot ?? slotName],
    ["restore_command", settings.late?.restoreCommand ?? ""],
    ["recovery_target_timeline", "latest"],
    ["recovery_min_apply_delay", String(settings.late?.ms ?? 0)],
    ["synchronous_standby_names", renderSyncStandbyRule(settings.synchronousStandbyNames)],
    ["synchronous_commit", "on"],
    // Unlike the other TLS files, the revocation list is set by a reload, because the file exists only while
    // a certificate is revoked.
    ["ssl_crl_file", paths.revocationsFile ?? ""],
    ["ssl_crl_dir", ""],
    ["full_page_writes", "on"],
    ["fsync", "on"],
    // A crashed primary must not restart by itself, because commits that no standby has acknowledged would
    // become visible.
    ["restart_after_crash", "off"],
    ["wal_receiver_status_interval", "1s"],
    // A standby has a long timeout, so that its stream survives a short outage: PostgreSQL starts a new WAL
    // receiver only after replay has reached the end of the WAL. On a primary the timeout terminates
    // subscription workers, whose publisher sends nothing while it skips a large transaction.
    ["wal_receiver_timeout", upstreamDistance === "alone" ? "60s" : `${STREAM_TIMEOUT_S}s`],
    ["wal_receiver_create_temp_slot", "off"],
    // This timeout applies to consumers that are not members. A member requests its own timeout when it
    // connects.
    ["wal_sender_timeout", "60s"],
    // WAL senders get unlimited time at a shutdown, because a standby that lacks the last WAL cannot be
    // promoted. The supervisor itself terminates the senders that block a shutdown.
    ...(paths.major < 19 ? [] : ([["wal_sender_shutdown_timeout", "-1"]] as const)),
    // Each attempt to connect writes a line to the log. A server without an upstream can retry slowly,
    // because a reload wakes it at once.
    ["wal_retrieve_retry_interval", { alone: "5s", near: "100ms", far: "500ms" }[upstreamDistance]],
    ...(paths.keepsOldWal === true ? ([["wal_recycle", "off"]] as const) : []),
    ...(paths.major < 16 ? ([["promote_trigger_file", ""]] as const) : []),
    // These two are managed even without logical replication. If the base file listed a slot that no standby
    // uses, every logical consumer would stall.
    ...(paths.major < 17
      ? []
      : ([
          ["sync_replication_slots", slotName === "" ? "off" : "on"],
          ["synchronized_standby_slots", settings.logical?.awaitedSlots.join(",") ?? ""],
        ] as const)),
    // The feedback makes the primary retain the rows that the standbys' copies of its logical slots need.
    ...(settings.logical === undefined ? [] : ([["hot_standby_feedback", "on"]] as const)),
  ];
}

/**
 * Returns the managed parameters that are passed on the command line, where ALTER SYSTEM cannot override
 * them. Changing one takes a restart.
 */
function commandLineSettings(
  settings: ManagedSettings,
  paths: ConfigPaths,
): readonly (readonly [string, string])[] {
  return [
    ["config_file", paths.configFile],
    ["hba_file", paths.hbaFile],
    ["ident_file", paths.identFile],
    ["cluster_name", settings.memberName],
    ["listen_addresses", settings.listenAddresses],
    ["port", String(settings.port)],
    ["unix_socket_directories", settings.socketDirectory],
    ["hot_standby", "on"],
    ["wal_log_hints", "on"],
    ["ssl", "on"],
    ["ssl_ca_file", paths.caFile],
    ["ssl_cert_file", paths.certificateFile],
    ["ssl_key_file", paths.keyFile],
    ["fsync", "on"],
    ["full_page_writes", "on"],
    ...RECOVERY_TARGETS.map((name) => [name, ""] as const),
    ...(settings.keptTimeline === undefined
      ? []
      : ([["recovery_target_timeline", String(settings.keptTimeline)]] as const)),
    // A delayed standby replays up to the target time without its delay. The zero delay is on the command
    // line, because a running server would apply a value from a file at the next reload, before it has the
    // target. At the target the server must pause, and not promote itself.
    ...(settings.late?.untilMs === undefined
      ? []
      : ([
          ["recovery_target_time", formatTimestamp(settings.late.untilMs)],
          ["recovery_target_action", "pause"],
          ["recovery_min_apply_delay", "0"],
        ] as const)),
  ];
}

/**
 * Formats a time with a numeric offset, because PostgreSQL does not know time zone names such as `Z` yet when
 * it parses its command line.
 */
function formatTimestamp(wallMs: number): string {
  return new Date(wallMs).toISOString().replace("T", " ").replace("Z", "+00:00");
}

/**
 * These parameters are always cleared. One that is left over from a restore would end a standby's recovery,
 * or keep it from starting.
 */
const RECOVERY_TARGETS = [
  "recovery_target",
  "recovery_target_lsn",
  "recovery_target_name",
  "recovery_target_time",
  "recovery_target_xid",
] as const;

/** guacamole's defaults. The base file is included after them, so it can override them. */
export const DEFAULTS: readonly (readonly [string, string])[] = [
  ["wal_level", "replica"],
  ["max_wal_senders", "10"],
  ["max_replication_slots", "10"],
  ["wal_keep_size", "512MB"],
  ["max_slot_wal_keep_size", "4GB"],
  ["password_encryption", "scram-sha-256"],
];

/**
 * Returns `DEFAULTS` with those that this host needs. From PostgreSQL 18 on, the default of `ssl_groups` also
 * names X25519, and the server does not start with TLS if FIPS mode forbids that group.
 */
export function defaultsOnHost({ major, isFipsMode }: ConfigPaths): typeof DEFAULTS {
  return isFipsMode === true && major >= 18 ? [...DEFAULTS, ["ssl_groups", "prime256v1"]] : DEFAULTS;
}

/** Returns the value of every parameter that guacamole manages, by lower-case name. */
export function managedParameterValues(
  settings: ManagedSettings,
  paths: ConfigPaths,
): ReadonlyMap<string, string> {
  return new Map([
    ["data_directory", paths.dataDirectory],
    ...reloadableSettings(settings, paths),
    ...commandLineSettings(settings, paths),
  ]);
}

/**
 * Returns the parameters that `postgresql.auto.conf` must not set: the ones that guacamole manages, and the
 * ones in the spec unless the spec tolerates ALTER SYSTEM.
 */
export function forbiddenInAutoConf(settings: ManagedSettings, paths: ConfigPaths): ReadonlySet<string> {
  const configuredNames =
    settings.toleratesAlterSystem === true ? [] : Object.keys(settings.parameters ?? {});
  return new Set([...managedParameterValues(settings, paths).keys(), ...configuredNames]);
}

/** Returns the arguments for `postgres`, without the program name. */
export function renderCommandLine(settings: ManagedSettings, paths: ConfigPaths): readonly string[] {
  return [
    "-D",
    paths.dataDirectory,
    ...commandLineSettings(settings, paths).flatMap(([name, value]) => ["-c", `${name}=${value}`]),
  ];
}

/** Renders guacamole's `postgresql.conf`. */
export function renderPostgresqlConf(settings: ManagedSettings, paths: ConfigPaths): string {
  const renderLine = ([name, value]: readonly [string, string]): string => `${name} = ${quoteSetting(value)}`;
  const include = (file?: string) =>
    file === undefined ? [] : [`include_if_exists = ${quoteSetting(file)}`];
  const parameters = sortedParameters(settings);
  const libraryPath = settings.parameters?.[LIBRARY_PATH] ?? paths.baseLibraryPath;
  return [
    "# Written by guacamole. Changes made here are lost: use the API, or the base file that is included below.",
    "",
    "# Defaults: the base file may change them.",
    ...defaultsOnHost(paths).map(renderLine),
    ...include(paths.walBuffersFile),
    ...(paths.major < 16 ? [] : include(paths.reservedConnectionsFile)),
    ...(paths.prefersSyncfs === true ? [renderLine(["recovery_init_sync_method", "syncfs"])] : []),
    "",
    ...include(paths.baseFallbackFile ?? `${paths.dataDirectory}/postgresql.conf`),
    "",
    ...(parameters.length === 0
      ? []
      : [
          "# Configured for the cluster, the role and the member: 'guacamole config show'.",
          ...parameters.map(renderLine),
          "",
        ]),
    "# Guacamole's own.",
    renderLine(["data_directory", paths.dataDirectory]),
    renderLine(["hba_file", paths.hbaFile]),
    renderLine(["ident_file", paths.identFile]),
    // These three are also on the command line. They are repeated to override the start guard in the base
    // file, which would make PostgreSQL log an error at each reload. The lines also let PostgreSQL report a
    // change of them as a pending restart.
    renderLine(["listen_addresses", settings.listenAddresses]),
    renderLine(["port", String(settings.port)]),
    renderLine(["unix_socket_directories", settings.socketDirectory]),
    ...reloadableSettings(settings, paths).map(renderLine),
    // This value is set only briefly, so it is not among the parameters that are removed from
    // `postgresql.auto.conf`.
    ...(settings.holdsWorkers === true
      ? [renderLine([LIBRARY_PATH, decoyLibraryPath(paths.configFile, libraryPath)])]
      : []),
    // With this parameter, guacamole's module marks a refused login as passing (`failover/hold-cancel.c`).
    ...(settings.isClosed === true ? [renderLine(["guacamole.closed", "on"])] : []),
    ...include(paths.keptWalFile),
    "",
  ].join("\n");
}

function renderSyncStandbyRule(rule: ManagedSettings["synchronousStandbyNames"]): string {
  return rule === null ? "" : renderSynchronousStandbyNames(rule.k, rule.names);
}

/** Quotes and escapes a value for `postgresql.conf`. */
export function quoteSetting(value: string): string {
  return `'${value.replaceAll("\\", "\\\\").replaceAll("'", "''")}'`;
}
