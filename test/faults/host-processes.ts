/** What runs on a host of a test network: found by its network namespace, whoever the parents are by now. */

import { readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { isAlive } from "../../src/demo/local-cluster.ts";
import { INI_FILE } from "../../src/postgres/pooler/render-pooler.ts";
import type { NamespaceHost } from "../support/hosts/network-namespaces.ts";

export type Part =
  | "member"
  | "supervisor"
  | "postmaster"
  | "postgres"
  | "startup"
  | "walreceiver"
  | "checkpointer"
  | "backend"
  | "archive-command"
  | "pgbackrest"
  | "pooler"
  | "clone"
  | "rewind"
  | "everything";

interface Found {
  readonly pid: number;
  readonly parent: number;
  readonly program: string;
  readonly argv: readonly string[];
}

/** The processes of a part, or of all. A host that is dead has none. */
export function processesOf(host: NamespaceHost, part: Part): readonly number[] {
  const found = everything(host);
  return found.filter((each) => isOf(part, each, found)).map(({ pid }) => pid);
}

/** Each `nsenter` that leads into the host, with the program that it runs there. */
export function entriesOf(host: NamespaceHost): readonly { readonly pid: number; readonly child: number }[] {
  const found = everything(host);
  const entries = found.filter(({ program }) => program === "nsenter").map(({ pid }) => pid);
  return found
    .filter(({ parent }) => entries.includes(parent))
    .map(({ pid, parent }) => ({ pid: parent, child: pid }));
}

export function signalPart(host: NamespaceHost, part: Part, signal: NodeJS.Signals): number {
  const pids = processesOf(host, part);
  for (const pid of pids) signalProcess(pid, signal);
  return pids.length;
}

export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    // It ended by itself meanwhile.
    if (!(error instanceof Error && "code" in error && error.code === "ESRCH")) throw error;
  }
}

/** The backends and WAL senders of a host whose client is on another one. */
export function processesServing(host: NamespaceHost, client: NamespaceHost): readonly number[] {
  return everything(host)
    .filter(({ program, argv }) => program === "postgres" && argv[0]?.includes(` ${client.address}(`))
    .map(({ pid }) => pid);
}

/** Of a session over TCP: `postgres: m1: ledger ledger 198.18.0.254(40112) idle`. */
const isBackend = ({ program, argv: [title = ""] }: Found): boolean =>
  program === "postgres" && /\d\(\d+\) /.test(title) && !title.includes(": walsender");

function isOf(part: Part, found: Found, all: readonly Found[]): boolean {
  const { program, argv, parent } = found;
  switch (part) {
    case "everything":
      return true;
    case "member":
      return argv[1] === "run";
    case "supervisor":
      return argv[1] === "supervise";
    case "postgres":
      return program === "postgres";
    case "startup":
    case "walreceiver":
    case "checkpointer":
      // PostgreSQL's processes say there what they are: `postgres: m2: walreceiver streaming 0/5000148`.
      return program === "postgres" && argv[0]?.includes(`: ${part}`) === true;
    case "postmaster":
      return (
        program === "postgres" && !all.some((each) => each.pid === parent && each.program === "postgres")
      );
    case "backend":
      // A single one.
      return found === all.find(isBackend);
    case "archive-command":
      return all.some((each) => each.pid === parent && each.argv[0]?.includes(": archiver"));
    case "pgbackrest":
      return program === "pgbackrest";
    case "pooler":
      return argv.includes(`./${INI_FILE}`);
    case "clone":
      return program === "pg_basebackup";
    case "rewind":
      return program === "pg_rewind";
  }
}

function everything(host: NamespaceHost): readonly Found[] {
  const namespace = `net:[${statSync(`/run/netns/${host.name}`).ino}]`;
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => {
      try {
        if (readlinkSync(`/proc/${name}/ns/net`) !== namespace || !isAlive(Number(name))) return [];
        const program = readlinkSync(`/proc/${name}/exe`).split("/").at(-1) ?? "";
        const argv = readFileSync(`/proc/${name}/cmdline`, "utf8").split("\0");
        // After the program's name, which stands in brackets and may hold anything.
        const parent = Number(readFileSync(`/proc/${name}/stat`, "utf8").split(") ").at(-1)?.split(" ")[1]);
        return [{ pid: Number(name), parent, program, argv }];
      } catch {
        // It ended while we looked.
        return [];
      }
    });
}
