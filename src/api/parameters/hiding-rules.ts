/**
 * Decides which parameter values are masked for a caller. `admin` sees more than the general rule of
 * `defaultHidingRule` allows.
 */
import { seemsToContainSecret } from "../../cluster/parameters/judge-commands.ts";
import {
  defaultHidingRule,
  type HidingRule,
  isCommandOrConninfo,
  isSecretParameter,
  isSecretSetting,
} from "../../cluster/spec/secrets.ts";
import { includesScope } from "../http/access.ts";
import type { ClusterCall } from "../http/endpoint.ts";

type Reader = Pick<ClusterCall, "caller" | "state">;

/**
 * Returns the rule that decides which parameter values are masked in an API answer that a program may send
 * back, as `config rollback` does. `admin` sees everything except passwords.
 */
export function hidingRuleForCaller({ caller, state }: Reader, asExport?: string): HidingRule {
  if (asExport === "true") return hidingRuleForExport({ caller, state });
  return includesScope(caller.scopes, "admin") ? isSecretParameter : defaultHidingRule(state);
}

/**
 * Returns the rule that decides which parameter values are masked in exports and the spec history, which
 * people store and pass on. `admin` sees the commands and connection strings that do not appear to contain a
 * key or a password, but no secrets.
 */
export function hidingRuleForExport({ caller, state }: Reader): HidingRule {
  if (!includesScope(caller.scopes, "admin")) return defaultHidingRule(state);
  return (name, value) =>
    isSecretSetting(state, name) || (isCommandOrConninfo(name) && seemsToContainSecret(String(value)));
}
