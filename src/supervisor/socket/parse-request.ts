import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type Fields, object, record, text, wholeNumber } from "../../cluster/messages/fields.ts";
import { MESSAGES } from "./messages.ts";
import type { MemberNotice, SupervisorRequest } from "./protocol.ts";

const READERS = new Map(Object.entries(MESSAGES).map(([kind, { request }]) => [kind, object(request)]));

/**
 * A validated request from the socket, with its id. No request reaches a handler without being parsed into
 * this form.
 */
export interface Envelope {
  readonly id: number;
  readonly request: SupervisorRequest;
}

/**
 * The error in a malformed request, and the id to respond to. The id is null if not even that could be read.
 */
export interface MalformedRequest {
  readonly id: number | null;
  readonly message: string;
}

/** Parses and validates one line from the socket. The error names the first invalid field. */
export function parseEnvelope(line: string): Result<Envelope, MalformedRequest> {
  let id: number | null = null;
  try {
    const envelope = record(parseJson(line), "message");
    id = wholeNumber(envelope["id"], "id");
    return ok({ id, request: parseRequest(record(envelope["request"], "request")) });
  } catch (error) {
    return err({ id, message: messageOf(error) });
  }
}

/**
 * Recognizes a notice, which is a message from the member that gets no response. Returns a function that
 * parses the notice, or null if the line is not a notice.
 */
export function parseNotice(line: string): (() => MemberNotice) | null {
  if (!line.startsWith(NOTICE_PREFIX)) return null;
  // The line is complete and comes from guacamole's own member, so it is not validated. A notice from another
  // release may have another form, which `HealthResponder` allows for.
  return () => parseJson(line) as MemberNotice;
}

const NOTICE_PREFIX = '{"health":';

function parseRequest(fields: Fields): SupervisorRequest {
  const kind = text(fields["kind"], "kind");
  const read = READERS.get(kind);
  if (read === undefined)
    throw new Error(`'${kind}' is not a request that this supervisor knows (is it older than the member?)`);
  // The cast is needed because the compiler cannot see that the kind and the reader belong to the same
  // message.
  return { kind, ...read(fields, "request") } as SupervisorRequest;
}
