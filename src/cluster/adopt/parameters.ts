/**
 * The part of an adoption's plan that compares the parameters of each server before and after the adoption.
 */

import { describeKeysInCommands } from "../parameters/judge-commands.ts";
import { RESTORE_COMMAND_PARAMETER, whyManagedByGuacamole } from "../parameters/parameter-rules.ts";
import {
  changedLayers,
  type ParameterLayers,
  type Parameters,
  parametersOf,
} from "../parameters/parameters.ts";
import { retainsWalForMembers } from "../replication/retained-wal.ts";
import { hasSecretName, maskedSetting, maskedText } from "../spec/secrets.ts";
import { type ClusterSpec, postgresWithoutDefaults } from "../spec/spec.ts";
import { type ClusterState, standbyNameOf } from "../state.ts";
import type { ExistingServer } from "./existing-server.ts";
import {
  type AdoptionHost,
  type AdoptionInput,
  addressOf,
  type PlannedHostSettings,
  serverOn,
  standbyHosts,
} from "./host.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import {
  adoptedLayers,
  adoptedSettings,
  configTextOf,
  FORMER_SERVICE_PARAMETERS,
  fitsSpec,
  runsWith,
  sharedSettings,
} from "./settings.ts";

/**
 * The parameters whose changes this file does not list, because the plans for certificates, the replication
 * mode, delayed standbys and slots list them.
 */
const PARAMETERS_REPORTED_ELSEWHERE: ReadonlySet<string> = new Set([
  ...["ssl", "ssl_ca_file", "ssl_cert_file", "ssl_key_file", "ssl_crl_file", "ssl_crl_dir"],
  ...["synchronous_commit", "synchronous_standby_names", "recovery_min_apply_delay"],
  ...["hot_standby_feedback", "primary_slot_name", "sync_replication_slots", "synchronized_standby_slots"],
]);

/** Matches the entries of `listen_addresses` that other members cannot use, and those for all addresses. */
const NO_SINGLE_NETWORK = /^(?:|localhost|127\..*|::1?|0\.0\.0\.0)$/;

/** A host whose running server could be read. */
interface HostWithServer extends AdoptionHost {
  readonly server: ExistingServer;
}

/** Puts the servers' parameters into the spec, and lists each value that is different after the adoption. */
export function planParameters(adoption: AdoptionInput): PlanPart {
  const primary = { ...adoption.primary, server: adoption.server };
  const standbys = standbyHosts(adoption).flatMap((host) => {
    const server = serverOn(host);
    return server === null ? [] : [{ ...host, server }];
  });
  const hosts = [primary, ...standbys];
  const adoptedParameters = adoptedLayers(primary, standbys);
  const ids = adoption.state.members.map(({ id }) => id);
  const layersWithAdopted = ({ postgres }: ClusterSpec) =>
    changedLayers(postgres?.parameters ?? {}, adoptedParameters, ids);
  const layers = layersWithAdopted(adoption.state.spec);
  return {
    changes: mergeCommonChanges(
      hosts.flatMap((host) => parameterChangesOn(host, primary, layers, adoption.state)),
      hosts.length,
    ),
    warnings: [
      ...(Object.keys(adoptedParameters.cluster ?? {}).length === 0
        ? []
        : [
            "The settings go into the spec. From then on 'guacamole config set' changes them: the former files are not read, and changes to them with ALTER SYSTEM are reverted.",
          ]),
      ...describeKeysInCommands(
        [adoptedParameters.cluster, ...Object.values(adoptedParameters.members ?? {})].flatMap((layer) =>
          Object.entries(layer ?? {}),
        ),
      ),
      ...hosts.flatMap((host) => warningsOf(host, adoptedParameters)),
      ...standbyHosts(adoption).flatMap(({ member, facts: { server } }) =>
        server.ok
          ? []
          : [`The settings of ${member.name} cannot be read (${server.error}). It gets the primary's.`],
      ),
    ],
    obstacles: [adoption.primary, ...adoption.others].flatMap((host) => [
      ...widerListenObstacle(host, primary),
      ...portObstacle(host),
      ...socketObstacle(host),
    ]),
    spec: (spec) => {
      const postgres = postgresWithoutDefaults(layersWithAdopted(spec), spec.postgres?.drift);
      return postgres === null ? spec : { ...spec, postgres };
    },
  };
}

