/** Reads a cluster's entry in the user's clusters.toml. */
import { dirname, resolve } from "node:path";
import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";

/** The file's keys, with the options that they replace. */
const KEYS = {
  endpoint: "endpoint",
  token: "token",
  ca: "ca",
  "client-cert": "clientCert",
  "client-key": "clientKey",
} as const;

/** The addresses of a cluster, and the credentials. */
export interface NamedCluster {
  readonly endpoint: readonly string[];
  readonly token?: string;
  readonly ca?: string;
  readonly clientCert?: string;
  readonly clientKey?: string;
}

const FILES: ReadonlySet<string> = new Set(["ca", "client-cert", "client-key"]);

/** @throws {CliError} */
export async function namedCluster(ports: CliPorts, name: string): Promise<NamedCluster> {
  const read = await ports.readClusters();
  if (!read.ok)
    throw new CliError(EXIT.usage, read.error, "See 'All clusters in one file' in docs/daily-work.md.");
  const { path, clusters } = read.value;
  const found = clusters[name];
  if (typeof found !== "object" || found === null) {
    const names = Object.keys(clusters);
    const others = names.length === 0 ? "The file has none." : `The file has ${names.join(", ")}.`;
    throw new CliError(EXIT.usage, `${path} has no cluster '${name}'`, others);
  }
  const options = Object.entries(found).map(([key, value]) => {
    const texts = key === "endpoint" && Array.isArray(value) ? value : [value];
    const fault = faultIn(key, texts);
    if (fault !== null) throw new CliError(EXIT.usage, `${path}: ${key} of [${name}] ${fault}`);
    // Paths are relative to this file, wherever the command runs.
    const plain = FILES.has(key) ? resolve(dirname(path), String(value)) : value;
    return [KEYS[key as keyof typeof KEYS], key === "endpoint" ? texts : plain] as const;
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

/** Null: the value is valid. */
function faultIn(key: string, texts: readonly unknown[]): string | null {
  if (!(key in KEYS)) return `is unknown: the keys are ${Object.keys(KEYS).join(", ")}`;
  return texts.every((each) => typeof each === "string" && each !== "") ? null : "must be text";
}
