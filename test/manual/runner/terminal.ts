/**
 * A command that somebody types into bash, at a terminal of a host. Each user of a host has one such shell until the host boots again: its
 * directory, variables and functions last from one command to the next.
 */
import { writeFileSync } from "node:fs";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { wording } from "../../support/wording/wording.ts";

export interface Typing {
  /** Root, if it does not say. */
  readonly user?: string;
  /** What is typed when the output ends with one of these questions. Nobody waits for a countdown, and a recipe's loss of data is meant. */
  readonly answers?: Readonly<Record<string, string>>;
  /** For this command and those after it, as with `export`. */
  readonly environment?: Readonly<Record<string, string>>;
}

export interface Typed {
  readonly exitCode: number;
  /** What the terminal shows: both streams. */
  readonly output: string;
}

const ANSWERS = { [wording("or-ctrl-c-to-cancel")]: "", [wording("is-that-meant-y-n")]: "y" };
let count = 0;

/** The answers to `guacamole role password`. */
export const newPassword = (password: string) => ({
  [wording("password-prompt")]: password,
  [wording("password-again-prompt")]: password,
});

export const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

export class Terminal {
  /** Rejects if it hangs. */
  readonly ended: Promise<Typed>;
  readonly #child: Bun.Subprocess<"pipe", "pipe", "pipe">;
  #said = "";

  constructor(host: DebianHost, command: string, { user = "root", answers, environment = {} }: Typing = {}) {
    count += 1;
    // In a file, because a command such as `pkill -f` would find itself among the arguments of its shell.
    const [file, state] = [`/run/typed-${count}`, `/run/lock/shell-of-${user}`];
    const lines = [
      `cd; export TERM=dumb NO_COLOR=1 PAGER=cat; if [ -e ${state} ]; then . ${state}; fi`,
      ...Object.entries(environment).map(([name, value]) => `export ${name}=${quoted(value)}`),
      `trap '{ export -p; declare -f; printf "cd %q 2>/dev/null\\n" "$PWD"; } >${state}.$$; mv ${state}.$$ ${state}' EXIT`,
      "set -a -o pipefail",
      command,
    ];
    writeFileSync(host.live(file), `${lines.join("\n")}\n`, { mode: 0o644 });
    const as = user === "root" ? [] : ["runuser", "-u", user, "--"];
    this.#child = host.spawn([...as, "script", "-qefc", `exec bash ${file}`, "/dev/null"], "pipe");
    this.ended = this.#listen(`${host.name}: ${command}`, { ...ANSWERS, ...answers });
  }

  /** So far. */
  get output(): string {
    return Bun.stripANSI(this.#said)
      .replaceAll(/\r+\n/g, "\n")
      .replaceAll(/^[^\n]*\r/gm, "");
  }

  type(keys: string): void {
    this.#child.stdin.write(keys);
    void this.#child.stdin.flush();
  }

  /** Ctrl-C. */
  interrupt(): Promise<Typed> {
    if (this.#child.exitCode === null) this.type("\x03");
    return this.ended;
  }

  async #listen(what: string, answers: Readonly<Record<string, string>>): Promise<Typed> {
    const hang = Promise.withResolvers<never>();
    const timer = setTimeout(() => hang.reject(new Error(`${what} hangs:\n${this.output}`)), WAIT_MS_MAX);
    const read = async (stream: ReadableStream<Uint8Array<ArrayBuffer>>): Promise<void> => {
      const decoder = new TextDecoder();
      for await (const chunk of stream) {
        timer.refresh();
        const text = decoder.decode(chunk, { stream: true });
        this.#said += text;
        if (Bun.stripANSI(text).trim() === "") continue;
        const last = this.output.slice(this.output.lastIndexOf("\n") + 1).trimEnd();
        const asked = Object.entries(answers).find(([question]) => last.endsWith(question));
        if (asked !== undefined) this.type(`${asked[1]}\n`);
      }
    };
    const all = Promise.all([this.#child.exited, read(this.#child.stdout), read(this.#child.stderr)]);
    try {
      const [exitCode] = await Promise.race([all, hang.promise]);
      return { exitCode, output: this.output };
    } finally {
      clearTimeout(timer);
    }
  }
}
