/** One failure under newly started applications, which all share it. */
import type { Clock } from "../../../src/base/clock.ts";
import { RunningApplication } from "../../support/applications/application.ts";
import { untilTrue } from "../../support/until.ts";
import { type Arena, primaryOf } from "../failover/arena.ts";
import { postmasterPid, signal } from "../failover/bench-hosts.ts";
import type { RivalServer } from "../failover/rival.ts";
import { busyShareSince, processorTicks } from "../resources.ts";
import type { SetUp } from "./set-ups.ts";
import { connectAsTenant } from "./tenant.ts";

/** In the order in which one cluster gets them: only at first is the primary sure to be on the first host. */
export const FAILURES = ["host-death", "crash", "switchover"] as const;
export type Failure = (typeof FAILURES)[number];

/** What one application went through. */
export interface Recovery {
  readonly stack: string;
  readonly versions: string;
  /** `hangs`: when the watch ended, a worker was still waiting or failing. `exits`: the process ended for good. */
  readonly outcome: "recovers" | "hangs" | "exits";
  /** From the probe's last commit before the outage until every worker has committed again. Null unless it recovers. */
  readonly backMs: number | null;
  /** The longest of the workers' last requests. It shows a stack that is back, but meets the dead host in each request. */
  readonly lastRequestMs: number;
  readonly longestWaitMs: number;
  readonly commits: number;
  readonly errors: number;
  /** How often its process ended, where `dsn` had asked to restart it then. */
  readonly restarts: number;
  /** Each different message once. */
  readonly messages: readonly string[];
  /** Acknowledged commits that the new primary does not have. */
  readonly lost: number;
  /** Whether `dsn` said that connections hang if a host dies. */
  readonly isWarned: boolean;
}

export interface Trial {
  readonly failure: Failure;
  readonly atWallMs: number;
  /** The probe's longest time without a commit. */
  readonly serverMs: number;
  /** The share of the cores that was in use, from the failure to the end of the watch. */
  readonly busyShare: number;
  readonly recoveries: readonly Recovery[];
}

/** A first commit may be followed by a connection of the pool that is still dead. So only commits count that begin this long after the server is back. */
const AFTERMATH_MS = 3_000;
const STEADY_COMMITS = 2;
/** Before the failure, so that pools are filled and statements are prepared. */
const WARM_COMMITS = 10;
const POLL_MS = 50;
const MESSAGE_LENGTH_MAX = 160;

/**
 * A dead host stays dead during the watch, because its answer after a boot would end the connections that hang.
 *
 * @param watchMs how long the applications may take once the server is back.
 */
export async function runTrial(
  failure: Failure,
  setUp: SetUp,
  watchMs: number,
  clock: Clock,
): Promise<Trial> {
  const { arena } = setUp;
  const { rival, servers, writers, password } = arena;
  await untilTrue(
    "the cluster is at rest",
    async () => (await servers.areWhole(rival.mode)) && rival.isSettled(failure),
  );
  const applications = [...setUp.settings].map(
    ([stack, printed]) => new RunningApplication(stack, printed, password),
  );
  try {
    await writers.prepare("watchful");
    await warmUp(applications, setUp, clock);
    const former = await primaryOf(arena);
    const [fromMs, atWallMs, ticksBefore] = [clock.nowMs(), clock.wallMs(), processorTicks()];
    await fail(failure, former, arena);
    const outage = writers.silence(fromMs, clock.nowMs()).stalls.toSorted((a, b) => b.forMs - a.forMs)[0];
    if (outage === undefined) throw new Error("the probe saw no outage");
    const beganWallMs = atWallMs + outage.afterMs;
    const backWallMs = beganWallMs + outage.forMs;
    const isSteady = (each: RunningApplication) =>
      each.commitsSince(backWallMs + AFTERMATH_MS, STEADY_COMMITS);
    while (
      clock.wallMs() < backWallMs + watchMs &&
      !applications.every((each) => each.hasEnded || isSteady(each))
    )
      await clock.sleep(POLL_MS);

    const busyShare = busyShareSince(ticksBefore);
    const seen = applications.map((application) => {
      const outcome = application.hasEnded ? "exits" : isSteady(application) ? "recovers" : "hangs";
      return { application, ...recoveryOf(application, outcome, { atWallMs, beganWallMs, backWallMs }) };
    });
    await Promise.all(applications.map((each) => each.remove()));
    const sql = connectAsTenant(await primaryOf(arena), password);
    const recoveries = await Promise.all(
      seen.map(async ({ application, ...rest }) => ({
        ...rest,
        lost: (await application.lostOn(sql)).length,
      })),
    ).finally(() => sql.end({ timeout: 1 }));
    await repair(failure, former, arena);
    return { failure, atWallMs, serverMs: outage.forMs, busyShare, recoveries };
  } finally {
    await Promise.all(applications.map((each) => each.remove()));
  }
}

