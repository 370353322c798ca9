/** Warns before a disruptive command, and gives a user at a terminal a few seconds to cancel it. */
import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { pause } from "./wait.ts";

const THINK_MS = 5_000;

/** The option of every command that calls `warnFirst` or `askFirst`. */
export const YES = [
  "--yes",
  "start immediately: on a terminal, skip the question or the five seconds to cancel",
] as const;

/** Checks whether the user gets a chance to cancel: the command runs on a terminal, and without `--yes`. */
export function isWatched({ terminal }: CliPorts, options: { readonly yes?: true | undefined }): boolean {
  return options.yes !== true && terminal.isInteractive;
}

/**
 * Announces a disruptive command on a terminal, and waits so that the user can cancel it. In a script, and
 * with `--yes`, there is no wait.
 *
 * @param what the announcement, in whole sentences.
 * @param loss a sentence on what is lost, with a leading space, or an empty text. It is printed in scripts,
 * too.
 * @throws {CliError} `refused` after Ctrl-C. No request has been sent then.
 */
export async function warnFirst(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
  what: string,
  loss = "",
): Promise<void> {
  const { terminal } = ports;
  if (!isWatched(ports, options)) {
    if (loss !== "") terminal.err(`${loss.trim()}\n`);
    return;
  }
  terminal.err(
    `${what}${loss}\nThis starts in ${THINK_MS / 1_000} seconds. Press Enter to start now, or Ctrl-C to cancel. `,
  );
  const decided = new AbortController();
  await Promise.race([pause(ports, THINK_MS), ports.enterPressed(decided.signal)]);
  decided.abort();
  terminal.err("\n");
  if (ports.interrupted.aborted) throw new CliError(EXIT.refused, "Nothing was changed.");
}
