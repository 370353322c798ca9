/**
 * The part of an adoption's plan that compares the parameters of each server before and after the adoption.
 */

import { keysInCommands } from "../parameters/judge-commands.ts";
import { ownerOf, USED_BY_GUACAMOLE } from "../parameters/parameter-rules.ts";
import {
  changedLayers,
  type ParameterLayers,
  type Parameters,
  parametersOf,
} from "../parameters/parameters.ts";
import { isOwnSecret, maskedSetting, maskedText } from "../spec/secrets.ts";
import { type ClusterSpec, postgresWithoutDefaults } from "../spec/spec.ts";
import { standbyNameOf } from "../state.ts";
import type { ExistingServer } from "./existing-server.ts";
import { serverOn, standbyHosts, type Takeover, type TakeoverHost } from "./host.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import {
  adoptedLayers,
  fitsSpec,
  keptSettings,
  OF_THE_OLD_FILES,
  runsWith,
  sharedSettings,
  textOf,
} from "./settings.ts";

/**
 * The parameters that other parts of the plan report: the parts for certificates, the replication mode,
 * delayed standbys and slots.
 */
const NAMED_ELSEWHERE: ReadonlySet<string> = new Set([
  ...["ssl", "ssl_ca_file", "ssl_cert_file", "ssl_key_file", "ssl_crl_file", "ssl_crl_dir"],
  ...["synchronous_commit", "synchronous_standby_names", "recovery_min_apply_delay"],
  ...["hot_standby_feedback", "primary_slot_name", "sync_replication_slots", "synchronized_standby_slots"],
]);

/** A host whose running server could be read. */
interface ReadHost extends TakeoverHost {
  readonly server: ExistingServer;
}

/** Puts the servers' parameters into the spec, and lists each value that is different after the adoption. */
export function planParameters(takeover: Takeover): PlanPart {
  const primary = { ...takeover.primary, server: takeover.server };
  const standbys = standbyHosts(takeover).flatMap((host) => {
    const server = serverOn(host);
    return server === null ? [] : [{ ...host, server }];
  });
  const hosts = [primary, ...standbys];
  const adopted = adoptedLayers(primary, standbys);
  const ids = takeover.state.members.map(({ id }) => id);
  const layersIn = ({ postgres }: ClusterSpec) => changedLayers(postgres?.parameters ?? {}, adopted, ids);
  const layers = layersIn(takeover.state.spec);
  return {
    changes: merged(
      hosts.flatMap((host) =>
        changesOn(host, primary, layers, standbyNameOf(takeover.state, host.member.id)),
      ),
      hosts.length,
    ),
    warnings: [
      ...(Object.keys(adopted.cluster ?? {}).length === 0
        ? []
        : [
            "The settings go into the spec. From then on 'guacamole config set' changes them: the former files are not read, and changes to them with ALTER SYSTEM are reverted.",
          ]),
      ...keysInCommands(
        [adopted.cluster, ...Object.values(adopted.members ?? {})].flatMap((layer) =>
          Object.entries(layer ?? {}),
        ),
      ),
      ...hosts.flatMap((host) => warningsOf(host, adopted)),
      ...standbyHosts(takeover).flatMap(({ member, facts: { server } }) =>
        server.ok
          ? []
          : [`The settings of ${member.name} cannot be read (${server.error}). It gets the primary's.`],
      ),
    ],
    obstacles: [takeover.primary, ...takeover.others].flatMap((host) => [
      ...portObstacle(host),
      ...socketObstacle(host),
    ]),
    spec: (spec) => {
      const postgres = postgresWithoutDefaults(layersIn(spec), spec.postgres?.drift);
      return postgres === null ? spec : { ...spec, postgres };
    },
  };
}

/** Returns a parameter's value for display, with its secrets masked. An empty value is not masked. */
export function shownSetting(name: string, value: string): string {
  return maskedSetting(name, value, isOwnSecret);
}

