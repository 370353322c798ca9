/**
 * Parses and validates a member's configuration: `guacamole.toml`, overridden by `GUACAMOLE_*` environment
 * variables.
 *
 * The values of both sources are collected in one map, from which `buildMemberConfig` creates a
 * `MemberConfig`. An invalid value is recorded as a problem and parsing continues, so that the user gets all
 * errors in one run.
 */
import { join } from "node:path";
import { parse, TomlError } from "smol-toml";
import { parseMemberName } from "../base/ids.ts";
import { parseIpAddress } from "../base/ip-network.ts";
import { mostSimilarName } from "../base/nearest.ts";
import { isTooDeep, NESTING_DEPTH_MAX, TOO_DEEP_MESSAGE } from "../base/nesting.ts";
import { trimPastedValue } from "../base/plain-text.ts";
import { err, ok, type Result } from "../base/result.ts";
import { shortenMessage } from "../base/shortened.ts";
import type { BootstrapConfig } from "../bootstrap/bootstrapper-options.ts";
import type { ConfiguredBackupTool } from "../cluster/backup/backup-tool.ts";
import { DEFAULT_TAGS, type MemberTags, ZONE_NAME_PATTERN } from "../cluster/member.ts";
import type { PoolerHost } from "../cluster/pooler/pooler.ts";
import type { PoolMode } from "../cluster/pooler/pooler-spec.ts";
import { type LoadBalancerTags, parseCustomTags } from "../cluster/status/balancing.ts";
import { parseWatchdogMode, WATCHDOG_MODES, type WatchdogMode } from "../supervisor/failover/watchdog.ts";
import { defaultSocketPath } from "../supervisor/state-directory.ts";
import type { Route } from "../system/http.ts";
import { buildBackupTool } from "./backup-config.ts";
import { buildBootstrapConfig } from "./bootstrap-config.ts";
import { findKeyLine, syntaxHintFor } from "./config-diagnostics.ts";
import { KEYS, SECTIONS, type ValueType } from "./config-keys.ts";
import {
  buildCertificateFiles,
  buildCustomTls,
  type CertificateFiles,
  type CustomTlsConfig,
} from "./custom-tls-config.ts";
import { formatHostPort, type HostPort, isHostName, parseHostPort } from "./host-port.ts";
import { buildKubernetes, type KubernetesConfig } from "./kubernetes-config.ts";
import { buildNotify, type NotifyConfig } from "./notify-config.ts";
import { buildFirstPoolMode, buildPooler } from "./pooler-config.ts";
import { FACILITIES, parseSyslogTarget, type SyslogConfig } from "./syslog-target.ts";

/**
 * The configuration of one member. Cluster-wide settings are in the replicated spec, and never in a member's
 * file.
 */
export interface MemberConfig {
  readonly name: string;
  /** The absolute path of the directory for the member's SQLite database, certificates and sockets. */
  readonly dataDir: string;
  /**
   * The settings for the bootstrap, in which this member finds or forms its cluster automatically. If null,
   * an operator runs `form` or `join`.
   */
  readonly founding: BootstrapConfig | null;
  readonly api: Endpoint;
  /** The address on which the API accepts client certificates. Null if there is no such listener. */
  readonly certificateListen: HostPort | null;
  /** The address on which health checks are answered without TLS. Null if there is no such listener. */
  readonly healthListen: HostPort | null;
  /**
   * The certificate that the API presents instead of one from the cluster's CA. Null if none is configured.
   */
  readonly apiCertificate: CertificateFiles | null;
  readonly peer: Endpoint;
  /** Null on a witness, which has no PostgreSQL. */
  readonly postgres: PostgresConfig | null;
  /** Null if this host runs no pooler. */
  readonly pooler: PoolerHost | null;
  /**
   * The pool mode that the cluster gets if this host's pooler is its first. Absent if the file chooses no
   * mode.
   */
  readonly firstPoolMode?: PoolMode;
  /** Null if the configuration names no Kubernetes Service or Secret. */
  readonly kubernetes: KubernetesConfig | null;
  readonly supervisorSocket: string;
  readonly watchdog: WatchdogConfig;
  /** Null if no hook for role changes, switchovers or failovers is configured. */
  readonly hooks: HooksConfig | null;
  /** Null if this host has no receiver of notifications. */
  readonly notify: NotifyConfig | null;
  /** The syslog daemon to which the audit trail is sent. Null if none is configured. */
  readonly syslog: SyslogConfig | null;
  readonly tags: MemberTags;
  readonly balancing: LoadBalancerTags;
  /**
   * Whether this host reaches the API of a linked site directly, or through the proxy that the environment
   * names.
   */
  readonly siteRoute: Route;
  /**
   * Problems that are logged but do not prevent a start, such as a `GUACAMOLE_*` variable that seems to be
   * misspelled.
   */
  readonly warnings: readonly string[];
  /**
   * A clause that says which setting of the file has no effect, and why. It is published in
   * `MemberStatus.notInForce`. Absent if all settings are in effect.
   */
  readonly notInForce?: string;
}

