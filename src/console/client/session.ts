/** Signing in and out. The ticket is kept for this tab alone, and a pasted token is not kept at all. */
import { signal } from "@preact/signals";
import type { SessionDocument } from "../../api/console/session-documents.ts";
import type { Result } from "../../base/result.ts";
import { receiveTicket } from "./hand-over.ts";
import { type Answer, type Failure, type Parts, type Route, request, type Sending } from "./request.ts";

const STORED = "guacamole-ticket";
/** Many renewals may fail before the ticket expires. */
const RENEW_MS = 60_000;
const RETRY_MS = 2_000;
const SIGN_IN_MS = 10_000;

/** Null: nobody is signed in. */
export const session = signal<SessionDocument | null>(null);
export const isSigningIn = signal(false);
/** Why the last session has ended, or why none has begun. */
export const notice = signal<string | null>(null);

/** Signs in with the link's code, the tab's ticket, or that of the console that has opened this one. */
export function signIn(): void {
  const hasCode = redeemCodeOf(location.hash);
  if (!hasCode && sessionStorage.getItem(STORED) === null)
    receiveTicket((ticket) => void begin(renewal(ticket)));
  else if (!hasCode) void renew();
  // A link that is pasted into this tab loads no page.
  addEventListener("hashchange", () => redeemCodeOf(location.hash));
  setInterval(() => void renew(), RENEW_MS);
}

function redeemCodeOf(link: string): boolean {
  const code = new URLSearchParams(link.split("#")[1]).get("code");
  if (code === null) return false;
  history.replaceState(null, "", location.pathname);
  void begin(request("POST /v1/console/links/redeem", { body: { code } }, { deadlineMs: SIGN_IN_MS }));
  return true;
}

function renewal(bearer: string) {
  return request("GET /v1/console/session", {}, { bearer, deadlineMs: SIGN_IN_MS });
}

/** Trades a token of the API for a ticket. A link is taken too. */
export async function signInWithToken(pasted: string): Promise<void> {
  const bearer = pasted.trim();
  if (redeemCodeOf(bearer)) return;
  if (/^[\x21-\x7e]+$/.test(bearer))
    await begin(request("POST /v1/console/sessions", {}, { bearer, deadlineMs: SIGN_IN_MS }));
  else notice.value = "That is not a token. Paste it alone, without spaces or quotes.";
}

/** A new session takes the place of the tab's former one, which stays if there is no new one. */
async function begin(asked: Promise<Result<SessionDocument, Failure>>): Promise<void> {
  isSigningIn.value = true;
  const answer = await asked;
  isSigningIn.value = false;
  const former = sessionStorage.getItem(STORED);
  if (answer.ok) keep(answer.value);
  else notice.value = reasonOf(answer.error);
  if (former === null) return;
  if (!answer.ok) await renew(notice.value);
  else {
    const ended = await request("DELETE /v1/console/session", {}, { bearer: former, deadlineMs: SIGN_IN_MS });
    if (!ended.ok && ended.error.problem?.status !== 401)
      notice.value = `This tab's former session was not signed out: ${ended.error.text}`;
  }
}

/** Only a refusal ends the session. A tab that has lost an answer as it loaded asks again. @param told stays on the screen. */
async function renew(told: string | null = null): Promise<void> {
  const ticket = sessionStorage.getItem(STORED);
  if (ticket === null) return;
  isSigningIn.value = session.value === null;
  const answer = await renewal(ticket);
  isSigningIn.value = false;
  if (sessionStorage.getItem(STORED) !== ticket) return;
  if (answer.ok) keep(answer.value, told);
  else if (isRefusal(answer.error)) end(reasonOf(answer.error));
  else if (session.value === null) {
    notice.value = `${answer.error.text} This page tries again.`;
    setTimeout(() => session.value === null && void renew(), RETRY_MS);
  }
}

/** After several wrong tokens from one address, a refusal has the status 429. */
function isRefusal({ problem }: Failure): boolean {
  return problem?.status === 401 || problem?.status === 429;
}

/** The tab forgets its ticket in any case. The notice says whether a copy of it would still work. */
export async function signOut(): Promise<void> {
  const bearer = session.value?.ticket;
  end("Signing out…");
  const answer = await request("DELETE /v1/console/session", {}, { bearer, deadlineMs: SIGN_IN_MS });
  if (answer.ok && answer.value.isKnownToAll) notice.value = "You are signed out.";
  else
    notice.value = `This tab is signed out, but ${answer.ok ? "only this member knows" : "no member has confirmed"} that the session has ended.`;
}

/** A request in the session's name. If its ticket is refused, the session ends. */
export async function ask<R extends Route>(
  route: R,
  parts: Parts<R>,
  sending: Omit<Sending, "bearer"> = {},
): Promise<Result<Answer<R>, Failure>> {
  const bearer = session.value?.ticket;
  const answer = await request(route, parts, { ...sending, bearer });
  if (!answer.ok && isRefusal(answer.error) && bearer !== undefined && session.value?.ticket === bearer)
    end(reasonOf(answer.error));
  return answer;
}

function keep(begun: SessionDocument, told: string | null = null): void {
  sessionStorage.setItem(STORED, begun.ticket);
  session.value = begun;
  notice.value = told;
}

function end(why: string): void {
  sessionStorage.removeItem(STORED);
  session.value = null;
  notice.value = why;
}

function reasonOf({ text, problem }: Failure): string {
  return problem?.hint === undefined ? text : `${text} ${problem.hint}`;
}
