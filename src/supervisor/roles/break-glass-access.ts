import { open, rename } from "node:fs/promises";
import { dirname } from "node:path";
import type { Log } from "../../base/log.ts";
import type { GuardedGrant, GuardedStatus } from "../../cluster/roles/break-glass.ts";
import { psql } from "../../postgres/psql.ts";
import { type OwnProcess, signalOwn } from "../../system/own-processes.ts";
import { readJsonOrWarn } from "../json-file.ts";
import type { HostTime } from "../process/host-time.ts";
import { processTitle } from "../process/process-table.ts";
import {
  breakGlassRules,
  type Clocks,
  judged,
  type KeptGrant,
  keptAfter,
  statusOf,
} from "./break-glass-grants.ts";

export interface BreakGlassAccessOptions {
  readonly file: string;
  readonly binDirectory: () => string;
  readonly hostTime: HostTime;
  readonly wallMs: () => number;
  readonly log: Log;
  /** Whether a postmaster runs. */
  readonly isRunning: () => boolean;
  /** All its processes. */
  readonly processes: () => readonly OwnProcess[];
  /** The directory of the Unix socket for the superuser while PostgreSQL runs as primary. Null: it does not. */
  readonly primarySocket: () => { readonly directory: string; readonly port: number } | null;
  /** Writes pg_hba.conf again and reloads. */
  readonly applyRules: () => Promise<void>;
}

const TICK_MS = 50;
/** A client that was let in at the last moment appears in the process table a little later. */
const EAGER_MS = 5_000;
const SWEEP_MS = 1_000;
/** No login takes longer than PostgreSQL's longest `authentication_timeout`, ten minutes. */
const SWEEPS_MS_MAX = 11 * 60_000;
/** When the role is locked by SQL after its end, if that is possible here. */
const CLOSE_AFTER_MS: readonly number[] = [0, 5_000, 30_000];
const CLOSE_MS_MAX = 15_000;

/**
 * Ends break-glass grants in time, even if the member is frozen or gone. The member has told it everything beforehand: the end, the
 * role, and the rules that remain.
 */
export class BreakGlassAccess {
  readonly #options: BreakGlassAccessOptions;
  #kept: readonly KeptGrant[];
  /** PostgreSQL has not received the latest rules yet. */
  #isRuleOwed = true;
  #applying: Promise<void> | null = null;
  #saving: Promise<void> = Promise.resolve();
  #sweptAtMs = Number.NEGATIVE_INFINITY;
  readonly #closings = new Map<string, number>();
  #timer: Timer | null = null;

  /** Reads the grants of an earlier supervisor. */
  constructor(options: BreakGlassAccessOptions) {
    this.#options = options;
    const taken = "break-glass logins are refused until the member sends the list of access again";
    // Written atomically by guacamole.
    this.#kept = readJsonOrWarn<readonly KeptGrant[]>(options.file, options.log, taken) ?? [];
  }

