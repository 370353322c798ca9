import { createHash } from "node:crypto";
import { renderSynchronousStandbyNames } from "../../cluster/failover/synchronous-standby-names.ts";
import { MEMBER_DATABASES } from "../../cluster/hba/hba-own.ts";
import type { AccessLines, LateReplay, ManagedSettings, Upstream } from "../../cluster/managed-settings.ts";
import { type MemberFiles, renderStreamConninfo, STREAM_TIMEOUT_S } from "../conninfo.ts";
import { heldLibraryPath, LIBRARY_PATH } from "../replication/hold-workers.ts";

/**
 * PostgreSQL's configuration, as far as guacamole owns it, from what was agreed: pure text from values.
 *
 * Our `postgresql.conf` lies outside the data directory. It sets defaults, includes the base file (the data directory's
 * own `postgresql.conf`, with the guard) and then sets what is ours. What must not be overridden by ALTER SYSTEM and needs a
 * restart anyway goes on the command line; what must be changeable by a reload is taken out of `postgresql.auto.conf`.
 */

/** Where the files are that the configuration names. */
export interface ConfigPlaces {
  readonly dataDirectory: string;
  readonly configFile: string;
  readonly hbaFile: string;
  readonly identFile: string;
  readonly caFile: string;
  readonly certificateFile: string;
  readonly keyFile: string;
  /** Lists of revoked certificates; null: there are none. Where PostgreSQL cannot read it, it does not start. */
  readonly revocationsFile: string | null;
  /** Those of the walreceiver. Its key has a name of its own, so that a pledge can take it away. */
  readonly upstreamFiles: MemberFiles;
  readonly major: number;
  /** Old WAL files are kept as hard links, so PostgreSQL must not use them again. Absent: none are. */
  readonly keepsOldWal?: boolean;
  /** As `suitsSyncfs` has found. Absent: PostgreSQL syncs each file. */
  readonly prefersSyncfs?: boolean;
  /** It raises `wal_keep_size` for other members, or is empty. Absent: this server is no member's. */
  readonly keptWalFile?: string;
  /** It has the default of `wal_buffers` for the present start, or is empty. Absent: this server is no member's. */
  readonly walBuffersFile?: string;
  /** Included in place of a base file that PostgreSQL rejects. */
  readonly baseStandIn?: string | null;
  /** The base file's `dynamic_library_path`, while workers are held. */
  readonly baseLibraryPath?: string | null;
  /** The system users that may be PostgreSQL's superuser over the Unix socket. */
  readonly superuserSystemUsers: readonly string[];
}

/** Changes whenever the same settings render to other files. */
const RENDER_VERSION = 2;

/** Names the settings a configuration was rendered from. */
export function hashSettings(settings: ManagedSettings): string {
  const { memberName, clusterId, listenAddresses, port, socketDirectory, upstream, synchronousStandbyNames } =
    settings;
  const { access } = settings;
  const others = JSON.stringify([
    RENDER_VERSION,
    memberName,
    clusterId,
    listenAddresses,
    port,
    socketDirectory,
    upstream === null ? null : [upstream.host, upstream.port],
    synchronousStandbyNames === null ? null : [synchronousStandbyNames.k, synchronousStandbyNames.names],
    // Without any it stays the hash that a supervisor of an older release makes.
    ...(settings.parameters === undefined ? [] : [["parameters", sortedParameters(settings)]]),
    ...(settings.toleratesAlterSystem === true ? ["alter-system"] : []),
    ...(settings.memberIds === undefined ? [] : [["members", settings.memberIds]]),
    ...(settings.asksPassword === true ? ["asks-password"] : []),
    ...(settings.admitsPoolers === true ? ["admits-poolers"] : []),
    ...(settings.admitsLink === true ? ["admits-link"] : []),
    ...(settings.holdsWorkers === true ? ["holds-workers"] : []),
    ...(upstream?.outside === undefined ? [] : [["outside", outsideText(upstream.outside)]]),
    ...(upstream?.addresses === undefined ? [] : [["addresses", upstream.addresses]]),
    ...(upstream?.asksPassword === true ? ["upstream-asks-password"] : []),
    ...(settings.late === undefined ? [] : [["late", lateText(settings.late)]]),
    ...(settings.logical === undefined
      ? []
      : [["logical", settings.logical.slotName, settings.logical.awaitedSlots]]),
  ]);
  // Absent in releases that knew no rules: the same settings keep the same name.
  const canonical = access === undefined ? others : `${others.slice(0, -1)},${accessText(access)}]`;
  return createHash("sha256").update(canonical).digest("hex").slice(0, 16);
}

function outsideText({ name, user, password, tls, caPem, slot }: NonNullable<Upstream["outside"]>): string {
  return JSON.stringify([name, user, password, tls, caPem ?? null, slot ?? null]);
}

