/**
 * Drives all work beside the member's loop and the leader's. An error there never ends the process: one that the cluster state causes would
 * end each leader in turn. It is logged once, the turn is repeated, and a failure that lasts is a warning with the loop's name.
 */
import { AssertionError } from "../base/assert.ts";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import { messageOf } from "../base/message-of.ts";
import { shortened } from "../base/shortened.ts";
import type { Consensus } from "../cluster/consensus.ts";
import { isOpen, type MemberStatus } from "../cluster/observation.ts";
import { maskedText } from "../cluster/spec/secrets.ts";
import type { Reports } from "./member-loop.ts";
import type { OwnMember } from "./own-member.ts";
import { FOR_EVER, type Pause, untilBeatMs, WakeableLoop } from "./wakeable-loop.ts";

/** Each of its functions may throw. */
export interface SideLoop {
  /** For the log and the warning. */
  readonly name: string;
  /** Absent: it only listens or reports. */
  turn?(): Promise<Pause> | Pause;
  /** Called at each change in consensus, the member's own status included. */
  onChange?(): void;
  /** The same, and another text than before starts a turn. */
  wakesOn?(): string;
  /** Its part of the member's status. */
  reports?(): Reports;
  /** Called after the last turn. */
  close?(): Promise<void> | void;
  /** A turn that runs at the stop is interrupted by an early `close`, or left to itself. Absent: it is waited for. */
  readonly atStop?: "interrupt" | "leave";
  /** The pause after a failure is this one, or doubles from the first to the last. Absent: `RETRY_MS`. */
  readonly retryMs?: number | readonly [first: number, last: number];
  /** It fails whenever the local PostgreSQL does. That has warnings of its own, so this loop has none meanwhile. */
  readonly needsPostgres?: boolean;
  /** It reports `driver.failure` in a warning of its own, and the log has this event in place of `loop.failed`. */
  readonly failureEvent?: string;
  /** Its driver puts itself here. */
  driver?: Driver;
}

export interface Driver {
  /** Null: the last turn has succeeded. */
  readonly failure: { readonly problem: string; readonly sinceMs: number } | null;
  /** Starts another turn as soon as the present one has ended. */
  wake(): void;
  /** For work that the turn does not wait for, or that must not end it. A rejection counts as a failure of the loop. */
  guard(work: Promise<void>): Promise<void>;
}

/** What a side loop with a state of its own begins with. */
export abstract class LoopBase<Options = OwnMember> {
  /** Does nothing until the loop is added to `SideLoops`. */
  driver: Driver = { failure: null, wake: () => {}, guard: (work) => work };
  protected readonly options: Options;

  constructor(options: Options) {
    this.options = options;
  }
}

interface Parts {
  readonly clock: Clock;
  readonly log: Log;
  /** The pace of the member's looks at rest. Absent or null: it is not known. */
  readonly calmMs?: () => number | null;
}

/** A pause of this length ends with a look of the member, and costs no wake-up of its own. */
const LONG_PAUSE_MS = 5_000;
const RETRY_MS = [1_000, 5_000] as const;
/** A server that restarts, or an election, fails some turns and needs nobody. */
const LASTING_MS = 10_000;
/** A loop may fail in some turns and not in others. The same problem is logged again only after so long without it. */
const QUIET_MS = 60_000;

/** The side loops of one process. */
export class SideLoops {
  readonly #parts: Parts;
  readonly #drivers = new Map<SideLoop, LoopDriver>();

  /** Set once the member has a cluster. */
  calmMs: () => number | null = () => null;

  constructor({ clock, log }: Omit<Parts, "calmMs">) {
    this.#parts = { clock, log, calmMs: () => this.calmMs() };
  }

  /** They report from now on. */
  add(...loops: readonly SideLoop[]): void {
    for (const loop of loops) this.#drivers.set(loop, new LoopDriver(loop, this.#parts));
  }

