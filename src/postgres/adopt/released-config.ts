/** The configuration that `guacamole release` writes, so that PostgreSQL runs without guacamole. */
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
 * Returns the usual paths of PostgreSQL's files, inside its data directory.
 *
 * @param refusesRevoked whether the server has a certificate revocation list.
 * @param hasOwnTls whether the server's TLS files are the operator's own. The member's certificate then needs
 * separate files.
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

/**
 * Returns the files that a standby needs to connect to its upstream, besides the server's TLS files. Each is
 * a pair of its present and its new path.
 */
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

/**
 * The parameters that guacamole sets only to control a failover. Without guacamole, PostgreSQL's defaults or
 * the operator's values are right.
 */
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
 * Renders the `postgresql.conf` of a released server. It has the settings that were in effect, except the
 * ones that control a failover. Commits wait for no standby.
 *
 * @param base the text of the `postgresql.conf` in the data directory. It goes in the middle, where
 * guacamole's file included it.
 */
export function renderReleasedConf(settings: ManagedSettings, base: string, places: ConfigPlaces): string {
  const line = ([name, value]: readonly [string, string]): string => `${name} = ${quoteSetting(value)}`;
  // The upstream is given only by its name, because nothing would keep its resolved addresses up to date.
  const upstream = settings.upstream && atAddresses(settings.upstream, undefined);
  const owned = ownedSettings({ ...settings, upstream, synchronousStandbyNames: null }, places);
  // Each parameter appears only once, because editing a line that a later one overrides would have no effect.
  const later = new Set([
    ...Object.keys(settings.parameters ?? {}),
    ...[...owned.keys()].filter((name) => !OF_FAILOVER.has(name)),
  ]);
  // These paths are left out, because the file is in every backup. With them, a server that is started on a
  // copy would work in the original data directory.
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