function lateText({ ms, restoreCommand, untilMs }: LateReplay): string {
  return JSON.stringify([ms, restoreCommand ?? null, untilMs ?? null]);
}

const accessTexts = new WeakMap<AccessLines, string>();

/** Of thousands of lines the text is made once: a name is asked for at each look. */
function accessText(access: AccessLines): string {
  const known = accessTexts.get(access);
  if (known !== undefined) return known;
  const text = JSON.stringify(["access", access.revision, access.hba, access.identMaps]);
  accessTexts.set(access, text);
  return text;
}

/** What operators want, in the order of its names. */
export function sortedParameters({
  parameters = {},
}: ManagedSettings): readonly (readonly [string, string])[] {
  return Object.entries(parameters).sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Settings that a reload may change. Ours: taken out of `postgresql.auto.conf`. */
function reloadableSettings(
  settings: ManagedSettings,
  places: ConfigPlaces,
): readonly (readonly [string, string])[] {
  const slotName = settings.logical?.slotName ?? "";
  const outside = settings.upstream?.outside;
  const pace = settings.upstream === null ? "alone" : outside === undefined ? "near" : "far";
  const conninfo =
    settings.upstream === null
      ? ""
      : renderStreamConninfo({
          ...settings.upstream,
          applicationName: settings.memberName,
          ...places.upstreamFiles,
          // There PostgreSQL reads which logical slots the upstream has.
          database: slotName === "" ? null : MEMBER_DATABASES[0],
        });
  return [
    ["primary_conninfo", conninfo],
    ["primary_slot_name", outside?.slot ?? slotName],
    ["restore_command", settings.late?.restoreCommand ?? ""],
    ["recovery_target_timeline", "latest"],
    ["recovery_min_apply_delay", String(settings.late?.ms ?? 0)],
    ["synchronous_standby_names", renderRule(settings.synchronousStandbyNames)],
    ["synchronous_commit", "on"],
    // By a reload alone, unlike the other files of TLS: there is a list only while something is revoked.
    ["ssl_crl_file", places.revocationsFile ?? ""],
    ["ssl_crl_dir", ""],
    ["full_page_writes", "on"],
    ["fsync", "on"],
    // A crashed primary must not open itself again: commits that nobody acknowledged would become visible.
    ["restart_after_crash", "off"],
    ["wal_receiver_status_interval", "1s"],
    // PostgreSQL starts a new receiver only when replay has reached the end, so a stream outlasts every short outage.
    // On a primary it ends the workers of subscriptions, whose publisher is silent while it passes over a large transaction.
    ["wal_receiver_timeout", pace === "alone" ? "60s" : `${STREAM_TIMEOUT_S}s`],
    ["wal_receiver_create_temp_slot", "off"],
    // For other consumers. A member asks for its own when it connects.
    ["wal_sender_timeout", "60s"],
    // A standby that lacks the last WAL cannot take over. The supervisor itself ends the senders that hold up a shutdown.
    ...(places.major < 19 ? [] : ([["wal_sender_shutdown_timeout", "-1"]] as const)),
    // Each try is a line in the log. With nobody to ask there is no hurry; a reload wakes it at once.
    ["wal_retrieve_retry_interval", { alone: "5s", near: "100ms", far: "500ms" }[pace]],
    ...(places.keepsOldWal === true ? ([["wal_recycle", "off"]] as const) : []),
    ...(places.major < 16 ? ([["promote_trigger_file", ""]] as const) : []),
    // Also without logical replication: a slot that the base file names, and that no standby uses, would stop every consumer.
    ...(places.major < 17
      ? []
      : ([
          ["sync_replication_slots", slotName === "" ? "off" : "on"],
          ["synchronized_standby_slots", settings.logical?.awaitedSlots.join(",") ?? ""],
        ] as const)),
    // The primary keeps the rows that the copies of its logical slots need.
    ...(settings.logical === undefined ? [] : ([["hot_standby_feedback", "on"]] as const)),
  ];
}

/** Settings that need a restart: fixed on the command line, where ALTER SYSTEM does not reach. */
function commandLineSettings(
  settings: ManagedSettings,
  places: ConfigPlaces,
): readonly (readonly [string, string])[] {
  return [
    ["config_file", places.configFile],
    ["hba_file", places.hbaFile],
    ["ident_file", places.identFile],
    ["cluster_name", settings.memberName],
    ["listen_addresses", settings.listenAddresses],
    ["port", String(settings.port)],
    ["unix_socket_directories", settings.socketDirectory],
    ["hot_standby", "on"],
    ["wal_log_hints", "on"],
    ["ssl", "on"],
    ["ssl_ca_file", places.caFile],
    ["ssl_cert_file", places.certificateFile],
    ["ssl_key_file", places.keyFile],
    ["fsync", "on"],
    ["full_page_writes", "on"],
    ...RECOVERY_TARGETS.map((name) => [name, ""] as const),
    // On its way there the server does not wait, as a running one would at once after a reload. And it must not open itself there.
    ...(settings.late?.untilMs === undefined
      ? []
      : ([
          ["recovery_target_time", timestamp(settings.late.untilMs)],
          ["recovery_target_action", "pause"],
          ["recovery_min_apply_delay", "0"],
        ] as const)),
  ];
}

/** On its command line PostgreSQL knows no names of time zones yet, such as Z. */
function timestamp(wallMs: number): string {
  return new Date(wallMs).toISOString().replace("T", " ").replace("Z", "+00:00");
}

/** Left over from a restore, one of these would end a standby's recovery, or its start. */
const RECOVERY_TARGETS = [
  "recovery_target",
  "recovery_target_lsn",
  "recovery_target_name",
  "recovery_target_time",
  "recovery_target_xid",
] as const;

/** What the base file may change: it is included after these. */
export const DEFAULTS: readonly (readonly [string, string])[] = [
  ["wal_level", "replica"],
  ["max_wal_senders", "10"],
  ["max_replication_slots", "10"],
  ["wal_keep_size", "512MB"],
  ["max_slot_wal_keep_size", "4GB"],
  ["password_encryption", "scram-sha-256"],
];

/** Every setting that is ours, by its name in lower case. */
export function ownedSettings(settings: ManagedSettings, places: ConfigPlaces): ReadonlyMap<string, string> {
  return new Map([
    ["data_directory", places.dataDirectory],
    ...reloadableSettings(settings, places),
    ...commandLineSettings(settings, places),
  ]);
}

/** What `postgresql.auto.conf` must not say: what is ours, and what operators want of guacamole, unless they tolerate it. */
export function settledSettings(settings: ManagedSettings, places: ConfigPlaces): ReadonlySet<string> {
  const wanted = settings.toleratesAlterSystem === true ? [] : Object.keys(settings.parameters ?? {});
  return new Set([...ownedSettings(settings, places).keys(), ...wanted]);
}

/** Arguments for `postgres`, without the program's name. */
export function renderCommandLine(settings: ManagedSettings, places: ConfigPlaces): readonly string[] {
  return [
    "-D",
    places.dataDirectory,
    ...commandLineSettings(settings, places).flatMap(([name, value]) => ["-c", `${name}=${value}`]),
  ];
}

/** The text of our `postgresql.conf`. */
export function renderPostgresqlConf(settings: ManagedSettings, places: ConfigPlaces): string {
  const line = ([name, value]: readonly [string, string]): string => `${name} = ${quoteSetting(value)}`;
  const include = (file?: string) =>
    file === undefined ? [] : [`include_if_exists = ${quoteSetting(file)}`];
  const parameters = sortedParameters(settings);
  const libraryPath = settings.parameters?.[LIBRARY_PATH] ?? places.baseLibraryPath;
  return [
    "# Written by guacamole. Changes made here are lost: use the API, or the base file that is included below.",
    "",
    "# Defaults: the base file may change them.",
    ...DEFAULTS.map(line),
    ...include(places.walBuffersFile),
    ...(places.prefersSyncfs === true ? [line(["recovery_init_sync_method", "syncfs"])] : []),
    "",
    ...include(places.baseStandIn ?? `${places.dataDirectory}/postgresql.conf`),
    "",
    ...(parameters.length === 0
      ? []
      : [
          "# Configured for the cluster, the role and the member: 'guacamole config show'.",
          ...parameters.map(line),
          "",
        ]),
    "# Guacamole's own.",
    line(["data_directory", places.dataDirectory]),
    line(["hba_file", places.hbaFile]),
    line(["ident_file", places.identFile]),
    // Also on the command line. If the base file's guard had the last word, PostgreSQL would log an error at each reload.
    // And so it marks a change as a pending restart.
    line(["listen_addresses", settings.listenAddresses]),
    line(["port", String(settings.port)]),
    line(["unix_socket_directories", settings.socketDirectory]),
    ...reloadableSettings(settings, places).map(line),
    // Only for a moment, so it is not among those that are taken out of `postgresql.auto.conf`.
    ...(settings.holdsWorkers === true
      ? [line([LIBRARY_PATH, heldLibraryPath(places.configFile, libraryPath)])]
      : []),
    ...include(places.keptWalFile),
    "",
  ].join("\n");
}

function renderRule(rule: ManagedSettings["synchronousStandbyNames"]): string {
  return rule === null ? "" : renderSynchronousStandbyNames(rule.k, rule.names);
}

/** A value for `postgresql.conf`. */
export function quoteSetting(value: string): string {
  return `'${value.replaceAll("\\", "\\\\").replaceAll("'", "''")}'`;
}
