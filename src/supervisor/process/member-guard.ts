import { readFileSync, readlinkSync, statSync } from "node:fs";
import { userInfo } from "node:os";
import type { Clock } from "../../base/clock.ts";
import { LENT_KEY_VARIABLE } from "../../base/lent-key.ts";
import type { Log } from "../../base/log.ts";
import type { StartedProcess } from "../../system/own-processes.ts";
import { onProcessEnd } from "./process-end.ts";
import { isSameProcess, killProcess, mainThreadOf } from "./process-table.ts";

export interface MemberGuardOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** Starts a member as an independent process. */
  readonly start: (member: StartedMember) => void;
  /** Absent: as the kernel shows it. */
  readonly mainThreadOf?: typeof mainThreadOf;
}

/** Set in the environment of a member that a supervisor started: it gives way to one that a service manager or a person starts. */
export const STAND_IN_VARIABLE = "GUACAMOLE_STAND_IN";

/** How the kernel shows that a member was started. The next one is started in the same way. */
export interface StartedMember extends StartedProcess {
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly directory: string;
  /** The file of its output. Null: it is no file. */
  readonly outputFile: string | null;
}

/** After this part of a lease a member that hangs is replaced. The rest must be enough for the next one to renew the lease. */
const SILENCE_SHARE = 1 / 5;
/** If this process itself paused longer than this, it cannot say who was silent. */
const OWN_PAUSE_MS = 200;
/** How long a service manager has to start the next member. */
const OTHERS_START_SHARE = 1 / 16;
const OTHERS_START_MS_MAX = 500;

/**
 * While PostgreSQL is primary under a lease, its member must renew the lease. A frozen or missing member is replaced before the lease
 * ends. One that only waits for a processor or a disk is left alone: the next would wait for them too, and has to start first.
 * This works only on a host: in a pod the member's process is invisible.
 */
export class MemberGuard {
  readonly #options: MemberGuardOptions;
  #member: StartedMember | null = null;
  /** For how long the member could have spoken, and has not. */
  #silentMs = 0;
  /** Its processor time at the last look. Null: there was none since it spoke. */
  #usedMs: number | null = null;
  /** Since when the member must be replaced. */
  #goneAtMs: number | null = null;
  #isGivenUp = false;
  #consideredAtMs = Number.NEGATIVE_INFINITY;
  #heardAtMs = Number.NEGATIVE_INFINITY;
  #unwatch: (() => void) | null = null;

  constructor(options: MemberGuardOptions) {
    this.#options = options;
  }

  /** A member has identified itself. If its process cannot be inspected, only its requests count. @param onEnded told at once when it ends. */
  introduce(
    { pid, startTicks, storeKey }: StartedProcess & { readonly storeKey?: string },
    onEnded?: () => void,
  ): void {
    if (this.#member?.pid === pid && this.#member.startTicks === startTicks) return;
    this.#isGivenUp = false;
    this.#usedMs = null;
    this.#unwatch?.();
    try {
      if (!isSameProcess(pid, startTicks)) throw new Error("that process is not visible from here");
      if (statSync(`/proc/${pid}`).uid !== userInfo().uid) throw new Error("it runs as another system user");
      const started = readHowStarted(pid, startTicks);
      const lent = storeKey === undefined ? {} : { [LENT_KEY_VARIABLE]: storeKey };
      this.#member = { ...started, environment: { ...started.environment, ...lent } };
      if (onEnded !== undefined) this.#unwatch = onProcessEnd(started, onEnded);
    } catch (error) {
      this.#member = null;
      // Only its service manager can start it again.
      this.#options.log.info("supervisor.member.not-ours", { pid, why: String(error) });
    }
  }

  /** Data has arrived from a member. */
  heard(): void {
    this.#heardAtMs = this.#options.clock.nowMs();
    this.#silentMs = 0;
    this.#goneAtMs = null;
  }

  /**
   * Call it often while a lease of this length lasts: it kills a silent member and starts the next one.
   *
   * @param restedMs so much of the time since the last call was no pause of this process.
   */
  consider(leaseMs: number, restedMs = 0): void {
    const { clock, log } = this.#options;
    const member = this.#member;
    if (member === null || this.#isGivenUp) return;
    const nowMs = clock.nowMs();
    const passedMs = nowMs - this.#consideredAtMs;
    const unheardMs = Math.min(passedMs, nowMs - this.#heardAtMs);
    this.#consideredAtMs = nowMs;
    const { pid, startTicks } = member;
    if (isSameProcess(pid, startTicks)) {
      // At each call, also at an extension: the processor time of the rest that follows counts from here.
      const ownMs = this.#ownShare(pid, unheardMs);
      // This process itself was paused, and has not read the member's requests yet.
      const silentMs = passedMs - restedMs > OWN_PAUSE_MS ? 0 : this.#silentMs + ownMs;
      this.#silentMs = silentMs;
      if (silentMs < leaseMs * SILENCE_SHARE) return;
      this.#isGivenUp = !killProcess(member);
      log.warn("supervisor.member.hung", { pid, silentMs: Math.round(silentMs), killed: !this.#isGivenUp });
      return;
    }
    this.#goneAtMs ??= nowMs;
    const graceMs = Math.min(OTHERS_START_MS_MAX, leaseMs * OTHERS_START_SHARE);
    if (nowMs - this.#goneAtMs < graceMs) return;
    // Only once: the next member identifies itself. One that cannot is not started a second time.
    this.#isGivenUp = true;
    log.warn("supervisor.member.started", { after: pid, command: member.command.join(" ") });
    try {
      this.#options.start(member);
    } catch (error) {
      // Now only PostgreSQL's lease matters.
      log.error("supervisor.member.not-started", { command: member.command.join(" "), error: String(error) });
    }
  }

  /** How much of the time since the last look the member has slept, been stopped, or had a processor. */
  #ownShare(pid: number, passedMs: number): number {
    const thread = (this.#options.mainThreadOf ?? mainThreadOf)(pid);
    const beforeMs = this.#usedMs;
    this.#usedMs = thread?.usedMs ?? null;
    if (thread?.wantsToRun !== true) return passedMs;
    return Math.min(passedMs, thread.usedMs - (beforeMs ?? thread.usedMs));
  }
}

function readHowStarted(pid: number, startTicks: number): StartedMember {
  const parts = (name: string): readonly string[] =>
    readFileSync(`/proc/${pid}/${name}`, "utf8")
      .split("\0")
      .filter((part) => part !== "");
  const [, ...parameters] = readFileSync(`/proc/${pid}/cmdline`, "utf8").replace(/\0$/, "").split("\0");
  const environment = parts("environ").map((part) => {
    const at = part.indexOf("=");
    return [part.slice(0, at), part.slice(at + 1)] as const;
  });
  // After an upgrade the new program has the old one's path, and the kernel reports the old one as deleted.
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
