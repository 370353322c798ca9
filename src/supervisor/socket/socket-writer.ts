/** Encodes a message as it is sent over the socket: one line of JSON. */
export function lineOf(message: unknown): Uint8Array {
  return Buffer.from(`${JSON.stringify(message)}\n`);
}

/**
 * Writes complete lines to a socket whose buffer may be full. Whatever does not fit is sent on the socket's
 * `drain` event.
 */
export class SocketWriter {
  #pending: Uint8Array[] = [];

  send(socket: Bun.Socket<unknown>, message: unknown): void {
    this.sendLine(socket, lineOf(message));
  }

  sendLine(socket: Bun.Socket<unknown>, line: Uint8Array): void {
    this.#pending.push(line);
    this.flush(socket);
  }

  flush(socket: Bun.Socket<unknown>): void {
    for (let next = this.#pending[0]; next !== undefined; next = this.#pending[0]) {
      const written = socket.write(next);
      if (written < 0) return;
      if (written < next.length) {
        this.#pending[0] = next.subarray(written);
        return;
      }
      this.#pending.shift();
    }
  }
}