  /** Starts to watch the grants. Those that ended meanwhile end now. */
  start(): void {
    if (this.#kept.length === 0 || this.#timer !== null) return;
    this.#timer = setInterval(() => this.tick(), TICK_MS);
    this.tick();
  }

  stopTicking(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  /** Whether there is an open grant and a PostgreSQL that accepts it. */
  get isHolding(): boolean {
    return this.#options.isRunning() && this.#kept.some(({ over }) => over === null);
  }

  /** For pg_hba.conf, before the rules for applications. */
  get rules(): readonly string[] {
    return breakGlassRules(this.#kept);
  }

  get statuses(): readonly GuardedStatus[] {
    const clocks = this.#clocks();
    return this.#kept.map((grant) => statusOf(grant, clocks));
  }

  /**
   * When this resolves, the next supervisor would know the grants too, and PostgreSQL has the rules.
   *
   * @throws {Error} if they cannot be written. Then no grant opens, but ended ones end nevertheless.
   */
  async tell(wanted: readonly GuardedGrant[]): Promise<void> {
    const next = keptAfter(this.#kept, wanted, this.#clocks());
    if (JSON.stringify(next) === JSON.stringify(this.#kept)) return;
    const known = new Set(this.#kept.map(({ id }) => id));
    this.#take(next.filter(({ id, over }) => over !== null || known.has(id)));
    await this.#save(next);
    // A grant may have ended meanwhile.
    this.#take(keptAfter(this.#kept, wanted, this.#clocks()));
    await this.#applyRules();
  }

  #take(kept: readonly KeptGrant[]): void {
    const before = this.#kept;
    this.#kept = kept;
    this.#isRuleOwed = true;
    const justOver = kept.filter(
      ({ id, over }) => over !== null && before.some((each) => each.id === id && each.over === null),
    );
    this.#noteEnd(justOver);
    this.start();
    this.tick();
  }

  /** Acts before it writes or logs anything, and never writes synchronously, because the disk may hang. */
  tick(): void {
    const clocks = this.#clocks();
    const next = this.#kept.map((grant) => judged(grant, clocks));
    const justOver = next.filter((grant, at) => grant !== this.#kept[at]);
    this.#kept = next;
    this.#noteEnd(justOver);
    if (this.#options.isRunning()) this.#sweep(clocks);
    if (this.#isRuleOwed) void this.#applyRules();
    if (justOver.length > 0) this.#save(next).catch((error: unknown) => this.#notKept(error));
    this.#closeRoles(clocks);
    if (this.#kept.length === 0 && !this.#isRuleOwed) this.stopTicking();
  }

  #noteEnd(justOver: readonly KeptGrant[]): void {
    if (justOver.length === 0) return;
    this.#isRuleOwed = true;
    for (const { id, role, over } of justOver) {
      this.#closings.set(role, 0);
      this.#options.log.warn("supervisor.break-glass.ended", { grant: id, role, why: over?.why ?? "" });
    }
  }

  /** Ends sessions and logins. The process title has the role's name from the first moment on. */
  #sweep({ hostMs }: Clocks): void {
    const recent = this.#kept.filter(({ over }) => over !== null && hostMs - over.atMs < SWEEPS_MS_MAX);
    const isEager = recent.some(({ over }) => over !== null && hostMs - over.atMs < EAGER_MS);
    if (recent.length === 0 || (!isEager && hostMs - this.#sweptAtMs < SWEEP_MS)) return;
    this.#sweptAtMs = hostMs;
    const roles = new Set(recent.map(({ role }) => role));
    for (const own of this.#options.processes()) {
      const words = processTitle(own.pid)?.split(/\s+/) ?? [];
      // Only SIGTERM: a killed backend restarts PostgreSQL. A stopped one reacts only after SIGCONT.
      if (!words.some((word) => roles.has(word))) continue;
      signalOwn(own, "SIGTERM");
      signalOwn(own, "SIGCONT");
    }
  }

  /** One at a time. Later changes are included in the next run. */
  #applyRules(): Promise<void> {
    this.#applying ??= this.#applyOwed().finally(() => {
      this.#applying = null;
    });
    return this.#applying;
  }

  async #applyOwed(): Promise<void> {
    while (this.#isRuleOwed) {
      this.#isRuleOwed = false;
      try {
        await this.#options.applyRules();
      } catch (error) {
        // Repeated at the next tick. Sessions that are let in meanwhile are ended.
        this.#isRuleOwed = true;
        this.#options.log.error("supervisor.break-glass.rules-not-written", { error: String(error) });
        return;
      }
    }
  }

  /** Also by SQL, so that the locked role is replicated. The member does this better if it can. */
  #closeRoles({ hostMs }: Clocks): void {
    for (const [role, count] of this.#closings) {
      const over = this.#kept.find((grant) => grant.role === role)?.over;
      const afterMs = CLOSE_AFTER_MS[count];
      if (over == null || afterMs === undefined) this.#closings.delete(role);
      else if (hostMs - over.atMs >= afterMs) {
        this.#closings.set(role, count + 1);
        void this.#closeRole(role);
      }
    }
  }

  async #closeRole(role: string): Promise<void> {
    const { primarySocket, binDirectory, log } = this.#options;
    const socket = primarySocket();
    if (socket === null) return;
    const closed = await psql({
      binDirectory: binDirectory(),
      session: { kind: "superuser", socket },
      script: closingStatements(role),
      deadlineMs: CLOSE_MS_MAX,
    });
    if (closed.ok) log.info("supervisor.break-glass.role-closed", { role, isDone: true });
    // Not every installation has psql, and no rule lets the role in any more.
    else log.info("supervisor.break-glass.role-not-closed", { role, error: closed.error.why });
  }

  /** The next supervisor sees by the same clock that the time is over. */
  #notKept(error: unknown): void {
    this.#options.log.error("supervisor.break-glass.not-kept", { error: String(error) });
  }

  /** One write after the other, synced: after a reboot the host must find the grants. */
  #save(kept: readonly KeptGrant[]): Promise<void> {
    const saved = this.#saving.then(() => writeSynced(this.#options.file, `${JSON.stringify(kept)}\n`));
    this.#saving = saved.catch(() => undefined);
    return saved;
  }

  #clocks(): Clocks {
    const { hostTime, wallMs } = this.#options;
    return { bootId: hostTime.bootId, hostMs: hostTime.nowMs(), wallMs: wallMs() };
  }
}

/** It waits for no standby, so it does not hang if too few are left. */
function closingStatements(role: string): readonly string[] {
  return [
    "SET synchronous_commit = local",
    "SET lock_timeout = '5s'",
    `ALTER ROLE ${role} NOLOGIN NOSUPERUSER NOCREATEROLE NOREPLICATION NOBYPASSRLS PASSWORD NULL`,
  ];
}

async function writeSynced(path: string, contents: string): Promise<void> {
  const file = await open(`${path}.new`, "w", 0o600);
  try {
    await file.writeFile(contents);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(`${path}.new`, path);
  const directory = await open(dirname(path), "r");
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}
