import { hashJson } from "../../base/json-hash.ts";
import { ApiProblem } from "../http/problem.ts";

const KEYS_MAX = 1_000;

/**
 * The bodies that were sent with each Idempotency-Key: the first answer would be wrong for another body. A member knows
 * only the requests that it got since its start.
 */
export class UsedKeys {
  readonly #bodies = new Map<string, string>();

  /** @param sender the caller, the method and the path. @throws {ApiProblem} 422 if the key stands for another request. */
  refuseOther(sender: string, key: string, body: object): void {
    const known = this.#bodies.get(`${sender} ${key}`);
    if (known === undefined || known === hashJson(body)) return;
    throw new ApiProblem({
      status: 422,
      code: "idempotency-key-used",
      detail: "This Idempotency-Key was sent before, with another body. Nothing was changed.",
      hint: "Each change needs a key of its own. Send the same key only to repeat a request as it was.",
    });
  }

  /** Remembers a request that was accepted. */
  note(sender: string, key: string, body: object): void {
    const name = `${sender} ${key}`;
    this.#bodies.delete(name);
    this.#bodies.set(name, hashJson(body));
    const [oldest] = this.#bodies.keys();
    if (this.#bodies.size > KEYS_MAX && oldest !== undefined) this.#bodies.delete(oldest);
  }
}
