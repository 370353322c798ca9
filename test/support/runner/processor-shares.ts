/**
 * Gives each run a share of the processors. Linux otherwise gives one to each session (autogroup), and every PostgreSQL backend and every systemd
 * unit begins a session. Beside a test of Debian hosts, the members of all other runs would then starve together on a single share.
 */

import { accessSync, constants, readFileSync } from "node:fs";
import { join } from "node:path";
import { removeCgroupsAfterExit } from "./janitor.ts";

const MOUNT = "/sys/fs/cgroup/cpu";
/** Servers have timeouts, whereas a simulation only takes longer. */
const WEIGHTS = { servers: 4096, computing: 1024 } as const;
const ENTER = 'mkdir "$0"; echo "$1" >"$0/cpu.shares"; echo 0 >"$0/cgroup.procs"; shift; exec "$@"';

/** Returns the words before a command that start it with a share of its own. */
export type ShareProcessors = (work: keyof typeof WEIGHTS) => readonly string[];

/** Each share is a new child of this process's cgroup. Only version 1 of cgroups allows that, and without it the runs get none. */
export function findProcessorShares(): ShareProcessors {
  const own = /^\d+:cpu(?:,cpuacct)?:(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
  if (own === undefined || !isWritable(join(MOUNT, own))) return () => [];
  const prefix = join(MOUNT, own, `guacamole-tests-${crypto.randomUUID()}-`);
  removeCgroupsAfterExit(prefix);
  let count = 0;
  return (work) => {
    count += 1;
    return ["sh", "-euc", ENTER, `${prefix}${count}`, String(WEIGHTS[work])];
  };
}

function isWritable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
