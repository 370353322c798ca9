import { open, rename } from "node:fs/promises";
import { dirname } from "node:path";
import type { Log } from "../../base/log.ts";
import type { SupervisedGrant, SupervisedGrantStatus } from "../../cluster/roles/break-glass.ts";
import { syncPath } from "../../disk/durable-file.ts";
import { psql } from "../../postgres/psql.ts";
import { type OwnProcess, signalOwnProcess } from "../../system/own-processes.ts";
import { readJsonOrWarn } from "../json-file.ts";
import type { HostTime } from "../process/host-time.ts";
import { processTitle } from "../process/process-table.ts";
import {
  breakGlassRules,
  type ClockReadings,
  endIfExpired,
  mergeGrants,
  type StoredGrant,
  statusOf,
} from "./break-glass-grants.ts";

export interface BreakGlassEnforcerOptions {
  /** The file in which the grants are stored for the next supervisor. */
  readonly file: string;
  readonly binDirectory: () => string;
  readonly hostTime: HostTime;
  readonly wallMs: () => number;
  readonly log: Log;
  /** Returns whether a postmaster is running. */
  readonly isRunning: () => boolean;
  /** Returns all processes of the running PostgreSQL. */
  readonly processes: () => readonly OwnProcess[];
  /**
   * Returns the directory and port of the superuser's Unix socket, or null if PostgreSQL is not running as
   * primary.
   */
  readonly primarySocket: () => { readonly directory: string; readonly port: number } | null;
  /** Writes `pg_hba.conf` again, and reloads PostgreSQL. */
  readonly applyRules: () => Promise<void>;
}

const TICK_MS = 50;
/**
 * For this time after a grant's end, sessions are searched at every tick, because a client that was admitted
 * at the last moment appears in the process table a little later.
 */
const FAST_SESSION_SEARCH_PERIOD_MS = 5_000;
const SESSION_SEARCH_INTERVAL_MS = 1_000;
/**
 * How long after a grant's end its sessions are still searched. No login takes longer than PostgreSQL's
 * maximum `authentication_timeout`, which is ten minutes.
 */
const SESSION_SEARCH_PERIOD_MS = 11 * 60_000;
/** The times after a grant's end at which its role is locked by SQL, if this host is the primary. */
const ROLE_LOCK_ATTEMPT_DELAYS_MS: readonly number[] = [0, 5_000, 30_000];
const ROLE_LOCK_DEADLINE_MS = 15_000;

/**
 * Ends break-glass grants on time, even if the member is frozen or has exited. For this, the member sends
 * each grant's role, address and expiry beforehand. At the end of a grant the supervisor terminates the
 * role's sessions, removes the `pg_hba.conf` rule that admits the role, and on a primary locks the role
 * (`roadmap/0008-break-glass.md`).
 */
export class BreakGlassEnforcer {
  readonly #options: BreakGlassEnforcerOptions;
  #grants: readonly StoredGrant[];
  /**
   * The new grants that are still being written to disk, and so are not open yet. A save that happens
   * meanwhile includes them, so that it does not remove them from the file.
   */
  #unsavedGrants: readonly StoredGrant[] = [];
  /** True while PostgreSQL has not received the latest `pg_hba.conf` rules. */
  #areRulesPending = true;
  #applyingRules: Promise<void> | null = null;
  #saving: Promise<void> = Promise.resolve();
  #sessionsSearchedAtMs = Number.NEGATIVE_INFINITY;
  /** For the role of each ended grant, how many attempts to lock it have been made. */
  readonly #lockAttempts = new Map<string, number>();
  #timer: Timer | null = null;

  /** Reads the grants that an earlier supervisor has stored. */
  constructor(options: BreakGlassEnforcerOptions) {
    this.#options = options;
    const consequence = "break-glass logins are refused until the member sends the list of access again";
    // guacamole writes this file atomically, so its contents need no validation.
    this.#grants = readJsonOrWarn<readonly StoredGrant[]>(options.file, options.log, consequence) ?? [];
  }

