/**
 * Runs the hook programs of the host's owner: when the member's role changes, before a switchover, and after
 * a change of the primary. They run as PostgreSQL's system user, with a time limit. Nothing waits for a hook,
 * except that a switchover waits for `before-switchover`. Each result appears in the member's status and in
 * an event.
 *
 * A primary that is being replaced runs its hook for the role `none` immediately, because a virtual IP
 * address must not be on two hosts. If its hook for the role `primary` is still running, that hook is
 * terminated first.
 *
 * The hook for a new role runs before the hook for the change of the primary that caused it. Hooks of each
 * kind run one at a time, and are retried if they fail. Files record which hooks have run, so missed hooks
 * run after a restart. A hook can run twice, but is not left out, unless its role is outdated or its change
 * is older than `CHANGE_AGE_MS_MAX`.
 */
import { existsSync, readFileSync } from "node:fs";
import type { HooksPort } from "../../agent/ports.ts";
import { operationLineText } from "../../api/http/line-sentences.ts";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { err, ok, type Result } from "../../base/result.ts";
import type {
  ConfiguredHook,
  HookName,
  HookResult,
  HooksStatus,
} from "../../cluster/failover/hooks-status.ts";
import type { HooksConfig } from "../../config/config.ts";
import type { PrimaryChange } from "../../decision/failover/primary-changes.ts";
import type { ServedRole } from "../../decision/served-role.ts";
import { writeAtomically } from "../../disk/durable-file.ts";
import { runAsUser } from "../../system/system-user.ts";

export interface HooksOptions {
  readonly config: HooksConfig;
  readonly user: string;
  readonly member: string;
  readonly cluster: () => string;
  /**
   * The file with the role for which `on-role-change` ran last, and the host's boot and network namespace at
   * that time. If the second line is missing, that run did not finish.
   */
  readonly notifiedRoleFile: string;
  /**
   * Identifies the host's boot and its network namespace. If either changes, whatever a hook has set up is
   * gone, so the hook must run again.
   */
  readonly place: string;
  /**
   * The file that lists the changes of the primary whose hooks have run, with the id of one change on each
   * line.
   */
  readonly notifiedChangesFile: string;
  /** Called with the final result of each hook, which includes the number of attempts. */
  readonly onResult: (result: HookResult) => void;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * The action that each hook receives as its first argument. The names follow those of Patroni's callbacks.
 */
const ACTIONS: Readonly<Record<HookName, string>> = {
  "on-role-change": "on_role_change",
  "before-switchover": "before_switchover",
  "after-switchover": "after_switchover",
  "after-failover": "after_failover",
};

/**
 * No hook runs for a change of the primary that is older than this, because a member that joins, or was away,
 * learns of all earlier changes at once.
 */
const CHANGE_AGE_MS_MAX = 10 * 60_000;
/** The delay before the second attempt. It doubles before each further attempt. */
const FIRST_RETRY_MS = 1_000;

interface HookRun {
  readonly hook: HookName;
  readonly program: string;
  readonly role: ServedRole | null;
  /** The arguments that follow the action, the role and the cluster's name. */
  readonly words: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Aborting this signal terminates the program. */
  readonly stop?: AbortSignal;
}

export class Hooks implements HooksPort {
  readonly #options: HooksOptions;
  #notifiedRole: ServedRole | null;
  #currentRole: ServedRole | null;
  /** Aborted when the role changes again, which makes the current run of `on-role-change` outdated. */
  #roleOutdated = new AbortController();
  /** Whether this host may still hold what a hook has set up for a primary, such as a virtual IP address. */
  #mayHoldPrimaryResources: boolean;
  /** Resolves when no run of `on-role-change` is pending any more. Null if none is pending now. */
  #roleHooksDone: Promise<void> | null = null;
  /** The ids of the changes of the primary whose hooks have run or are queued. */
  readonly #knownChangeIds: Set<string>;
  readonly #queuedChanges: PrimaryChange[] = [];
  #isRunningChangeHooks = false;
  #lastResult: HookResult | null = null;
  readonly #results = new Map<HookName, HookResult>();

  constructor(options: HooksOptions) {
    this.#options = options;
    const [role, bootAndNetwork] = readLines(options.notifiedRoleFile);
    this.#notifiedRole =
      bootAndNetwork === options.place ? (ROLES.find((each) => each === role) ?? null) : null;
    this.#currentRole = this.#notifiedRole;
    this.#mayHoldPrimaryResources = role === "primary";
    this.#knownChangeIds = new Set(readLines(options.notifiedChangesFile));
  }

