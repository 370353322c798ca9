/** What a member reports of its host's hook programs. */

export interface HooksStatus {
  /** The hook `before-switchover` is configured. */
  readonly guardsSwitchover: boolean;
  /** The result of the hook that ran last. Null: none has run. */
  readonly last: HookResult | null;
  /** The configured hooks, in the order in which they run. Absent: unknown. */
  readonly named?: readonly NamedHook[];
  /** The last result of each hook that has run. Absent: unknown. */
  readonly results?: readonly HookResult[];
}

export type HookName = "before-switchover" | "on-role-change" | "after-switchover" | "after-failover";

export interface NamedHook {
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
  /** The number of attempts. */
  readonly attempts: number;
  /** The program's output, or the reason of the failure. */
  readonly detail: string;
  /** This host's wall clock. */
  readonly atMs: number;
}
