/** The warnings that stay until somebody confirms them. */
import type { Subject } from "../../cluster/monitoring/unconfirmed.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { describeEnded } from "../backup/describe-protections.ts";
import { toInstant } from "../http/instant.ts";
import type { Warning } from "../status/warning.ts";

export function describeUnconfirmed(state: ClusterState): Warning[] {
  return (state.unconfirmed ?? []).map(({ subject, atMs, by }) => {
    const who = state.tokens.find(({ id }) => id === by)?.name ?? by;
    const warning = warningOf(subject, `by ${who} at ${toInstant(atMs)}`);
    const hint = `${warning.hint} If it is meant: 'guacamole confirm ${subject}'.`;
    return { ...warning, about: subject, reporters: [], hint };
  });
}

function warningOf(subject: Subject, origin: string): Warning {
  return describeEnded(subject, origin);
}