  get status(): HooksStatus {
    const named = this.#configuredHooks();
    return {
      guardsSwitchover: this.#options.config.beforeSwitchover !== null,
      last: this.#lastResult,
      named,
      results: named.flatMap(({ hook }) => this.#results.get(hook) ?? []),
    };
  }

  #configuredHooks(): readonly ConfiguredHook[] {
    const { beforeSwitchover, onRoleChange, afterSwitchover, afterFailover, ...limits } =
      this.#options.config;
    const { timeoutMs, attempts } = limits;
    const entryFor = (
      hook: HookName,
      program: string | null,
      attemptsMax: number,
    ): readonly ConfiguredHook[] =>
      program === null ? [] : [{ hook, program, timeoutMs, attempts: attemptsMax }];
    return [
      ...entryFor("before-switchover", beforeSwitchover, 1),
      ...entryFor("on-role-change", onRoleChange, attempts),
      ...entryFor("after-switchover", afterSwitchover, attempts),
      ...entryFor("after-failover", afterFailover, attempts),
    ];
  }

  /**
   * Runs `on-role-change` if the role has changed. The role `none` is reported only on a host whose last role
   * was `primary`.
   */
  notifyRole(role: ServedRole | null): void {
    if (role === null || role === this.#currentRole || (role === "none" && !this.#mayHoldPrimaryResources))
      return;
    this.#currentRole = role;
    this.#roleOutdated.abort();
    this.#roleOutdated = new AbortController();
    this.#mayHoldPrimaryResources = role === "primary";
    this.#roleHooksDone ??= this.#runRoleHooks().finally(() => {
      this.#roleHooksDone = null;
    });
  }

  notifyPrimaryChanges(changes: readonly PrimaryChange[]): void {
    const oldestChangeAtMs = this.#options.clock.wallMs() - CHANGE_AGE_MS_MAX;
    for (const change of changes) {
      if (change.atMs < oldestChangeAtMs || this.#knownChangeIds.has(change.key)) continue;
      this.#knownChangeIds.add(change.key);
      if (this.#programOf(change) !== null) this.#queuedChanges.push(change);
    }
    if (this.#queuedChanges.length > 0) void this.#runQueuedChangeHooks();
  }

  /**
   * Runs the hook `before-switchover`, on the primary and before anything changes. The error is the hook's
   * reason for a refusal.
   */
  async beforeSwitchover(to: string): Promise<Result<null, string>> {
    const { beforeSwitchover: program } = this.#options.config;
    if (program === null) return ok(null);
    const environment = { GUACAMOLE_TO: to };
    return this.#run({ hook: "before-switchover", program, role: "primary", words: [to], environment }, 1);
  }

  /**
   * Runs `on-role-change` until the current role has been reported, one run at a time. If the role changes
   * several times during a run, the hook runs again only for the last role.
   */
  async #runRoleHooks(): Promise<void> {
    const { config, notifiedRoleFile, place: bootAndNetwork } = this.#options;
    const { onRoleChange: program } = config;
    while (program !== null && this.#currentRole !== null && this.#currentRole !== this.#notifiedRole) {
      const role = this.#currentRole;
      const run: HookRun = { hook: "on-role-change", program, role, words: [], environment: {} };
      const outdated = this.#roleOutdated.signal;
      // The role `primary` is recorded before the hook runs. The next member process must release a virtual
      // IP address, even if this process dies before the hook finishes.
      if (role === "primary") this.#writeRecord(notifiedRoleFile, [role]);
      // Only the hook for `primary` is terminated when it is outdated. A hook for another role may be
      // releasing an address, so it runs to completion.
      const runResult = await this.#run(
        role === "primary" ? { ...run, stop: outdated } : run,
        config.attempts,
        outdated,
      );
      this.#notifiedRole = runResult.ok || !outdated.aborted ? role : null;
      if (this.#notifiedRole !== null) this.#writeRecord(notifiedRoleFile, [role, bootAndNetwork]);
    }
  }

  async #runQueuedChangeHooks(): Promise<void> {
    if (this.#isRunningChangeHooks) return;
    this.#isRunningChangeHooks = true;
    for (let change = this.#queuedChanges[0]; change !== undefined; change = this.#queuedChanges[0]) {
      const program = this.#programOf(change);
      await this.#roleHooksDone;
      if (program !== null) await this.#run(this.#runOf(change, program), this.#options.config.attempts);
      this.#queuedChanges.shift();
      const queuedKeys = this.#queuedChanges.map(({ key }) => key);
      const handledKeys = [...this.#knownChangeIds].filter((key) => !queuedKeys.includes(key));
      this.#writeRecord(this.#options.notifiedChangesFile, handledKeys.slice(-RECORDED_CHANGES_MAX));
    }
    this.#isRunningChangeHooks = false;
  }

  #programOf({ hook }: PrimaryChange): string | null {
    const { afterSwitchover, afterFailover } = this.#options.config;
    return hook === "after-switchover" ? afterSwitchover : afterFailover;
  }

  #runOf(change: PrimaryChange, program: string): HookRun {
    const { hook, from, to, primary, epoch, result, detail } = change;
    return {
      hook,
      program,
      role: this.#currentRole,
      words: [from, to, String(epoch), result],
      environment: {
        GUACAMOLE_FROM: from,
        GUACAMOLE_TO: to,
        GUACAMOLE_PRIMARY: primary,
        GUACAMOLE_EPOCH: String(epoch),
        GUACAMOLE_RESULT: result,
        GUACAMOLE_DETAIL: typeof detail === "string" ? detail : operationLineText(detail),
      },
    };
  }

  #writeRecord(file: string, lines: readonly string[]): void {
    try {
      writeAtomically(file, `${lines.join("\n")}\n`, 0o600);
    } catch (error) {
      // Without the record the hook runs again after a restart, which is better than not running it.
      this.#options.log.warn("hook.not-noted", { file, error: String(error) });
    }
  }

