/** The terminal. Only this file uses stdout and stderr. */
export interface Terminal {
  /** Stdout is a terminal. */
  readonly isInteractive: boolean;
  /** Stdin is no terminal, so nobody can answer a question. */
  readonly isInputPiped?: boolean;
  /** Stdout shows colors, and nobody has switched them off (`NO_COLOR`). */
  readonly hasColors: boolean;
  /** The terminal's width; null: no terminal, or unknown. Read again at each call. */
  widthMax(): number | null;
  /** Results. */
  out(text: string): void;
  /** Progress and errors. */
  err(text: string): void;
}

/** Output that a slow reader of a pipe has not taken yet. It would be lost if the process ended. */
const unwritten = new Set<Promise<void>>();

/** If the reader ends (`| head`), there is no stack trace. */
function unlessReaderGone(error: NodeJS.ErrnoException): void {
  if (error.code !== "EPIPE") throw error;
}

function write(stream: NodeJS.WriteStream, text: string): void {
  if (!stream.listeners("error").includes(unlessReaderGone)) stream.on("error", unlessReaderGone);
  const written = new Promise<void>((resolve) => void stream.write(text, () => resolve()));
  unwritten.add(written);
  void written.then(() => unwritten.delete(written));
}

/** Resolves when the reader has received all output, or is gone. */
export async function allWritten(): Promise<void> {
  await Promise.all(unwritten);
}

/** This process's terminal. Its streams are opened at their first use: a member and a supervisor have none, and would keep 0.7 MB each. */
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
