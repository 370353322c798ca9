/** Warns before a disruptive command, and gives a user at a terminal a few seconds to cancel it. */
import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { sleepUnlessInterrupted } from "./wait.ts";

const COUNTDOWN_MS = 5_000;

/** The option of every command that calls `warnWithCountdown` or `confirmDataLoss`. */
export const YES_OPTION = [
  "--yes",
  "start immediately: on a terminal, skip the question or the five seconds to cancel",
] as const;

/** Checks whether the user gets a chance to cancel: the command runs on a terminal, and without `--yes`. */
export function shouldAskUser({ terminal }: CliPorts, options: { readonly yes?: true | undefined }): boolean {
  return options.yes !== true && terminal.isInteractive;
}

/**
 * Announces a disruptive command on a terminal, and waits so that the user can cancel it. In a script, and
 * with `--yes`, there is no wait.
 *
 * @param announcement the announcement, in whole sentences.
 * @param lossWarning a sentence on what is lost, with a leading space, or an empty text. It is printed in
 * scripts, too.
 * @throws {CliError} `refused` after Ctrl-C. No request has been sent then.
 */
export async function warnWithCountdown(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
  announcement: string,
  lossWarning = "",
): Promise<void> {
  const { terminal } = ports;
  if (!shouldAskUser(ports, options)) {
    if (lossWarning !== "") terminal.err(`${lossWarning.trim()}\n`);
    return;
  }
  terminal.err(
    `${announcement}${lossWarning}\nThis starts in ${COUNTDOWN_MS / 1_000} seconds. Press Enter to start now, or Ctrl-C to cancel. `,
  );
  const countdownOver = new AbortController();
  await Promise.race([sleepUnlessInterrupted(ports, COUNTDOWN_MS), ports.enterPressed(countdownOver.signal)]);
  countdownOver.abort();
  terminal.err("\n");
  if (ports.interrupted.aborted) throw new CliError(EXIT.refused, "Nothing was changed.");
}
