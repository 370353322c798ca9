/** The part of a member's status that describes its host's hook programs. */

export interface HooksStatus {
  /** Whether the hook `before-switchover` is configured. */
  readonly guardsSwitchover: boolean;
  /** The result of the hook that ran last. Null if no hook has run. */
  readonly last: HookResult | null;
  /** The configured hooks, in the order in which they run. Absent if the member does not report them. */
  readonly named?: readonly ConfiguredHook[];
  /** The last result of each hook that has run. Absent if the member does not report them. */
  readonly results?: readonly HookResult[];
}

export type HookName = "before-switchover" | "on-role-change" | "after-switchover" | "after-failover";

export interface ConfiguredHook {
  readonly hook: HookName;
  /** The program's path. */
  readonly program: string;
  readonly timeoutMs: number;
  /** The maximum number of attempts. */
  readonly attempts: number;
}

export interface HookResult {
  readonly hook: HookName;
  readonly isOk: boolean;
  /** The number of attempts that were made. */
  readonly attempts: number;
  /** The program's output, or the reason for its failure. */
  readonly detail: string;
  /** When the hook finished, by this host's wall clock. */
  readonly atMs: number;
}