  /** Runs the program until it succeeds, `attemptsMax` is reached, or `outdated` is aborted. */
  async #run(
    run: HookRun,
    attemptsMax: number,
    outdated = new AbortController().signal,
  ): Promise<Result<null, string>> {
    const { clock, onResult } = this.#options;
    for (let attempts = 1; ; attempts += 1) {
      const outcome = await this.#runOnce(run, attempts);
      if (!outcome.ok && attempts < attemptsMax && !outdated.aborted) {
        // The sleep rejects only when it is aborted.
        await clock.sleep(FIRST_RETRY_MS * 2 ** (attempts - 1), outdated).catch(() => undefined);
        if (!outdated.aborted) continue;
      }
      const detail = outcome.ok ? outcome.value : outcome.error;
      this.#lastResult = { hook: run.hook, isOk: outcome.ok, attempts, detail, atMs: clock.wallMs() };
      this.#results.set(run.hook, this.#lastResult);
      onResult(this.#lastResult);
      return outcome.ok ? ok(null) : outcome;
    }
  }

  async #runOnce(
    { hook, program, role, words: extraArguments, environment, stop }: HookRun,
    attempt: number,
  ) {
    const { config, user, member, cluster, clock, log } = this.#options;
    const startedAtMs = clock.nowMs();
    const command = [program, ACTIONS[hook], role ?? "none", cluster(), ...extraArguments];
    const variables = {
      GUACAMOLE_HOOK: ACTIONS[hook],
      GUACAMOLE_ROLE: role ?? "none",
      GUACAMOLE_CLUSTER: cluster(),
      GUACAMOLE_MEMBER: member,
      ...environment,
    };
    const runResult = await runAsUser(user, {
      command,
      environment: variables,
      signal: stop,
      deadlineMs: config.timeoutMs,
    });
    const stoppedMessage = stop?.aborted
      ? `${program} was stopped, because the member's role has changed`
      : null;
    const detail = runResult.ok
      ? runResult.value.slice(-DETAIL_CHARACTERS_MAX)
      : (stoppedMessage ?? runResult.error.slice(0, DETAIL_CHARACTERS_MAX));
    const outcome = runResult.ok ? ok(detail) : err(detail);
    const durationMs = Math.round(clock.nowMs() - startedAtMs);
    const fields = { hook, role, words: extraArguments.join(" "), attempt, detail, durationMs };
    if (outcome.ok) log.info("hook.ran", fields);
    else log.warn("hook.failed", fields);
    return outcome;
  }
}

const DETAIL_CHARACTERS_MAX = 300;
/**
 * How many ids the file of handled changes of the primary retains. This is more than the cluster state
 * remembers.
 */
const RECORDED_CHANGES_MAX = 200;

const ROLES: readonly ServedRole[] = ["primary", "replica", "none"];

function readLines(file: string): readonly string[] {
  if (!existsSync(file)) return [];
  return readFileSync(file, "utf8")
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
}
