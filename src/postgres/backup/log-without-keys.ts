/** What may be passed on of PostgreSQL's messages, which quote commands and the values of parameters. */
import { MASK } from "../../cluster/spec/secrets.ts";

/** After these words PostgreSQL quotes a command, or the new value of a parameter. */
const QUOTED = /(command was: |command (?=["«»„“])|changed to (?=")).*/s;

/** One message of PostgreSQL's, without the command or the value that it quotes. */
export function withoutQuoted(message: string): string {
  return message.replace(QUOTED, `$1${MASK}`);
}
