/** Suggests the right command for commands of other tools, and for similar names. */
import type { CommandUnknownOpts } from "@commander-js/extra-typings";

/** By the typed words. */
const INSTEAD: Readonly<Record<string, string>> = {
  // patronictl
  list: "guacamole status",
  reinit: "guacamole member reinit MEMBER",
  "edit-config": "guacamole spec edit",
  "show-config": "guacamole spec show",
  flush: "guacamole switchover --cancel",
  reload: "guacamole member reload MEMBER",
  remove: "guacamole member remove MEMBER",
  query: 'psql "$(guacamole dsn --format libpq)"',
  // pg_autoctl, repmgr, kubectl
  show: "guacamole status",
  promote: "guacamole switchover MEMBER",
  logs: "guacamole events",
  get: "guacamole status",
  // Names that other groups of commands use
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

/** Null: every word is known, or there is no suggestion. */
export function explainWords(program: CommandUnknownOpts, argv: readonly string[]): string | null {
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
    const instead = INSTEAD[path.join(" ")];
    if (command === program)
      return instead === undefined ? null : `there is no command '${word}'. Use: ${instead}\n`;
    const names = command.commands.map((each) => each.name()).join(", ");
    const hint = instead === undefined ? "" : ` Use: ${instead}\n `;
    return `'guacamole ${path.slice(0, -1).join(" ")}' has no command '${word}'.${hint} It has: ${names}\n`;
  }
  return null;
}