/** Returns a parameter's value for display, with its secrets masked. An empty value is not masked. */
export function displayedSetting(name: string, value: string): string {
  return maskedSetting(name, value, hasSecretName);
}

function parameterChangesOn(
  host: HostWithServer,
  primary: HostWithServer,
  layers: ParameterLayers,
  state: ClusterState,
): readonly PlannedChange[] {
  const { member, server, facts } = host;
  const role = host === primary ? "primary" : "standby";
  const sharedValues = Object.fromEntries(
    sharedSettings(primary.server.settings).map((each) => [each.name, each.value]),
  );
  const configuredValues = { ...sharedValues, ...parametersOf(layers, member.id, role) };
  const valuesAfter: Record<string, string> = {
    ...facts.own?.defaults,
    ...configuredValues,
    ...facts.own?.[role],
    ...valuesThatFollowRole(facts.own),
    cluster_name: standbyNameOf(state, member.id),
  };
  if (retainsWalForMembers(state) && "wal_keep_size" in valuesAfter)
    valuesAfter["wal_keep_size"] += " or more";
  const names = new Set([...Object.keys(valuesAfter), ...server.settings.map(({ name }) => name)]);
  const changes = [...names].sort().flatMap((name) => {
    // A standby's parameter that is not set anywhere after the adoption has PostgreSQL's default, which the
    // primary's value shows.
    const showsDefault = whyManagedByGuacamole(name) === null && !FORMER_SERVICE_PARAMETERS.has(name);
    const value =
      valuesAfter[name] ?? (role === "standby" && showsDefault ? valueOn(primary.server, name) : null);
    if (PARAMETERS_REPORTED_ELSEWHERE.has(name) || (value !== null && runsWith(server, name, value)))
      return [];
    const before = valueOn(server, name) ?? "";
    if (before === (value ?? "")) return [];
    const why = whyChanged(name, configuredValues, role === "standby" && name in sharedValues);
    const display = (text: string) => displayedSetting(name, text) || "(none)";
    return [
      {
        member: member.name,
        subject: name,
        before: display(before),
        after: display(value ?? "(default)"),
        why,
      },
    ];
  });
  const hasLoggingCollector = runsWith(server, "logging_collector", "on");
  if (hasLoggingCollector || facts.own === undefined) return changes;
  const logChange = { subject: "the server's log", before: "set by its service", after: facts.own.logFile };
  return [...changes, { member: member.name, ...logChange, why: "guacamole starts the server" }];
}

/**
 * Describes both values of each parameter that guacamole sets by the server's role, because a failover gives
 * every server the other role. A standby's `primary_conninfo` needs no mention on the primary.
 */
function valuesThatFollowRole({ primary = {}, standby = {} }: Partial<PlannedHostSettings> = {}): Parameters {
  return Object.fromEntries(
    Object.entries(standby)
      .filter(([name, value]) => name !== "primary_conninfo" && value !== primary[name])
      .map(([name, value]) => [name, `${primary[name]} as the primary, ${value} as a standby`]),
  );
}

/** Returns the value with which a server runs, or null if the server does not know the parameter. */
function valueOn({ settings, parameters }: ExistingServer, name: string): string | null {
  const parameter = parameters?.find((each) => each.name === name);
  const configuredValue = settings.find((each) => each.name === name)?.value;
  return configuredValue ?? (parameter === undefined ? null : configTextOf(parameter));
}

/**
 * Returns the reason why a parameter changes.
 * @param configuredValues the values from the primary's settings and from the spec.
 * @param isFromPrimary whether the server is a standby and the primary sets this parameter.
 */