/** The address on which a member listens, and the address that it advertises to others. */
export interface Endpoint {
  readonly listen: HostPort;
  /** The address to which others connect, as host:port. */
  readonly advertise: string;
  /**
   * Set if the file names no address, so that `advertise` is this host's first address. That address may
   * differ after the next boot.
   */
  readonly isAdvertiseGuessed?: true;
}

export interface PostgresConfig extends Endpoint {
  /** Set if the file says where PostgreSQL listens. Only then may an adoption open more addresses. */
  readonly isListenChosen?: true;
  /** The directory of PostgreSQL's programs. If null, the directory is detected automatically. */
  readonly binDir: string | null;
  readonly dataDir: string;
  /** The directory in which new data gets a WAL directory. Absent if the file names none. */
  readonly walDisk?: string;
  /** Null if the file configures no backup tool for this host. */
  readonly backupTool: ConfiguredBackupTool | null;
  /** The directory for restore tests. If null, they run beside the data directory. */
  readonly restoreTestDir: string | null;
  readonly socketDir: string;
  /**
   * Further names and addresses for the server's certificate, under which clients reach PostgreSQL, such as a
   * load balancer's or a DNS alias.
   */
  readonly certificateNames: readonly string[];
  /**
   * The user's custom certificate and client CAs. If absent, PostgreSQL uses only certificates of the
   * cluster's CA.
   */
  readonly ownTls?: CustomTlsConfig;
  /** The system user that PostgreSQL runs as. */
  readonly user: string;
}

/**
 * The watchdog device, which resets a host that cannot stop PostgreSQL before the primary's lease expires.
 */
export interface WatchdogConfig {
  readonly mode: WatchdogMode;
  readonly device: string;
}

/** Programs that run when a role or the primary changes, with the rights of PostgreSQL's system user. */
export interface HooksConfig {
  /**
   * The program that runs when this member's role changes. Each hook is an absolute path, or null if it is
   * not configured.
   */
  readonly onRoleChange: string | null;
  /**
   * The program that runs on the primary's host before a switchover. If the program fails, the switchover is
   * refused.
   */
  readonly beforeSwitchover: string | null;
  /**
   * The program that runs after a switchover, whatever its outcome, on every host that configures the hook.
   */
  readonly afterSwitchover: string | null;
  /**
   * Like `afterSwitchover`, for a change of primary that was no switchover. The program runs once the
   * successor accepts writes.
   */
  readonly afterFailover: string | null;
  /** The time limit for each attempt. */
  readonly timeoutMs: number;
  /** How many times a failing hook is run in total. `beforeSwitchover` runs only once. */
  readonly attempts: number;
}

/** The facts about this host that serve as defaults for the configuration. `hostFacts()` collects them. */
export interface HostFacts {
  readonly hostName: string;
  /**
   * The host's first address that other hosts may reach. Null if it has only loopback and link-local
   * addresses.
   */
  readonly firstAddress: string | null;
  /**
   * Returns the name that the member in this directory already has in its cluster, or null if it has none. If
   * the function is absent, no name is looked up.
   */
  readonly readRecordedName?: (dataDir: string) => string | null;
  /** The NAME of the unit `guacamole@NAME` that reads this file, if there is one. */
  readonly instance?: string | null;
}

export type Environment = Readonly<Record<string, string | undefined>>;

