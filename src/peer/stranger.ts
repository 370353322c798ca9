/**
 * The protocol for a *foreign member*: a member of another cluster whose certificate was signed by this
 * cluster's CA. That happens if one of the two clusters was recovered from the other, or both from a third.
 *
 * Each side sends at most one line of JSON: a `Notice` of the recovery, and the `Verdict` on it. TLS has
 * authenticated both sides, whichever side has dialed.
 */
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import { memberIdOf } from "../cluster/identity/common-name.ts";
import { isObjection, type Notice, OBJECTIONS, type Verdict } from "../cluster/members/former-clusters.ts";
import { parsePayload } from "./connection.ts";
import { MalformedError } from "./malformed.ts";
import type { SecureSocket } from "./secure-socket.ts";

export interface Stranger {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
}

const LINE_BYTES_MAX = 4096;
const LINE_DEADLINE_MS = 2000;
const NEWLINE = 0x0a;
const VERDICTS: readonly Verdict[] = [...OBJECTIONS, "agrees", "stops"];

/**
 * Returns the foreign member that the socket's certificate names. Returns null if the certificate belongs to
 * this cluster, or is not a member's.
 */
export function strangerAt(socket: SecureSocket, own: ClusterId): Stranger | null {
  const { subject } = socket.certificate;
  if (typeof subject?.O !== "string" || subject.O === own) return null;
  const memberId = memberIdOf(String(subject.CN));
  return memberId.ok ? { clusterId: subject.O as ClusterId, memberId: memberId.value } : null;
}

export function writeLine(socket: SecureSocket, value: Notice | { readonly verdict: Verdict }): void {
  socket.write(new TextEncoder().encode(`${JSON.stringify(value)}\n`));
}

/**
 * Reads one line of JSON, or returns null if no valid line arrives in time. Releases before 0.5.0 close the
 * connection, and a member without a notice to send stays silent.
 */
export function readLine(socket: SecureSocket): Promise<unknown> {
  const { promise, resolve } = Promise.withResolvers<unknown>();
  const timer = setTimeout(() => resolve(null), LINE_DEADLINE_MS);
  let bytes = Buffer.alloc(0);
  socket.take({
    onData: (chunk) => {
      if (bytes.byteLength > LINE_BYTES_MAX) return;
      bytes = Buffer.concat([bytes, chunk]);
      const end = bytes.indexOf(NEWLINE);
      if (end > LINE_BYTES_MAX || (end < 0 && bytes.byteLength > LINE_BYTES_MAX)) resolve(null);
      else if (end >= 0) resolve(parseLine(bytes.subarray(0, end)));
    },
    onDrain: () => undefined,
    onClose: () => resolve(null),
  });
  return promise.finally(() => clearTimeout(timer));
}

function parseLine(bytes: Uint8Array): unknown {
  try {
    return parsePayload(bytes);
  } catch (error) {
    if (error instanceof MalformedError) return null;
    throw error;
  }
}

export function parseNotice(value: unknown): Notice | null {
  const fields = (value ?? {}) as Record<string, unknown>;
  const { clusterId, survivorId, recoveredAtMs, logIndex, force, objection } = fields;
  if (typeof clusterId !== "string" || typeof survivorId !== "string") return null;
  if (typeof recoveredAtMs !== "number" || Number.isNaN(new Date(recoveredAtMs).getTime())) return null;
  if (force !== "question" && force !== "presumed" && force !== "confirmed") return null;
  return {
    clusterId: clusterId as ClusterId,
    survivorId: survivorId as MemberId,
    recoveredAtMs,
    force,
    ...(typeof logIndex === "number" ? { logIndex: logIndex as LogIndex } : {}),
    ...(isObjection(objection) ? { objection } : {}),
  };
}

export function parseVerdict(value: unknown): Verdict | null {
  const { verdict } = (value ?? {}) as Record<string, unknown>;
  return VERDICTS.find((each) => each === verdict) ?? null;
}
