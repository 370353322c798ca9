/** HAProxy before the members, with the configuration of docs/connect.md. */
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
  /** Absent: checks are slower and wait longer. */
  readonly hasManualsTimes?: true;
}

type Change = readonly [string | RegExp, string];

/** A busy machine answers late: what is tried with these is who is taken out, and not how fast. */
const SLOWER: readonly Change[] = [
  ["timeout check 1s", "timeout check 10s"],
  ["inter 500ms fastinter 10ms", "inter 5s fastinter 300ms"],
];

export class Haproxy {
  readonly writePort = nextPort();
  readonly readPort = nextPort();
  readonly #log: string;
  readonly #process: Bun.Subprocess;

  constructor({ directory, servers, authority, more = "", hasManualsTimes }: HaproxyOptions) {
    const [authorityFile, file] = [join(directory, "ca.crt"), join(directory, "haproxy.cfg")];
    writeFileSync(authorityFile, authority);
    writeFileSync(file, this.#configuration(servers, authorityFile, hasManualsTimes ? [] : SLOWER) + more);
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
    const downs = this.said.matchAll(/orders_write\/(m\d) is DOWN/g);
    return new Set([...downs].map(([, name]) => name)).size === 2;
  }

  remove(): void {
    this.#process.kill("SIGKILL");
    removed(this);
  }

  #configuration(
    servers: readonly BalancedServer[],
    authorityFile: string,
    times: readonly Change[],
  ): string {
    const [text = ""] = blocksIn(documentAt("docs/connect.md"), "haproxy");
    const placed = servers.reduce(
      (before, { name, address, postgresPort, apiPort }) =>
        replaced(
          before,
          new RegExp(`(?<!use-)server ${name} \\S+`, "g"),
          `server ${name} ${address}:${postgresPort} port ${apiPort}`,
        ),
      text,
    );
    const changes: readonly Change[] = [
      [" port 8008 ", " "],
      [/ca-file \S+/, `ca-file ${authorityFile}`],
      ...times,
      [":5000", `127.0.0.1:${this.writePort}`],
      [":5001", `127.0.0.1:${this.readPort}`],
    ];
    return changes.reduce((before, [what, by]) => replaced(before, what, by), placed);
  }
}

/** @throws {Error} if the manual does not have it. */
function replaced(text: string, what: string | RegExp, by: string): string {
  const result = text.replace(what, by);
  if (result === text) throw new Error(`docs/connect.md has no '${String(what)}'`);
  return result;
}
