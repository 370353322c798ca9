/**
 * Runs the host owner's programs when the member's role changes, before a switchover, and after a change of the primary. They run as
 * PostgreSQL's system user, with a time limit. Nothing waits for them except a switchover for before-switchover. Each result is in the
 * member's status and in an event.
 *
 * A primary that is being replaced is told so at once (`none`): an address must not be on two hosts. If its hook for `primary` still
 * runs, that is ended first.
 *
 * The order: first the hook for a new role, then the one for the change that caused it. Each runs one at a time, and is retried if it
 * fails. Files record what has run, so after a restart missed hooks run. A hook can run twice, but it is never left out.
 */
import { existsSync, readFileSync } from "node:fs";
import type { HooksPort } from "../../agent/ports.ts";
import { lineText } from "../../api/http/line-sentences.ts";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type { HookName, HookResult, HooksStatus, NamedHook } from "../../cluster/failover/hooks-status.ts";
import type { HooksConfig } from "../../config/config.ts";
import type { PrimaryChange } from "../../decision/failover/primary-changes.ts";
import type { ServedRole } from "../../decision/served-role.ts";
import { writeWhole } from "../../disk/durable-file.ts";
import { runAsUser } from "../../system/system-user.ts";

export interface HooksOptions {
  readonly config: HooksConfig;
  readonly user: string;
  readonly member: string;
  readonly cluster: () => string;
  /** The role of the last run, and the `place` where it ran. Without a place the run has not ended. */
  readonly toldRoleFile: string;
  /** What a hook set up is gone in another one: the boot of the host, and its network. */
  readonly place: string;
  /** The changes of the primary whose hooks have run, one key per line. */
  readonly toldChangesFile: string;
  /** Called with the result of each run, attempts included. */
  readonly onResult: (result: HookResult) => void;
  readonly clock: Clock;
  readonly log: Log;
}

/** The names in Patroni's callbacks. */
const ACTIONS: Readonly<Record<HookName, string>> = {
  "on-role-change": "on_role_change",
  "before-switchover": "before_switchover",
  "after-switchover": "after_switchover",
  "after-failover": "after_failover",
};

/** Older changes are skipped: a member that joins, or was away, learns of all of them at once. */
const NEWS_MS_MAX = 10 * 60_000;
/** The pause before the second attempt. It doubles before each further one. */
const RETRY_MS = 1_000;

interface Run {
  readonly hook: HookName;
  readonly program: string;
  readonly role: ServedRole | null;
  /** Arguments after the action, the role and the cluster. */
  readonly words: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Ends the program. */
  readonly stop?: AbortSignal;
}

export class Hooks implements HooksPort {
  readonly #options: HooksOptions;
  #told: ServedRole | null;
  #wanted: ServedRole | null;
  /** Aborted when another role is wanted. */
  #outdated = new AbortController();
  /** What a primary has, such as an address, may still be here. */
  #mayHold: boolean;
  /** Resolved when no hook for a role is due. */
  #rolesTold: Promise<void> | null = null;
  /** Keys of changes whose hooks have run or wait. */
  readonly #seen: Set<string>;
  readonly #waiting: PrimaryChange[] = [];
  #isTellingChanges = false;
  #last: HookResult | null = null;
  readonly #results = new Map<HookName, HookResult>();

  constructor(options: HooksOptions) {
    this.#options = options;
    const [role, place] = readLines(options.toldRoleFile);
    this.#told = place === options.place ? (ROLES.find((each) => each === role) ?? null) : null;
    this.#wanted = this.#told;
    this.#mayHold = role === "primary";
    this.#seen = new Set(readLines(options.toldChangesFile));
  }

  get status(): HooksStatus {
    const named = this.#named();
    return {
      guardsSwitchover: this.#options.config.beforeSwitchover !== null,
      last: this.#last,
      named,
      results: named.flatMap(({ hook }) => this.#results.get(hook) ?? []),
    };
  }

  #named(): readonly NamedHook[] {
    const { beforeSwitchover, onRoleChange, afterSwitchover, afterFailover, ...limits } =
      this.#options.config;
    const { timeoutMs, attempts } = limits;
    const named = (hook: HookName, program: string | null, times: number): readonly NamedHook[] =>
      program === null ? [] : [{ hook, program, timeoutMs, attempts: times }];
    return [
      ...named("before-switchover", beforeSwitchover, 1),
      ...named("on-role-change", onRoleChange, attempts),
      ...named("after-switchover", afterSwitchover, attempts),
      ...named("after-failover", afterFailover, attempts),
    ];
  }