type Value = string | number | boolean | readonly string[];

/** The default `data-dir` is the one that the unit creates. */
const defaultDataDir = (instance?: string | null) =>
  `/var/lib/guacamole${instance == null ? "" : `-${instance}`}`;

/** The `GUACAMOLE_*` variables that are no configuration keys, such as those that the command line reads. */
const NON_CONFIG_VARIABLES = [
  ...["TOKEN", "CA", "SOCKET", "ENDPOINT", "JOIN_TOKEN", "CONFIG"],
  ...["CLIENT_CERTIFICATE", "CLIENT_KEY", "STAND_IN", "STORE_KEY", "CLUSTER", "CLUSTERS"],
].map((each) => `GUACAMOLE_${each}`);

/**
 * Returns the environment variable that overrides a key: `GUACAMOLE_POSTGRES_DATA_DIR` for
 * `postgres.data-dir`.
 */
export function environmentName(key: string): string {
  return `GUACAMOLE_${key.replace(/[.-]/g, "_").toUpperCase()}`;
}

/**
 * Parses a member's configuration from the text of `guacamole.toml`, which is empty if there is no file. The
 * environment overrides the file.
 *
 * @returns the configuration, or all errors at once: one sentence each, with its line number if that is
 * known.
 */
export function parseMemberConfig(
  text: string,
  env: Environment,
  facts: HostFacts,
): Result<MemberConfig, readonly string[]> {
  const tree = parseToml(text);
  if (!tree.ok) return err([tree.error]);
  const problems: string[] = [];
  const values = new Map<string, Value>();
  readFileValues(tree.value, text, values, problems);
  const warnings = readEnvironment(env, values, problems);
  const config = buildMemberConfig(
    new ConfigReader(values, problems, errorPrefixesIn(text, env)),
    facts,
    env,
    warnings,
  );
  return problems.length === 0 ? ok(config) : err(problems.map(shortenMessage));
}

/** Reads only the member's `data-dir`, for commands that need the directory or the API's socket in it. */
export function readDataDir(
  text: string,
  env: Environment,
  instance?: string | null,
): Result<string, string> {
  const tree = parseToml(text);
  if (!tree.ok) return tree;
  const value = env[environmentName("data-dir")] ?? tree.value["data-dir"] ?? defaultDataDir(instance);
  if (typeof value !== "string") return err("data-dir must be a string");
  return value === trimPastedValue(value) ? ok(value) : err(`data-dir ${SURROUNDING_SPACE_PROBLEM}`);
}

/** Returns the path of the API's Unix socket. */
export function apiSocketPath(dataDir: string): string {
  return `${dataDir}/api.sock`;
}

type TomlTable = Readonly<Record<string, unknown>>;

const FLAT_SYNTAX_HINT = "write [section], and below it key = value";

/** Parses TOML. The error for invalid syntax names the line. */
export function parseToml(text: string): Result<TomlTable, string> {
  try {
    const tree = parse(text, { maxDepth: NESTING_DEPTH_MAX });
    // The parser's `maxDepth` limits nested brackets and braces, but not nesting by dotted keys.
    return isTooDeep(tree) ? err(`a key or its value ${TOO_DEEP_MESSAGE}: ${FLAT_SYNTAX_HINT}`) : ok(tree);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const [first = "cannot be read"] = error.message.split("\n");
    const why = first.replace(/^Invalid TOML document: /, "");
    if (why.includes("excessively nested"))
      return err(
        `line ${error.line}, column ${error.column}: the value ${TOO_DEEP_MESSAGE}: ${FLAT_SYNTAX_HINT}`,
      );
    const hint = syntaxHintFor(text.split("\n")[error.line - 1] ?? "");
    return err(`line ${error.line}, column ${error.column}: ${why}${hint}`);
  }
}

function readFileValues(tree: TomlTable, text: string, values: Map<string, Value>, problems: string[]): void {
  // The `[pooler]` section enables the pooler even if it is empty.
  if (isTable(tree["pooler"])) values.set("pooler.enabled", true);
  for (const [name, value] of Object.entries(tree)) {
    if (!SECTIONS.includes(name)) readKey(name, value, text, values, problems);
    else if (!isTable(value))
      problems.push(`${linePrefixOf(text, name)}'${name}' is a section: write [${name}] and its keys below`);
    else
      for (const [key, each] of Object.entries(value))
        readKey(`${name}.${key}`, each, text, values, problems);
  }
}

