/**
 * Signs in to the console and out of it. The session's ticket, a short-lived bearer token, is stored for this
 * tab only. A pasted API token is not stored at all.
 */
import { signal } from "@preact/signals";
import type { SessionDocument } from "../../api/console/session-documents.ts";
import type { Result } from "../../base/result.ts";
import {
  type Answer,
  type RequestFailure,
  type RequestOptions,
  type Route,
  type RouteArguments,
  request,
} from "./request.ts";
import { receiveTicket } from "./transfer-session.ts";

const TICKET_STORAGE_KEY = "guacamole-ticket";
/**
 * The interval at which the session's ticket (its bearer token) is renewed. It is much shorter than a
 * ticket's lifetime, so that many renewals can fail before the ticket expires.
 */
const RENEW_INTERVAL_MS = 60_000;
const RETRY_MS = 2_000;
const SIGN_IN_DEADLINE_MS = 10_000;

/** The current session, or null if nobody is signed in. */
export const session = signal<SessionDocument | null>(null);
export const isSigningIn = signal(false);
/** A message for the user, such as why the last session has ended or why signing in has failed. */
export const notice = signal<string | null>(null);

/**
 * Signs in with the code in the URL, or else with the tab's stored ticket, or else with the ticket of the
 * console that opened this tab.
 */
export function signIn(): void {
  const hasCode = redeemCodeOf(location.hash);
  if (!hasCode && sessionStorage.getItem(TICKET_STORAGE_KEY) === null)
    receiveTicket((ticket) => void completeSignIn(requestRenewal(ticket)));
  else if (!hasCode) void renewTicket();
  // Pasting a link into this tab's address bar only changes the URL's fragment, and does not reload the page.
  addEventListener("hashchange", () => redeemCodeOf(location.hash));
  setInterval(() => void renewTicket(), RENEW_INTERVAL_MS);
}

/**
 * Starts signing in with the code in a link's fragment, and removes the fragment from the address bar.
 * @returns false if the link has no code.
 */
function redeemCodeOf(link: string): boolean {
  const code = new URLSearchParams(link.split("#")[1]).get("code");
  if (code === null) return false;
  history.replaceState(null, "", location.pathname);
  void completeSignIn(
    request("POST /v1/console/links/redeem", { body: { code } }, { deadlineMs: SIGN_IN_DEADLINE_MS }),
  );
  return true;
}

function requestRenewal(bearer: string) {
  return request("GET /v1/console/session", {}, { bearer, deadlineMs: SIGN_IN_DEADLINE_MS });
}

/** Exchanges an API token for a ticket. A pasted sign-in link is accepted too. */
export async function signInWithToken(pasted: string): Promise<void> {
  const bearer = pasted.trim();
  if (redeemCodeOf(bearer)) return;
  if (/^[\x21-\x7e]+$/.test(bearer))
    await completeSignIn(
      request("POST /v1/console/sessions", {}, { bearer, deadlineMs: SIGN_IN_DEADLINE_MS }),
    );
  else notice.value = "That is not a token. Paste it alone, without spaces or quotes.";
}

/**
 * Waits for a sign-in request. A new session replaces the tab's former session, which is signed out. If the
 * request fails, the former session continues.
 */
async function completeSignIn(
  signInRequest: Promise<Result<SessionDocument, RequestFailure>>,
): Promise<void> {
  isSigningIn.value = true;
  const answer = await signInRequest;
  isSigningIn.value = false;
  const formerTicket = sessionStorage.getItem(TICKET_STORAGE_KEY);
  if (answer.ok) storeSession(answer.value);
  else notice.value = reasonOf(answer.error);
  if (formerTicket === null) return;
  if (!answer.ok) await renewTicket(notice.value);
  else {
    const signOutAnswer = await request(
      "DELETE /v1/console/session",
      {},
      { bearer: formerTicket, deadlineMs: SIGN_IN_DEADLINE_MS },
    );
    if (!signOutAnswer.ok && signOutAnswer.error.problem?.status !== 401)
      notice.value = `This tab's former session was not signed out: ${signOutAnswer.error.text}`;
  }
}

/**
 * Renews the tab's ticket. Only a refusal ends the session. If the answer is lost while the page has no
 * session yet, the request is retried soon. The argument is a notice that stays on the screen after a
 * successful renewal.
 */
async function renewTicket(retainedNotice: string | null = null): Promise<void> {
  const ticket = sessionStorage.getItem(TICKET_STORAGE_KEY);
  if (ticket === null) return;
  isSigningIn.value = session.value === null;
  const answer = await requestRenewal(ticket);
  isSigningIn.value = false;
  if (sessionStorage.getItem(TICKET_STORAGE_KEY) !== ticket) return;
  if (answer.ok) storeSession(answer.value, retainedNotice);
  else if (isTicketRefused(answer.error)) endSession(reasonOf(answer.error));
  else if (session.value === null) {
    notice.value = `${answer.error.text} This page tries again.`;
    setTimeout(() => session.value === null && void renewTicket(), RETRY_MS);
  }
}

/**
 * Checks whether the member has refused the ticket. After several wrong tokens from one address, a refusal
 * has the status 429 instead of 401.
 */
function isTicketRefused({ problem }: RequestFailure): boolean {
  return problem?.status === 401 || problem?.status === 429;
}

/**
 * Signs out. The tab deletes its ticket in any case, and the notice says whether a copy of the ticket might
 * still work.
 */
export async function signOut(): Promise<void> {
  const bearer = session.value?.ticket;
  endSession("Signing out…");
  const answer = await request("DELETE /v1/console/session", {}, { bearer, deadlineMs: SIGN_IN_DEADLINE_MS });
  if (answer.ok && answer.value.isKnownToAll) notice.value = "You are signed out.";
  else
    notice.value = `This tab is signed out, but ${answer.ok ? "only this member knows" : "no member has confirmed"} that the session has ended.`;
}

/** Sends a request with the session's ticket. If the ticket is refused, the session ends. */
export async function requestInSession<R extends Route>(
  route: R,
  parts: RouteArguments<R>,
  requestOptions: Omit<RequestOptions, "bearer"> = {},
): Promise<Result<Answer<R>, RequestFailure>> {
  const bearer = session.value?.ticket;
  const answer = await request(route, parts, { ...requestOptions, bearer });
  if (!answer.ok && isTicketRefused(answer.error) && bearer !== undefined && session.value?.ticket === bearer)
    endSession(reasonOf(answer.error));
  return answer;
}

function storeSession(newSession: SessionDocument, retainedNotice: string | null = null): void {
  sessionStorage.setItem(TICKET_STORAGE_KEY, newSession.ticket);
  session.value = newSession;
  notice.value = retainedNotice;
}

function endSession(why: string): void {
  sessionStorage.removeItem(TICKET_STORAGE_KEY);
  session.value = null;
  notice.value = why;
}

function reasonOf({ text, problem }: RequestFailure): string {
  return problem?.hint === undefined ? text : `${text} ${problem.hint}`;
}
