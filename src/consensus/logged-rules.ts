/**
 * Wraps `apply` so that an exception during a command is written to the member's log. The cluster state does
 * not record the exception.
 */
import type { Log } from "../base/log.ts";
import { apply } from "../cluster/apply.ts";
import type { StateMachineRules } from "../store/state-machine.ts";

export function rulesThatLogExceptions(log: Log): StateMachineRules {
  return {
    apply: (state, command) => {
      const applied = apply(state, command);
      const { error } = applied;
      if (error !== undefined) {
        const why = error instanceof Error ? (error.stack ?? error.message) : String(error);
        log.error("consensus.command-failed", {
          command: command.id,
          change: command.change.kind,
          error: why,
        });
      }
      return applied;
    },
  };
}
