import { shortened } from "./shortened.ts";

/** A failed assertion about guacamole's own code. Nobody catches it: the process ends and prints the message. */
export class AssertionError extends Error {
  override readonly name = "AssertionError";
}

/**
 * Checks guacamole's own code, in production too.
 *
 * `promise` says what should be true ("the log has no gap"). Errors of the outside world are never asserted: they are a `Result`.
 *
 * @throws {AssertionError} if `condition` is false.
 */
export function assert(condition: boolean, promise: string): asserts condition {
  if (!condition) throw new AssertionError(`broken promise: ${promise}`);
}

/** Ends a `switch` over a union: a missing case does not compile, and throws if it happens nevertheless. */
export function unreachable(value: never): never {
  throw new AssertionError(
    `broken promise: every case is handled, but got ${shortened(String(JSON.stringify(value)))}`,
  );
}

/** Returns the value, and asserts that it exists. */
export function defined<T>(value: T | null | undefined, promise: string): T {
  assert(value !== null && value !== undefined, promise);
  return value;
}

/**
 * Takes the rest of an object after each of its fields was taken out by name. A field that is added to the type later, and forgotten
 * here, does not compile.
 */
export function nothingLeft(_rest: Readonly<Record<string, never>>): void {}
