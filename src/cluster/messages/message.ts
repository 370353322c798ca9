/**
 * A message to the supervisor. `cluster/machine-request.ts` declares those that decisions choose, and `supervisor/socket/messages.ts` all
 * others. The request's type, its parser, the type of its handler and of its answer follow from the declaration.
 *
 * A supervisor outlives its member, so the two may be of different releases: a kind, its fields and its answer keep their form. A supervisor
 * ignores a field that it does not know, and refuses such a kind.
 */
import type { ObjectOf, Shape } from "./fields.ts";

/**
 * How a message is carried out.
 *
 * - `beside`: at once, beside all other work. The supervisor is not replaced meanwhile.
 * - `queue`: the same, but after the earlier messages of this lane. For work on the data directory; never for work that makes a member safe.
 * - `interruptible`: at once. It changes nothing, so the next supervisor need not wait for it.
 * - `front`: at once, by the thread that waits for no disk. The disk thread only adds the report.
 */
export type Lane = "beside" | "queue" | "interruptible" | "front";

interface Declaration<Request extends Shape, Answer, OwnLane extends Lane> {
  /** A reader for each field. Absent: it has none. */
  readonly request?: Request;
  /** Gives the type of the fields that the response has beside the report. Absent: it has none. */
  readonly answer?: (sent: unknown) => Answer;
  /**
   * How long the member waits. The supervisor goes on after that, so the outcome is unknown then. Beside a function, write the readers of
   * `request` as a constant: the compiler does not infer both at once.
   */
  readonly deadlineMs: number | ((request: NoInfer<ObjectOf<Request>>) => number);
  /** Absent: `beside`. */
  readonly lane?: OwnLane;
  /** A member process that has a successor may still send it: it changes nothing that the successor relies on. */
  readonly isOpenToOldMember?: true;
}

export interface Message<Request extends Shape, Answer, OwnLane extends Lane>
  extends Declaration<Request, Answer, OwnLane> {
  readonly request: Request;
  readonly lane: OwnLane;
}

/** Declares a message. */
export function message<
  Request extends Shape = Record<never, never>,
  Answer = undefined,
  OwnLane extends Lane = "beside",
>(declared: Declaration<Request, Answer, OwnLane>): NoInfer<Message<Request, Answer, OwnLane>> {
  return { request: {} as Request, lane: "beside" as OwnLane, ...declared };
}

/** The requests of a table of messages by kind. */
export type RequestIn<Table extends Record<string, { readonly request: Shape }>, Kind extends keyof Table> = {
  [Each in Kind]: { readonly kind: Each } & ObjectOf<Table[Each]["request"]>;
}[Kind];
