/** Decodes a frame from another member, and calls the matching callback of the transport. */
import type { MemberId } from "../base/ids.ts";
import { parsePayload } from "./connection.ts";
import type { Frame } from "./frame.ts";
import { MalformedError } from "./malformed.ts";
import { decodeMessage } from "./message-codec.ts";
import { parseAgedStatus, parseDigest, parseStatusAges } from "./status-codec.ts";
import type { TransportEvents } from "./transport-options.ts";

/** @throws {MalformedError} if the payload does not match the frame's kind, or the kind has no callback. */
export function deliverFrame(
  { kind, payload }: Frame,
  from: MemberId,
  to: MemberId,
  events: TransportEvents,
): void {
  switch (kind) {
    case "raft":
      events.onMessage(decodeMessage(payload, from, to));
      return;
    case "status":
      events.onStatus(from, parseAgedStatus(parsePayload(payload), from));
      return;
    case "digest":
      events.onDigest(from, parseDigest(parsePayload(payload)));
      return;
    case "ages":
      events.onStatusAges?.(from, parseStatusAges(parsePayload(payload)));
      return;
    default:
      throw new MalformedError(`a ${kind} where none can be`);
  }
}
