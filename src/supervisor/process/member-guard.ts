import { readFileSync, readlinkSync, statSync } from "node:fs";
import { userInfo } from "node:os";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { STORE_KEY_VARIABLE } from "../../base/store-key-variable.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
import { onProcessExit } from "./process-exit.ts";
import { isSameProcess, killProcess, mainThreadOf } from "./process-table.ts";

export interface MemberGuardOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Starts a member as an independent process. */
  readonly start: (member: StartedMember) => void;
  /** Reads the state of a process's main thread. If absent, the state is read from the kernel. */
  readonly mainThreadOf?: typeof mainThreadOf;
}

/**
 * The environment variable that marks a member that a supervisor has started. Such a member yields to one
 * that a service manager or a person starts.
 */
export const STARTED_BY_SUPERVISOR_VARIABLE = "GUACAMOLE_STAND_IN";

/** How a member process was started, as read from `/proc`. Its replacement is started in the same way. */
export interface StartedMember extends StartedProcess {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory: string;
  /** The file that receives the member's standard output. Null if the output is not a regular file. */
  readonly outputFile: string | null;
}

/**
 * The fraction of a lease's duration after which a hanging member is replaced. The rest of the lease must be
 * enough for the next member process to renew it.
 */
const SILENCE_LEASE_FRACTION = 1 / 5;
/** If the supervisor itself was paused for longer than this, it cannot know whether the member was silent. */
const SUPERVISOR_PAUSE_MS_MAX = 200;
/**
 * The fraction of a lease's duration that a service manager gets to start the next member process, before the
 * supervisor starts one.
 */
const RESTART_GRACE_LEASE_FRACTION = 1 / 16;
const RESTART_GRACE_MS_MAX = 500;

/**
 * Replaces a frozen or missing member process before the primary's lease runs out. While PostgreSQL is
 * primary under a lease, its member must keep renewing that lease.
 *
 * A member that only waits for a processor or a disk is not replaced, because its replacement would wait for
 * them too, and would have to start first. This works only on a host, because in a pod the supervisor cannot
 * see the member's process.
 */
export class MemberGuard {
  readonly #options: MemberGuardOptions;
  #member: StartedMember | null = null;
  /** How long the member has been able to send a request, and has sent none. */
  #silentMs = 0;
  /**
   * The processor time that the member's main thread had used at the last check. Null if there was no check
   * since the member identified itself.
   */
  #cpuTimeMs: number | null = null;
  /**
   * The time at which the member's process was first found missing. Null if the member has been in contact
   * since.
   */
  #goneAtMs: number | null = null;
  #hasGivenUp = false;
  #checkedAtMs = Number.NEGATIVE_INFINITY;
  #lastContactAtMs = Number.NEGATIVE_INFINITY;
  #unwatch: (() => void) | null = null;

  constructor(options: MemberGuardOptions) {
    this.#options = options;
  }

