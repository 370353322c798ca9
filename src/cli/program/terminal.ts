/** The command line's access to the terminal. Only this file uses stdout and stderr. */
export interface Terminal {
  /** Whether both stdout and stderr are terminals. */
  readonly isInteractive: boolean;
  /** Whether stdin is not a terminal, in which case nobody can answer a question. */
  readonly isInputPiped?: boolean;
  /** Whether stdout can show colors, and the user has not disabled them with `NO_COLOR`. */
  readonly hasColors: boolean;
  /**
   * Returns the terminal's current width in columns. Returns null if stdout is not a terminal, or if the
   * width is unknown.
   */
  widthMax(): number | null;
  /** Writes results to stdout. */
  out(text: string): void;
  /** Writes progress and errors to stderr. */
  err(text: string): void;
}

/**
 * The writes that a slow reader of a pipe has not consumed yet. Their output would be lost if the process
 * exited.
 */
const pendingWrites = new Set<Promise<void>>();

/** Ignores `EPIPE`, so that no stack trace is printed when the reader of a pipe exits, as with `| head`. */
function ignoreBrokenPipe(error: NodeJS.ErrnoException): void {
  if (error.code !== "EPIPE") throw error;
}

function write(stream: NodeJS.WriteStream, text: string): void {
  if (!stream.listeners("error").includes(ignoreBrokenPipe)) stream.on("error", ignoreBrokenPipe);
  const written = new Promise<void>((resolve) => void stream.write(text, () => resolve()));
  pendingWrites.add(written);
  void written.then(() => pendingWrites.delete(written));
}

/** Resolves when the reader of stdout and stderr has received all output, or has exited. */
export async function waitForPendingOutput(): Promise<void> {
  await Promise.all(pendingWrites);
}

/**
 * Returns this process's terminal. The streams are opened at their first use, because a member and a
 * supervisor have no terminal, and would each hold 0.7 MB for it.
 */
export function processTerminal(): Terminal {
  return {
    get isInteractive() {
      return process.stdout.isTTY === true && process.stderr.isTTY === true;
    },
    get isInputPiped() {
      return process.stdin.isTTY !== true;
    },
    get hasColors() {
      return (
        process.stdout.isTTY === true &&
        (process.env["NO_COLOR"] ?? "") === "" &&
        !["", "dumb"].includes(process.env["TERM"] ?? "")
      );
    },
    widthMax: () =>
      process.stdout.isTTY === true && process.stdout.columns > 0 ? process.stdout.columns : null,
    out: (text) => write(process.stdout, text),
    err: (text) => write(process.stderr, text),
  };
}
