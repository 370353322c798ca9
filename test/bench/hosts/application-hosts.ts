/** Application hosts that check a cluster with the file that its build prints: real HAProxies, or the light client. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { LocalHaproxy } from "../../support/applications/local-haproxy.ts";
import { hearGreetings } from "./greetings.ts";
import type { LightPlan } from "./light-client.ts";
import { printedChecks } from "./printed-checks.ts";

export interface Crowd {
  readonly hosts: number;
  /** Real HAProxies, not the light client. */
  readonly isReal: boolean;
}

export interface RunningHosts {
  readonly pids: readonly number[];
  remove(): Promise<void>;
}

export interface HostStarter {
  /** The key exchange that HAProxy prefers on this machine. */
  readonly group: string;
  /** The longest time for which a member may hold a check. */
  readonly answerMs: number;
  startHaproxy(): LocalHaproxy;
  /** Resolves once all hosts have started, and know the members' roles. */
  start(crowd: Crowd): Promise<RunningHosts>;
}

const SPREAD_MS = 2_000;
const SETTLE_MS = 2_000;

export async function prepareHosts(file: string, directory: string): Promise<HostStarter> {
  const checks = printedChecks(file);
  const greetings = await hearGreetings(file, checks, directory);
  const path = join(directory, "haproxy.cfg");
  writeFileSync(path, file);
  return {
    group: greetings.groups[0] ?? "",
    answerMs: Math.max(...checks.map(({ answerMs }) => answerMs)),
    startHaproxy: () => new LocalHaproxy(path),
    async start({ hosts, isReal }) {
      const running =
        isReal || hosts === 0
          ? await startReal(path, hosts)
          : await startLight({ ...greetings, checks, hosts, spreadMs: SPREAD_MS });
      await Bun.sleep(SETTLE_MS);
      return running;
    },
  };
}

/** HAProxy binds with SO_REUSEPORT, so several can run one file. */
async function startReal(path: string, count: number): Promise<RunningHosts> {
  const all: LocalHaproxy[] = [];
  while (all.length < count) {
    if (all.length > 0) await Bun.sleep(SPREAD_MS / count);
    all.push(new LocalHaproxy(path));
  }
  return {
    pids: all.map(({ pid }) => pid),
    remove: async () => void (await Promise.all(all.map((each) => each.remove()))),
  };
}

/** Real hosts have processors of their own, so the light client gets only the time that the cluster leaves. */
async function startLight(plan: LightPlan): Promise<RunningHosts> {
  const program = join(import.meta.dir, "light-client.ts");
  const child = Bun.spawn(["nice", "-n", "19", process.execPath, program, JSON.stringify(plan)], {
    stdio: ["ignore", "inherit", "inherit"],
  });
  await Bun.sleep(plan.spreadMs);
  return {
    pids: [child.pid],
    async remove() {
      if (child.exitCode !== null) throw new Error("the light client ended by itself");
      child.kill("SIGKILL");
      await child.exited;
    },
  };
}
