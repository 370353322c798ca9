import { CliError, EXIT } from "./exit-code.ts";

/**
 * Expands a prefix to the one id that starts with it. An operation is preferred to its steps, whose ids start
 * with the operation's id: a restart is preferred to its switchover.
 *
 * @param listCommand the command that lists the ids.
 * @throws {CliError} if no id matches, or more than one.
 */
export function expandIdPrefix(prefix: string, ids: readonly string[], listCommand: string): string {
  if (ids.includes(prefix)) return prefix;
  const matches = ids.filter((id) => id.startsWith(prefix));
  const topLevelMatches = matches.filter((id) => !matches.some((other) => id.startsWith(`${other}-`)));
  const [only] = topLevelMatches;
  if (topLevelMatches.length === 1 && only !== undefined) return only;
  const problem = topLevelMatches.length === 0 ? "No id begins" : `${topLevelMatches.length} ids begin`;
  throw new CliError(EXIT.refused, `${problem} with '${prefix}'.`, `See '${listCommand}'.`);
}