function readKey(
  key: string,
  value: unknown,
  text: string,
  values: Map<string, Value>,
  problems: string[],
): void {
  const kind = Object.hasOwn(KEYS, key) ? KEYS[key] : undefined;
  if (kind === undefined) {
    const guess = mostSimilarName(key, [...Object.keys(KEYS), ...SECTIONS]);
    problems.push(
      `${linePrefixOf(text, key)}there is no key '${key}'${guess === null ? "" : `: did you mean '${guess}'?`}`,
    );
    return;
  }
  if (typeof value === "bigint" || !isOfKind(value, kind)) {
    problems.push(
      `${linePrefixOf(text, key)}'${key}' must be ${TYPE_DESCRIPTIONS[kind]}, but is ${describeType(value)}`,
    );
    return;
  }
  values.set(key, value);
}

const TYPE_DESCRIPTIONS: Readonly<Record<ValueType, string>> = {
  string: "a string",
  integer: "a whole number",
  boolean: "true or false",
  list: "a list of strings",
};

function isOfKind(value: unknown, kind: ValueType): value is Value {
  if (kind === "list") return Array.isArray(value) && value.every((each) => typeof each === "string");
  return kind === "integer" ? Number.isSafeInteger(value) : typeof value === kind;
}

function isTable(value: unknown): value is TomlTable {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Date);
}

function describeType(value: unknown): string {
  if (Array.isArray(value)) return "a list";
  if (value instanceof Date) return "a date";
  if (isTable(value)) return "a section";
  if (typeof value === "number")
    return Number.isInteger(value) ? "a whole number" : "a number with a fraction";
  return typeof value === "boolean" ? "true or false" : `a ${typeof value}`;
}

function linePrefixOf(text: string, key: string): string {
  const line = findKeyLine(text, key);
  return line === null ? "" : `line ${line}: `;
}

/**
 * Stores the values of the `GUACAMOLE_*` variables in `values`.
 * @returns a warning for each unknown variable whose name resembles a known one.
 */
function readEnvironment(
  env: Environment,
  values: Map<string, Value>,
  problems: string[],
): readonly string[] {
  const keysByVariable = new Map(
    Object.entries(KEYS).map(([key, kind]) => [environmentName(key), { key, kind }]),
  );
  const warnings: string[] = [];
  for (const [name, text] of Object.entries(env)) {
    if (!name.startsWith("GUACAMOLE_") || text === undefined) continue;
    const entry = keysByVariable.get(name);
    if (entry === undefined) {
      // Kubernetes sets `…_SERVICE_…` and `…_PORT` variables in every pod for a Service that is named
      // guacamole.
      const hasOtherPurpose = NON_CONFIG_VARIABLES.includes(name) || /_(SERVICE|PORT)(_|$)/.test(name);
      const guess = hasOtherPurpose ? null : mostSimilarName(name, [...keysByVariable.keys()]);
      if (guess !== null) warnings.push(`unknown environment variable ${name}: did you mean ${guess}?`);
      continue;
    }
    const value = parseVariable(text, entry.kind);
    if (text.includes("\ufffd")) problems.push(`the environment variable ${name} is not UTF-8`);
    else if (value === null)
      problems.push(`the environment variable ${name} must be ${TYPE_DESCRIPTIONS[entry.kind]}`);
    else values.set(entry.key, value);
  }
  return warnings;
}

function parseVariable(rawValue: string, kind: ValueType): Value | null {
  // A string is not trimmed yet, so that `ConfigReader.path` can refuse a path with surrounding white space.
  if (kind === "string") return rawValue;
  const text = trimPastedValue(rawValue);
  if (kind === "list") return text.split(",").flatMap((each) => (each.trim() === "" ? [] : [each.trim()]));
  if (kind === "integer") return /^-?[0-9]{1,9}$/.test(text) ? Number(text) : null;
  if (text === "true" || text === "1") return true;
  return text === "false" || text === "0" ? false : null;
}

