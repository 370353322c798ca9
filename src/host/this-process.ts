/**
 * What commands need of the current process: its terminal, its shutdown signal, and the command that starts
 * this program again.
 */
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

/**
 * Waits for a program that uses the terminal, such as an editor. Meanwhile Ctrl-C is meant for that program,
 * so this process ignores it.
 */
export async function lendTerminal<T>(program: Promise<T>): Promise<T> {
  isTerminalLent = true;
  try {
    return await program;
  } finally {
    isTerminalLent = false;
  }
}

/** Aborted when this process gets SIGTERM or SIGINT, and must exit. */
export const shutdownSignal: AbortSignal = shutdown.signal;

/**
 * Returns the command that starts this program again: the compiled binary itself, or bun with the entry file
 * when it runs from the sources.
 */
export function selfCommand(): readonly string[] {
  return Bun.isStandaloneExecutable
    ? [process.execPath]
    : [process.execPath, join(import.meta.dir, "../main/main.ts")];
}

/**
 * The first argument of the process that a supervisor starts for a restore test. It is not a command for
 * users.
 */
export const RESTORE_TEST_JOB = "rehearsal-job";

/**
 * Returns the command that starts the process of a restore test. It runs the same build as this process, even
 * after an upgrade has replaced the binary on disk.
 */
export function restoreTestCommand(): readonly string[] {
  return [...(Bun.isStandaloneExecutable ? ["/proc/self/exe"] : selfCommand()), RESTORE_TEST_JOB];
}

/** Prints the message on standard error. @returns the exit code, for the caller to return. */
export function fail(message: string, exitCode: number): number {
  terminal.err(`guacamole: ${message}\n`);
  return exitCode;
}

export function waitForShutdownSignal(): Promise<void> {
  return new Promise((resolve) => {
    if (shutdownSignal.aborted) resolve();
    else shutdownSignal.addEventListener("abort", () => resolve(), { once: true });
  });
}
