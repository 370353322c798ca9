/**
 * A remote call to one member. Every member serves the API, but some answers can come only from one
 * particular host. Each subject declares its calls in its `calls.ts`, and `main/member-calls.ts` has their
 * handlers.
 *
 * Members of different releases call each other, so a method, its request and its answer must keep their
 * format. A release that lacks a method refuses the call. The caller gets the refusal as an error, like any
 * other failure to answer.
 */
export interface HostCall<Method extends string, Request, Answer> {
  readonly method: Method;
  readonly deadlineMs: number;
  /**
   * Parses the request on the called member, before the handler runs.
   * @throws {Error} that explains what is wrong with the request.
   */
  readonly request: (payload: unknown) => Request;
  /** Parses the answer on the calling member. */
  readonly answer: (payload: unknown) => Answer;
  /** If set, the answer is sent wrapped in an object, as the field with this name. */
  readonly answerField?: string;
}

/**
 * Declares a host call. The types of its request and its answer are inferred from the parsers `request` and
 * `answer`.
 */
export function hostCall<Method extends string, Request, Answer>(
  call: HostCall<Method, Request, Answer>,
): HostCall<Method, Request, Answer> {
  return call;
}

/**
 * A parser that checks nothing, because a member of this cluster has written the value. The supervisor checks
 * each field that is passed on to it.
 */
export function parseUnchecked<Value>(payload: unknown): Value {
  return payload as Value;
}

/** The parser for a request that has no content. */
export function parseEmptyRequest(): null {
  return null;
}
