/** HAProxy before the members, with the configuration that `guacamole haproxy` prints for a cluster `orders`. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { renderHaproxyConfig } from "../../../src/cli/status/haproxy-config.ts";
import type { KnownNames } from "../../../src/cli/status/haproxy-names.ts";
import { nextPort } from "../ports-in-turn.ts";
import { remember, removed } from "../runner/left-behind.ts";
import { isWanted, NEWEST_HAPROXY } from "../runner/newest-companions.ts";
import { ROOT } from "../source-tree.ts";
import { bareEnvironment } from "../tested-binary.ts";

const NEWEST = isWanted(NEWEST_HAPROXY) ? join(ROOT, NEWEST_HAPROXY.directory, NEWEST_HAPROXY.program) : "";

/** The variable HAPROXY names another version. */
export const HAPROXY = [
  process.env["HAPROXY"] ?? NEWEST,
  "/usr/sbin/haproxy",
  Bun.which("haproxy") ?? "",
].find((path) => existsSync(path));

/** Why there can be none here; null if there can. */
export const whyNoHaproxy = HAPROXY === undefined ? "HAProxy is not installed" : null;

/** The heartbeat timeout of a new cluster. */
const PATIENCE_MS = 6_500;

export interface BalancedServer {
  readonly name: string;
  readonly address: string;
  /** Absent: the API is at `address` too. */
  readonly apiHost?: string;
  readonly postgresPort: number;
  readonly apiPort: number;
  readonly poolerPort?: number | undefined;
}

export interface HaproxyOptions {
  /** For its files. */
  readonly directory: string;
  /** `m1`, `m2` and `m3`, as in the manual. */
  readonly servers: readonly BalancedServer[];
  /** The cluster's authority, as `guacamole certificates ca` prints it. */
  readonly authority: string;
  /** Sections that follow the printed ones. */
  readonly more?: string;
  readonly hasPoolers?: true;
  /** Absent: readers go to each standby in turn, as those of several application hosts would. */
  readonly isOneHost?: true;
  /** It tells application hosts apart by their addresses, but still listens on loopback alone. */
  readonly isShared?: true;
  readonly knownNames?: KnownNames;
  /** Changes the printed file. */
  readonly edit?: (config: string) => string;
  /** The command that runs HAProxy, such as one that enters a namespace. */
  readonly enter?: readonly string[];
}

export class Haproxy {
  readonly writePort = nextPort();
  readonly readPort = nextPort();
  readonly pooledPort = nextPort();
  readonly #log: string;
  readonly #process: Bun.Subprocess;

  constructor(options: HaproxyOptions) {
    const { directory, servers, authority, more = "", hasPoolers, isOneHost, isShared } = options;
    const { knownNames = new Map(), edit = (text) => text, enter = [] } = options;
    const printed = renderHaproxyConfig({
      clusterName: "orders",
      members: servers.map(({ name, address, apiHost = address, apiPort, postgresPort, poolerPort }) => ({
        name,
        apiAddress: `${apiHost}:${apiPort}`,
        postgresAddress: `${address}:${postgresPort}`,
        poolerAddress: hasPoolers && `${address}:${poolerPort}`,
      })),
      knownNames,
      caPem: authority,
      heartbeatTimeoutMs: PATIENCE_MS,
      bind: isShared ? "0.0.0.0" : "127.0.0.1",
      writePort: this.writePort,
      readPort: this.readPort,
      poolerPort: this.pooledPort,
    }).replaceAll("bind 0.0.0.0:", "bind 127.0.0.1:");
    const config = isOneHost ? printed : printed.replace("balance source", "balance leastconn");
    const file = join(directory, "haproxy.cfg");
    // Only root can become another user.
    const usable = process.getuid?.() === 0 ? config : config.replaceAll(/^ {2}(user|group) haproxy\n/gm, "");
    writeFileSync(file, edit(usable) + more);
    this.#log = join(directory, "haproxy.log");
    this.#process = Bun.spawn([...enter, HAPROXY ?? "haproxy", "-db", "-f", file], {
      env: bareEnvironment(),
      stdout: Bun.file(this.#log),
      stderr: Bun.file(this.#log),
    });
    remember(this);
  }

  /** All that it has logged: which servers it took out, and why. */
  get said(): string {
    return readFileSync(this.#log, "utf8");
  }

  /** It takes every server for good until it has asked. */
  get knowsRoles(): boolean {
    return this.writesTo !== undefined;
  }

  /** The server that new writers reach. Undefined: it has none, or several. */
  get writesTo(): string | undefined {
    const up = new Set(["m1", "m2", "m3"]);
    for (const [, name = "", state] of this.said.matchAll(/orders_primary\/(m\d) is (UP|DOWN)/g))
      if (state === "UP") up.add(name);
      else up.delete(name);
    return up.size === 1 ? [...up][0] : undefined;
  }

  remove(): void {
    this.#process.kill("SIGKILL");
    removed(this);
  }
}
