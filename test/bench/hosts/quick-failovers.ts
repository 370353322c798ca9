/** Failovers in quick succession, each timed at the server and through the HAProxy on this host. */
import { randomInt } from "node:crypto";
import type { Clock } from "../../../src/base/clock.ts";
import { DEFAULT_FAILOVER } from "../../../src/cluster/spec/spec.ts";
import type { LocalHaproxy } from "../../support/applications/local-haproxy.ts";
import { type Arena, primaryOf, until } from "../failover/arena.ts";
import { postmasterPid, signal } from "../failover/bench-hosts.ts";
import { short } from "../failover/report.ts";
import type { RivalServer } from "../failover/rival.ts";
import { ask, connect, FAST, Writers } from "../failover/writers.ts";
import { say } from "../program.ts";
import type { Failover } from "./hosts-report.ts";

const WRITE_PORT = 5000;
/** A new HAProxy has asked every member after this time. */
const START_MS = 300;
const LOOK_MS = 2;
const RETRY_MS = 10;
const BACK_MS_MAX = 60_000;

export interface Turns {
  readonly failures: readonly Failover["failure"][];
  /** A random wait of up to this long lets the failures meet every phase of HAProxy's checks. */
  readonly jitterMs: number;
  /** Each failure gets a new HAProxy, because an old one would still count the former primary as up in its patient checks. */
  readonly startHaproxy: () => LocalHaproxy;
}

/** `strays` counts how often the primary changed between two failures, without a cause. */
export async function failInTurn(
  { failures, jitterMs, startHaproxy }: Turns,
  arena: Arena,
  clock: Clock,
): Promise<{ readonly failovers: readonly Failover[]; readonly strays: number }> {
  const { rival, servers, password } = arena;
  await ask(await primaryOf(arena), "truncate ledger");
  const writers = new Writers({ servers: rival.servers, password, clock, pace: FAST });
  writers.start();
  const failovers: Failover[] = [];
  const reignsMs: number[] = [];
  let [strays, backMs, expected] = [0, clock.nowMs(), await primaryOf(arena)];
  const comeToRest = () =>
    until(
      clock,
      "the cluster is at rest",
      async () => (await servers.areWhole(rival.mode)) && rival.isSettled(null),
    );
  try {
    for (const failure of failures) {
      const haproxy = startHaproxy();
      try {
        await Promise.all([comeToRest(), clock.sleep(START_MS)]);
        await writers.prepare("watchful");
        await clock.sleep(randomInt(jitterMs + 1));
        if (failure === "crash" && isCrashLoopNear(reignsMs))
          await clock.sleep(Math.max(0, backMs + DEFAULT_FAILOVER.crashLoopMs - clock.nowMs()));
        const former = await primaryOf(arena);
        if (former !== expected) strays += 1;
        reignsMs.push(clock.nowMs() - backMs);
        const failed = await failOnce(failure, former, { ...arena, writers }, clock);
        failovers.push(failed.failover);
        say(
          `  ${failure}: server ${short(failed.failover.serverMs)}, session ${short(failed.failover.sessionMs)} later`,
        );
        backMs = failed.backMs;
      } finally {
        await haproxy.remove();
      }
      expected = await primaryOf(arena);
    }
    await comeToRest();
  } finally {
    await writers.stop();
  }
  return { failovers, strays };
}

/** A cluster delays the failover if too many reigns in a row were short. */
function isCrashLoopNear(reignsMs: readonly number[]): boolean {
  const { crashLoopCount, crashLoopMs } = DEFAULT_FAILOVER;
  return reignsMs.slice(2 - crashLoopCount).every((ms) => ms < crashLoopMs);
}

async function failOnce(failure: Failover["failure"], former: RivalServer, arena: Arena, clock: Clock) {
  const { rival, writers, password } = arena;
  const [index, newest, fromMs] = [rival.servers.indexOf(former), writers.newestConnection, clock.nowMs()];
  const checkPatience = (): void => {
    if (clock.nowMs() > fromMs + BACK_MS_MAX) throw new Error(`no writes long after a ${failure}`);
  };
  const watch = async () => {
    while (!writers.anyLeft(index) && !(failure === "crash" && writers.allReconnectedSince(newest))) {
      checkPatience();
      await clock.sleep(LOOK_MS);
    }
    const [outage] = writers.silence(fromMs, clock.nowMs()).stalls.toSorted((a, b) => b.forMs - a.forMs);
    if (outage === undefined) throw new Error("the writers saw no outage");
    const backMs = fromMs + outage.afterMs + outage.forMs;
    for (;;) {
      const sql = connect({ ...former, host: "127.0.0.1", port: WRITE_PORT }, password);
      const [written] = await Promise.allSettled([
        sql`insert into ledger (row) values (${-randomInt(1, 2 ** 47)})`,
      ]);
      const sessionMs = clock.nowMs() - backMs;
      await sql.end({ timeout: 0 });
      if (written.status === "fulfilled")
        return { failover: { failure, serverMs: outage.forMs, sessionMs }, backMs };
      checkPatience();
      await clock.sleep(RETRY_MS);
    }
  };
  const [watched] = await Promise.all([watch(), failure === "crash" ? crash(former) : rival.switchover()]);
  return watched;
}

async function crash({ dataDirectory }: RivalServer): Promise<void> {
  const pid = postmasterPid(dataDirectory);
  if (pid === null) throw new Error("the primary has no postmaster");
  signal(pid, "SIGKILL");
}