  /** Starts to watch the grants. A grant that expired while no supervisor ran ends now. */
  start(): void {
    if (this.#grants.length === 0 || this.#timer !== null) return;
    this.#timer = setInterval(() => this.tick(), TICK_MS);
    this.tick();
  }

  stopTicking(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  /** Whether PostgreSQL is running while a grant is open, so that a supervisor must stay to end the grant. */
  get hasOpenGrant(): boolean {
    return this.#options.isRunning() && this.#grants.some(({ over }) => over === null);
  }

  /** The `pg_hba.conf` lines for the grants. They go before the rules for applications. */
  get rules(): readonly string[] {
    return breakGlassRules(this.#grants);
  }

  get statuses(): readonly SupervisedGrantStatus[] {
    const clocks = this.#clocks();
    return this.#grants.map((grant) => statusOf(grant, clocks));
  }

  /**
   * Takes over the member's list of grants. A new grant opens only after it is on disk, where the next
   * supervisor finds it. Then the rules are applied to PostgreSQL.
   *
   * @throws {Error} if the grants cannot be written. Then no grant opens, but the ended grants end
   * nevertheless.
   */
  async updateGrants(wanted: readonly SupervisedGrant[]): Promise<void> {
    const next = mergeGrants(this.#grants, wanted, this.#clocks());
    const knownIds = new Set(this.#grants.map(({ id }) => id));
    const newGrants = next.filter(({ id, over }) => over === null && !knownIds.has(id));
    this.#unsavedGrants = newGrants;
    if (JSON.stringify(next) === JSON.stringify(this.#grants)) return;
    this.#setGrants(next.filter((grant) => !newGrants.includes(grant)));
    await this.#saveGrants(next);
    // A list that has arrived during the write replaces this one, and opens its own new grants.
    if (this.#unsavedGrants === newGrants) {
      this.#unsavedGrants = [];
      this.#setGrants([...this.#grants, ...newGrants]);
    }
    await this.#applyRules();
  }

  #setGrants(grants: readonly StoredGrant[]): void {
    const before = this.#grants;
    this.#grants = grants;
    this.#areRulesPending = true;
    const justEnded = grants.filter(
      ({ id, over }) => over !== null && before.some((each) => each.id === id && each.over === null),
    );
    this.#onGrantsEnded(justEnded);
    this.start();
    this.tick();
  }

  /**
   * Ends the expired grants. It must not wait for the disk, which may hang, so it writes nothing
   * synchronously, and saves the grants only after it has signalled the sessions.
   */
  tick(): void {
    const clocks = this.#clocks();
    const next = this.#grants.map((grant) => endIfExpired(grant, clocks));
    const justEnded = next.filter((grant, at) => grant !== this.#grants[at]);
    this.#grants = next;
    this.#onGrantsEnded(justEnded);
    if (this.#options.isRunning()) this.#terminateEndedGrantSessions(clocks);
    if (this.#areRulesPending) void this.#applyRules();
    if (justEnded.length > 0)
      this.#saveGrants([...next, ...this.#unsavedGrants]).catch((error: unknown) =>
        this.#logSaveFailure(error),
      );
    this.#lockRoles(clocks);
    if (this.#grants.length === 0 && !this.#areRulesPending) this.stopTicking();
  }

  #onGrantsEnded(justEnded: readonly StoredGrant[]): void {
    if (justEnded.length === 0) return;
    this.#areRulesPending = true;
    for (const { id, role, over } of justEnded) {
      this.#lockAttempts.set(role, 0);
      this.#options.log.warn("supervisor.break-glass.ended", { grant: id, role, why: over?.why ?? "" });
    }
  }

  /**
   * Terminates the sessions and unfinished logins of the recently ended grants. A backend's process title
   * contains the role's name even before authentication.
   */
  #terminateEndedGrantSessions({ hostMs }: ClockReadings): void {
    const recent = this.#grants.filter(
      ({ over }) => over !== null && hostMs - over.atMs < SESSION_SEARCH_PERIOD_MS,
    );
    const isFastSweep = recent.some(
      ({ over }) => over !== null && hostMs - over.atMs < FAST_SESSION_SEARCH_PERIOD_MS,
    );
    if (
      recent.length === 0 ||
      (!isFastSweep && hostMs - this.#sessionsSearchedAtMs < SESSION_SEARCH_INTERVAL_MS)
    )
      return;
    this.#sessionsSearchedAtMs = hostMs;
    const roles = new Set(recent.map(({ role }) => role));
    for (const backend of this.#options.processes()) {
      const words = processTitle(backend.pid)?.split(/\s+/) ?? [];
      // SIGKILL is never sent, because a killed backend restarts PostgreSQL. A stopped backend handles
      // SIGTERM only after SIGCONT.
      if (!words.some((word) => roles.has(word))) continue;
      signalOwnProcess(backend, "SIGTERM");
      signalOwnProcess(backend, "SIGCONT");
    }
  }

  /** Applies the rules, one run at a time. A change that arrives during a run is included in the next run. */
  #applyRules(): Promise<void> {
    this.#applyingRules ??= this.#applyPendingRules().finally(() => {
      this.#applyingRules = null;
    });
    return this.#applyingRules;
  }

  async #applyPendingRules(): Promise<void> {
    while (this.#areRulesPending) {
      this.#areRulesPending = false;
      try {
        await this.#options.applyRules();
      } catch (error) {
        // The next tick tries again. Sessions that are admitted meanwhile are terminated by
        // `#terminateEndedGrantSessions`.
        this.#areRulesPending = true;
        this.#options.log.error("supervisor.break-glass.rules-not-written", { error: String(error) });
        return;
      }
    }
  }

  /**
   * Locks the roles of ended grants by SQL, so that the lock is replicated to the standbys. The member
   * removes such a role completely, if it is able to.
   */
  #lockRoles({ hostMs }: ClockReadings): void {
    for (const [role, count] of this.#lockAttempts) {
      const over = this.#grants.find((grant) => grant.role === role)?.over;
      const afterMs = ROLE_LOCK_ATTEMPT_DELAYS_MS[count];
      if (over == null || afterMs === undefined) this.#lockAttempts.delete(role);
      else if (hostMs - over.atMs >= afterMs) {
        this.#lockAttempts.set(role, count + 1);
        void this.#lockRole(role);
      }
    }
  }

  async #lockRole(role: string): Promise<void> {
    const { primarySocket, binDirectory, log } = this.#options;
    const socket = primarySocket();
    if (socket === null) return;
    const result = await psql({
      binDirectory: binDirectory(),
      session: { kind: "superuser", socket },
      script: lockStatementsOf(role),
      deadlineMs: ROLE_LOCK_DEADLINE_MS,
    });
    if (result.ok) log.info("supervisor.break-glass.role-closed", { role, isDone: true });
    // This failure is tolerated: not every installation has `psql`, and no `pg_hba.conf` rule admits the role
    // any more.
    else log.info("supervisor.break-glass.role-not-closed", { role, error: result.error.why });
  }

  /**
   * Logs that the end of a grant could not be saved. That is enough, because the next supervisor sees by the
   * same clock that the grant has expired.
   */
  #logSaveFailure(error: unknown): void {
    this.#options.log.error("supervisor.break-glass.not-kept", { error: String(error) });
  }

  /**
   * Writes the grants, one write after the other. Each write is synced, because the host must find the grants
   * after a reboot.
   */
  #saveGrants(grants: readonly StoredGrant[]): Promise<void> {
    const saved = this.#saving.then(() => writeSynced(this.#options.file, `${JSON.stringify(grants)}\n`));
    this.#saving = saved.catch(() => undefined);
    return saved;
  }

  #clocks(): ClockReadings {
    const { hostTime, wallMs } = this.#options;
    return { bootId: hostTime.bootId, hostMs: hostTime.nowMs(), wallMs: wallMs() };
  }
}

/**
 * Returns the statements that lock a role. They wait for no standby, so they do not hang if too few
 * synchronous standbys remain.
 */
function lockStatementsOf(role: string): readonly string[] {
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
  await syncPath(dirname(path));
}
