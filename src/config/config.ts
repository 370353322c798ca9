import { parse, TomlError } from "smol-toml";
import { parseMemberName } from "../base/ids.ts";
import { parseIpAddress } from "../base/ip-network.ts";
import { nearest } from "../base/nearest.ts";
import { DEPTH_MAX, isTooDeep, TOO_DEEP } from "../base/nesting.ts";
import { plainValue } from "../base/plain-text.ts";
import { err, ok, type Result } from "../base/result.ts";
import { shortened } from "../base/shortened.ts";
import type { FoundingConfig } from "../bootstrap/founder-options.ts";
import type { HostTool } from "../cluster/backup/backup-tool.ts";
import { DEFAULT_TAGS, type MemberTags, ZONE } from "../cluster/member.ts";
import type { PoolerHost } from "../cluster/pooler/pooler.ts";
import type { PoolMode } from "../cluster/pooler/pooler-spec.ts";
import { type Balancing, parseCustomTags } from "../cluster/status/balancing.ts";
import { parseWatchdogMode, WATCHDOG_MODES, type WatchdogMode } from "../supervisor/failover/watchdog.ts";
import { defaultSocketPath } from "../supervisor/state-directory.ts";
import type { Route } from "../system/http.ts";
import { buildBackupTool } from "./backup-config.ts";
import { findKeyLine, hintFor } from "./config-diagnostics.ts";
import { KEYS, type Kind, SECTIONS } from "./config-keys.ts";
import {
  buildCertificateFiles,
  buildOwnTls,
  type CertificateFiles,
  type OwnTlsConfig,
} from "./custom-tls-config.ts";
import { buildFounding } from "./founding-config.ts";
import { formatHostPort, type HostPort, isHostName, parseHostPort } from "./host-port.ts";
import { buildKubernetes, type KubernetesConfig } from "./kubernetes-config.ts";
import { buildNotify, type NotifyConfig } from "./notify-config.ts";
import { buildFirstMode, buildPooler } from "./pooler-config.ts";
import { FACILITIES, parseSyslogTarget, type SyslogConfig } from "./syslog-target.ts";

/** What one member's own file says. What belongs to the cluster stands in the replicated spec, never here. */
export interface MemberConfig {
  readonly name: string;
  /** SQLite, certificates, sockets. Absolute. */
  readonly dataDir: string;
  /** How this member finds or forms its cluster by itself. Null: people say `form` or `join`. */
  readonly founding: FoundingConfig | null;
  readonly api: Endpoint;
  /** Where the API takes client certificates. Null: nowhere. */
  readonly certificateListen: HostPort | null;
  /** Where health checks are answered without TLS. Null: nowhere. */
  readonly healthListen: HostPort | null;
  /** Shown by the API instead of one of the cluster's authority. Null: there is none. */
  readonly apiCertificate: CertificateFiles | null;
  readonly peer: Endpoint;
  /** Null on a witness: it has no PostgreSQL. */
  readonly postgres: PostgresConfig | null;
  /** Null: this host has none. */
  readonly pooler: PoolerHost | null;
  /** Absent: this host chooses no mode. */
  readonly firstPoolMode?: PoolMode;
  /** Null: it keeps nothing there. */
  readonly kubernetes: KubernetesConfig | null;
  readonly supervisorSocket: string;
  readonly watchdog: WatchdogConfig;
  /** Null: there are none. */
  readonly hooks: HooksConfig | null;
  /** Null: this host names no receiver of notifications. */
  readonly notify: NotifyConfig | null;
  /** Where entries of the audit trail are sent. Null: nowhere. */
  readonly syslog: SyslogConfig | null;
  readonly tags: MemberTags;
  readonly balancing: Balancing;
  /** How this host reaches the API of a linked site. */
  readonly siteRoute: Route;
  /** Not wrong, but worth a line in the log: environment variables that look like ours and are none. */
  readonly warnings: readonly string[];
  /** Which value is not the file's, and why, as in `MemberStatus`. Absent: all are. */
  readonly notInForce?: string;
}

