/**
 * Defines how a message to the supervisor is declared. `cluster/machine-request.ts` declares the messages
 * that decisions choose, and `supervisor/socket/messages.ts` declares all others. The type of the request,
 * its parser, the type of its handler and the type of its answer are all derived from the declaration.
 *
 * A supervisor outlives its member, so the two may be of different releases. A message's kind, its fields and
 * its answer must therefore keep their form. A supervisor ignores an unknown field, and refuses an unknown
 * kind.
 */
import type { ObjectOf, Shape } from "./fields.ts";

/**
 * How the supervisor schedules the handler of a message.
 *
 * - `beside`: The handler runs immediately, concurrently with all other work. The supervisor is not replaced
 *   while the handler runs.
 * - `queue`: Like `beside`, but the handler waits for the earlier messages of this lane. This lane is for
 *   work on the data directory, and never for work that makes a member safe.
 * - `interruptible`: The handler runs immediately. It changes nothing, so a replacing supervisor need not
 *   wait for it.
 * - `front`: The handler runs immediately on the main thread, which never waits for a disk. The disk thread
 *   only adds the report to the response.
 */
export type SchedulingLane = "beside" | "queue" | "interruptible" | "front";

interface Declaration<Request extends Shape, Answer, MessageLane extends SchedulingLane> {
  /** A reader for each field of the request. If absent, the request has no fields. */
  readonly request?: Request;
  /**
   * Supplies the type of the fields that the response has in addition to the supervisor's report. If absent,
   * the response has no such fields.
   */
  readonly answer?: (sent: unknown) => Answer;
  /**
   * How long the member waits for the response. The supervisor continues to work after the deadline, so the
   * outcome of a timeout is unknown. If the deadline is a function, declare the readers of `request` in a
   * separate constant, because the compiler cannot infer both types at once.
   */
  readonly deadlineMs: number | ((request: NoInfer<ObjectOf<Request>>) => number);
  /** How the handler is scheduled. The default is `beside`. */
  readonly lane?: MessageLane;
  /**
   * Set if the supervisor accepts the message even from a member process that a newer process has replaced.
   * Such a message changes nothing that the newer process relies on.
   */
  readonly isOpenToOldMember?: true;
}

export interface Message<Request extends Shape, Answer, MessageLane extends SchedulingLane>
  extends Declaration<Request, Answer, MessageLane> {
  readonly request: Request;
  readonly lane: MessageLane;
}

/** Declares a message, with defaults for `request` (no fields) and `lane` (`beside`). */
export function message<
  Request extends Shape = Record<never, never>,
  Answer = undefined,
  MessageLane extends SchedulingLane = "beside",
>(declaration: Declaration<Request, Answer, MessageLane>): NoInfer<Message<Request, Answer, MessageLane>> {
  return { request: {} as Request, lane: "beside" as MessageLane, ...declaration };
}

/** The union of the request types for the given kinds, in a table that maps each kind to its message. */
export type RequestIn<Table extends Record<string, { readonly request: Shape }>, Kind extends keyof Table> = {
  [Each in Kind]: { readonly kind: Each } & ObjectOf<Table[Each]["request"]>;
}[Kind];
