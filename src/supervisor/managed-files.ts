import { existsSync, readFileSync, statSync } from "node:fs";
import { writeAtomically } from "../disk/durable-file.ts";

/**
 * Writes the files that only guacamole may change, and detects whether somebody else has edited them. To
 * detect edits, a file is read only if its `stat` has changed.
 */
export class ManagedFiles {
  /**
   * The texts that each file may legitimately have, with the newest first. Earlier texts are retained only
   * until the newest is written.
   */
  readonly #expectedTexts = new Map<string, readonly string[]>();
  /** The inode, times and size that each file had when its text was last found to be unedited. */
  readonly #verifiedStats = new Map<string, string>();

  /**
   * Writes the file, unless it already has this text.
   * @returns whether somebody else has changed the file since the last write.
   */
  write(file: string, text: string): boolean {
    const wasEdited = this.#isEdited(file);
    if (!existsSync(file) || readFileSync(file, "utf8") !== text) writeAtomically(file, text, 0o600);
    this.recordWritten(file, text);
    return wasEdited;
  }

  /**
   * Announces an asynchronous write of the file. Until `recordWritten` is called, neither the previous text nor
   * the new one is taken for an edit.
   */
  expectWrite(file: string, text: string): void {
    this.#expectedTexts.set(file, [text, ...(this.#expectedTexts.get(file) ?? [])]);
  }

  recordWritten(file: string, text: string): void {
    this.#expectedTexts.set(file, [text]);
  }

  /** Whether somebody has edited any of the files. */
  get areEdited(): boolean {
    return [...this.#expectedTexts.keys()].some((file) => this.#isEdited(file));
  }

  #isEdited(file: string): boolean {
    const texts = this.#expectedTexts.get(file);
    if (texts === undefined) return false;
    const stat = statSync(file, { throwIfNoEntry: false });
    if (stat === undefined) return true;
    const key = `${stat.ino} ${stat.mtimeMs} ${stat.ctimeMs} ${stat.size}`;
    if (this.#verifiedStats.get(file) === key) return false;
    if (!texts.includes(readFileSync(file, "utf8"))) return true;
    this.#verifiedStats.set(file, key);
    return false;
  }
}
