/** Finds the `pg_hba.conf` rule that admits clients without TLS, and the command that stops that. */
import { covers } from "./hba-lint.ts";
import { type AccessState, accessInForce } from "./hba-own.ts";
import type { HbaRule } from "./hba-rule.ts";

/**
 * Matches the loopback addresses. `samehost` is not among them, because a client on a member's host that
 * relies on it is locked out as soon as another member is the primary.
 */
const LOOPBACK_ADDRESS = /^(?:localhost|127\.[\d.]+\/(?:[89]|[1-3]\d)|::1\/128)$/;

export interface PlainTextRule {
  /** The end of a sentence, such as "rule 3 admits clients without TLS". */
  readonly text: string;
  /** The shell command after which these clients need TLS. */
  readonly command: string;
}

/** Returns the first rule in force that admits plain text from beyond loopback, or null if there is none. */
export function findPlainTextRule(state: AccessState): PlainTextRule | null {
  const rules = accessInForce(state).hba;
  const admitsPlainText = (rule: HbaRule, at: number) =>
    ["host", "hostnossl", "hostnogssenc"].includes(rule.type) &&
    rule.method !== "reject" &&
    !LOOPBACK_ADDRESS.test(rule.address ?? "") &&
    !rules.slice(0, at).some((earlier) => covers(earlier, { ...rule, type: "hostnossl" }));
  const number = rules.findIndex(admitsPlainText) + 1;
  if (number === 0) return null;
  const isSameHost = rules[number - 1]?.address === "samehost";
  const commandForDefault = isSameHost
    ? `guacamole hba remove ${number}`
    : `guacamole hba change ${number} hostssl all all all scram-sha-256`;
  return {
    text: `rule ${number} admits clients without TLS${isSameHost ? " from a server's own host" : ""}`,
    command:
      state.spec.access === undefined
        ? commandForDefault
        : `guacamole hba add hostnossl all,replication all all reject --at ${number}`,
  };
}
