/** Signing in and out. The ticket is kept for this tab alone, and a pasted token is not kept at all. */
import { signal } from "@preact/signals";
import type { SessionDocument } from "../../api/console/session-documents.ts";
import type { Result } from "../../base/result.ts";
import { receiveTicket } from "./hand-over.ts";
import { type Answer, type Failure, type Parts, type Route, request, type Sending } from "./request.ts";

const STORED = "guacamole-ticket";
/** Many renewals may fail before the ticket expires. */
const RENEW_MS = 60_000;
const SIGN_IN_MS = 10_000;

/** Null: nobody is signed in. */
export const session = signal<SessionDocument | null>(null);
export const isSigningIn = signal(false);
/** Why the last session has ended, or why none has begun. */
export const notice = signal<string | null>(null);

/** Signs in with the link's code, the tab's ticket, or that of the console that has opened this one. */
export function signIn(): void {
  const ticket = sessionStorage.getItem(STORED);
  if (!redeemCode() && ticket !== null) resume(ticket);
  else if (!isSigningIn.value) receiveTicket(resume);
  // A link that is pasted into this tab loads no page.
  addEventListener("hashchange", redeemCode);
  setInterval(() => void renew(), RENEW_MS);
}

function redeemCode(): boolean {
  const code = new URLSearchParams(location.hash.slice(1)).get("code");
  if (code === null) return false;
  history.replaceState(null, "", location.pathname);
  void begin(request("POST /v1/console/links/redeem", { body: { code } }, { deadlineMs: SIGN_IN_MS }));
  return true;
}

function resume(bearer: string): void {
  void begin(request("GET /v1/console/session", {}, { bearer, deadlineMs: SIGN_IN_MS }));
}

/** Trades a token of the API for a ticket. */
export async function signInWithToken(pasted: string): Promise<void> {
  const bearer = pasted.trim();
  if (/^[\x21-\x7e]+$/.test(bearer))
    await begin(request("POST /v1/console/sessions", {}, { bearer, deadlineMs: SIGN_IN_MS }));
  else notice.value = "That is not a token. Paste it alone, without spaces or quotes.";
}

async function begin(asked: Promise<Result<SessionDocument, Failure>>): Promise<void> {
  isSigningIn.value = true;
  const answer = await asked;
  isSigningIn.value = false;
  if (answer.ok) keep(answer.value);
  else if (answer.error.problem?.status === 401) end(reasonOf(answer.error));
  else notice.value = reasonOf(answer.error);
}

async function renew(): Promise<void> {
  const renewed = session.value;
  if (renewed === null) return;
  const answer = await ask("GET /v1/console/session", {});
  if (answer.ok && session.value === renewed) keep(answer.value);
}

/** The tab forgets its ticket in any case. The notice says whether a copy of it would still work. */
export async function signOut(): Promise<void> {
  const bearer = session.value?.ticket;
  end("Signing out…");
  const answer = await request("DELETE /v1/console/session", {}, { bearer, deadlineMs: SIGN_IN_MS });
  if (answer.ok && answer.value.isKnownToAll) notice.value = "You are signed out.";
  else
    notice.value = `This tab has forgotten its ticket, but ${answer.ok ? "only this member knows" : "no member has confirmed"} that it has ended.`;
}

/** A request in the session's name. If its ticket is refused, the session ends. */
export async function ask<R extends Route>(
  route: R,
  parts: Parts<R>,
  sending: Omit<Sending, "bearer"> = {},
): Promise<Result<Answer<R>, Failure>> {
  const bearer = session.value?.ticket;
  const answer = await request(route, parts, { ...sending, bearer });
  const isRefused = !answer.ok && [401, 429].includes(answer.error.problem?.status ?? 0);
  if (isRefused && bearer !== undefined && session.value?.ticket === bearer) end(reasonOf(answer.error));
  return answer;
}

function keep(begun: SessionDocument): void {
  sessionStorage.setItem(STORED, begun.ticket);
  session.value = begun;
  notice.value = null;
}

function end(why: string): void {
  sessionStorage.removeItem(STORED);
  session.value = null;
  notice.value = why;
}

function reasonOf({ text, problem }: Failure): string {
  return problem?.hint === undefined ? text : `${text} ${problem.hint}`;
}