  /** `none` is news only to a host that had the primary. */
  tellRole(role: ServedRole | null): void {
    if (role === null || role === this.#wanted || (role === "none" && !this.#mayHold)) return;
    this.#wanted = role;
    this.#outdated.abort();
    this.#outdated = new AbortController();
    this.#mayHold = role === "primary";
    this.#rolesTold ??= this.#tellRoles().finally(() => {
      this.#rolesTold = null;
    });
  }

  tellChanges(changes: readonly PrimaryChange[]): void {
    const newsFromMs = this.#options.clock.wallMs() - NEWS_MS_MAX;
    for (const change of changes) {
      if (change.atMs < newsFromMs || this.#seen.has(change.key)) continue;
      this.#seen.add(change.key);
      if (this.#programOf(change) !== null) this.#waiting.push(change);
    }
    if (this.#waiting.length > 0) void this.#tellWaiting();
  }

  /** Called on the primary before anything changes. The error is the hook's reason for a refusal. */
  async beforeSwitchover(to: string): Promise<Result<null, string>> {
    const { beforeSwitchover: program } = this.#options.config;
    if (program === null) return ok(null);
    const environment = { GUACAMOLE_TO: to };
    return this.#run({ hook: "before-switchover", program, role: "primary", words: [to], environment }, 1);
  }

  /** One at a time. If the role changes several times meanwhile, the hook runs only for the last one. */
  async #tellRoles(): Promise<void> {
    const { config, toldRoleFile, place } = this.#options;
    const { onRoleChange: program } = config;
    while (program !== null && this.#wanted !== null && this.#wanted !== this.#told) {
      const role = this.#wanted;
      const run: Run = { hook: "on-role-change", program, role, words: [], environment: {} };
      const outdated = this.#outdated.signal;
      // Noted before: the next member must give an address back, even if this one dies before the hook ends.
      if (role === "primary") this.#note(toldRoleFile, [role]);
      // A hook for another role may be giving an address back, so it runs to its end.
      const ran = await this.#run(
        role === "primary" ? { ...run, stop: outdated } : run,
        config.attempts,
        outdated,
      );
      this.#told = ran.ok || !outdated.aborted ? role : null;
      if (this.#told !== null) this.#note(toldRoleFile, [role, place]);
    }
  }

  async #tellWaiting(): Promise<void> {
    if (this.#isTellingChanges) return;
    this.#isTellingChanges = true;
    for (let change = this.#waiting[0]; change !== undefined; change = this.#waiting[0]) {
      const program = this.#programOf(change);
      await this.#rolesTold;
      if (program !== null) await this.#run(this.#runOf(change, program), this.#options.config.attempts);
      this.#waiting.shift();
      const waiting = this.#waiting.map(({ key }) => key);
      const told = [...this.#seen].filter((key) => !waiting.includes(key));
      this.#note(this.#options.toldChangesFile, told.slice(-TOLD_CHANGES_MAX));
    }
    this.#isTellingChanges = false;
  }

  #programOf({ hook }: PrimaryChange): string | null {
    const { afterSwitchover, afterFailover } = this.#options.config;
    return hook === "after-switchover" ? afterSwitchover : afterFailover;
  }

  #runOf(change: PrimaryChange, program: string): Run {
    const { hook, from, to, primary, epoch, result, detail } = change;
    return {
      hook,
      program,
      role: this.#wanted,
      words: [from, to, String(epoch), result],
      environment: {
        GUACAMOLE_FROM: from,
        GUACAMOLE_TO: to,
        GUACAMOLE_PRIMARY: primary,
        GUACAMOLE_EPOCH: String(epoch),
        GUACAMOLE_RESULT: result,
        GUACAMOLE_DETAIL: typeof detail === "string" ? detail : lineText(detail),
      },
    };
  }

  #note(file: string, lines: readonly string[]): void {
    try {
      writeWhole(file, `${lines.join("\n")}\n`, 0o600);
    } catch (error) {
      // The hook runs again after a restart: better twice than not at all.
      this.#options.log.warn("hook.not-noted", { file, error: String(error) });
    }
  }

  /** Runs the program until it succeeds, with a limit for the attempts, and only until it is outdated. */
  async #run(
    run: Run,
    attemptsMax: number,
    outdated = new AbortController().signal,
  ): Promise<Result<null, string>> {
    const { clock, onResult } = this.#options;
    for (let attempts = 1; ; attempts += 1) {
      const outcome = await this.#runOnce(run, attempts);
      if (!outcome.ok && attempts < attemptsMax && !outdated.aborted) {
        // It rejects only when it is aborted.
        await clock.sleep(RETRY_MS * 2 ** (attempts - 1), outdated).catch(() => undefined);
        if (!outdated.aborted) continue;
      }
      const detail = outcome.ok ? outcome.value : outcome.error;
      this.#last = { hook: run.hook, isOk: outcome.ok, attempts, detail, atMs: clock.wallMs() };
      this.#results.set(run.hook, this.#last);
      onResult(this.#last);
      return outcome.ok ? ok(null) : outcome;
    }
  }

  async #runOnce({ hook, program, role, words, environment, stop }: Run, attempt: number) {
    const { config, user, member, cluster, clock, log } = this.#options;
    const startedAtMs = clock.nowMs();
    const command = [program, ACTIONS[hook], role ?? "none", cluster(), ...words];
    const told = {
      GUACAMOLE_HOOK: ACTIONS[hook],
      GUACAMOLE_ROLE: role ?? "none",
      GUACAMOLE_CLUSTER: cluster(),
      GUACAMOLE_MEMBER: member,
      ...environment,
    };
    const ran = await runAsUser(user, {
      command,
      environment: told,
      signal: stop,
      deadlineMs: config.timeoutMs,
    });
    const stopped = stop?.aborted ? `${program} was stopped, because the member's role has changed` : null;
    const detail = ran.ok
      ? ran.value.slice(-TOLD_CHARACTERS)
      : (stopped ?? ran.error.slice(0, TOLD_CHARACTERS));
    const outcome = ran.ok ? ok(detail) : err(detail);
    const durationMs = Math.round(clock.nowMs() - startedAtMs);
    const fields = { hook, role, words: words.join(" "), attempt, detail, durationMs };
    if (outcome.ok) log.info("hook.ran", fields);
    else log.warn("hook.failed", fields);
    return outcome;
  }
}

const TOLD_CHARACTERS = 300;
/** More than the cluster remembers. */
const TOLD_CHANGES_MAX = 200;

const ROLES: readonly ServedRole[] = ["primary", "replica", "none"];

function readLines(file: string): readonly string[] {
  if (!existsSync(file)) return [];
  return readFileSync(file, "utf8")
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
}