async function warmUp(applications: readonly RunningApplication[], { haproxy }: SetUp, clock: Clock) {
  const startWallMs = clock.wallMs();
  await untilTrue("every worker commits before the failure", () => {
    const ended = applications.find((each) => each.hasEnded);
    if (ended !== undefined) throw new Error(ended.lastWords);
    const failing = applications.find((each) => each.countsSince(startWallMs).errors.length > 100);
    if (failing !== undefined) throw new Error(`${failing.lastWords}\n${haproxy?.said ?? ""}`);
    return applications.every((each) => each.commitsSince(startWallMs, WARM_COMMITS));
  });
}

/** Resolves once the probe commits again. */
async function fail(failure: Failure, primary: RivalServer, { rival, writers }: Arena): Promise<void> {
  const [index, newest] = [rival.servers.indexOf(primary), writers.newestConnection];
  if (failure === "switchover") await rival.switchover();
  else if (failure === "host-death") await rival.hosts.die(rival.hosts.host(index));
  else {
    const pid = postmasterPid(primary.dataDirectory);
    if (pid === null) throw new Error("the primary has no postmaster");
    signal(pid, "SIGKILL");
  }
  await untilTrue(
    "the probe commits again",
    () => writers.allLeft(index) || (failure === "crash" && writers.allReconnectedSince(newest)),
  );
}

async function repair(failure: Failure, former: RivalServer, { rival, writers }: Arena): Promise<void> {
  if (failure !== "host-death") return;
  const index = rival.servers.indexOf(former);
  rival.hosts.mend();
  writers.forget(index);
  await rival.restore(index);
}

interface Moments {
  readonly atWallMs: number;
  /** The probe's last commit before the outage, and its first one afterwards. */
  readonly beganWallMs: number;
  readonly backWallMs: number;
}

function recoveryOf(
  application: RunningApplication,
  outcome: Recovery["outcome"],
  { atWallMs, beganWallMs, backWallMs }: Moments,
): Omit<Recovery, "lost"> {
  // A worker can commit a little later than the probe on the former primary, and a little earlier on the new one.
  const byWorker = application.requestsSince((beganWallMs + backWallMs) / 2);
  const firstCommits = byWorker.flatMap((requests) => requests.find(({ error }) => error === "") ?? []);
  const lastRequests = byWorker.flatMap((requests) => requests.at(-1) ?? []);
  const { commits, errors, restarts, longestWaitMs } = application.countsSince(atWallMs);
  const messages = [...new Set(errors.map((error) => error.slice(0, MESSAGE_LENGTH_MAX)))];
  return {
    stack: application.stack.name,
    versions: application.versions,
    outcome,
    backMs:
      outcome === "recovers" ? Math.max(...firstCommits.map((each) => each.endedWallMs)) - beganWallMs : null,
    lastRequestMs: Math.max(0, ...lastRequests.map((each) => each.endedWallMs - each.beganWallMs)),
    longestWaitMs,
    commits,
    errors: errors.length,
    restarts,
    messages: outcome === "exits" ? [...messages, application.lastWords] : messages,
    isWarned: /host dies.* hang/.test(application.printed.notices),
  };
}