/** Where a member listens, and what it tells others to connect to. */
export interface Endpoint {
  readonly listen: HostPort;
  /** host:port */
  readonly advertise: string;
  /** The file names no address: it is the first one of this host, which may be another one after the next boot. */
  readonly isGuessed?: true;
}

export interface PostgresConfig extends Endpoint {
  /** Null: to be found. */
  readonly binDir: string | null;
  readonly dataDir: string;
  /** Null: this host makes no backups. */
  readonly backupTool: HostTool | null;
  /** Null: rehearsals are made beside the data. */
  readonly rehearsalDir: string | null;
  readonly socketDir: string;
  /** Names and addresses besides its own under which clients reach it: of a load balancer, in DNS. */
  readonly certificateNames: readonly string[];
  /** Absent: it has only certificates of the cluster's CA. */
  readonly ownTls?: OwnTlsConfig;
  /** The system user that PostgreSQL runs as. */
  readonly user: string;
}

/** The device that resets a host which cannot end PostgreSQL before its lease does. */
export interface WatchdogConfig {
  readonly mode: WatchdogMode;
  readonly device: string;
}

/** Programs that are run at turns, with the rights of PostgreSQL's system user. */
export interface HooksConfig {
  /** Absolute; null: none. */
  readonly onRoleChange: string | null;
  /** On the primary; one that fails refuses the switchover. */
  readonly beforeSwitchover: string | null;
  /** On every host that names one, once it is over, whatever came of it. */
  readonly afterSwitchover: string | null;
  /** The same after a change of the primary that was no switchover, once its successor takes writes. */
  readonly afterFailover: string | null;
  /** For each attempt. */
  readonly timeoutMs: number;
  /** How often one that fails is tried; what is asked before a switchover, once. */
  readonly attempts: number;
}

/** What the configuration falls back on, found out about this host by `hostFacts()`. */
export interface HostFacts {
  readonly hostName: string;
  /** The first address that others may reach, or null where there is only loopback. */
  readonly firstAddress: string | null;
  /** The name that the member in this directory has in its cluster. Absent, or null: there is none. */
  readonly keptName?: (dataDir: string) => string | null;
}

export type Environment = Readonly<Record<string, string | undefined>>;

type Value = string | number | boolean | readonly string[];

const DEFAULT_DATA_DIR = "/var/lib/guacamole";

/** Variables of ours that are not of this file: the command line reads them. */
const OTHER_VARIABLES = [
  ...["TOKEN", "CA", "SOCKET", "ENDPOINT", "JOIN_TOKEN", "CONFIG"],
  ...["CLIENT_CERTIFICATE", "CLIENT_KEY", "STAND_IN", "STORE_KEY", "CLUSTER", "CLUSTERS"],
].map((each) => `GUACAMOLE_${each}`);

/** `postgres.data-dir` is `GUACAMOLE_POSTGRES_DATA_DIR`. */
export function environmentName(key: string): string {
  return `GUACAMOLE_${key.replace(/[.-]/g, "_").toUpperCase()}`;
}

/**
 * Reads a member's configuration: the text of `guacamole.toml` (empty where there is none), overridden by the environment.
 *
 * @returns everything that is wrong at once, one sentence each, with the line where it stands if that is known.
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
  readFile(tree.value, text, values, problems);
  const warnings = readEnvironment(env, values, problems);
  const config = build(new Reader(values, problems, placesIn(text, env)), facts, env, warnings);
  return problems.length === 0 ? ok(config) : err(problems.map(shortened));
}

/** Only where the member keeps its things: for a command line that looks for the socket. */
export function readDataDir(text: string, env: Environment): Result<string, string> {
  const tree = parseToml(text);
  if (!tree.ok) return tree;
  const value = env[environmentName("data-dir")] ?? tree.value["data-dir"] ?? DEFAULT_DATA_DIR;
  if (typeof value !== "string") return err("data-dir must be a string");
  return value === plainValue(value) ? ok(value) : err(`data-dir ${AROUND}`);
}

/** The API's Unix socket. */
export function apiSocketPath(dataDir: string): string {
  return `${dataDir}/api.sock`;
}