/**
 * Typed access to the values from the file and the environment. An invalid value is recorded as a problem,
 * and reading continues.
 */
class ConfigReader {
  readonly #values: ReadonlyMap<string, Value>;
  readonly #problems: string[];
  readonly #errorPrefixOf: (key: string) => string;

  constructor(
    values: ReadonlyMap<string, Value>,
    problems: string[],
    errorPrefixOf: (key: string) => string,
  ) {
    this.#values = values;
    this.#problems = problems;
    this.#errorPrefixOf = errorPrefixOf;
  }

  fail(key: string, sentence: string): void {
    this.#problems.push(`${this.#errorPrefixOf(key)}'${key}' (${environmentName(key)}) ${sentence}`);
  }

  text(key: string): string | null {
    const value = this.#values.get(key);
    return typeof value === "string" ? trimPastedValue(value) : null;
  }

  number(key: string, fallback: number): number {
    const value = this.#values.get(key);
    return typeof value === "number" ? value : fallback;
  }

  list(key: string): readonly string[] {
    const value = this.#values.get(key);
    return Array.isArray(value) ? value : [];
  }

  flag(key: string, fallback: boolean): boolean {
    const value = this.#values.get(key);
    return typeof value === "boolean" ? value : fallback;
  }

  /**
   * Returns the key's value as an absolute path without a trailing slash, or `fallback` if the key is not
   * set.
   */
  path(key: string, fallback: string): string {
    const value = this.#values.get(key);
    if (typeof value !== "string") return fallback;
    if (value !== trimPastedValue(value)) this.fail(key, SURROUNDING_SPACE_PROBLEM);
    if (!value.startsWith("/")) this.fail(key, "must be an absolute path");
    return value.length > 1 ? value.replace(/\/+$/, "") : value;
  }

  /** Returns null if the key is not set or its value is invalid. */
  hostPort(key: string, example: string): HostPort | null {
    const given = this.text(key);
    if (given === null) return null;
    const parsed = parseHostPort(given);
    if (parsed === null) this.fail(key, describeInvalidHostPort(given, example));
    return parsed;
  }

  endpoint(section: string, defaultPort: number, firstAddress: string | null): Endpoint {
    const listenKey = `${section}.listen`;
    const advertiseKey = `${section}.advertise`;
    const advertiseText = this.text(advertiseKey);
    // PostgreSQL listens only on IPv6 with "::", so it needs "*" to listen on both IPv4 and IPv6.
    const dualStackHost = section === "postgres" ? "*" : "[::]";
    const listenText =
      this.text(listenKey) ??
      `${needsIpv6(advertiseText, firstAddress) ? dualStackHost : "0.0.0.0"}:${defaultPort}`;
    const isAllAddresses = section === "postgres" && listenText.startsWith("*:");
    const parsed = parseHostPort(isAllAddresses ? listenText.replace("*", "0.0.0.0") : listenText);
    const listen = isAllAddresses && parsed !== null ? { ...parsed, host: "*" } : parsed;
    if (listen === null) {
      this.fail(listenKey, describeInvalidHostPort(listenText, "0.0.0.0:8008 or [::]:8008"));
      return { listen: { host: "127.0.0.1", port: 1 }, advertise: "" };
    }
    if (advertiseText !== null) {
      const advertised = parseHostPort(advertiseText);
      if (advertised === null)
        this.fail(advertiseKey, describeInvalidHostPort(advertiseText, "10.0.0.1:8008"));
      else if (isWildcard(advertised.host))
        this.fail(advertiseKey, "must be an address that others can connect to");
      return { listen, advertise: advertised === null ? advertiseText : formatHostPort(advertised) };
    }
    if (!isWildcard(listen.host)) return { listen, advertise: formatHostPort(listen) };
    if (firstAddress === null) {
      this.fail(
        advertiseKey,
        "is required: this host only has loopback addresses, which other hosts cannot reach",
      );
      return { listen, advertise: "" };
    }
    return {
      listen,
      advertise: formatHostPort({ host: firstAddress, port: listen.port }),
      isAdvertiseGuessed: true,
    };
  }
}