function whyChanged(name: string, configuredValues: Parameters, isFromPrimary: boolean): string {
  const owner = whyManagedByGuacamole(name);
  if (owner !== null) return owner;
  const value = configuredValues[name];
  if (name === RESTORE_COMMAND_PARAMETER)
    return `guacamole runs the spec's command itself, when a member needs WAL from the archive: ${maskedText(value ?? "none")}`;
  if (FORMER_SERVICE_PARAMETERS.has(name)) return "it belongs to the former service";
  if (name === "wal_keep_size") return "it keeps the WAL that other members need";
  if (name === "max_wal_senders") return "standbys and clones need them";
  if (isFromPrimary) return "as on the primary";
  return value === undefined ? "the default; 'guacamole config set' changes it" : "it is set in the spec";
}

/** Merges a change that is the same on all servers into one entry without a member. */
function mergeCommonChanges(
  changes: readonly PlannedChange[],
  serverCount: number,
): readonly PlannedChange[] {
  const groups = Map.groupBy(changes, ({ subject, before, after }) =>
    JSON.stringify([subject, before, after]),
  );
  return [...groups.values()].flatMap((group) =>
    group.length === serverCount && serverCount > 1
      ? group.slice(0, 1).map((one) => ({ ...one, member: null }))
      : group,
  );
}

/**
 * Returns a warning that lists the values in a server's files that are not in effect, and are therefore not
 * adopted.
 */
function pendingValuesWarning(member: string, pending: ExistingServer["pending"] = []): readonly string[] {
  const list = pending
    .filter(({ name }) => whyManagedByGuacamole(name) === null)
    .map(({ name, value }) => `${name} = ${displayedSetting(name, value)}`);
  return list.length === 0
    ? []
    : [
        `The files on ${member} have values that are not in effect: ${list.join(", ")}. The running values are taken over; 'guacamole config set' changes them afterwards.`,
      ];
}

function warningsOf(host: HostWithServer, adoptedParameters: ParameterLayers): readonly string[] {
  const { member, server, facts } = host;
  const retainedSettings = adoptedSettings(server.settings);
  const warningIfAny = (names: readonly string[], sentence: (list: string) => string) =>
    names.length === 0 ? [] : [sentence(names.join(", "))];
  return [
    ...warningIfAny(
      Object.keys(adoptedParameters.members?.[member.id] ?? {}),
      (list) => `${member.name} keeps values of its own, in every role: ${list}.`,
    ),
    ...pendingValuesWarning(member.name, server.pending),
    ...warningIfAny(
      retainedSettings.filter((each) => !fitsSpec(each)).map(({ name }) => name),
      (list) =>
        `${member.name}: the spec cannot hold ${list}. Only the primary's values are kept, in postgresql.conf.`,
    ),
    ...warningIfAny(
      facts.lostEnvironment,
      (list) =>
        `The server on ${member.name} has environment variables that will be missing or different under guacamole: ${list}. If archive_command or an extension needs them, give them to guacamole's service on every host first (libpq's PG… are not passed on).`,
    ),
    ...lostEndpointWarnings(host),
  ];
}

/**
 * Refuses to listen by default on addresses that were closed, because `pg_hba.conf` rules often rely on
 * `listen_addresses`. Every host gets the primary's rules, so the primary's addresses count on each of them,
 * also on an empty one.
 */
function widerListenObstacle(host: AdoptionHost, primary: HostWithServer): readonly string[] {
  const { own } = host.facts;
  if (own === undefined || own.isListenChosen === true) return [];
  const { listen_addresses: planned = "" } = own.primary;
  const narrower = [{ ...host, server: serverOn(host) }, primary].find(({ server }) => {
    const before = server === null ? ["*"] : listOn(server, "listen_addresses");
    const needed = planned === "*" ? ["0.0.0.0", "::"] : [planned];
    return !before.includes("*") && !needed.every((address) => before.includes(address));
  });
  if (narrower?.server == null) return [];
  const before = valueOn(narrower.server, "listen_addresses") || "no address";
  const everywhere = host.member.postgresAddress.replace(/^.*:/, `${planned}:`);
  return [
    `PostgreSQL on ${host.member.name} would listen on all addresses, but the server on ${narrower.member.name} listens on ${before}, and its pg_hba.conf rules may rely on that. Under [postgres] in the guacamole.toml of ${host.member.name}, write ${listenLineFor(host, { ...narrower, server: narrower.server })}. Then restart guacamole there. If a firewall or the rules keep strangers out, listen = "${everywhere}" opens all addresses, localhost too.`,
  ];
}