type Tree = Readonly<Record<string, unknown>>;

const FLAT = "write [section], and below it key = value";

/** The error names the line. */
export function parseToml(text: string): Result<Tree, string> {
  try {
    const tree = parse(text, { maxDepth: DEPTH_MAX });
    // The parser counts brackets and braces, but not the dots in a key.
    return isTooDeep(tree) ? err(`a key or its value ${TOO_DEEP}: ${FLAT}`) : ok(tree);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const [first = "cannot be read"] = error.message.split("\n");
    const why = first.replace(/^Invalid TOML document: /, "");
    if (why.includes("excessively nested"))
      return err(`line ${error.line}, column ${error.column}: the value ${TOO_DEEP}: ${FLAT}`);
    const hint = hintFor(text.split("\n")[error.line - 1] ?? "");
    return err(`line ${error.line}, column ${error.column}: ${why}${hint}`);
  }
}

function readFile(tree: Tree, text: string, values: Map<string, Value>, problems: string[]): void {
  // The section alone switches it on.
  if (isTable(tree["pooler"])) values.set("pooler.enabled", true);
  for (const [name, value] of Object.entries(tree)) {
    if (!SECTIONS.includes(name)) readKey(name, value, text, values, problems);
    else if (!isTable(value))
      problems.push(`${at(text, name)}'${name}' is a section: write [${name}] and its keys below`);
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
    const guess = nearest(key, [...Object.keys(KEYS), ...SECTIONS]);
    problems.push(
      `${at(text, key)}there is no key '${key}'${guess === null ? "" : `: did you mean '${guess}'?`}`,
    );
    return;
  }
  if (typeof value === "bigint" || !isOfKind(value, kind)) {
    problems.push(`${at(text, key)}'${key}' must be ${ARTICLES[kind]}, but is ${describeType(value)}`);
    return;
  }
  values.set(key, value);
}

const ARTICLES: Readonly<Record<Kind, string>> = {
  string: "a string",
  integer: "a whole number",
  boolean: "true or false",
  list: "a list of strings",
};

function isOfKind(value: unknown, kind: Kind): value is Value {
  if (kind === "list") return Array.isArray(value) && value.every((each) => typeof each === "string");
  return kind === "integer" ? Number.isSafeInteger(value) : typeof value === kind;
}