/**
 * Checks whether the advertised address is an IPv6 address. A host name is not resolved, because the
 * configuration must load without DNS. The host's first address is checked in its place.
 */
function needsIpv6(advertise: string | null, firstAddress: string | null): boolean {
  const host = parseHostPort(advertise ?? "")?.host ?? "";
  return (parseIpAddress(host) ?? parseIpAddress(firstAddress ?? ""))?.length === 16;
}

/**
 * A path with surrounding white space is refused, because it is a valid name of a different directory than
 * the intended one.
 */
const SURROUNDING_SPACE_PROBLEM =
  "starts or ends with a blank or a line break: remove it (environment files from Windows have such line ends)";

function describeInvalidHostPort(value: string, example: string): string {
  return `must be host:port, for instance ${example}, and is '${value.slice(0, 80)}'`;
}

/**
 * Returns a function that gives the prefix "line N: " for an error about a key. The prefix is empty if the
 * key's value comes from the environment.
 */
function errorPrefixesIn(text: string, env: Environment): (key: string) => string {
  return (key) => (env[environmentName(key)] === undefined ? linePrefixOf(text, key) : "");
}

function buildMemberConfig(
  reader: ConfigReader,
  facts: HostFacts,
  env: Environment,
  warnings: readonly string[],
): MemberConfig {
  const dataDir = reader.path("data-dir", defaultDataDir(facts.instance));
  const api = reader.endpoint("api", 8008, facts.firstAddress);
  const peer = reader.endpoint("peer", 8009, facts.firstAddress);
  const isWitness = reader.flag("tags.witness", false);
  const postgres = isWitness ? null : buildPostgres(reader, facts, dataDir);
  const certificateListen = reader.hostPort("api.certificate-listen", "0.0.0.0:8010");
  const healthListen = reader.hostPort("api.health-listen", "0.0.0.0:8007");
  const pooler = buildPooler(reader, postgres);
  const firstPoolMode = buildFirstPoolMode(reader);
  refuseSharedPorts(reader, {
    "api.listen": api.listen,
    "peer.listen": peer.listen,
    ...(postgres === null ? {} : { "postgres.listen": postgres.listen }),
    ...(pooler === null ? {} : { "pooler.listen": pooler.listen }),
    ...(certificateListen === null ? {} : { "api.certificate-listen": certificateListen }),
    ...(healthListen === null ? {} : { "api.health-listen": healthListen }),
  });
  const recordedName = facts.readRecordedName?.(dataDir) ?? null;
  const configuredName =
    recordedName !== null && reader.text("name") === null ? recordedName : buildName(reader, facts);
  return {
    name: recordedName ?? configuredName,
    dataDir,
    founding: buildBootstrapConfig(reader, api.listen.port),
    api,
    certificateListen,
    healthListen,
    apiCertificate: buildCertificateFiles(reader, "api"),
    peer,
    postgres,
    pooler,
    ...(firstPoolMode === null ? {} : { firstPoolMode }),
    kubernetes: buildKubernetes(reader, env),
    supervisorSocket: reader.path("supervisor.socket", supervisorSocketPath(dataDir, postgres)),
    watchdog: buildWatchdog(reader),
    hooks: buildHooks(reader),
    notify: buildNotify(reader, reader.number("hooks.timeout-seconds", DEFAULT_HOOK_TIMEOUT_SECONDS) * 1_000),
    syslog: buildSyslog(reader),
    tags: buildTags(reader),
    balancing: buildBalancing(reader),
    siteRoute: reader.flag("site.use-proxy", true) ? "environment" : "direct",
    warnings:
      recordedName === null || recordedName === configuredName
        ? warnings
        : [...warnings, describeIgnoredName(recordedName, configuredName)],
  };
}

const DEFAULT_HOOK_TIMEOUT_SECONDS = 10;
/** The timeout of hooks is limited, because the caller of a switchover waits for `before-switchover`. */
const HOOK_TIMEOUT_SECONDS_MAX = 20;
const DEFAULT_HOOK_ATTEMPTS = 3;
const HOOK_ATTEMPTS_MAX = 10;