function changesOn(
  host: ReadHost,
  primary: ReadHost,
  layers: ParameterLayers,
  clusterName: string,
): readonly PlannedChange[] {
  const { member, server, facts } = host;
  const role = host === primary ? "primary" : "standby";
  const shared = Object.fromEntries(
    sharedSettings(primary.server.settings).map((each) => [each.name, each.value]),
  );
  const configured = { ...shared, ...parametersOf(layers, member.id, role) };
  const after: Record<string, string> = {
    ...facts.own?.defaults,
    ...configured,
    ...facts.own?.[role],
    cluster_name: clusterName,
  };
  const names = new Set([...Object.keys(after), ...server.settings.map(({ name }) => name)]);
  const changes = [...names].sort().flatMap((name) => {
    // A standby's parameter that is not set anywhere after the adoption has PostgreSQL's default, which the
    // primary's value shows.
    const value =
      after[name] ?? (role === "standby" && ownerOf(name) === null ? valueOn(primary.server, name) : null);
    if (NAMED_ELSEWHERE.has(name) || (value !== null && runsWith(server, name, value))) return [];
    const before = valueOn(server, name) ?? "";
    if (before === (value ?? "")) return [];
    const why = whyChanged(name, configured, role === "standby" && name in shared);
    const shown = (text: string) => shownSetting(name, text) || "(none)";
    return [
      { member: member.name, subject: name, before: shown(before), after: shown(value ?? "(default)"), why },
    ];
  });
  const isCollecting = runsWith(server, "logging_collector", "on");
  if (isCollecting || facts.own === undefined) return changes;
  const log = { subject: "the server's log", before: "set by its service", after: facts.own.logFile };
  return [...changes, { member: member.name, ...log, why: "guacamole starts the server" }];
}

/** Returns the value with which a server runs, or null if the server does not know the parameter. */
function valueOn({ settings, parameters }: ExistingServer, name: string): string | null {
  const parameter = parameters?.find((each) => each.name === name);
  const said = settings.find((each) => each.name === name)?.value;
  return said ?? (parameter === undefined ? null : textOf(parameter));
}

/**
 * Returns the reason why a parameter changes.
 * @param configured the values from the primary's settings and from the spec.
 * @param isPrimarys whether the server is a standby and the primary sets this parameter.
 */
function whyChanged(name: string, configured: Parameters, isPrimarys: boolean): string {
  const owner = ownerOf(name);
  if (owner !== null) return owner;
  const value = configured[name];
  if (name === USED_BY_GUACAMOLE)
    return `guacamole runs the spec's command itself, when a member needs WAL from the archive: ${maskedText(value ?? "none")}`;
  if (OF_THE_OLD_FILES.has(name)) return "it belongs to the former service";
  if (name === "max_wal_senders") return "standbys and clones need them";
  if (isPrimarys) return "as on the primary";
  return value === undefined ? "the default; 'guacamole config set' changes it" : "it is set in the spec";
}

/** Merges a change that is the same on all servers into one entry without a member. */
function merged(changes: readonly PlannedChange[], servers: number): readonly PlannedChange[] {
  const groups = Map.groupBy(changes, ({ subject, before, after }) =>
    JSON.stringify([subject, before, after]),
  );
  return [...groups.values()].flatMap((group) =>
    group.length === servers && servers > 1
      ? group.slice(0, 1).map((one) => ({ ...one, member: null }))
      : group,
  );
}

/**
 * Returns a warning that lists the values in a server's files that are not in effect, and are therefore not
 * adopted.
 */
export function pendingWarning(member: string, pending: ExistingServer["pending"] = []): readonly string[] {
  const list = pending
    .filter(({ name }) => ownerOf(name) === null)
    .map(({ name, value }) => `${name} = ${shownSetting(name, value)}`);
  return list.length === 0
    ? []
    : [
        `The files on ${member} have values that are not in effect: ${list.join(", ")}. The running values are taken over; 'guacamole config set' changes them afterwards.`,
      ];
}

