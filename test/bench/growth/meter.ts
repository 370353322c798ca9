/** What a job costs a member's host, as the kernel and PostgreSQL count it. */
import { readFileSync, writeFileSync } from "node:fs";
import { messageOf } from "../../../src/base/message-of.ts";
import { sum } from "../measured.ts";
import { ofLiving, processorSeconds } from "../resources.ts";
import type { LoneMember, ProcessKind } from "./lone-member.ts";

export interface Cost {
  /** Of the member, the supervisor, PostgreSQL and the command line. */
  readonly seconds: number;
  /** Includes the programs that the supervisor runs, such as `pg_basebackup`. */
  readonly postgresSeconds: number;
  readonly rows: number;
  readonly memberMb: number;
  readonly supervisorMb: number;
  /** The longest that a health check took. */
  readonly stallMs: number;
  /** The most processor time that the member's main thread used during one health check. A busy machine does not lengthen this. */
  readonly busyMs: number;
  /** The job was not waited for to its end, so it costs more than this. */
  readonly isCutShort: boolean;
  readonly failure: string | null;
}

const HEALTH_CHECK_PAUSE_MS = 100;
const QUIET = { windowMs: 1_000, share: 0.09 };

function secondsOf(member: LoneMember): Pick<Cost, "seconds" | "postgresSeconds"> {
  const processes = member.processes();
  const all = sum(
    ofLiving(
      processes.map(({ pid }) => pid),
      processorSeconds,
    ),
  );
  // The time of a PostgreSQL that has stopped is counted with the supervisor's children.
  const ours = processes.filter(({ kind }) => kind === "member" || kind === "supervisor");
  const own = sum(
    ofLiving(
      ours.map(({ pid }) => pid),
      (pid) => processorSeconds(pid, "without children"),
    ),
  );
  return { seconds: all + member.commandSeconds, postgresSeconds: all - own };
}

/** Waits until the host uses hardly more of a core than an idle one. */
export async function untilQuiet(member: LoneMember, signal: AbortSignal): Promise<void> {
  for (let share = 1; share > QUIET.share;) {
    signal.throwIfAborted();
    const before = secondsOf(member).seconds;
    await Bun.sleep(QUIET.windowMs);
    share = ((secondsOf(member).seconds - before) * 1_000) / QUIET.windowMs;
  }
}

async function rowsRead(member: LoneMember): Promise<number> {
  return Number(await member.sql("postgres", "select sum(tup_returned) from pg_stat_database"));
}

function pidsOf(member: LoneMember, ...kinds: readonly ProcessKind[]): readonly number[] {
  return member
    .processes()
    .filter(({ kind }) => kinds.includes(kind))
    .map(({ pid }) => pid);
}

function peakMb(pids: readonly number[]): number {
  const peakOf = (pid: number) =>
    Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
  return Math.max(0, ...ofLiving(pids, peakOf)) / 1024;
}

/** Sends health checks until `signal` aborts. They are a measure only while the member is up. */
async function watchHealth(
  member: LoneMember,
  signal: AbortSignal,
): Promise<Pick<Cost, "stallMs" | "busyMs">> {
  const threadMs = (pid: number) => Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, "utf8"), 10) / 1e6;
  const connection = member.connection();
  let [stallMs, busyMs] = [0, 0];
  while (!signal.aborted) {
    if (member.isUp) {
      const [beganMs, beganBusyMs] = [performance.now(), threadMs(member.pid)];
      // A check whose connection is closed has waited, too.
      await Promise.allSettled([connection.ask("OPTIONS", "/primary", {}, null)]);
      stallMs = Math.max(stallMs, performance.now() - beganMs);
      busyMs = Math.max(busyMs, threadMs(member.pid) - beganBusyMs);
    }
    await Bun.sleep(HEALTH_CHECK_PAUSE_MS);
  }
  connection.close();
  return { stallMs, busyMs };
}

export async function measureCost(
  member: LoneMember,
  job: (signal: AbortSignal) => Promise<unknown>,
  limitMs: number,
): Promise<Cost> {
  const rowsBefore = await rowsRead(member);
  // Writing 5 resets the peak of a process's resident memory.
  ofLiving(pidsOf(member, "member", "supervisor"), (pid) => writeFileSync(`/proc/${pid}/clear_refs`, "5"));
  const before = secondsOf(member);
  const end = new AbortController();
  const health = watchHealth(member, end.signal);
  const outcome = await Promise.race([
    job(end.signal).then(
      () => ({ isCutShort: false, failure: null }),
      (error: unknown) => ({ isCutShort: false, failure: messageOf(error) }),
    ),
    Bun.sleep(limitMs).then(() => ({ isCutShort: true, failure: null })),
  ]);
  const after = secondsOf(member);
  end.abort();
  return {
    seconds: after.seconds - before.seconds,
    postgresSeconds: Math.max(0, after.postgresSeconds - before.postgresSeconds),
    memberMb: peakMb(pidsOf(member, "member")),
    supervisorMb: peakMb(pidsOf(member, "supervisor")),
    ...(await health),
    rows: (await rowsRead(member)) - rowsBefore,
    ...outcome,
  };
}