/**
 * Returns the line that opens no new network on a host. The advertised address is often just the host's first,
 * which may be public. So it is proposed only if the server that listens narrowly uses its own advertised address.
 */
function listenLineFor(host: AdoptionHost, narrower: HostWithServer): string {
  const { id, postgresAddress } = host.member;
  const before = listOn(narrower.server, "listen_addresses");
  if (before.includes(addressOf(narrower))) return `listen = "${postgresAddress}"`;
  const former = before.find((each) => narrower.member.id === id && !NO_SINGLE_NETWORK.test(each));
  const address = former?.includes(":") ? `[${former}]` : (former ?? "ADDRESS");
  const line = `listen = "${postgresAddress.replace(/^.*:/, `${address}:`)}"`;
  return `${line}${former === undefined ? " with its address in a network that you trust" : ""}, and let advertise lead to that address`;
}

/** Returns the entries of a parameter that is a list. */
function listOn(server: ExistingServer, name: string): readonly string[] {
  return (valueOn(server, name) ?? "").split(",").map((each) => each.trim());
}

/**
 * Reports a port on which guacamole's server could not listen. A port that the host's existing server uses is
 * no obstacle, because that server is stopped first.
 */
function portObstacle(host: AdoptionHost): readonly string[] {
  const { member, data, facts } = host;
  if (facts.own?.whyNoPort == null) return [];
  const { port = "", listen_addresses: address } = facts.own.primary;
  const server = serverOn(host);
  const mayBeUsedByExistingServer = server === null ? data?.serves != null : runsWith(server, "port", port);
  if (facts.own.whyNoPort === "EADDRINUSE" && mayBeUsedByExistingServer) return [];
  return [
    `PostgreSQL on ${member.name} could not listen on port ${port} of ${address} (${facts.own.whyNoPort}). Stop the program that uses that port, or change [postgres] listen in that host's guacamole.toml.`,
  ];
}

function socketObstacle({ member, facts: { own } }: AdoptionHost): readonly string[] {
  if (own === undefined || own.canMakeSocket) return [];
  return [
    `PostgreSQL on ${member.name} could not make its socket in ${own.primary["unix_socket_directories"]}. Create that directory for its system user, or change [postgres] socket-dir in that host's guacamole.toml.`,
  ];
}

/**
 * Warns of the ports, addresses and socket directories at which clients will not reach the server after the
 * adoption.
 */
function lostEndpointWarnings({ member, server, facts }: HostWithServer): readonly string[] {
  const {
    port = "",
    listen_addresses: listen = "",
    unix_socket_directories: socket = "",
  } = facts.own?.primary ?? {};
  if (facts.own === undefined) return [];
  const isCovered = (address: string) =>
    listen === "*" ||
    (address === "localhost" && listen === "127.0.0.1") ||
    address === "" ||
    address === listen ||
    (listen === "0.0.0.0" && !/[*:]/.test(address));
  const lostEndpoints = [
    ...(runsWith(server, "port", port) ? [] : [`port ${valueOn(server, "port")}`]),
    ...listOn(server, "listen_addresses")
      .filter((address) => !isCovered(address))
      .map((address) => (address !== "*" ? address : listen === "0.0.0.0" ? "IPv6" : "its other addresses")),
    ...listOn(server, "unix_socket_directories")
      .filter((directory) => directory !== "" && normalizeDirectory(directory) !== normalizeDirectory(socket))
      .map((directory) => `the socket in ${directory}`),
  ];
  return lostEndpoints.length === 0
    ? []
    : [
        `Clients will not reach ${member.name} by ${lostEndpoints.join(", ")} any more. To keep that, change [postgres] listen ("*:5432" is every address) or socket-dir in its guacamole.toml.`,
      ];
}

/**
 * Normalizes a directory for comparison: /var/run is a link to /run, and a trailing slash makes no
 * difference.
 */
function normalizeDirectory(directory: string): string {
  return directory.replace(/^\/var\/run\//, "/run/").replace(/\/$/, "");
}
