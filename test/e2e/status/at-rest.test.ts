/**
 * What real members and supervisors do while nothing happens, as the kernel and PostgreSQL count it: every thread is in it, also the
 * runtime's own. `test/unit/main/at-rest.test.ts` has the budget of each loop.
 *
 * Budgets are counts for each second that has passed, so a slow machine stays below them. On a busy one a late answer raises a doubt, and
 * members look closer for a while: one calm stretch out of several is enough.
 */

import { expect } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";

type Counts = Readonly<Record<string, number>>;
/** Begins to count on one host. @returns ends the count. */
type Counter = (life: ClusterLife, member: LocalMember) => Promise<() => Promise<Counts>>;

const STRETCH_MS = 13_000;
const STRETCHES = 6;

function pidsOf({ cluster }: ClusterLife, member: LocalMember): Counts {
  const [own, supervisor] = [member.process?.pid, cluster.supervisorPid(member)];
  if (own === undefined || supervisor === null) throw new Error(`${member.name} does not run`);
  return { member: own, supervisor };
}

/** How often each thread has gone to sleep, by its id. */
function sleepsOf(pid: number): ReadonlyMap<string, number> {
  const sleeps = new Map<string, number>();
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      const status = readFileSync(`/proc/${pid}/task/${thread}/status`, "utf8");
      sleeps.set(thread, Number(/^voluntary_ctxt_switches:\s+(\d+)/m.exec(status)?.[1]));
    } catch (error) {
      // The runtime ends its helper threads when they have no work.
      if (!["ENOENT", "ESRCH"].includes(String(Reflect.get(Object(error), "code")))) throw error;
    }
  }
  return sleeps;
}

const wakeUps: Counter = async (life, member) => {
  const before = Object.entries(pidsOf(life, member)).map(([name, pid]) => ({
    name,
    pid,
    was: sleepsOf(pid),
  }));
  return async () =>
    Object.fromEntries(
      before.map(({ name, pid, was }) => [
        `wake-ups of the ${name}`,
        [...sleepsOf(pid)].reduce((sum, [thread, count]) => sum + count - (was.get(thread) ?? 0), 0),
      ]),
    );
};

const STATISTICS = `SELECT sum(xact_commit + xact_rollback), sum(sessions),
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END - '0/0' FROM pg_stat_database`;

/** The first look is counted too: a login and two transactions. */
const inPostgres: Counter = async (life, member) => {
  const look = async () => (await life.sql(member, STATISTICS)).split("|").map(Number);
  const before = await look();
  return async () => {
    const [queries = Number.NaN, logins = Number.NaN, wal = Number.NaN] = (await look()).map(
      (count, at) => count - (before[at] ?? Number.NaN),
    );
    return { queries: queries - 2, logins: logins - 1, "bytes of WAL": wal };
  };
};

const TRACED = "trace=fsync,fdatasync,openat,execve";
/** A file that is opened with `O_DSYNC` is written once, and synced by that. */
const SYNC = /^\d+ +(?:f(?:data)?sync\(|openat\(.*O_D?SYNC)/gm;

const onDisk: Counter = async (life, member) => {
  const pids = Object.values(pidsOf(life, member));
  const trace = join(member.directory, "calls");
  const attached = pids.flatMap((pid) => ["-p", String(pid)]);
  const strace = Bun.spawn(["strace", "-qqf", "-o", trace, "-e", TRACED, ...attached]);
  return async () => {
    expect(strace.exitCode).toBeNull();
    strace.kill("SIGINT");
    await strace.exited;
    const calls = readFileSync(trace, "utf8");
    return {
      "synced writes": calls.match(SYNC)?.length ?? 0,
      "programs started": calls.match(/^\d+ +execve\(/gm)?.length ?? 0,
    };
  };
};

/** Each count of the busiest host for a second, in the stretch in which it was least. */
async function atRest(life: ClusterLife, counters: readonly Counter[], budget: Counts): Promise<Counts> {
  const least: Record<string, number> = {};
  for (let stretch = 0; stretch < STRETCHES; stretch += 1) {
    const beganAtMs = performance.now();
    const ends = await Promise.all(
      life.cluster.members.flatMap((each) => counters.map((count) => count(life, each))),
    );
    await Bun.sleep(STRETCH_MS);
    const counted = await Promise.all(ends.map((end) => end()));
    const seconds = (performance.now() - beganAtMs) / 1_000;
    for (const what of Object.keys(budget)) {
      const most = Math.max(...counted.flatMap((counts) => counts[what] ?? [])) / seconds;
      least[what] = Math.min(least[what] ?? Number.POSITIVE_INFINITY, most);
    }
    if (overspent(least, budget).length === 0) break;
  }
  return least;
}

function overspent(counts: Counts, budget: Counts): readonly string[] {
  return Object.entries(budget)
    .filter(([what, allowed]) => !((counts[what] ?? Number.NaN) <= allowed))
    .map(([what, allowed]) => `${what}: ${counts[what]?.toFixed(2)} a second, and ${allowed} are allowed`);
}

describeLife(
  "three members at rest",
  () => makeCluster(3),
  (part) => {
    part("wake seldom, ask little, and write no WAL", async (life) => {
      await life.bringUp();
      const budget = {
        "wake-ups of the member": 24,
        "wake-ups of the supervisor": 15,
        // That includes the correction of subscriptions every 5 s, and the check of the buffers for warming every 10 s.
        queries: 2.3,
        logins: 0.3,
        "bytes of WAL": 0,
      };
      const counts = await atRest(life, [wakeUps, inPostgres], budget);
      expect(overspent(counts, budget)).toEqual([]);
      expect(counts["queries"]).toBeGreaterThan(0);
    });

    // Apart, since a traced thread sleeps at each call.
    part("sync about once a second, and start no program", async (life) => {
      const budget = { "synced writes": 1.4, "programs started": 0 };
      const counts = await atRest(life, [onDisk], budget);
      expect(overspent(counts, budget)).toEqual([]);
      expect(counts["synced writes"]).toBeGreaterThan(0);
    });
  },
  process.getuid?.() === 0 && Bun.which("strace") !== null ? null : "it takes root and strace",
);
