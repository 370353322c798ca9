/**
 * Exit codes 2, 3 and 4 promise that nothing was changed. This file replaces them with other exit codes once
 * a command has made a change.
 */
import { CliError, EXIT, type ExitCode } from "./exit-code.ts";

const EXIT_CODES_AFTER_CHANGE: Partial<Readonly<Record<ExitCode, ExitCode>>> = {
  [EXIT.usage]: EXIT.failed,
  [EXIT.refused]: EXIT.failed,
  [EXIT.unreachable]: EXIT.unknown,
};

/**
 * Adjusts the exit code and the message of an error that occurs after the command has already made a change.
 */
export function adjustErrorAfterChange(error: CliError): CliError {
  const exitCode = EXIT_CODES_AFTER_CHANGE[error.exitCode];
  if (exitCode === undefined) return error;
  const { message, hint, furtherErrors: others } = error;
  const problem = error.problem === null ? null : { ...error.problem, isPartlyDone: true as const };
  const text = `An earlier step was carried out, and stays in effect. The next step reported: ${message}`;
  return new CliError(exitCode, text, hint, problem, others);
}

/**
 * Checks whether a member that accepts this request has changed something. The method alone does not show
 * that, because dry runs and `POST …/explain` change nothing.
 */
export function isChangingRequest(method: string, path: string): boolean {
  return (
    method !== "GET" && !(method === "POST" && path.endsWith("/explain")) && !/[?&]dryRun=true/.test(path)
  );
}
