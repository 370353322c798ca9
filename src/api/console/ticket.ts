/**
 * A ticket is the bearer token of a console session. It contains the session and an expiry, and is signed so
 * that every member can verify it without asking another.
 */
import { parseJson } from "../../base/nesting.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { hasValidSignature, textSignatureOf } from "../http/text-signature.ts";
import type { Session } from "./session.ts";

export const TICKET_LIFETIME_MS = 15 * 60_000;

export interface Ticket {
  readonly session: Session;
  /** When the ticket expires, by the wall clock. */
  readonly expiresAtMs: number;
}

const PREFIX = "gcm_ticket.";
const TICKET_PATTERN = /^gcm_ticket\.([\w-]+)\.([0-9a-f]{32})$/;

/** Checks whether a bearer token has the prefix of a ticket, without verifying it. */
export function isTicket(bearer: string): boolean {
  return bearer.startsWith(PREFIX);
}

export function ticketOf(session: Session, wallMs: number): Ticket {
  return { session, expiresAtMs: Math.min(wallMs + TICKET_LIFETIME_MS, session.endsAtMs) };
}

export function formatTicket(ticket: Ticket, state: ClusterState): string {
  const content = Buffer.from(JSON.stringify(ticket)).toString("base64url");
  return `${PREFIX}${content}.${textSignatureOf("console-ticket", signedTextOf(content, state), state.authority.privateKeyPem)}`;
}

/**
 * Verifies and decodes a ticket. Returns null unless this cluster has signed it with the key of its current
 * CA.
 */
export function parseTicket(text: string, state: ClusterState): Ticket | null {
  const [, content = "", signature = ""] = TICKET_PATTERN.exec(text) ?? [];
  if (
    !hasValidSignature(
      signature,
      "console-ticket",
      signedTextOf(content, state),
      state.authority.privateKeyPem,
    )
  )
    return null;
  return parseJson(Buffer.from(content, "base64url").toString()) as Ticket;
}

/**
 * Returns the text that a ticket's signature covers. It includes the cluster's id, so that a recovery
 * invalidates all tickets: a recovered cluster keeps the CA and may have lost revocations, but it has a new
 * id.
 */
function signedTextOf(content: string, { clusterId }: ClusterState): string {
  return `${clusterId}\n${content}`;
}
