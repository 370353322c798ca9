/** A pipe in the place of a container's output. Nobody reads it unless the test does. */
import { constants, openSync, readSync } from "node:fs";

export interface OutputLine {
  readonly event: string;
  readonly source?: string;
  readonly text?: string;
  readonly lines?: number;
  readonly [field: string]: unknown;
}

export class OutputPipe {
  /** For the process: a blocking descriptor, as a container's runtime gives it. */
  readonly writer: number;
  /** All that was read. */
  readonly lines: OutputLine[] = [];
  readonly #reader: number;
  readonly #decoder = new TextDecoder("utf-8", { fatal: true });
  #rest = "";

  constructor(path: string) {
    if (!Bun.spawnSync(["mkfifo", path]).success) throw new Error(`${path} cannot be made`);
    this.#reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    this.writer = openSync(path, "w");
  }

  /** Takes what is in the pipe. @throws {Error} if a line is not JSON in UTF-8. */
  read(): readonly OutputLine[] {
    const bytes = Buffer.alloc(65_536);
    for (;;) {
      try {
        const count = readSync(this.#reader, bytes);
        const lines = (this.#rest + this.#decoder.decode(bytes.subarray(0, count), { stream: true })).split(
          "\n",
        );
        this.#rest = lines.pop() ?? "";
        this.lines.push(...lines.map((line) => JSON.parse(line) as OutputLine));
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === "EAGAIN") return this.lines;
        throw error;
      }
    }
  }

  /** Reads, and counts the messages of a source that have these words. */
  count(source: string, words: string): number {
    return this.read().filter((line) => line.source === source && JSON.stringify(line).includes(words))
      .length;
  }
}
