/** What `admin` sees beyond the rule of `hiddenIn`. */
import { seemsToHoldKey } from "../../cluster/parameters/judge-commands.ts";
import {
  type Hides,
  hiddenIn,
  isCarrier,
  isSecretIn,
  isSecretParameter,
} from "../../cluster/spec/secrets.ts";
import { mayDo } from "../http/access.ts";
import type { ClusterCall } from "../http/endpoint.ts";

type Reader = Pick<ClusterCall, "caller" | "state">;

/** For answers that a program may send back, as `config rollback` does. `admin` gets all but passwords. */
export function hiddenFrom({ caller, state }: Reader, asExport?: string): Hides {
  if (asExport === "true") return hiddenInExport({ caller, state });
  return mayDo(caller.scopes, "admin") ? isSecretParameter : hiddenIn(state);
}

/** For exports and the history, which people keep and pass on. `admin` gets the commands that seem to hold no key, and no secret. */
export function hiddenInExport({ caller, state }: Reader): Hides {
  if (!mayDo(caller.scopes, "admin")) return hiddenIn(state);
  return (name, value) => isSecretIn(state, name) || (isCarrier(name) && seemsToHoldKey(String(value)));
}
