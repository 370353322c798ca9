import type { ProblemDocument } from "../../api/http/problem.ts";
import { shortenMessage } from "../../base/shortened.ts";

/** The exit codes. `guacamole --help` documents them, so scripts rely on them. */
export const EXIT = {
  ok: 0,
  usage: 2,
  refused: 3,
  unreachable: 4,
  failed: 5,
  unknown: 6,
  differs: 7,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** An error that ends a command with a message on stderr and an exit code. */
export class CliError extends Error {
  override readonly name = "CliError";
  readonly exitCode: ExitCode;
  readonly hint: string | null;
  /** The API's problem document, or null if the error has none. */
  readonly problem: ProblemDocument | null;
  /** Further error messages, one line each. The first error is in `message`. */
  readonly furtherErrors: readonly string[];

  constructor(
    exitCode: ExitCode,
    message: string,
    hint: string | null = null,
    problem: ProblemDocument | null = null,
    furtherErrors: readonly string[] = [],
  ) {
    super(shortenMessage(message));
    this.furtherErrors = furtherErrors;
    this.exitCode = exitCode;
    this.hint = hint === null ? null : shortenMessage(hint);
    this.problem = problem;
  }
}

/** Checks whether the error is a member's answer with this problem code. */
export function isProblem(error: unknown, code: string): boolean {
  return error instanceof CliError && error.problem?.code === code;
}
