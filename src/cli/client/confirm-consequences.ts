/**
 * Asks the user for confirmation before a change that turns off a protection (such as archiving), locks a
 * role out of the poolers, or harms the users of a published table. The member detects these consequences, so
 * the question works for every command.
 */

import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { withoutControls } from "./render-table.ts";
import type { ProtectionPrompt } from "./typed-client.ts";
import { shouldAskUser, warnWithCountdown } from "./warn-first.ts";

/**
 * The `--yes` option of a command that can lock a role out of the poolers, and has no other use for `--yes`.
 */
export const YES_TO_POOLER_LOCKOUT = [
  "--yes",
  "do not ask on a terminal before this locks a role out of the poolers",
] as const;

/**
 * The `--yes` option of a command that can lock a role out of the poolers, and also asks about unknown names.
 */
export const YES_TO_UNKNOWN_NAMES = [
  "--yes",
  "do not ask on a terminal about an unknown name, or before this locks a role out of the poolers",
] as const;

/**
 * The `--yes` option of a command that can turn off a data protection such as archiving, and has no other use
 * for `--yes`.
 */
export const YES_TO_DISABLING_PROTECTION = [
  "--yes",
  "do not ask on a terminal before this turns off a data protection, such as archiving",
] as const;

/**
 * Returns the function that sends a write and, if the member objects to its consequences, asks the user and
 * sends it again. Returns undefined with `--yes` or without a terminal, in which case nobody is asked.
 * `--yes` may be meant for another prompt, so it does not record that a data protection was turned off on
 * purpose, and the warning in `guacamole status` remains.
 */
export function consequencePromptOf(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
): ProtectionPrompt | undefined {
  if (!shouldAskUser(ports, options)) return undefined;
  return async (send, confirm) => {
    try {
      return await send(true);
    } catch (error) {
      if (!(error instanceof CliError) || error.problem?.ends === undefined) throw error;
      const isConfirmed = await askToContinue(ports, withoutControls(error.message));
      const answer = await send(false, error.problem.detail);
      // Only the protections that the user was shown are confirmed. If the spec has changed meanwhile, the
      // warning about any other protection remains.
      if (isConfirmed && error.problem.ends.length > 0)
        await confirm([...error.problem.ends]).catch((failure) => reportUnconfirmed(ports, failure));
      return answer;
    }
  };
}

/**
 * Shows a text and asks whether to continue.
 * @returns true if a person has answered yes, which confirms the text, and false if the input is piped and
 * nobody has cancelled the countdown.
 * @throws {CliError} `refused` if the user declines.
 */
export async function askToContinue(ports: CliPorts, warningText: string): Promise<boolean> {
  // Piped input contains a spec or the rest of a script, not an answer, so a countdown replaces the question.
  if (ports.terminal.isInputPiped === true)
    return warnWithCountdown(ports, {}, warningText).then(() => false);
  const typed = await ports.readLine(`${warningText}\nContinue? [y/N] `);
  if (/^y(es)?$/i.test(typed?.trim() ?? "")) return true;
  throw new CliError(EXIT.refused, "Nothing was changed.");
}

/**
 * Like `warnWithCountdown`, but for a command that destroys the only copy of some data. A countdown is not
 * consent to that, so on a terminal the user must answer a question.
 */
export const confirmDataLoss: typeof warnWithCountdown = async (ports, options, what, loss = "") => {
  await (shouldAskUser(ports, options)
    ? askToContinue(ports, `${what}${loss}`)
    : warnWithCountdown(ports, options, what, loss));
};

/**
 * Reports a failure to record that the user turned off a data protection on purpose. The protection was
 * turned off all the same, so the command continues.
 */
function reportUnconfirmed({ terminal }: CliPorts, error: unknown): void {
  if (!(error instanceof CliError)) throw error;
  terminal.err(`The change is made, but 'guacamole status' may still ask to confirm it: ${error.message}\n`);
}
