/** The question before a change that ends a protection, puts a role out of the poolers, or harms the users of a published table. The member judges the change, so every command has it. */

import { CliError, EXIT } from "./exit-code.ts";
import type { CliPorts } from "./ports.ts";
import { withoutControls } from "./render-table.ts";
import type { AskOfEnds } from "./typed-client.ts";
import { isWatched, warnFirst } from "./warn-first.ts";

/** For a command that can put a role out of the poolers, and has no other use for `--yes`. */
export const YES_TO_PUTTING_OUT = [
  "--yes",
  "do not ask on a terminal before this locks a role out of the poolers",
] as const;

/** For a command that also checks its names. */
export const YES_TO_NAMES = [
  "--yes",
  "do not ask on a terminal about an unknown name, or before this locks a role out of the poolers",
] as const;

/** For a command that has no other use for `--yes`. */
export const YES_TO_ENDS = [
  "--yes",
  "do not ask on a terminal before this turns off a data protection, such as archiving",
] as const;

/** Undefined: nobody is asked. `--yes` may be meant for something else, so it confirms nothing, and the warning stays. */
export function askOfEnds(
  ports: CliPorts,
  options: { readonly yes?: true | undefined },
): AskOfEnds | undefined {
  if (!isWatched(ports, options)) return undefined;
  return async (send, confirm) => {
    try {
      return await send(true);
    } catch (error) {
      if (!(error instanceof CliError) || error.problem?.ends === undefined) throw error;
      const isConfirmed = await askIfMeant(ports, withoutControls(error.message));
      const answer = await send(false);
      // Only those that were named: if the spec has changed meanwhile, the warning of any other stays.
      if (isConfirmed && error.problem.ends.length > 0)
        await confirm([...error.problem.ends]).catch((failure) => tellUnconfirmed(ports, failure));
      return answer;
    }
  };
}

/** True: a person has read the words and said yes, which confirms them. False: nobody has objected. @throws {CliError} `refused` */
export async function askIfMeant(ports: CliPorts, words: string): Promise<boolean> {
  // A pipe has the spec, or the rest of a script, and no answer.
  if (ports.terminal.isInputPiped === true) return warnFirst(ports, {}, words).then(() => false);
  const typed = await ports.readLine(`${words}\nContinue? [y/N] `);
  if (/^y(es)?$/i.test(typed?.trim() ?? "")) return true;
  throw new CliError(EXIT.refused, "Nothing was changed.");
}

/** Like `warnFirst`, for a command that destroys the only copy of some data: a countdown is no consent to that, so a terminal asks. */
export const askFirst: typeof warnFirst = async (ports, options, what, loss = "") => {
  await (isWatched(ports, options)
    ? askIfMeant(ports, `${what}${loss}`)
    : warnFirst(ports, options, what, loss));
};

/** The change is made, so the command goes on. */
function tellUnconfirmed({ terminal }: CliPorts, error: unknown): void {
  if (!(error instanceof CliError)) throw error;
  terminal.err(`The change is made, but 'guacamole status' may still ask to confirm it: ${error.message}\n`);
}
