import { shortenMessage } from "./shortened.ts";

/**
 * A failed assertion, which means a bug in guacamole's own code. The process normally exits and prints the
 * message. Only code that isolates failures, such as the runner of a member's background loops, catches this
 * error.
 */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/**
 * Asserts an invariant of guacamole's own code. Assertions are checked in production too.
 *
 * `invariant` states what should be true ("the log has no gap"). Errors of the outside world are never
 * asserted: they are returned as a `Result`.
 *
 * @throws {AssertionError} if `condition` is false.
 */
export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) throw new AssertionError(`broken promise: ${invariant}`);
}

/**
 * Belongs in the `default` branch of a `switch` over a union. A missing case then does not compile, and
 * throws if it occurs nevertheless.
 */
export function unreachable(value: never): never {
  throw new AssertionError(
    `broken promise: every case is handled, but got ${shortenMessage(String(JSON.stringify(value)))}`,
  );
}

/** Returns `value`, and asserts that it is neither null nor undefined. */
export function defined<T>(value: T | null | undefined, invariant: string): T {
  assert(value !== null && value !== undefined, invariant);
  return value;
}

/**
 * Checks at compile time that a destructuring names every field of an object. The caller passes the `...rest`
 * of the destructuring. If a field is added to the type later and the caller does not name that field, the
 * call does not compile.
 */
export function assertAllFieldsHandled(_rest: Readonly<Record<string, never>>): void {}
