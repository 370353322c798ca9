import { messageOf } from "../../base/message-of.ts";
import { parseJson } from "../../base/nesting.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type Fields, object, record, text, whole } from "../../cluster/messages/fields.ts";
import { MESSAGES } from "./messages.ts";
import { type MemberNotice, type SupervisorRequest, unknownKindWords } from "./protocol.ts";

const READERS = new Map(Object.entries(MESSAGES).map(([kind, { request }]) => [kind, object(request)]));

/** A checked request from the socket. Nothing unparsed goes further. */
export interface Envelope {
  readonly id: number;
  readonly request: SupervisorRequest;
}

/** The error in a message, and the id to answer to: null if not even that can be read. */
export interface MalformedRequest {
  readonly id: number | null;
  readonly message: string;
}

/** The error names the first field that is wrong. */
export function parseEnvelope(line: string): Result<Envelope, MalformedRequest> {
  let id: number | null = null;
  try {
    const envelope = record(parseJson(line), "message");
    id = whole(envelope["id"], "id");
    return ok({ id, request: parseRequest(record(envelope["request"], "request")) });
  } catch (error) {
    return err({ id, message: messageOf(error) });
  }
}

/** A message of the member that gets no answer. Null: the line is none. */
export function parseNotice(line: string): (() => MemberNotice) | null {
  if (!line.startsWith(NOTICE_BEGINNING)) return null;
  // Our own member wrote it, whole. That of another release may have another form, which `HealthResponder` allows for.
  return () => parseJson(line) as MemberNotice;
}

const NOTICE_BEGINNING = '{"health":';

function parseRequest(fields: Fields): SupervisorRequest {
  const kind = text(fields["kind"], "kind");
  const read = READERS.get(kind);
  if (read === undefined) throw new Error(unknownKindWords(kind));
  // The compiler does not see that the kind and the reader are of the same message.
  return { kind, ...read(fields, "request") } as SupervisorRequest;
}
