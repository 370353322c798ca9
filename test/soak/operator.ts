/** The command line on a member's host, and what its exit codes say. */
import { WAIT_MS_MAX } from "../support/limits.ts";
import type { Host } from "./host.ts";
import { Finding } from "./subject.ts";
import type { World } from "./world.ts";

/** `refused`: nothing was changed. `open`: it failed, or nobody knows; any part of it may have happened. */
export type Outcome = "done" | "refused" | "open";

export interface Answer {
  readonly outcome: Outcome;
  readonly exitCode: number;
  readonly stdout: string;
  /** The command and all that it printed. */
  readonly told: string;
}

export interface Where {
  readonly on?: Host;
  readonly input?: string;
}

const OUTCOMES: Readonly<Record<number, Outcome>> = {
  0: "done",
  2: "refused",
  3: "refused",
  4: "refused",
  5: "open",
  6: "open",
};
const WRONG_LINE = 2;
const SHOWN_MAX = 400;

let commandsRun = 0;

/** On each member's host in turn, unless one is named. @throws {Finding} if it hangs, or ends with a code that the manual has not. */
export async function guacamole(
  world: World,
  words: readonly string[],
  { on, input }: Where = {},
): Promise<Answer> {
  const running = [...world.members].filter(({ isOn }) => isOn);
  const host = on ?? running[commandsRun++ % running.length] ?? world.host("m1");
  const [wasOn, cuts, beganMs] = [host.isOn, host.cuts, performance.now()];
  const line = `${host.name}$ guacamole ${words.join(" ")}`;
  world.say(line);
  const { exitCode, stdout, stderr } = await host.run(["guacamole", ...words], input);
  const printed = `${stdout}${stderr}`.trim().replaceAll(/\s*\n\s*/g, " / ");
  const told = `${line} → ${exitCode}: ${printed}`;
  world.say(`  ${words.slice(0, 2).join(" ")} → ${exitCode}: ${printed.slice(-SHOWN_MAX)}`);
  const outcome = wasOn && host.cuts === cuts ? OUTCOMES[exitCode] : "open";
  if (outcome === undefined) {
    const hasHung = performance.now() - beganMs >= WAIT_MS_MAX;
    throw new Finding(hasHung ? "a command ends" : "exit codes are those of the manual", told);
  }
  world.answers.push({ outcome, exitCode, stdout, told });
  return { outcome, exitCode, stdout, told };
}

/** Again and again, until it is done or refused with words that `isNeedless` matches. */
export function insist(
  world: World,
  words: readonly string[],
  where: Where & { isNeedless?: RegExp } = {},
): Promise<Answer> {
  return world.until(`'${words.slice(0, 2).join(" ")}' succeeds once nothing is in its way`, async () => {
    const answer = await guacamole(world, words, where);
    if (answer.outcome === "done" || where.isNeedless?.test(answer.told) === true) return { found: answer };
    if (answer.exitCode === WRONG_LINE) throw new Error(answer.told);
    await Bun.sleep(2_000);
    return answer.told;
  });
}