function buildHooks(reader: ConfigReader): HooksConfig | null {
  const pathOrNull = (key: string) => (reader.text(key) === null ? null : reader.path(key, ""));
  const onRoleChange = pathOrNull("hooks.on-role-change");
  const beforeSwitchover = pathOrNull("hooks.before-switchover");
  const seconds = reader.number("hooks.timeout-seconds", DEFAULT_HOOK_TIMEOUT_SECONDS);
  if (seconds < 1 || seconds > HOOK_TIMEOUT_SECONDS_MAX)
    reader.fail("hooks.timeout-seconds", `must be 1 to ${HOOK_TIMEOUT_SECONDS_MAX}`);
  const afterSwitchover = pathOrNull("hooks.after-switchover");
  const afterFailover = pathOrNull("hooks.after-failover");
  const attempts = reader.number("hooks.attempts", DEFAULT_HOOK_ATTEMPTS);
  if (attempts < 1 || attempts > HOOK_ATTEMPTS_MAX)
    reader.fail("hooks.attempts", `must be 1 to ${HOOK_ATTEMPTS_MAX}`);
  const programs = { onRoleChange, beforeSwitchover, afterSwitchover, afterFailover };
  if (Object.values(programs).every((program) => program === null)) return null;
  return { ...programs, timeoutMs: seconds * 1_000, attempts };
}

const SYSLOG_EXAMPLES = "unix:/dev/log, udp://10.0.0.9:514, tcp://log.example:601, tls://log.example:6514";

function buildSyslog(reader: ConfigReader): SyslogConfig | null {
  const given = reader.text("audit.syslog");
  const facilityName = reader.text("audit.syslog-facility") ?? "authpriv";
  const facility = Object.hasOwn(FACILITIES, facilityName) ? FACILITIES[facilityName] : undefined;
  const caFile =
    reader.text("audit.syslog-ca-file") === null ? null : reader.path("audit.syslog-ca-file", "");
  if (facility === undefined)
    reader.fail("audit.syslog-facility", `must be one of ${Object.keys(FACILITIES).join(", ")}`);
  const target = given === null ? null : parseSyslogTarget(given);
  if (given !== null && target === null)
    reader.fail("audit.syslog", `must say where the daemon listens, for instance ${SYSLOG_EXAMPLES}`);
  if (caFile !== null && target !== null && target.kind !== "tls")
    reader.fail("audit.syslog-ca-file", "is for 'audit.syslog' over tls:// only");
  return target === null || facility === undefined ? null : { target, facility, caFile };
}

/** Builds the member's tags. An optional tag that is not set stays absent. */
function buildTags(reader: ConfigReader): MemberTags {
  const zone = reader.text("tags.zone");
  if (zone !== null && !ZONE_NAME_PATTERN.test(zone))
    reader.fail("tags.zone", "must be 1 to 60 letters, digits, dots, dashes or underscores");
  return {
    failoverPriority: reader.number("tags.failover-priority", DEFAULT_TAGS.failoverPriority),
    isNoFailover: reader.flag("tags.no-failover", DEFAULT_TAGS.isNoFailover),
    ...(reader.flag("tags.no-sync", false) ? { isNoSync: true } : {}),
    ...(reader.flag("tags.clone-source", false) ? { isCloneSource: true } : {}),
    ...(zone === null ? {} : { zone }),
  };
}

function buildBalancing(reader: ConfigReader): LoadBalancerTags {
  const tags = parseCustomTags(reader.text("tags.custom") ?? "");
  if (tags === null) reader.fail("tags.custom", "must be names with values, for instance 'dc=ams, disk=ssd'");
  return {
    isExcluded: reader.flag("tags.no-load-balance", false),
    tags: tags ?? {},
  };
}

function buildWatchdog(reader: ConfigReader): WatchdogConfig {
  const mode = parseWatchdogMode(reader.text("watchdog.mode") ?? "off");
  if (mode === null) reader.fail("watchdog.mode", `must be one of ${WATCHDOG_MODES.join(", ")}`);
  return { mode: mode ?? "off", device: reader.path("watchdog.device", "/dev/watchdog") };
}

/**
 * Returns the default path of the supervisor's socket. It is beside PostgreSQL's data directory, where
 * PostgreSQL's system user may write.
 */
