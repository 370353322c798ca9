/** Replaces a supervisor of another release, or with other settings, while PostgreSQL runs (`roadmap/0002-failover.md`, *Replacing a supervisor*). */

import { closeSync, existsSync, readFileSync } from "node:fs";
import { assert } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import type { RestoreReport } from "../../cluster/backup/restore.ts";
import { parseFencingState } from "../failover/fencing-state.ts";
import { stopBudgetMs, stopsAtMs } from "../failover/lease.ts";
import { LeaseFile } from "../failover/lease-file.ts";
import { JOBS } from "../job-kinds.ts";
import { readJson } from "../json-file.ts";
import { ask } from "../socket/ask.ts";
import { connectSupervisor, type SupervisorClient } from "../socket/client.ts";
import type { SupervisorReport } from "../socket/protocol.ts";
import type { StateLock, StatePaths } from "../state-directory.ts";
import type { HostTime } from "./host-time.ts";
import { notedProgram } from "./left-program.ts";
import { hasProcessEnded, openProcess } from "./libc.ts";
import { findLockHolder, type LockHolder } from "./lock-holder.ts";
import { isSameProcess, killProcess } from "./process-table.ts";
import type { StartedWith } from "./started-with.ts";

export interface SuccessorOptions {
  readonly paths: StatePaths;
  readonly socketPath: string;
  /** The other supervisor has it. */
  readonly lock: StateLock;
  /** Version and commit of this binary. */
  readonly release: string;
  readonly startedWith: StartedWith;
  readonly hostTime: HostTime;
  readonly clock: Clock;
  readonly log: Log;
}

/** How long to wait for a good moment. The member tries again later. */
const MOMENT_MS_MAX = 5_000;
const LOOK_AGAIN_MS = 50;
/** After a kill the kernel releases the lock as soon as it has removed the process. */
const LOCK_DEADLINE_MS = 10_000;
const POLL_MS = 1;
/** If its disk hangs, the kernel may keep the process for a while. */
const END_MS_MAX = 500;

/** Why the supervisor with this report cannot be replaced now: its work would have to start again. Null: it can. */
export function whyBusy({
  work,
  postmaster,
  hasStandbySignal,
  upgrade,
  busy,
}: SupervisorReport): string | null {
  if (busy != null) return `the supervisor is replaced after this work: ${busy}`;
  // Releases before 0.5.0 report only these two.
  if (upgrade?.state === "working") return "it is replaced once its step of the major upgrade is done";
  if (work !== null) return `the supervisor is replaced after this work: ${work.kind}`;
  if (postmaster?.isPromoted === true && hasStandbySignal === true)
    return "it is replaced once PostgreSQL is promoted";
  return null;
}

/**
 * Makes the running supervisor give up its place. When this resolves, this process has the lock, and the old one writes nothing more to
 * disk.
 *
 * @returns the old supervisor, which must be ended once this one answers.
 * @throws {Error} with the reason why the old one continues. Nothing was done to it then.
 */
export async function takePlace(options: SuccessorOptions): Promise<LockHolder> {
  const { paths, socketPath, lock, clock, log } = options;
  // Problems that would prevent this one from starting must be found before the other is gone.
  if (existsSync(paths.promisesFile))
    parseFencingState(readFileSync(paths.promisesFile, "utf8"), paths.promisesFile);
  const before = findLockHolder(paths);
  if (before === null)
    throw new Error(
      "it runs as another system user or in another container: restart it there with this release",
    );
  if (!before.isOfMember)
    throw new Error(
      `it was started separately (process ${before.pid}): restart its service; PostgreSQL keeps running`,
    );
  const connected = await connectSupervisor({ socketPath, clock });
  if (!connected.ok) throw new Error(connected.error);
  const client = connected.value;
  try {
    const { supervisor } = await goodMoment(client, options);
    log.info("supervisor.takes-over", { from: before.pid, release: supervisor?.release ?? null });
    const dropsWatchdog = supervisor?.startedWith?.watchdog?.device !== options.startedWith.watchdog?.device;
    if (supervisor === undefined) end(before);
    else await ask(client, { kind: "hand-over", ...(dropsWatchdog ? { dropsWatchdog } : {}) });
  } finally {
    client.close();
  }
  const deadlineMs = clock.nowMs() + LOCK_DEADLINE_MS;
  while (!lock.take()) {
    if (clock.nowMs() > deadlineMs) throw new Error(`process ${before.pid} does not release the lock`);
    await clock.sleep(POLL_MS);
  }
  return before;
}

/**
 * Ends a supervisor, and waits without running anything else: until it is gone it has the watchdog device, and could record pledges.
 *
 * SIGKILL, because after SIGTERM one of the first release would continue under a lease, and treat its member as one that hangs.
 */
export function end({ pid, startTicks }: LockHolder): void {
  if (!isSameProcess(pid, startTicks)) return;
  const handle = openProcess(pid);
  const hasEnded = () => (handle === null ? !isSameProcess(pid, startTicks) : hasProcessEnded(handle));
  try {
    assert(killProcess({ pid, startTicks }), "only a supervisor of our own system user is replaced");
    for (let waitedMs = 0; waitedMs < END_MS_MAX && !hasEnded(); waitedMs += POLL_MS) Bun.sleepSync(POLL_MS);
  } finally {
    if (handle !== null) closeSync(handle);
  }
}

async function goodMoment(client: SupervisorClient, options: SuccessorOptions): Promise<SupervisorReport> {
  const { clock, release, startedWith } = options;
  const untilMs = clock.nowMs() + MOMENT_MS_MAX;
  for (;;) {
    const seen = await ask(client, { kind: "look", isPatient: true });
    const { supervisor } = seen.look;
    if (supervisor?.release === release && Bun.deepEquals(supervisor.startedWith, startedWith))
      throw new Error(`guacamole on disk is still release ${release}: restart the member`);
    const untold = seen.look.busy === undefined ? untoldJob(options) : null;
    // At once: a backup that has just ended is known only to the old supervisor, until the leader has asked.
    if (untold !== null) throw new Error(`the supervisor is replaced after this work: ${untold}`);
    const why = whyBusy(seen.look) ?? whyLeaseIsShort(options);
    if (why === null) return seen.look;
    if (clock.nowMs() > untilMs) throw new Error(why);
    await clock.sleep(LOOK_AGAIN_MS);
  }
}

/** Releases before 0.5.0 do not report a backup or a restore, but their files show it. */
export function untoldJob({ paths, log }: Pick<SuccessorOptions, "paths" | "log">): string | null {
  if (notedProgram(paths.backupProgramFile, log) !== null) return JOBS.backup.doing;
  const read = readJson(paths.restoreFile);
  const { phase, lone } = ((read.ok ? read.value : null) ?? {}) as Partial<RestoreReport>;
  // A restore without a cluster waits in its first phase for a member that may be gone.
  return phase === "recovering" || (phase === "copying" && lone === undefined) ? JOBS.restore.doing : null;
}

/** For a moment nobody enforces PostgreSQL's lease, and nobody renews it. The lease on disk must last much longer than that (F6). */
function whyLeaseIsShort({ paths, hostTime }: SuccessorOptions): string | null {
  const { kept } = new LeaseFile(paths.leaseFile);
  if (!kept.ok) return kept.error;
  const lease = kept.value;
  if (lease === null || lease.bootId !== hostTime.bootId || !lease.isReigning) return null;
  const wholeMs = lease.durationMs - stopBudgetMs(lease.durationMs);
  const leftMs = stopsAtMs(lease) - hostTime.nowMs();
  return leftMs > wholeMs / 2 ? null : "it is replaced once the primary's lease is renewed";
}