function isTable(value: unknown): value is Tree {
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

function at(text: string, key: string): string {
  const line = findKeyLine(text, key);
  return line === null ? "" : `line ${line}: `;
}

/** @returns variables that begin like ours and are none. */
function readEnvironment(
  env: Environment,
  values: Map<string, Value>,
  problems: string[],
): readonly string[] {
  const known = new Map(Object.entries(KEYS).map(([key, kind]) => [environmentName(key), { key, kind }]));
  const warnings: string[] = [];
  for (const [name, text] of Object.entries(env)) {
    if (!name.startsWith("GUACAMOLE_") || text === undefined) continue;
    const entry = known.get(name);
    if (entry === undefined) {
      // Kubernetes tells every pod about a service called guacamole in such variables.
      const isForeign = OTHER_VARIABLES.includes(name) || /_(SERVICE|PORT)(_|$)/.test(name);
      const guess = isForeign ? null : nearest(name, [...known.keys()]);
      if (guess !== null) warnings.push(`unknown environment variable ${name}: did you mean ${guess}?`);
      continue;
    }
    const value = parseVariable(text, entry.kind);
    if (text.includes("\ufffd")) problems.push(`the environment variable ${name} is not UTF-8`);
    else if (value === null)
      problems.push(`the environment variable ${name} must be ${ARTICLES[entry.kind]}`);
    else values.set(entry.key, value);
  }
  return warnings;
}

function parseVariable(said: string, kind: Kind): Value | null {
  // What is around a path is looked at where the path is read.
  if (kind === "string") return said;
  const text = plainValue(said);
  if (kind === "list") return text.split(",").flatMap((each) => (each.trim() === "" ? [] : [each.trim()]));
  if (kind === "integer") return /^-?[0-9]{1,9}$/.test(text) ? Number(text) : null;
  if (text === "true" || text === "1") return true;
  return text === "false" || text === "0" ? false : null;
}

/** Typed access to what was read; notes what is wrong and goes on. */
class Reader {
  readonly #values: ReadonlyMap<string, Value>;
  readonly #problems: string[];
  readonly #placeOf: (key: string) => string;

  constructor(values: ReadonlyMap<string, Value>, problems: string[], placeOf: (key: string) => string) {
    this.#values = values;
    this.#problems = problems;
    this.#placeOf = placeOf;
  }

  fail(key: string, sentence: string): void {
    this.#problems.push(`${this.#placeOf(key)}'${key}' (${environmentName(key)}) ${sentence}`);
  }

  text(key: string): string | null {
    const value = this.#values.get(key);
    return typeof value === "string" ? plainValue(value) : null;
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

  /** An absolute path without a slash at its end. */
  path(key: string, fallback: string): string {
    const value = this.#values.get(key);
    if (typeof value !== "string") return fallback;
    if (value !== plainValue(value)) this.fail(key, AROUND);
    if (!value.startsWith("/")) this.fail(key, "must be an absolute path");
    return value.length > 1 ? value.replace(/\/+$/, "") : value;
  }

  /** Null: it is not said, or was said wrongly. */
  hostPort(key: string, example: string): HostPort | null {
    const given = this.text(key);
    if (given === null) return null;
    const parsed = parseHostPort(given);
    if (parsed === null) this.fail(key, noHostPort(given, example));
    return parsed;
  }

  endpoint(section: string, defaultPort: number, firstAddress: string | null): Endpoint {
    const listenKey = `${section}.listen`;
    const advertiseKey = `${section}.advertise`;
    const given = this.text(advertiseKey);
    // PostgreSQL opens "::" for IPv6 alone, so both kinds need its own word.
    const both = section === "postgres" ? "*" : "[::]";
    const said =
      this.text(listenKey) ?? `${needsIpv6(given, firstAddress) ? both : "0.0.0.0"}:${defaultPort}`;
    const isEvery = section === "postgres" && said.startsWith("*:");
    const parsed = parseHostPort(isEvery ? said.replace("*", "0.0.0.0") : said);
    const listen = isEvery && parsed !== null ? { ...parsed, host: "*" } : parsed;
    if (listen === null) {
      this.fail(listenKey, noHostPort(said, "0.0.0.0:8008 or [::]:8008"));
      return { listen: { host: "127.0.0.1", port: 1 }, advertise: "" };
    }
    if (given !== null) {
      const advertised = parseHostPort(given);
      if (advertised === null) this.fail(advertiseKey, noHostPort(given, "10.0.0.1:8008"));
      else if (isWildcard(advertised.host))
        this.fail(advertiseKey, "must be an address that others can connect to");
      return { listen, advertise: advertised === null ? given : formatHostPort(advertised) };
    }
    if (!isWildcard(listen.host)) return { listen, advertise: formatHostPort(listen) };
    if (firstAddress === null) {
      this.fail(
        advertiseKey,
        "is required: this host only has loopback addresses, which other hosts cannot reach",
      );
      return { listen, advertise: "" };
    }
    return { listen, advertise: formatHostPort({ host: firstAddress, port: listen.port }), isGuessed: true };
  }
}

/** A host name is not resolved for this, since the file must be readable without DNS. The host's own address stands in for it. */
function needsIpv6(advertise: string | null, firstAddress: string | null): boolean {
  const host = parseHostPort(advertise ?? "")?.host ?? "";
  return (parseIpAddress(host) ?? parseIpAddress(firstAddress ?? ""))?.length === 16;
}

/** A folder may be called so, and then it is another one than the one that is meant. */
const AROUND =
  "starts or ends with a blank or a line break: remove it (environment files from Windows have such line ends)";

function noHostPort(said: string, example: string): string {
  return `must be host:port, for instance ${example}, and is '${said.slice(0, 80)}'`;
}

/** Where a key has its value from, as the beginning of a sentence. */
function placesIn(text: string, env: Environment): (key: string) => string {
  return (key) => (env[environmentName(key)] === undefined ? at(text, key) : "");
}

function build(
  reader: Reader,
  facts: HostFacts,
  env: Environment,
  warnings: readonly string[],
): MemberConfig {
  const dataDir = reader.path("data-dir", DEFAULT_DATA_DIR);
  const api = reader.endpoint("api", 8008, facts.firstAddress);
  const peer = reader.endpoint("peer", 8009, facts.firstAddress);
  const isWitness = reader.flag("tags.witness", false);
  const postgres = isWitness ? null : buildPostgres(reader, facts, dataDir);
  const certificateListen = reader.hostPort("api.certificate-listen", "0.0.0.0:8010");
  const healthListen = reader.hostPort("api.health-listen", "0.0.0.0:8007");
  const pooler = buildPooler(reader, postgres);
  const firstPoolMode = buildFirstMode(reader);
  refuseSharedPorts(reader, {
    "api.listen": api.listen,
    "peer.listen": peer.listen,
    ...(postgres === null ? {} : { "postgres.listen": postgres.listen }),
    ...(pooler === null ? {} : { "pooler.listen": pooler.listen }),
    ...(certificateListen === null ? {} : { "api.certificate-listen": certificateListen }),
    ...(healthListen === null ? {} : { "api.health-listen": healthListen }),
  });
  const kept = facts.keptName?.(dataDir) ?? null;
  const named = kept !== null && reader.text("name") === null ? kept : buildName(reader, facts);
  return {
    name: kept ?? named,
    dataDir,
    founding: buildFounding(reader, api.listen.port),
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
    notify: buildNotify(reader, reader.number("hooks.timeout-seconds", HOOK_SECONDS) * 1_000),
    syslog: buildSyslog(reader),
    tags: buildTags(reader),
    balancing: buildBalancing(reader),
    siteRoute: reader.flag("site.use-proxy", true) ? "environment" : "direct",
    warnings: kept === null || kept === named ? warnings : [...warnings, notRenamed(kept, named)],
  };
}

const HOOK_SECONDS = 10;
/** Whoever asks for a switchover waits for it. */
const HOOK_SECONDS_MAX = 20;
const HOOK_ATTEMPTS = 3;
const HOOK_ATTEMPTS_MAX = 10;

function buildHooks(reader: Reader): HooksConfig | null {
  const pathOrNull = (key: string) => (reader.text(key) === null ? null : reader.path(key, ""));
  const onRoleChange = pathOrNull("hooks.on-role-change");
  const beforeSwitchover = pathOrNull("hooks.before-switchover");
  const seconds = reader.number("hooks.timeout-seconds", HOOK_SECONDS);
  if (seconds < 1 || seconds > HOOK_SECONDS_MAX)
    reader.fail("hooks.timeout-seconds", `must be 1 to ${HOOK_SECONDS_MAX}`);
  const afterSwitchover = pathOrNull("hooks.after-switchover");
  const afterFailover = pathOrNull("hooks.after-failover");
  const attempts = reader.number("hooks.attempts", HOOK_ATTEMPTS);
  if (attempts < 1 || attempts > HOOK_ATTEMPTS_MAX)
    reader.fail("hooks.attempts", `must be 1 to ${HOOK_ATTEMPTS_MAX}`);
  const programs = { onRoleChange, beforeSwitchover, afterSwitchover, afterFailover };
  if (Object.values(programs).every((program) => program === null)) return null;
  return { ...programs, timeoutMs: seconds * 1_000, attempts };
}

const SYSLOG_EXAMPLES = "unix:/dev/log, udp://10.0.0.9:514, tcp://log.example:601, tls://log.example:6514";

function buildSyslog(reader: Reader): SyslogConfig | null {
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

/** What is not said stays absent: a member of an older release lets in only what it knows. */
function buildTags(reader: Reader): MemberTags {
  const zone = reader.text("tags.zone");
  if (zone !== null && !ZONE.test(zone))
    reader.fail("tags.zone", "must be 1 to 60 letters, digits, dots, dashes or underscores");
  return {
    failoverPriority: reader.number("tags.failover-priority", DEFAULT_TAGS.failoverPriority),
    isNoFailover: reader.flag("tags.no-failover", DEFAULT_TAGS.isNoFailover),
    ...(reader.flag("tags.no-sync", false) ? { isNoSync: true } : {}),
    ...(reader.flag("tags.clone-source", false) ? { isCloneSource: true } : {}),
    ...(zone === null ? {} : { zone }),
  };
}

function buildBalancing(reader: Reader): Balancing {
  const tags = parseCustomTags(reader.text("tags.custom") ?? "");
  if (tags === null) reader.fail("tags.custom", "must be names with values, for instance 'dc=ams, disk=ssd'");
  return {
    isExcluded: reader.flag("tags.no-load-balance", false),
    tags: tags ?? {},
  };
}

function buildWatchdog(reader: Reader): WatchdogConfig {
  const mode = parseWatchdogMode(reader.text("watchdog.mode") ?? "off");
  if (mode === null) reader.fail("watchdog.mode", `must be one of ${WATCHDOG_MODES.join(", ")}`);
  return { mode: mode ?? "off", device: reader.path("watchdog.device", "/dev/watchdog") };
}

/** Beside PostgreSQL's data directory, where PostgreSQL's system user may write. */
function supervisorSocketPath(dataDir: string, postgres: PostgresConfig | null): string {
  return postgres === null ? `${dataDir}/supervisor.sock` : defaultSocketPath(postgres.dataDir);
}

function notRenamed(kept: string, named: string): string {
  return `this member is named ${kept} in its cluster, so the name '${named}' has no effect: to rename it, remove it and let it join again`;
}

function buildName(reader: Reader, { hostName }: HostFacts): string {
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

function buildPostgres(reader: Reader, facts: HostFacts, memberDataDir: string): PostgresConfig {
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
  const user = reader.text("postgres.user") ?? "postgres";
  if (!/^[a-z_][a-z0-9_.-]{0,31}$/.test(user))
    reader.fail("postgres.user", "is not the name of a system user");
  if (user === "root") reader.fail("postgres.user", "cannot be root: PostgreSQL refuses to run as root");
  return {
    ...reader.endpoint("postgres", 5432, facts.firstAddress),
    binDir: reader.text("postgres.bin-dir") === null ? null : reader.path("postgres.bin-dir", ""),
    dataDir,
    backupTool: buildBackupTool(reader),
    rehearsalDir:
      reader.text("backup.rehearsal-dir") === null ? null : reader.path("backup.rehearsal-dir", ""),
    socketDir: reader.path("postgres.socket-dir", "/run/postgresql"),
    certificateNames: buildCertificateNames(reader),
    ...buildOwnTls(reader, dataDir),
    user,
  };
}

function buildCertificateNames(reader: Reader): readonly string[] {
  const names = reader.list("postgres.certificate-names");
  const wrong = names.find((name) => !isHostName(name));
  const example = 'names and addresses without a port, such as "orders-db.example"';
  if (wrong !== undefined)
    reader.fail("postgres.certificate-names", `must list ${example}, not '${wrong.slice(0, 80)}'`);
  return names;
}

function refuseSharedPorts(reader: Reader, listens: Readonly<Record<string, HostPort>>): void {
  const taken: { readonly key: string; readonly listen: HostPort }[] = [];
  for (const [key, listen] of Object.entries(listens)) {
    const other = taken.find(
      (each) =>
        each.listen.port === listen.port &&
        (each.listen.host === listen.host || isWildcard(each.listen.host) || isWildcard(listen.host)),
    );
    // Port 1 stands where a listen could not be read: that was said already.
    if (other !== undefined && listen.port !== 1) {
      reader.fail(key, `uses port ${listen.port}, which '${other.key}' already uses`);
    }
    taken.push({ key, listen });
  }
}

function isWildcard(host: string): boolean {
  return host === "0.0.0.0" || host === "::" || host === "*";
}
