/** What may be passed on of PostgreSQL's log. It quotes commands and statements, and has all that commands such as `archive_command` print. */
import { MASK, maskedText } from "../../cluster/spec/secrets.ts";

/** A message with its severity, in any language; or words of the program, or of the loader, before there is a log. */
const OWN_LINE = /\p{Lu}{3,} ?: {2}|^(?:\S*\/)?postgres: /u;
const STATEMENT = /(?:STATEMENT|QUERY|CONTEXT): {2}|LOG: {2}.*(?:statement|execute \S+): /;
/** After these words PostgreSQL quotes a command, or the new value of a parameter. */
const QUOTED = /(command was: |command (?=")|changed to (?=")).*/s;

/** One message of PostgreSQL's, without the command or the value that it quotes. */
export function withoutQuoted(message: string): string {
  return message.replace(QUOTED, `$1${MASK}`);
}

/** The lines that PostgreSQL itself wrote, without statements, commands and new values of parameters. */
export function logWithoutKeys(log: string): string {
  return log
    .split("\n")
    .filter((line) => OWN_LINE.test(line) && !STATEMENT.test(line))
    .map((line) => maskedText(withoutQuoted(line)))
    .join("\n");
}
