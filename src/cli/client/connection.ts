/**
 * Determines which members a command connects to, and with which credentials, from its options, the
 * environment and the user's clusters.toml.
 */
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { describeHiddenCharacter, trimPastedValue } from "../../base/plain-text.ts";
import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { readCertificates, readText } from "./read-text.ts";

/** The keys of an entry in clusters.toml, each with the command-line option for which it provides a value. */
const OPTIONS_BY_KEY = {
  endpoint: "endpoint",
  token: "token",
  ca: "ca",
  "client-cert": "clientCert",
  "client-key": "clientKey",
} as const;

/** One entry of clusters.toml: a cluster's endpoints and the credentials for it. */
interface NamedCluster {
  readonly endpoint: readonly string[];
  readonly token?: string;
  readonly ca?: string;
  readonly clientCert?: string;
  readonly clientKey?: string;
}

const PATH_KEYS: ReadonlySet<string> = new Set(["ca", "client-cert", "client-key"]);

/** A Unix socket, or an HTTPS address with the CA to trust. */
export type Target =
  | { readonly kind: "unix"; readonly path: string }
  | {
      readonly kind: "https";
      readonly origin: string;
      readonly caPem: string | null;
      /** The client certificate and its key, in PEM. Absent if none is used. */
      readonly shown?: { readonly cert: string; readonly key: string };
    };

export interface Connection {
  /** The targets, in the order in which they are tried. The list is never empty. */
  readonly targets: readonly Target[];
  readonly token: string | null;
  /** The default reason for changes, from GUACAMOLE_REASON. Absent if that is not set. */
  readonly reason?: string;
}

export interface ConnectionOptions {
  readonly cluster?: string | undefined;
  readonly endpoint?: readonly string[] | undefined;
  readonly token?: string | undefined;
  readonly ca?: string | undefined;
  readonly clientCert?: string | undefined;
  readonly clientKey?: string | undefined;
  readonly socket?: string | undefined;
  readonly config?: string | undefined;
}

const DEFAULT_SOCKETS = ["/run/guacamole/api.sock", "/var/lib/guacamole/api.sock"] as const;

/**
 * Chooses the members to connect to: `--endpoint`, or else a socket on this host.
 *
 * @throws {CliError} for an endpoint, a CA file or a configuration that cannot be used.
 */
export async function resolveConnection(
  ports: CliPorts,
  givenOptions: ConnectionOptions,
): Promise<Connection> {
  const env = trimmedEnvironment(ports.env);
  const options = await withNamedClusterOptions(ports, givenOptions, env["GUACAMOLE_CLUSTER"]);
  const givenToken = options.token ?? env["GUACAMOLE_TOKEN"];
  const token = givenToken === undefined ? null : parsePastedToken(givenToken);
  const reason = env["GUACAMOLE_REASON"]?.trim() ?? "";
  const tokenAndReason = { token, ...(reason === "" ? {} : { reason }) };
  const isSocketRequested = options.socket !== undefined || options.config !== undefined;
  const fromEnv = isSocketRequested
    ? []
    : (env["GUACAMOLE_ENDPOINT"] ?? "").split(",").filter((each) => each.trim() !== "");
  const endpoints = options.endpoint ?? fromEnv;
  if (endpoints.length > 0) {
    const caPath = options.ca ?? env["GUACAMOLE_CA"];
    const caPem = caPath === undefined ? null : await readCertificates(caPath);
    const certificate = await clientCertificate(
      options.clientCert ?? env["GUACAMOLE_CLIENT_CERTIFICATE"],
      options.clientKey ?? env["GUACAMOLE_CLIENT_KEY"],
    );
    return {
      ...tokenAndReason,
      targets: endpoints.map((each) => ({
        kind: "https",
        origin: parseEndpoint(each),
        caPem,
        ...(certificate === null ? {} : { shown: certificate }),
      })),
    };
  }
  return { ...tokenAndReason, targets: [{ kind: "unix", path: await findSocket(ports, options) }] };
}

