/**
 * A call to one host. Any member answers the API, but some answers only one member can give. A subject declares its calls in its
 * `calls.ts`, and `main/member-calls.ts` has their handlers.
 *
 * Members of different releases call each other, so a method, its request and its answer keep their form. A release that does not have a
 * method refuses it: the caller gets that as an error, like any other reason why there is no answer.
 */
export interface HostCall<Method extends string, Request, Answer> {
  readonly method: Method;
  readonly deadlineMs: number;
  /** Runs on the called member, before the handler. @throws {Error} that says what is wrong. */
  readonly request: (sent: unknown) => Request;
  /** Runs on the calling member. */
  readonly answer: (sent: unknown) => Answer;
  /** The answer travels as this field of an object. Absent: as it is. */
  readonly answerField?: string;
}

/** Declares a call. Its types are those that `request` and `answer` return. */
export function hostCall<Method extends string, Request, Answer>(
  call: HostCall<Method, Request, Answer>,
): HostCall<Method, Request, Answer> {
  return call;
}

/** A member of this cluster wrote it, so its form is trusted. The supervisor checks each field that is passed on to it. */
export function trusted<Value>(sent: unknown): Value {
  return sent as Value;
}

/** For a request without content. */
export function nothing(): null {
  return null;
}
