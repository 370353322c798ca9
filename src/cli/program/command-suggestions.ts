/** Suggests the right guacamole command when the user types a command of another tool, or a similar name. */
import type { CommandUnknownOpts } from "@commander-js/extra-typings";

/** The command to suggest, keyed by the words that the user typed. */
const SUGGESTIONS: Readonly<Record<string, string>> = {
  // These are commands of patronictl.
  list: "guacamole status",
  reinit: "guacamole member reinit MEMBER",
  "edit-config": "guacamole spec edit",
  "show-config": "guacamole spec show",
  flush: "guacamole switchover --cancel",
  reload: "guacamole member reload MEMBER",
  remove: "guacamole member remove MEMBER",
  query: "guacamole psql",
  // These are commands of pg_autoctl, repmgr and kubectl.
  show: "guacamole status",
  promote: "guacamole switchover MEMBER",
  logs: "guacamole events",
  get: "guacamole status",
  // These are verbs that other command groups use, or that a user might expect.
  "role create": "guacamole role set ROLE",
  "role add": "guacamole role set ROLE",
  "role alter": "guacamole role set ROLE",
  "role delete": "guacamole role drop ROLE",
  "database create": "guacamole database set DATABASE",
  "database add": "guacamole database set DATABASE",
  "database delete": "guacamole database drop DATABASE",
  "member delete": "guacamole member remove MEMBER",
  "member join": "guacamole join",
  "token delete": "guacamole token revoke TOKEN",
};

/**
 * Returns an error message with a suggestion for the first unknown command in `argv`. Returns null if every
 * command is known, or if there is nothing to suggest.
 */
export function explainUnknownCommand(program: CommandUnknownOpts, argv: readonly string[]): string | null {
  let command = program;
  const path: string[] = [];
  for (const word of argv) {
    const next = command.commands.find((each) => each.name() === word || each.aliases().includes(word));
    path.push(word);
    if (next !== undefined) {
      command = next;
      continue;
    }
    if (command.commands.length === 0 || word.startsWith("-")) return null;
    const typed = path.join(" ");
    const suggestion = Object.hasOwn(SUGGESTIONS, typed) ? SUGGESTIONS[typed] : undefined;
    if (command === program)
      return suggestion === undefined ? null : `there is no command '${word}'. Use: ${suggestion}\n`;
    const names = command.commands.map((each) => each.name()).join(", ");
    const hint = suggestion === undefined ? "" : ` Use: ${suggestion}\n `;
    return `'guacamole ${path.slice(0, -1).join(" ")}' has no command '${word}'.${hint} It has: ${names}\n`;
  }
  return null;
}
