/** Splits a stream of bytes into lines of JSON. A multi-byte character may be split between two chunks. */
export class LineFraming {
  readonly #decoder = new TextDecoder();
  #pending = "";

  /** Returns the lines that `chunk` completes. @throws {Error} for a line that is too long to be valid. */
  push(chunk: Uint8Array): readonly string[] {
    const lines = this.#decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = `${this.#pending}${lines[0]}`;
    this.#pending = lines.pop() ?? "";
    if (this.#pending.length > LINE_CHARACTERS_MAX)
      throw new Error(`a line is longer than ${LINE_CHARACTERS_MAX} characters`);
    return lines.filter((line) => line !== "");
  }
}

/** The maximum length of a backup's encrypted cluster state, which is sent in a single line. */
export const ENCRYPTED_STATE_CHARACTERS_MAX = 32 * 2 ** 20;
const LINE_CHARACTERS_MAX = ENCRYPTED_STATE_CHARACTERS_MAX + 2 ** 20;