  /** Starts those that do not run yet. @param consensus null: this process has none yet. */
  start(consensus: Pick<Consensus, "onChange"> | null): void {
    for (const driver of this.#drivers.values()) driver.start(consensus);
  }

  async stop(...loops: readonly (SideLoop | null | undefined)[]): Promise<void> {
    await Promise.all(loops.map((loop) => loop && this.#drivers.get(loop)?.stop()));
  }

  /** @param status the member's last one. */
  reports(status: MemberStatus | null): readonly Reports[] {
    const nowMs = this.#parts.clock.nowMs();
    const reports: Reports[] = [];
    const failingLoops: { readonly name: string; readonly problem: string }[] = [];
    for (const driver of this.#drivers.values()) {
      const { name, needsPostgres, failureEvent } = driver.loop;
      if (driver.loop.reports !== undefined) reports.push(driver.reports());
      const { failure } = driver;
      if (failure === null || nowMs - failure.sinceMs < LASTING_MS || failureEvent !== undefined) continue;
      if (needsPostgres !== true || admitsMember(status))
        failingLoops.push({ name, problem: failure.problem });
    }
    return failingLoops.length === 0 ? reports : [...reports, { failingLoops }];
  }
}

function admitsMember(status: MemberStatus | null): boolean {
  const { refusal, lockWait, connectionFailingMs } = status?.checks ?? {};
  return isOpen(status?.postgres) && (status?.entry ?? refusal ?? lockWait ?? connectionFailingMs) == null;
}

/** Runs one of them. */
export class LoopDriver implements Driver {
  readonly loop: SideLoop;
  readonly #parts: Parts;
  readonly #turns: WakeableLoop;
  #phase: "new" | "started" | "listening" | "stopped" = "new";
  #failure: Driver["failure"] = null;
  /** Since the end of the last turn, in any function of the loop. */
  #hasFailed = false;
  /** How much guarded work runs, and whether the last that ended has failed. */
  #guarded = 0;
  #isGuardedFailing = false;
  #retryMs = 0;
  #last: { readonly problem: string; readonly atMs: number } | null = null;
  #isLogged = false;

  constructor(loop: SideLoop, parts: Parts) {
    this.loop = loop;
    this.#parts = parts;
    this.#turns = new WakeableLoop(parts.clock, () => this.#turn());
    loop.driver = this;
  }

  get failure(): Driver["failure"] {
    return this.#failure;
  }

  /** A loop that was started without consensus listens from the first call with it. */
  start(consensus: Pick<Consensus, "onChange"> | null): void {
    const phase = this.#phase;
    if (phase === "listening" || phase === "stopped") return;
    this.#phase = consensus === null ? "started" : "listening";
    const describe = () => {
      this.loop.onChange?.();
      return this.loop.wakesOn?.() ?? "";
    };
    if (consensus !== null) this.#turns.listen(consensus, () => this.#call(describe, ""));
    if (phase === "new") this.#turns.start();
  }

  async stop(): Promise<void> {
    const { name: loop, atStop } = this.loop;
    const close = () =>
      Promise.try(() => this.loop.close?.()).catch((error: unknown) =>
        this.#parts.log.warn("loop.not-closed", { loop, problem: messageOf(error) }),
      );
    this.#phase = "stopped";
    const ended = this.#turns.stop();
    if (atStop === "interrupt") await close();
    if (atStop !== "leave") await ended;
    await close();
  }

  wake(): void {
    this.#turns.wake();
  }

  guard(work: Promise<void>): Promise<void> {
    this.#guarded += 1;
    return work
      .then(
        () => {
          this.#isGuardedFailing = false;
        },
        (error: unknown) => {
          this.#isGuardedFailing = true;
          this.#failBeside(error);
        },
      )
      .finally(() => {
        this.#guarded -= 1;
      });
  }

  reports(): Reports {
    return this.#call(() => this.loop.reports?.() ?? {}, {});
  }

  async #turn(): Promise<Pause> {
    let pause: Pause | null = null;
    try {
      pause = await (this.loop.turn?.() ?? FOR_EVER);
      // A turn whose rest cannot end has not succeeded.
      if (typeof pause !== "number") pause.until();
    } catch (error) {
      this.#fail(error);
    }
    // A turn that only finds the next attempt under way has shown nothing.
    const isUndecided = this.#failure !== null && this.#isGuardedFailing && this.#guarded > 0;
    if (pause === null || this.#hasFailed || isUndecided) {
      const { retryMs = RETRY_MS } = this.loop;
      const [firstMs, lastMs] = typeof retryMs === "number" ? [retryMs, retryMs] : retryMs;
      this.#hasFailed = false;
      this.#retryMs = Math.min(lastMs, Math.max(firstMs, 2 * this.#retryMs));
      // It does not rest meanwhile: only a turn ends a failure.
      return typeof pause === "number" ? Math.min(pause, this.#retryMs) : this.#retryMs;
    }
    if (this.#isLogged) this.#parts.log.info("loop.recovered", { loop: this.loop.name });
    [this.#failure, this.#retryMs, this.#isLogged] = [null, 0, false];
    if (typeof pause === "number") return this.#onBeat(pause);
    const { until, atMostMs } = pause;
    const limit = atMostMs === undefined ? {} : { atMostMs: this.#onBeat(atMostMs) };
    return { ...limit, until: () => this.#call(until, true) };
  }

  #onBeat(pauseMs: number): number {
    const calmMs = pauseMs < LONG_PAUSE_MS ? null : this.#parts.calmMs?.();
    return calmMs == null ? pauseMs : untilBeatMs(this.#parts.clock.nowMs(), calmMs, pauseMs);
  }

  #call<T>(callback: () => T, fallback: T): T {
    try {
      return callback();
    } catch (error) {
      this.#failBeside(error);
      return fallback;
    }
  }

  #failBeside(error: unknown): void {
    if (this.#failure === null) this.wake();
    this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#hasFailed = true;
    // The stop has closed the connection that the turn used.
    if (this.#phase === "stopped") return;
    const { name: loop, failureEvent = "loop.failed" } = this.loop;
    const problem = shortened(maskedText(messageOf(error)));
    const nowMs = this.#parts.clock.nowMs();
    const isKnown =
      problem === this.#last?.problem && (this.#failure !== null || nowMs - this.#last.atMs < QUIET_MS);
    const isDefect = error instanceof TypeError || error instanceof AssertionError;
    if (!isKnown)
      this.#parts.log.warn(failureEvent, { loop, problem, ...(isDefect ? { stack: error.stack } : {}) });
    this.#isLogged ||= !isKnown;
    this.#last = { problem, atMs: nowMs };
    this.#failure = { problem, sinceMs: this.#failure?.sinceMs ?? nowMs };
  }
}