function warningsOf(host: ReadHost, adopted: ParameterLayers): readonly string[] {
  const { member, server, facts } = host;
  const kept = keptSettings(server.settings);
  const said = (names: readonly string[], sentence: (list: string) => string) =>
    names.length === 0 ? [] : [sentence(names.join(", "))];
  return [
    ...said(
      Object.keys(adopted.members?.[member.id] ?? {}),
      (list) => `${member.name} keeps values of its own, in every role: ${list}.`,
    ),
    ...pendingWarning(member.name, server.pending),
    ...said(
      kept.filter((each) => !fitsSpec(each)).map(({ name }) => name),
      (list) =>
        `${member.name}: the spec cannot hold ${list}. Only the primary's values are kept, in postgresql.conf.`,
    ),
    ...said(
      facts.lostEnvironment,
      (list) =>
        `The server on ${member.name} has environment variables that will be missing or different under guacamole: ${list}. If archive_command or an extension needs them, give them to guacamole's service on every host first (libpq's PG… are not passed on).`,
    ),
    ...clientWarnings(host),
  ];
}

/**
 * Reports a port on which guacamole's server could not listen. A port that the host's existing server uses is
 * no obstacle, because that server is stopped first.
 */
function portObstacle(host: TakeoverHost): readonly string[] {
  const { member, data, facts } = host;
  if (facts.own?.whyNoPort == null) return [];
  const { port = "", listen_addresses: address } = facts.own.primary;
  const server = serverOn(host);
  const mayBeItsOwn = server === null ? data?.serves != null : runsWith(server, "port", port);
  if (facts.own.whyNoPort === "EADDRINUSE" && mayBeItsOwn) return [];
  return [
    `PostgreSQL on ${member.name} could not listen on port ${port} of ${address} (${facts.own.whyNoPort}). Stop the program that uses that port, or change [postgres] listen in that host's guacamole.toml.`,
  ];
}

function socketObstacle({ member, facts: { own } }: TakeoverHost): readonly string[] {
  if (own === undefined || own.canMakeSocket) return [];
  return [
    `PostgreSQL on ${member.name} could not make its socket in ${own.primary["unix_socket_directories"]}. Create that directory for its system user, or change [postgres] socket-dir in that host's guacamole.toml.`,
  ];
}

/**
 * Warns of the ports, addresses and socket directories at which clients will not reach the server after the
 * adoption.
 */
function clientWarnings({ member, server, facts }: ReadHost): readonly string[] {
  const {
    port = "",
    listen_addresses: listen = "",
    unix_socket_directories: socket = "",
  } = facts.own?.primary ?? {};
  if (facts.own === undefined) return [];
  const listOf = (name: string) => (valueOn(server, name) ?? "").split(",").map((each) => each.trim());
  const isCovered = (address: string) =>
    listen === "*" ||
    (address === "localhost" && listen === "127.0.0.1") ||
    address === "" ||
    address === listen ||
    (listen === "0.0.0.0" && !/[*:]/.test(address));
  const lost = [
    ...(runsWith(server, "port", port) ? [] : [`port ${valueOn(server, "port")}`]),
    ...listOf("listen_addresses")
      .filter((address) => !isCovered(address))
      .map((address) => (address !== "*" ? address : listen === "0.0.0.0" ? "IPv6" : "its other addresses")),
    ...listOf("unix_socket_directories")
      .filter((directory) => directory !== "" && withoutVar(directory) !== withoutVar(socket))
      .map((directory) => `the socket in ${directory}`),
  ];
  return lost.length === 0
    ? []
    : [
        `Clients will not reach ${member.name} by ${lost.join(", ")} any more. To keep that, change [postgres] listen ("*:5432" is every address) or socket-dir in its guacamole.toml.`,
      ];
}

/**
 * Normalizes a directory for comparison: /var/run is a link to /run, and a trailing slash makes no
 * difference.
 */
function withoutVar(directory: string): string {
  return directory.replace(/^\/var\/run\//, "/run/").replace(/\/$/, "");
}
