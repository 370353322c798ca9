import { dirname, join } from "node:path";
import { atAddresses, type ManagedSettings } from "../../cluster/managed-settings.ts";
import type { MemberFiles } from "../conninfo.ts";
import { ownedSettingsIn, withoutOwnedSettings } from "../parameters/auto-conf.ts";
import {
  type ConfigPlaces,
  DEFAULTS,
  ownedSettings,
  quoteSetting,
  sortedParameters,
} from "../parameters/render-config.ts";

/**
 * PostgreSQL's usual files, in its data directory.
 *
 * @param hasOwnTls the server's files are the owner's, so the member's certificate has others.
 */
export function usualPlaces(
  dataDirectory: string,
  major: number,
  refusesRevoked: boolean,
  hasOwnTls = false,
): ConfigPlaces {
  const inside = (name: string): string => join(dataDirectory, name);
  const ofServer = {
    caFile: inside("root.crt"),
    certificateFile: inside("server.crt"),
    keyFile: inside("server.key"),
  };
  const ofMember = {
    caFile: inside("member-ca.crt"),
    certificateFile: inside("member.crt"),
    keyFile: inside("member.key"),
  };
  return {
    dataDirectory,
    configFile: inside("postgresql.conf"),
    hbaFile: inside("pg_hba.conf"),
    identFile: inside("pg_ident.conf"),
    ...ofServer,
    upstreamFiles: { ...(hasOwnTls ? ofMember : ofServer), passwordFile: inside("member.pgpass") },
    revocationsFile: refusesRevoked ? inside("root.crl") : null,
    major,
    superuserSystemUsers: [],
  };
}

/** The files that a standby needs besides the server's, each with its new place. */
export function upstreamCopies(
  { asksPassword, upstream }: ManagedSettings,
  from: MemberFiles,
  { upstreamFiles: to, keyFile }: ConfigPlaces,
): readonly (readonly [string, string])[] {
  const names = [
    ...(to.keyFile === keyFile ? [] : (["caFile", "certificateFile", "keyFile"] as const)),
    ...(asksPassword === true || upstream?.asksPassword === true ? (["passwordFile"] as const) : []),
  ];
  return names.map((name) => [from[name], to[name]]);
}

/** What guacamole sets to control a failover. Without it PostgreSQL's defaults are right, or what operators configured. */
const OF_FAILOVER: ReadonlySet<string> = new Set([
  "config_file",
  "promote_trigger_file",
  "restart_after_crash",
  "restore_command",
  "wal_receiver_create_temp_slot",
  "wal_receiver_status_interval",
  "wal_receiver_timeout",
  "wal_retrieve_retry_interval",
  "wal_sender_shutdown_timeout",
  "wal_sender_timeout",
]);

/**
 * The `postgresql.conf` of a server that guacamole lets go: the settings that were in force, but for those of a failover. Commits wait for
 * no standby.
 *
 * @param base the data directory's own `postgresql.conf`. It stays in the middle, where it was included.
 */
export function renderReleasedConf(settings: ManagedSettings, base: string, places: ConfigPlaces): string {
  const line = ([name, value]: readonly [string, string]): string => `${name} = ${quoteSetting(value)}`;
  // Nobody would keep the addresses up to date.
  const upstream = settings.upstream && atAddresses(settings.upstream, undefined);
  const owned = ownedSettings({ ...settings, upstream, synchronousStandbyNames: null }, places);
  // Each stands once: whoever edits a line that a later one overrules sees no effect.
  const later = new Set([
    ...Object.keys(settings.parameters ?? {}),
    ...[...owned.keys()].filter((name) => !OF_FAILOVER.has(name)),
  ]);
  // The file is in each backup. With these paths, a server that is started on a copy would work in the original.
  const isImplied = (name: string) =>
    name === "data_directory" ||
    (["hba_file", "ident_file"].includes(name) && dirname(places.hbaFile) === places.dataDirectory);
  const inBase = ownedSettingsIn(base, new Set(DEFAULTS.map(([name]) => name)));
  return [
    "# Defaults of guacamole.",
    ...DEFAULTS.filter(([name]) => !later.has(name) && !inBase.includes(name)).map(line),
    "",
    withoutOwnedSettings(base, later).trimEnd(),
    "",
    "# Configured for the guacamole cluster, the role and the member.",
    ...sortedParameters(settings).map(line),
    "",
    "# Of this member of the guacamole cluster.",
    ...[...owned].filter(([name]) => !OF_FAILOVER.has(name) && !isImplied(name)).map(line),
    "",
  ].join("\n");
}
