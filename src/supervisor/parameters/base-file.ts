/**
 * One typo in the data directory's `postgresql.conf`, or in a file that it includes, makes PostgreSQL ignore every reload and refuse every
 * start, and a failover consists of these. So the last text that PostgreSQL accepted is kept, and stands in until the file is repaired.
 * Nobody's file is changed.
 */
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { writeDurably } from "../../disk/durable-file.ts";
import { unlessMissing } from "../../disk/missing.ts";
import { readFlatConfig } from "../../postgres/parameters/flat-config.ts";
import { saidOf } from "../../postgres/parameters/try-config.ts";
import { askProgram } from "../../system/program.ts";
import type { StatePaths } from "../state-directory.ts";

export interface BaseFileOptions {
  readonly paths: Pick<StatePaths, "dataDirectory" | "stateDirectory" | "acceptedBaseFile">;
  readonly binDirectory: () => string;
  /** `standIn` has changed. */
  readonly onChange: () => void;
  readonly log: Log;
}

export class BaseFile {
  readonly #options: BaseFileOptions;
  /** Null: PostgreSQL accepts the file, or was not asked yet. */
  #rejected: { readonly text: string; readonly why: string; readonly hasCopy: boolean } | null = null;
  #isChangeOwed = false;
  #running: Promise<void> = Promise.resolve();
  #next: Promise<void> | null = null;
  #told = "";

  constructor(options: BaseFileOptions) {
    this.#options = options;
  }

  /** The file to include in its place. Null: none. */
  get standIn(): string | null {
    return this.#rejected?.hasCopy === true ? this.#options.paths.acceptedBaseFile : null;
  }

  /** As `configProblem` in `MemberStatus`. */
  get problem(): string | null {
    if (this.#rejected === null) return null;
    const { why, hasCopy } = this.#rejected;
    const result = hasCopy
      ? "It uses the last version that it accepted"
      : "It may ignore reloads and would not start, so a failover may stall";
    return `PostgreSQL rejects its postgresql.conf: ${why}. ${result}`;
  }

  /** Nothing tells of the repair of an included file, so a rejected text is read again and again. */
  get needsLook(): boolean {
    return this.#rejected !== null || this.#isChangeOwed;
  }

  /** Reads the files, and asks PostgreSQL only about a new text. Never rejects; a disk that hangs holds up only these checks. */
  check(): Promise<void> {
    this.#next ??= this.#running.then(() => {
      this.#next = null;
      this.#running = this.#check().catch((error: unknown) => this.#complain(error));
      return this.#running;
    });
    return this.#next;
  }

  async #check(): Promise<void> {
    const before = this.standIn;
    await this.#judge();
    this.#isChangeOwed ||= this.standIn !== before;
    if (this.#isChangeOwed) this.#options.onChange();
    this.#isChangeOwed = false;
  }

  async #judge(): Promise<void> {
    const { paths, log } = this.#options;
    const file = join(paths.dataDirectory, "postgresql.conf");
    const text = await unlessMissing(readFlatConfig(file));
    if (text === this.#rejected?.text) return;
    if (text === null || text === (await unlessMissing(readFile(paths.acceptedBaseFile, "latin1")))) {
      this.#rejected = null;
      return;
    }
    const why = await this.#whyRejected(file);
    // The answer may be about another text.
    if (text !== (await unlessMissing(readFlatConfig(file)))) return this.#judge();
    this.#rejected = why === null ? null : { text, why, hasCopy: existsSync(paths.acceptedBaseFile) };
    if (why === null) writeDurably(paths.acceptedBaseFile, (write) => write(Buffer.from(text, "latin1")));
    else log.warn("supervisor.config.rejected", { why });
  }

  /** Null: it accepts the file. Another data directory keeps `postgresql.auto.conf` out, for which nothing can stand in. */
  async #whyRejected(file: string): Promise<string | null> {
    const { paths, binDirectory } = this.#options;
    const settings = [`config_file=${file}`, `data_directory=${paths.stateDirectory}`, "lc_messages=C"];
    const options = [...settings, "log_min_messages=warning"].flatMap((setting) => ["-c", setting]);
    const program = join(binDirectory(), "postgres");
    const asked = await askProgram([program, "-D", paths.stateDirectory, ...options, "-C", "port"]);
    if (asked.ok) return null;
    if (!asked.error.stderr.includes("contains errors")) throw new Error(asked.error.message);
    return saidOf(asked.error.stderr);
  }

  #complain(error: unknown): void {
    if (messageOf(error) === this.#told) return;
    this.#told = messageOf(error);
    this.#options.log.warn("supervisor.config.not-checked", { error: this.#told });
  }
}
