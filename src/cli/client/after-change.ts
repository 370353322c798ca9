/** Exit codes 2, 3 and 4 promise that nothing was changed. No command ends with one of them after a change. */
import { CliError, EXIT, type ExitCode } from "./exit-code.ts";

const INSTEAD: Partial<Readonly<Record<ExitCode, ExitCode>>> = {
  [EXIT.usage]: EXIT.failed,
  [EXIT.refused]: EXIT.failed,
  [EXIT.unreachable]: EXIT.unknown,
};

/** The error of a command that has made a change before. */
export function afterChange(error: CliError): CliError {
  const exitCode = INSTEAD[error.exitCode];
  if (exitCode === undefined) return error;
  const { message, hint, others } = error;
  const problem = error.problem === null ? null : { ...error.problem, isPartlyDone: true as const };
  const text = `An earlier step was carried out, and stays in effect. The next step reported: ${message}`;
  return new CliError(exitCode, text, hint, problem, others);
}

/** Whether a member that accepts this request has changed something. Trials and questions have a body, too. */
export function isChange(method: string, path: string): boolean {
  return (
    method !== "GET" && !(method === "POST" && path.endsWith("/explain")) && !/[?&]dryRun=true/.test(path)
  );
}