/**
 * Makes a person on a shared host name the cluster, because a hint that was copied from one cluster names none.
 * Units, hooks and the packages' scripts read from no terminal, so they keep the default cluster.
 */
export async function requireNamedCluster(ports: CliPorts, command: CommandUnknownOpts): Promise<void> {
  const { terminal, env } = ports;
  const takes = (flag: string) => command.options.some(({ long }) => long === `--${flag}`);
  const isGiven = ["config", "dataDir", "socket", "endpoint", "cluster"].some((key) => key in command.opts());
  const isForAll = command.name() === "status" && "all" in command.opts();
  if (!takes("config") || isGiven || isForAll || !terminal.isInteractive || terminal.isInputPiped) return;
  if (takes("socket") && ["SOCKET", "ENDPOINT", "CLUSTER"].some((key) => env[`GUACAMOLE_${key}`])) return;
  const files = await ports.clusterFiles();
  const hint = `Add --config with one of these files: ${files.filter(existsSync).join(", ")}`;
  if (files.length > 1) throw new CliError(EXIT.usage, "this host may have several clusters: name one", hint);
}

/**
 * Fills in missing options from the cluster's entry in clusters.toml, if a cluster is named.
 * @throws {CliError}
 */
async function withNamedClusterOptions(
  ports: CliPorts,
  options: ConnectionOptions,
  clusterFromEnv: string | undefined,
): Promise<ConnectionOptions> {
  const isSocketRequested = options.socket !== undefined || options.config !== undefined;
  if (options.cluster !== undefined && isSocketRequested)
    throw new CliError(EXIT.usage, "--cluster cannot be combined with --socket or --config");
  const hasExplicitTarget = isSocketRequested || options.endpoint !== undefined;
  const name = options.cluster ?? (hasExplicitTarget || clusterFromEnv === "" ? undefined : clusterFromEnv);
  if (name === undefined) return options;
  const defined = Object.entries(options).filter(([, value]) => value !== undefined);
  return { ...(await readNamedCluster(ports, name)), ...Object.fromEntries(defined) };
}

/**
 * Returns the path of the API socket of the member on this host.
 * @throws {CliError} for a configuration that cannot be used.
 */
export async function findSocket(ports: CliPorts, options: ConnectionOptions): Promise<string> {
  if (options.socket !== undefined) return options.socket;
  if (options.config !== undefined) {
    const path = await ports.socketPathOf(options.config);
    if (!path.ok) throw new CliError(EXIT.usage, path.error);
    return path.value;
  }
  const fromEnv = trimmedEnvironment(ports.env)["GUACAMOLE_SOCKET"];
  if (fromEnv !== undefined && fromEnv !== "") return fromEnv;
  const [first] = DEFAULT_SOCKETS;
  return DEFAULT_SOCKETS.find((path) => existsSync(path)) ?? first;
}

/**
 * Returns the GUACAMOLE_* variables without surrounding whitespace, such as the line ends that an environment
 * file from Windows adds.
 */
function trimmedEnvironment(env: CliPorts["env"]): CliPorts["env"] {
  const guacamoleVariables = Object.entries(env).filter(([name]) => name.startsWith("GUACAMOLE_"));
  return Object.fromEntries(guacamoleVariables.map(([name, text]) => [name, text && trimPastedValue(text)]));
}

/**
 * Removes the whitespace that was copied along with a token.
 * @throws {CliError} if the token has a character that no token contains.
 */
export function parsePastedToken(text: string): string {
  const token = trimPastedValue(text);
  const invalidCharacter = /[^\x21-\x7e]/u.exec(token);
  if (invalidCharacter === null) return token;
  const what = describeHiddenCharacter(invalidCharacter[0]) ?? `'${invalidCharacter[0]}'`;
  throw new CliError(
    EXIT.usage,
    `character ${invalidCharacter.index + 1} of the token is ${what}, which no token contains`,
    "Copy the token again.",
  );
}

