/** This process as its commands see it: its terminal, the request to end, and the command that starts it again. */
import { join } from "node:path";
import { processTerminal } from "../cli/program/terminal.ts";

export const EXIT_OK = 0;
export const EXIT_USAGE = 2;
export const EXIT_FAILED = 5;

export const terminal = processTerminal();

const shutdown = new AbortController();
let isTerminalLent = false;
process.on("SIGTERM", () => shutdown.abort());
process.on("SIGINT", () => isTerminalLent || shutdown.abort());

/** While an editor has the terminal, Ctrl-C is meant for it. */
export async function lendTerminal<T>(program: Promise<T>): Promise<T> {
  isTerminalLent = true;
  try {
    return await program;
  } finally {
    isTerminalLent = false;
  }
}

/** Aborted when this process must end. */
export const shutdownSignal: AbortSignal = shutdown.signal;

/** The command that starts this program again: the compiled binary itself, or bun with the entry file when it runs from the sources. */
export function selfCommand(): readonly string[] {
  return Bun.isStandaloneExecutable
    ? [process.execPath]
    : [process.execPath, join(import.meta.dir, "../main/main.ts")];
}

/** The first argument of a process that a supervisor starts for a rehearsal. It is no command for users. */
export const REHEARSAL_JOB = "rehearsal-job";

/** Starts this very build, even after an upgrade has replaced its file. */
export function rehearsalCommand(): readonly string[] {
  return [...(Bun.isStandaloneExecutable ? ["/proc/self/exe"] : selfCommand()), REHEARSAL_JOB];
}

/** Prints the message on standard error. @returns the exit code, for the caller to return */
export function fail(message: string, exitCode: number): number {
  terminal.err(`guacamole: ${message}\n`);
  return exitCode;
}

export function interrupted(): Promise<void> {
  return new Promise((resolve) => {
    if (shutdownSignal.aborted) resolve();
    else shutdownSignal.addEventListener("abort", () => resolve(), { once: true });
  });
}
