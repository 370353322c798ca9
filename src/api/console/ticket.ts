/** A ticket is a session with an expiry, signed so that every member can check it alone. */
import { parseJson } from "../../base/nesting.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { hasSeal, sealOf } from "../http/seal.ts";
import type { Session } from "./session.ts";

export const TICKET_MS = 15 * 60_000;

export interface Ticket {
  readonly session: Session;
  /** By the wall clock. */
  readonly expiresAtMs: number;
}

const PREFIX = "gcm_ticket.";
const TICKET = /^gcm_ticket\.([\w-]+)\.([0-9a-f]{32})$/;

/** Whether a bearer token claims to be a ticket. */
export function isTicket(bearer: string): boolean {
  return bearer.startsWith(PREFIX);
}

export function ticketOf(session: Session, wallMs: number): Ticket {
  return { session, expiresAtMs: Math.min(wallMs + TICKET_MS, session.endsAtMs) };
}

export function formatTicket(ticket: Ticket, state: ClusterState): string {
  const content = Buffer.from(JSON.stringify(ticket)).toString("base64url");
  return `${PREFIX}${content}.${sealOf("console-ticket", signed(content, state), state.authority.privateKeyPem)}`;
}

/** Null: this cluster has not signed it with its present CA. */
export function parseTicket(text: string, state: ClusterState): Ticket | null {
  const [, content = "", seal = ""] = TICKET.exec(text) ?? [];
  if (!hasSeal(seal, "console-ticket", signed(content, state), state.authority.privateKeyPem)) return null;
  return parseJson(Buffer.from(content, "base64url").toString()) as Ticket;
}

/** A recovered cluster keeps the CA, but may have lost revocations. It has a new id. */
function signed(content: string, { clusterId }: ClusterState): string {
  return `${clusterId}\n${content}`;
}
