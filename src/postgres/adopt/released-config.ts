/** The configuration that `guacamole release` writes, so that PostgreSQL runs without guacamole. */
import { dirname, join } from "node:path";
import { type ManagedSettings, withIpAddresses } from "../../cluster/managed-settings.ts";
import type { CredentialFiles } from "../conninfo.ts";
import { ownedSettingsIn, withoutOwnedSettings } from "../parameters/auto-conf.ts";
import {
  type ConfigPaths,
  defaultsOnHost,
  managedParameterValues,
  quoteSetting,
  sortedParameters,
} from "../parameters/render-config.ts";

/**
 * Returns the usual paths of PostgreSQL's files, inside its data directory.
 *
 * @param hasRevocationList whether the server has a certificate revocation list.
 * @param hasOwnTls whether the server's TLS files are the operator's own. The member's certificate then needs
 * separate files.
 */
export function usualConfigPaths(
  dataDirectory: string,
  major: number,
  hasRevocationList: boolean,
  hasOwnTls = false,
): ConfigPaths {
  const inDataDirectory = (name: string): string => join(dataDirectory, name);
  const serverTlsFiles = {
    caFile: inDataDirectory("root.crt"),
    certificateFile: inDataDirectory("server.crt"),
    keyFile: inDataDirectory("server.key"),
  };
  const memberTlsFiles = {
    caFile: inDataDirectory("member-ca.crt"),
    certificateFile: inDataDirectory("member.crt"),
    keyFile: inDataDirectory("member.key"),
  };
  return {
    dataDirectory,
    configFile: inDataDirectory("postgresql.conf"),
    hbaFile: inDataDirectory("pg_hba.conf"),
    identFile: inDataDirectory("pg_ident.conf"),
    ...serverTlsFiles,
    upstreamFiles: {
      ...(hasOwnTls ? memberTlsFiles : serverTlsFiles),
      passwordFile: inDataDirectory("member.pgpass"),
    },
    revocationsFile: hasRevocationList ? inDataDirectory("root.crl") : null,
    major,
    superuserSystemUsers: [],
  };
}

/**
 * Returns the files that a standby needs to connect to its upstream, besides the server's TLS files. Each is
 * a pair of its present and its new path.
 */
export function upstreamLoginFilesToCopy(
  { asksPassword, upstream }: ManagedSettings,
  from: CredentialFiles,
  { upstreamFiles: to, keyFile }: ConfigPaths,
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
const FAILOVER_PARAMETERS: ReadonlySet<string> = new Set([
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
export function renderReleasedConf(settings: ManagedSettings, base: string, paths: ConfigPaths): string {
  const renderLine = ([name, value]: readonly [string, string]): string => `${name} = ${quoteSetting(value)}`;
  // The upstream is given only by its name, because nothing would keep its resolved addresses up to date.
  const upstream = settings.upstream && withIpAddresses(settings.upstream, undefined);
  const managedValues = managedParameterValues(
    { ...settings, upstream, synchronousStandbyNames: null },
    paths,
  );
  // Each parameter appears only once, because editing a line that a later one overrides would have no effect.
  const namesSetLater = new Set([
    ...Object.keys(settings.parameters ?? {}),
    ...[...managedValues.keys()].filter((name) => !FAILOVER_PARAMETERS.has(name)),
  ]);
  // These paths are left out, because the file is in every backup. With them, a server that is started on a
  // copy would work in the original data directory.
  const isImplied = (name: string) =>
    name === "data_directory" ||
    (["hba_file", "ident_file"].includes(name) && dirname(paths.hbaFile) === paths.dataDirectory);
  const defaults = defaultsOnHost(paths);
  const namesInBase = ownedSettingsIn(base, new Set(defaults.map(([name]) => name)));
  return [
    "# Defaults of guacamole.",
    ...defaults.filter(([name]) => !namesSetLater.has(name) && !namesInBase.includes(name)).map(renderLine),
    "",
    withoutOwnedSettings(base, namesSetLater).trimEnd(),
    "",
    "# Configured for the guacamole cluster, the role and the member.",
    ...sortedParameters(settings).map(renderLine),
    "",
    "# Of this member of the guacamole cluster.",
    ...[...managedValues]
      .filter(([name]) => !FAILOVER_PARAMETERS.has(name) && !isImplied(name))
      .map(renderLine),
    "",
  ].join("\n");
}