  /**
   * Registers a member process that has identified itself. If that process cannot be inspected, it is never
   * replaced.
   * @param onExit is called as soon as the process exits.
   */
  register(
    { pid, startTicks, storeKey }: StartedProcess & { readonly storeKey?: string },
    onExit?: () => void,
  ): void {
    if (this.#member?.pid === pid && this.#member.startTicks === startTicks) return;
    this.#hasGivenUp = false;
    this.#cpuTimeMs = null;
    this.#unwatch?.();
    try {
      if (!isSameProcess(pid, startTicks)) throw new Error("that process is not visible from here");
      if (statSync(`/proc/${pid}`).uid !== userInfo().uid) throw new Error("it runs as another system user");
      const started = readHowStarted(pid, startTicks);
      const storeKeyVariable = storeKey === undefined ? {} : { [STORE_KEY_VARIABLE]: storeKey };
      this.#member = { ...started, environment: { ...started.environment, ...storeKeyVariable } };
      if (onExit !== undefined) this.#unwatch = onProcessExit(started, onExit);
    } catch (error) {
      this.#member = null;
      // The supervisor cannot replace this member. Only its service manager can start it again.
      this.#options.log.info("supervisor.member.not-ours", { pid, why: String(error) });
    }
  }

  /** Records that data has arrived from a member. */
  recordContact(): void {
    this.#lastContactAtMs = this.#options.clock.nowMs();
    this.#silentMs = 0;
    this.#goneAtMs = null;
  }

  /**
   * Kills the member process if it has sent no request for too long, and starts a new one if the process is
   * gone. It must be called frequently while a lease of `leaseMs` lasts.
   *
   * @param idleMs the planned wait since the last call. Only the time beyond it counts as a pause of the
   * supervisor itself.
   */
  check(leaseMs: number, idleMs = 0): void {
    const { clock, log } = this.#options;
    const member = this.#member;
    if (member === null || this.#hasGivenUp) return;
    const nowMs = clock.nowMs();
    const passedMs = nowMs - this.#checkedAtMs;
    const noContactMs = Math.min(passedMs, nowMs - this.#lastContactAtMs);
    this.#checkedAtMs = nowMs;
    const { pid, startTicks } = member;
    if (isSameProcess(pid, startTicks)) {
      // The member's processor time is sampled at every call, also at an extension of the lease, so that the
      // idle period that follows is measured from this moment.
      const attributableMs = this.#silenceBlamedOnMemberMs(pid, noContactMs);
      // If the supervisor itself was paused, it has not read the member's requests yet, so the member's
      // silence is counted from zero again.
      const silentMs = passedMs - idleMs > SUPERVISOR_PAUSE_MS_MAX ? 0 : this.#silentMs + attributableMs;
      this.#silentMs = silentMs;
      if (silentMs < leaseMs * SILENCE_LEASE_FRACTION) return;
      this.#hasGivenUp = !killProcess(member);
      log.warn("supervisor.member.hung", { pid, silentMs: Math.round(silentMs), killed: !this.#hasGivenUp });
      return;
    }
    this.#goneAtMs ??= nowMs;
    const graceMs = Math.min(RESTART_GRACE_MS_MAX, leaseMs * RESTART_GRACE_LEASE_FRACTION);
    if (nowMs - this.#goneAtMs < graceMs) return;
    // A member is started only once. The new process identifies itself, which arms the guard again. If it
    // fails to do that, no second one is started.
    this.#hasGivenUp = true;
    log.warn("supervisor.member.started", { after: pid, command: member.command.join(" ") });
    try {
      this.#options.start(member);
    } catch (error) {
      // The error is only logged, because the supervisor must go on enforcing PostgreSQL's lease.
      log.error("supervisor.member.not-started", { command: member.command.join(" "), error: String(error) });
    }
  }

  /**
   * Returns the part of `passedMs` for which the member is to blame, because it slept, was stopped, or ran on
   * a processor. Time spent waiting for a processor or a disk is left out.
   */
  #silenceBlamedOnMemberMs(pid: number, passedMs: number): number {
    const thread = (this.#options.mainThreadOf ?? mainThreadOf)(pid);
    const previousCpuTimeMs = this.#cpuTimeMs;
    this.#cpuTimeMs = thread?.usedMs ?? null;
    if (thread?.wantsToRun !== true) return passedMs;
    return Math.min(passedMs, thread.usedMs - (previousCpuTimeMs ?? thread.usedMs));
  }
}

function readHowStarted(pid: number, startTicks: number): StartedMember {
  const readNulSeparated = (name: string): readonly string[] =>
    readFileSync(`/proc/${pid}/${name}`, "utf8")
      .split("\0")
      .filter((part) => part !== "");
  const [, ...parameters] = readFileSync(`/proc/${pid}/cmdline`, "utf8").replace(/\0$/, "").split("\0");
  const environment = readNulSeparated("environ").map((part) => {
    const at = part.indexOf("=");
    return [part.slice(0, at), part.slice(at + 1)] as const;
  });
  // After an upgrade the new executable has the old one's path, and the kernel appends "(deleted)" to that
  // path for the old process.
  const program = readlinkSync(`/proc/${pid}/exe`).replace(/ \(deleted\)$/, "");
  return {
    pid,
    startTicks,
    command: [program, ...parameters],
    environment: Object.fromEntries(environment),
    directory: readlinkSync(`/proc/${pid}/cwd`),
    outputFile: readOutputFile(pid),
  };
}

function readOutputFile(pid: number): string | null {
  const target = readlinkSync(`/proc/${pid}/fd/1`);
  const isFile = target.startsWith("/") && statSync(target, { throwIfNoEntry: false })?.isFile() === true;
  return isFile ? target : null;
}
