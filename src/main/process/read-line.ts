import { createInterface } from "node:readline/promises";
import { Writable } from "node:stream";

/** Reads a line that the user types. Returns null if the input has ended. */
export async function readLine(question: string): Promise<string | null> {
  return ask(question, process.stderr);
}

/** Reads a line like `readLine`, but does not show the typed text. */
export async function readSecret(question: string): Promise<string | null> {
  if (process.stdin.isTTY !== true) return readLine(question);
  // On a terminal, readline itself echoes the typed text, so its output is discarded.
  const discardingOutput = new Writable({ write: (_chunk, _encoding, done) => done() });
  const typing = ask("", discardingOutput);
  // The question is printed only after the terminal's echo is off. Otherwise a user who answers or pastes at
  // once would see the secret.
  process.stderr.write(question);
  const typed = await typing;
  process.stderr.write("\n");
  return typed;
}

/** Reads a new secret. On a terminal it asks twice, and repeats that until both entries are equal. */
export async function readNewSecret(question: string): Promise<string | null> {
  for (;;) {
    const typed = await readSecret(question);
    if (typed === null || typed === "" || process.stdin.isTTY !== true) return typed;
    const again = await readSecret("Again: ");
    if (again === null || again === typed) return again;
    process.stderr.write("The two entries do not match. Try again.\n");
  }
}

/**
 * Resolves when Enter is pressed, or when `until` is aborted. Without a terminal nothing is read, because the
 * input may be meant for another program.
 */
export function enterPressed(until: AbortSignal): Promise<void> {
  const { stdin } = process;
  return new Promise((resolve) => {
    const finish = () => {
      if (stdin.isTTY) stdin.off("data", finish).pause();
      resolve();
    };
    if (stdin.isTTY) stdin.once("data", finish);
    until.addEventListener("abort", finish, { once: true });
  });
}

async function ask(question: string, output: NodeJS.WritableStream): Promise<string | null> {
  const readline = createInterface({ input: process.stdin, output, terminal: process.stdin.isTTY === true });
  const inputEnded = new Promise<null>((resolve) => readline.once("close", () => resolve(null)));
  try {
    return await Promise.race([readline.question(question), inputEnded]);
  } finally {
    readline.close();
  }
}