/** Reads the client certificate and its key. Returns null if neither was given. */
async function clientCertificate(
  certificateFile: string | undefined,
  keyFile: string | undefined,
): Promise<{ readonly cert: string; readonly key: string } | null> {
  if (certificateFile === undefined && keyFile === undefined) return null;
  if (certificateFile === undefined || keyFile === undefined)
    throw new CliError(EXIT.usage, "--client-cert and --client-key must be given together");
  return {
    cert: await readCertificates(certificateFile),
    key: await readText(keyFile),
  };
}

/**
 * Converts `host:port`, `host` (port 8008) or `https://host:port` to an HTTPS origin. `http` is refused,
 * because it would send the token unencrypted.
 */
export function parseEndpoint(typed: string): string {
  const text = trimPastedValue(typed);
  const withScheme = text.includes("://") ? text : `https://${text}`;
  const invalidEndpoint = () =>
    new CliError(EXIT.usage, `'${text}' is not an endpoint, like 10.0.0.1:8008 or https://m1.example:8008`);
  if (!URL.canParse(withScheme)) throw invalidEndpoint();
  const url = new URL(withScheme);
  if (url.protocol !== "https:" || url.pathname !== "/" || url.search !== "" || url.username !== "")
    throw invalidEndpoint();
  const isPortGiven = /:[0-9]+\/?$/.test(withScheme);
  return `https://${url.hostname}:${isPortGiven ? url.port || "443" : "8008"}`;
}

/** Returns the target's name for messages. */
export function targetName(target: Target): string {
  return target.kind === "unix" ? target.path : target.origin;
}

/** Reads the user's clusters.toml. @throws {CliError} if that fails. */
export async function readClustersFile(ports: CliPorts) {
  const read = await ports.readClusters();
  if (!read.ok)
    throw new CliError(
      EXIT.usage,
      read.error,
      "See 'All clusters in one file' in docs/reference/cluster-changes.md.",
    );
  return read.value;
}

/**
 * Reads a cluster's entry in the user's clusters.toml.
 * @throws {CliError} if the file cannot be read, or the entry is missing or invalid.
 */
export async function readNamedCluster(ports: CliPorts, name: string): Promise<NamedCluster> {
  const { path, clusters } = await readClustersFile(ports);
  const entry = clusters[name];
  if (typeof entry !== "object" || entry === null) {
    const names = Object.keys(clusters);
    const others = names.length === 0 ? "The file has none." : `The file has ${names.join(", ")}.`;
    throw new CliError(EXIT.usage, `${path} has no cluster '${name}'`, others);
  }
  const options = Object.entries(entry).map(([key, value]) => {
    const texts = key === "endpoint" && Array.isArray(value) ? value : [value];
    const fault = whyInvalidEntry(key, texts);
    if (fault !== null) throw new CliError(EXIT.usage, `${path}: ${key} of [${name}] ${fault}`);
    // Paths are relative to the directory of clusters.toml, not to the working directory.
    const resolvedValue = PATH_KEYS.has(key) ? resolve(dirname(path), String(value)) : value;
    return [
      OPTIONS_BY_KEY[key as keyof typeof OPTIONS_BY_KEY],
      key === "endpoint" ? texts : resolvedValue,
    ] as const;
  });
  const { endpoint, ...others }: Partial<NamedCluster> = Object.fromEntries(options);
  if (endpoint === undefined || endpoint.length === 0)
    throw new CliError(
      EXIT.usage,
      `${path}: [${name}] has no endpoint`,
      'For example: endpoint = ["10.0.0.1:8008"]',
    );
  return { endpoint, ...others };
}

/** Returns what is wrong with a key of an entry or with its values, or null if they are valid. */
function whyInvalidEntry(key: string, texts: readonly unknown[]): string | null {
  if (!(key in OPTIONS_BY_KEY)) return `is unknown: the keys are ${Object.keys(OPTIONS_BY_KEY).join(", ")}`;
  return texts.every((each) => typeof each === "string" && each !== "") ? null : "must be text";
}
