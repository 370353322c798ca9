/**
 * Masks the commands and parameter values that PostgreSQL quotes in its messages, because they may contain
 * secrets.
 */
import { MASK } from "../../cluster/spec/secrets.ts";

/**
 * Matches the phrases after which PostgreSQL quotes a command or the new value of a parameter, and the rest
 * of the message.
 */
const QUOTED_COMMAND_OR_VALUE = /(command was: |command (?=["«»„“])|changed to (?=")).*/s;

/** Returns a message of PostgreSQL with the quoted command or parameter value masked. */
export function maskQuotedValue(message: string): string {
  return message.replace(QUOTED_COMMAND_OR_VALUE, `$1${MASK}`);
}
