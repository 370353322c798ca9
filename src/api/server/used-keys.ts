import { hashJson } from "../../base/json-hash.ts";
import { ApiProblem } from "../http/problem.ts";

const KEYS_MAX = 1_000;

/**
 * What was asked for under an Idempotency-Key: a repeated request is answered as the first, which is no answer to another request. The member
 * that is asked knows only what was sent to itself since it started.
 */
export class UsedKeys {
  readonly #bodies = new Map<string, string>();

  /** @param whose who asks, and for what. @throws {ApiProblem} 422 if the key stands for another request. */
  refuseOther(whose: string, key: string, body: object): void {
    const known = this.#bodies.get(`${whose} ${key}`);
    if (known === undefined || known === hashJson(body)) return;
    throw new ApiProblem({
      status: 422,
      code: "idempotency-key-used",
      detail: "This Idempotency-Key was sent before, with another body. Nothing was changed.",
      hint: "Each change needs a key of its own. Send the same key only to repeat a request as it was.",
    });
  }

  /** It was accepted. */
  note(whose: string, key: string, body: object): void {
    const name = `${whose} ${key}`;
    this.#bodies.delete(name);
    this.#bodies.set(name, hashJson(body));
    const [oldest] = this.#bodies.keys();
    if (this.#bodies.size > KEYS_MAX && oldest !== undefined) this.#bodies.delete(oldest);
  }
}