function supervisorSocketPath(dataDir: string, postgres: PostgresConfig | null): string {
  return postgres === null ? `${dataDir}/supervisor.sock` : defaultSocketPath(postgres.dataDir);
}

function describeIgnoredName(recordedName: string, configuredName: string): string {
  return `this member is named ${recordedName} in its cluster, so the name '${configuredName}' has no effect: to rename it, remove it and let it join again`;
}

function buildName(reader: ConfigReader, { hostName }: HostFacts): string {
  const given = reader.text("name");
  const [label = ""] = hostName.toLowerCase().split(".");
  const name = parseMemberName(given ?? label);
  if (name.ok) return name.value;
  reader.fail(
    "name",
    given === null
      ? `is required, because the host's name cannot be used (${name.error})`
      : `is invalid: ${name.error}`,
  );
  return "";
}

function buildPostgres(reader: ConfigReader, facts: HostFacts, memberDataDir: string): PostgresConfig {
  const dataDir = reader.path("postgres.data-dir", "");
  if (dataDir === "") {
    reader.fail(
      "postgres.data-dir",
      "is required: PostgreSQL's data directory, for instance /var/lib/postgresql/18/main. A member without PostgreSQL has witness = true under [tags]",
    );
  }
  if (dataDir !== "" && (memberDataDir === dataDir || memberDataDir.startsWith(`${dataDir}/`))) {
    reader.fail(
      "postgres.data-dir",
      "must not contain guacamole's own data-dir, because a clone replaces PostgreSQL's whole directory",
    );
  }
  const walDisk = reader.path("postgres.wal-disk", "");
  if (walDisk !== "" && dataDir !== "" && join(walDisk, "/").startsWith(join(dataDir, "/")))
    reader.fail("postgres.wal-disk", "must be outside PostgreSQL's data directory, which a clone replaces");
  const user = reader.text("postgres.user") ?? "postgres";
  if (!/^[a-z_][a-z0-9_.-]{0,31}$/.test(user))
    reader.fail("postgres.user", "is not the name of a system user");
  if (user === "root") reader.fail("postgres.user", "cannot be root: PostgreSQL refuses to run as root");
  return {
    ...reader.endpoint("postgres", 5432, facts.firstAddress),
    ...(reader.text("postgres.listen") === null ? {} : { isListenChosen: true }),
    binDir: reader.text("postgres.bin-dir") === null ? null : reader.path("postgres.bin-dir", ""),
    dataDir,
    ...(walDisk === "" ? {} : { walDisk }),
    backupTool: buildBackupTool(reader),
    restoreTestDir:
      reader.text("backup.rehearsal-dir") === null ? null : reader.path("backup.rehearsal-dir", ""),
    socketDir: reader.path("postgres.socket-dir", "/run/postgresql"),
    certificateNames: buildCertificateNames(reader),
    ...buildCustomTls(reader, dataDir),
    user,
  };
}

function buildCertificateNames(reader: ConfigReader): readonly string[] {
  const names = reader.list("postgres.certificate-names");
  const invalidName = names.find((name) => !isHostName(name));
  const example = 'names and addresses without a port, such as "orders-db.example"';
  if (invalidName !== undefined)
    reader.fail("postgres.certificate-names", `must list ${example}, not '${invalidName.slice(0, 80)}'`);
  return names;
}

function refuseSharedPorts(reader: ConfigReader, listens: Readonly<Record<string, HostPort>>): void {
  const earlierListeners: { readonly key: string; readonly listen: HostPort }[] = [];
  for (const [key, listen] of Object.entries(listens)) {
    const other = earlierListeners.find((each) => isSameListener(each.listen, listen));
    // Port 1 is the placeholder for an invalid `listen` value, which has been reported already.
    if (other !== undefined && listen.port !== 1) {
      reader.fail(key, `uses port ${listen.port}, which '${other.key}' already uses`);
    }
    earlierListeners.push({ key, listen });
  }
}

/** Checks whether only one of the two addresses can be listened on at a time. */
export function isSameListener(one: HostPort, other: HostPort): boolean {
  return (
    one.port === other.port && (one.host === other.host || isWildcard(one.host) || isWildcard(other.host))
  );
}

function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || host === "::" || host === "*";
}
