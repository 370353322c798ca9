/**
 * The protocol for a *foreign member*: a member of another cluster whose certificate was signed by this
 * cluster's CA. That happens if one of the two clusters was recovered from the other, or both from a third.
 *
 * Each side sends at most one line of JSON: a `ReplacementNotice` of the recovery, and the `NoticeVerdict` on it. TLS has
 * authenticated both sides, whichever side has dialed.
 */
import type { ClusterId, LogIndex, MemberId } from "../base/ids.ts";
import { memberIdOf } from "../cluster/identity/common-name.ts";
import {
  isObjection,
  type NoticeVerdict,
  OBJECTIONS,
  type ReplacementNotice,
} from "../cluster/members/former-clusters.ts";
import { parsePayload } from "./connection.ts";
import { MalformedError } from "./malformed.ts";
import type { SecureSocket } from "./secure-socket.ts";

export interface ForeignMember {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
}

const LINE_BYTES_MAX = 4096;
const LINE_DEADLINE_MS = 2000;
const NEWLINE = 0x0a;
const VERDICTS: readonly NoticeVerdict[] = [...OBJECTIONS, "agrees", "stops"];

/**
 * Returns the foreign member that the socket's certificate names. Returns null if the certificate belongs to
 * this cluster, or is not a member's.
 */
export function foreignMemberOf(socket: SecureSocket, ownClusterId: ClusterId): ForeignMember | null {
  const { subject } = socket.certificate;
  if (typeof subject?.O !== "string" || subject.O === ownClusterId) return null;
  const memberId = memberIdOf(String(subject.CN));
  return memberId.ok ? { clusterId: subject.O as ClusterId, memberId: memberId.value } : null;
}

export function writeJsonLine(
  socket: SecureSocket,
  value: ReplacementNotice | { readonly verdict: NoticeVerdict },
): void {
  socket.write(new TextEncoder().encode(`${JSON.stringify(value)}\n`));
}

/**
 * Reads one line of JSON, or returns null if no valid line arrives in time. A member without a notice to
 * send stays silent.
 */
export function readJsonLine(socket: SecureSocket): Promise<unknown> {
  const { promise, resolve } = Promise.withResolvers<unknown>();
  const timer = setTimeout(() => resolve(null), LINE_DEADLINE_MS);
  let bytes = Buffer.alloc(0);
  socket.setEvents({
    onData: (chunk) => {
      if (bytes.byteLength > LINE_BYTES_MAX) return;
      bytes = Buffer.concat([bytes, chunk]);
      const newlineIndex = bytes.indexOf(NEWLINE);
      if (newlineIndex > LINE_BYTES_MAX || (newlineIndex < 0 && bytes.byteLength > LINE_BYTES_MAX))
        resolve(null);
      else if (newlineIndex >= 0) resolve(parseLine(bytes.subarray(0, newlineIndex)));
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

export function parseNotice(value: unknown): ReplacementNotice | null {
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

export function parseVerdict(value: unknown): NoticeVerdict | null {
  const { verdict } = (value ?? {}) as Record<string, unknown>;
  return VERDICTS.find((each) => each === verdict) ?? null;
}
