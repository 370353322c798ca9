/** HAProxy before the members, with the configuration of docs/guide/connecting.md. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { blocksIn, documentAt } from "../documents.ts";
import { nextPort } from "../ports-in-turn.ts";
import { remember, removed } from "../runner/left-behind.ts";
import { bareEnvironment } from "../tested-binary.ts";

const PROGRAM = ["/usr/sbin/haproxy", Bun.which("haproxy") ?? ""].find((path) => existsSync(path));

/** Why there can be none here; null if there can. */
export const whyNoHaproxy = PROGRAM === undefined ? "HAProxy is not installed" : null;

export interface BalancedServer {
  readonly name: string;
  readonly address: string;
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
  /** Sections that follow the manual's. */
  readonly more?: string;
  /** With the section of docs/reference/pgbouncer.md. */
  readonly hasPoolers?: true;
  /** Absent: checks are slower and wait longer. */
  readonly hasManualsTimes?: true;
}

type Change = readonly [string | RegExp, string];

/** A busy machine answers late: what is tried with these is who is taken out, and not how fast. */
const SLOWER: readonly Change[] = [
  ["timeout check 1s", "timeout check 10s"],
  [/inter 500ms fastinter \d+ms/, "inter 5s fastinter 300ms"],
];

export class Haproxy {
  readonly writePort = nextPort();
  readonly readPort = nextPort();
  readonly pooledPort = nextPort();
  readonly #log: string;
  readonly #process: Bun.Subprocess;

  constructor({ directory, servers, authority, more = "", hasPoolers, hasManualsTimes }: HaproxyOptions) {
    const [authorityFile, file] = [join(directory, "ca.crt"), join(directory, "haproxy.cfg")];
    writeFileSync(authorityFile, authority);
    const times = hasManualsTimes ? [] : SLOWER;
    const direct = section("docs/guide/connecting.md", servers, "postgresPort", authorityFile, [
      ...times,
      [":5000", `127.0.0.1:${this.writePort}`],
      [":5001", `127.0.0.1:${this.readPort}`],
    ]);
    const binding: Change = ["bind :6432", `bind 127.0.0.1:${this.pooledPort}`];
    const pooled = hasPoolers
      ? section("docs/reference/pgbouncer.md", servers, "poolerPort", authorityFile, [...times, binding])
      : "";
    writeFileSync(file, direct + pooled + more);
    this.#log = join(directory, "haproxy.log");
    this.#process = Bun.spawn([PROGRAM ?? "haproxy", "-db", "-f", file], {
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
    for (const [, name = "", state] of this.said.matchAll(/orders_write\/(m\d) is (UP|DOWN)/g))
      if (state === "UP") up.add(name);
      else up.delete(name);
    return up.size === 1 ? [...up][0] : undefined;
  }

  remove(): void {
    this.#process.kill("SIGKILL");
    removed(this);
  }
}

/** The page's first block for HAProxy, with these servers. @throws {Error} if it lacks something that is changed. */
function section(
  page: string,
  servers: readonly BalancedServer[],
  port: "postgresPort" | "poolerPort",
  authorityFile: string,
  more: readonly Change[],
): string {
  const [text = ""] = blocksIn(documentAt(page), "haproxy");
  const changes: readonly Change[] = [
    ...servers.map(
      (server): Change => [
        new RegExp(`(?<!use-)server ${server.name} \\S+`, "g"),
        `server ${server.name} ${server.address}:${server[port]} port ${server.apiPort}`,
      ],
    ),
    [" port 8008 ", " "],
    [/ca-file \S+/, `ca-file ${authorityFile}`],
    ...more,
  ];
  return changes.reduce((before, [what, by]) => {
    const result = before.replace(what, by);
    if (result === before) throw new Error(`${page} has no '${String(what)}'`);
    return result;
  }, text);
}
